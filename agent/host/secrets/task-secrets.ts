/**
 * Fetches the secrets that a container refers to, and holds them in memory until it has ended. The
 * core sees only references, so no value reaches the checkpoint or the history.
 */

import { setTimeout as sleep } from "node:timers/promises";
import {
  mapCommandSecrets,
  mapContainerSecrets,
  referencesOf,
} from "../../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerId } from "../../containerizer/containerizer.ts";
import type { Launch } from "../../core/effect.ts";
import { Semaphore } from "../../system/waiting.ts";
import { linkRetryMs, REQUEST_TIMEOUT_MS, type Session } from "../link/session.ts";
import type { LinkAnswer } from "../ports.ts";
import type { KeptSecrets } from "./kept-secrets.ts";
import { SECRETS_FORGOTTEN, SecretValues } from "./secret-values.ts";

const REQUESTS_AT_ONCE = 8;

export class TaskSecrets {
  readonly #session: Session;
  readonly #fetches = new Map<ContainerId, AbortController>();
  readonly #values = new Map<ContainerId, SecretValues>();
  readonly #slots = new Semaphore(REQUESTS_AT_ONCE);
  readonly #kept: KeptSecrets;

  constructor(session: Session, kept: KeptSecrets) {
    this.#session = session;
    this.#kept = kept;
  }

  /** Loads what an earlier process stored for these containers, and deletes the rest. */
  recover(wanted: readonly ContainerId[]): void {
    for (const [id, values] of this.#kept.recover(wanted)) this.#values.set(id, values);
  }

  /** Stores the container's values on disk, or deletes them there. */
  setKept(containerId: ContainerId, isKept: boolean): void {
    const values = this.#values.get(containerId);
    if (isKept && values) this.#kept.add(containerId, values);
    else this.#kept.remove(containerId);
  }

  /** Why the task cannot start with the values that are here, as a sentence. */
  obstacle({ containerId, task }: Launch): string | undefined {
    if (referencesOf(task).length === 0) return undefined;
    const values = this.#values.get(containerId);
    return values ? values.obstacle(task) : SECRETS_FORGOTTEN;
  }

  /**
   * Waits while the master is unreachable. Undefined: the container was forgotten meanwhile. The
   * error is a sentence; the values that did arrive are kept even then. For a running task it
   * also outwaits refusals, which may be a proxy's: its checks would fail without the values.
   */
  async fetch(
    launch: Launch,
    { isRunning = false } = {},
  ): Promise<Result<void, string> | undefined> {
    const { containerId, task } = launch;
    const abort = new AbortController();
    this.#fetches.set(containerId, abort);
    const answer = await this.#slots.run(() =>
      this.#ask(launch, { signal: abort.signal, isRunning }),
    );
    if (answer === undefined || abort.signal.aborted) return undefined;
    this.#fetches.delete(containerId);
    if (!answer.ok) return answer;
    this.#values.set(containerId, answer.value);
    const obstacle = answer.value.obstacle(task);
    return obstacle === undefined ? ok(undefined) : err(obstacle);
  }

  /** The launch with values in place of references. */
  resolved(launch: Launch): Launch {
    const values = this.#values.get(launch.containerId);
    if (values === undefined) return launch;
    const { task } = launch;
    const command = task.command && mapCommandSecrets(task.command, values.resolve);
    const container = task.container && mapContainerSecrets(task.container, values.resolve);
    return { ...launch, task: { ...task, command, container } };
  }

  resolvedCheck(containerId: ContainerId, command: mesos.CommandInfo): mesos.CommandInfo {
    const values = this.#values.get(containerId);
    return values === undefined ? command : mapCommandSecrets(command, values.resolve);
  }

  forget(containerId: ContainerId): void {
    this.#fetches.get(containerId)?.abort();
    this.#fetches.delete(containerId);
    this.#values.delete(containerId);
    this.#kept.remove(containerId);
  }

  close(): void {
    for (const abort of this.#fetches.values()) abort.abort();
  }

  async #ask(
    launch: Launch,
    { signal, isRunning }: { readonly signal: AbortSignal; readonly isRunning: boolean },
  ): Promise<Result<SecretValues, string> | undefined> {
    for (let failures = 1; !signal.aborted; failures++) {
      const answer = await this.#send(launch);
      if (answer.ok) return ok(new SecretValues(answer.value.secrets ?? []));
      const { error } = answer;
      if (error.code === "REFUSED" && !isRunning)
        return err(`the master denied the request for the task's secrets: ${error.why}`);
      const delayMs = linkRetryMs(failures, this.#session.transport.backoffCapMs, Math.random());
      const waitMs = ("waitMs" in error && error.waitMs) || 0;
      await sleep(delayMs + waitMs, undefined, { signal }).catch(() => {});
    }
    return undefined;
  }

  /** The session's own poll notices when it has to register again. */
  async #send({ framework, task }: Launch): Promise<LinkAnswer<"secrets">> {
    const { registration, transport } = this.#session;
    if (registration === undefined) return err({ code: "REGISTER_AGAIN" });
    const message = {
      ...registration.sender,
      framework_id: framework.id ?? { value: "" },
      names: [...new Set(referencesOf(task).map(({ name }) => name))],
    };
    return await new Promise((resolve) =>
      transport.send({ verb: "secrets", message, timeoutMs: REQUEST_TIMEOUT_MS }, resolve),
    );
  }
}
