/** The calls about containers that this agent makes, each with what it asks and what it gets. */

import type { IncomingMessage } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerId, ResourceLimits } from "../containerizer.ts";
import { CONTAINER_LABEL, NAME_PREFIX, OWNER_LABEL, updateBody } from "./create-body.ts";
import { type Engine, jsonLines, query } from "./engine.ts";
import type { DockerError } from "./errors.ts";
import { type Inspected, inspected } from "./inspected.ts";
import { type Json, listOf, number, objectOf, text } from "./json.ts";

const ARCHIVE_IDLE_MS = 30_000;
/** That are remembered as said. */
const WARNINGS_MAX = 1_000;

export interface Listed {
  readonly dockerId: string;
  /** As its label has it. */
  readonly containerId: string;
}

export class EngineCalls {
  readonly #engine: Engine;
  readonly #log: (line: string) => void;
  readonly #warnings = new Set<string>();

  /** `log`: told what the Engine does otherwise than it was asked. */
  constructor(engine: Engine, log: (line: string) => void) {
    this.#engine = engine;
    this.#log = log;
  }

  /** Each once: most say what this machine's kernel lacks, of every container. */
  #pass(answer: Json): void {
    for (const warning of listOf(answer.Warnings).flatMap((each) => text(each) ?? [])) {
      if (this.#warnings.has(warning)) continue;
      if (this.#warnings.size < WARNINGS_MAX) this.#warnings.add(warning);
      this.#log(`Docker warns: ${warning}`);
    }
  }

  /** Docker's id for it. */
  async create(
    id: ContainerId,
    body: Json,
    platform: string | undefined,
  ): Promise<Result<string, DockerError>> {
    const created = await this.#engine.json({
      method: "POST",
      path: `/containers/create${query({ name: `${NAME_PREFIX}${id}`, platform })}`,
      body,
      operation: "create the container",
    });
    if (!created.ok) return created;
    this.#pass(created.value);
    return ok(text(created.value.Id) ?? "");
  }

  /** A file or folder of the container's, as tar; a link as such. */
  archive(dockerId: string, path: string): Promise<Result<IncomingMessage, DockerError>> {
    const operation = "read a file of the container";
    const at = `/containers/${dockerId}/archive${query({ path })}`;
    return this.#engine.stream({ method: "GET", path: at, operation, idleMs: ARCHIVE_IDLE_MS });
  }

  start(dockerId: string): Promise<Result<Json, DockerError>> {
    const path = `/containers/${dockerId}/start`;
    return this.#engine.json({ method: "POST", path, operation: "start the container" });
  }

  /** Undefined: Docker has no such container. */
  async inspect(dockerId: string): Promise<Result<Inspected | undefined, DockerError>> {
    const path = `/containers/${dockerId}/json`;
    const found = await this.#engine.json({ method: "GET", path, operation: "look it up" });
    if (found.ok) return ok(inspected(found.value));
    return isStatus(found, 404) ? ok(undefined) : found;
  }

  /** False: it is not running. */
  async kill(dockerId: string, signal: string): Promise<Result<boolean, DockerError>> {
    const path = `/containers/${dockerId}/kill${query({ signal })}`;
    const sent = await this.#engine.json({ method: "POST", path, operation: "send a signal" });
    if (sent.ok) return ok(true);
    return isStatus(sent, 404) || isStatus(sent, 409) ? ok(false) : sent;
  }

  async update(dockerId: string, limits: ResourceLimits): Promise<Result<Json, DockerError>> {
    const path = `/containers/${dockerId}/update`;
    const operation = "change the container's limits";
    const body = updateBody(limits);
    const updated = await this.#engine.json({ method: "POST", path, body, operation });
    if (updated.ok) this.#pass(updated.value);
    return updated;
  }

  /** Bytes of its own files, beside its image's; undefined: Docker cannot tell. */
  async ownBytes(dockerId: string): Promise<Result<number | undefined, DockerError>> {
    const path = `/containers/${dockerId}/json${query({ size: "1" })}`;
    const found = await this.#engine.json({ method: "GET", path, operation: "measure its files" });
    return found.ok ? ok(number(found.value.SizeRw)) : found;
  }

  stats(dockerId: string): Promise<Result<Json, DockerError>> {
    const path = `/containers/${dockerId}/stats${query({ stream: "0", "one-shot": "1" })}`;
    return this.#engine.json({ method: "GET", path, operation: "measure the container" });
  }

  /**
   * With its anonymous volumes; it is killed if need be and `force` says so. Succeeds when it is
   * gone already, or on its way.
   */
  async remove(
    dockerId: string,
    { force }: { readonly force: boolean },
  ): Promise<Result<void, DockerError>> {
    const path = `/containers/${dockerId}${query({ v: "1", force: force ? "1" : "0" })}`;
    const operation = "remove the container";
    const removed = await this.#engine.json({ method: "DELETE", path, operation });
    const isGone = isStatus(removed, 404) || (force && isStatus(removed, 409));
    return removed.ok || isGone ? ok(undefined) : removed;
  }

  /** Those of this owner, running or not. */
  async list(owner: string): Promise<Result<readonly Listed[], DockerError>> {
    const filters = JSON.stringify({ label: [`${OWNER_LABEL}=${owner}`] });
    const answer = await this.#engine.json({
      method: "GET",
      path: `/containers/json${query({ all: "1", filters })}`,
      operation: "list the agent's containers",
    });
    if (!answer.ok) return answer;
    return ok(
      listOf(answer.value).map((each) => {
        const { Id, Labels } = objectOf(each);
        return {
          dockerId: text(Id) ?? "",
          containerId: text(objectOf(Labels)[CONTAINER_LABEL]) ?? "",
        };
      }),
    );
  }
}

export function isStatus(result: Result<unknown, DockerError>, status: number): boolean {
  return !result.ok && result.error.code === "DOCKER_REFUSED" && result.error.status === status;
}

/**
 * The Engine has another word for each thing that a create call may lack. "was found but" begins
 * what it says of an image that is here for another platform than the one asked for.
 */
const LACKS_IMAGE = /no such image|image .*not found|image with reference .* was found but/i;

export function lacksImage(result: Result<unknown, DockerError>): boolean {
  if (result.ok || result.error.code !== "DOCKER_REFUSED") return false;
  return result.error.status === 404 && LACKS_IMAGE.test(result.error.message);
}

// One connection that tells of every end among this agent's containers, and of every process in
// them that was killed for want of memory. Whenever it is made anew,
// `connected` is called: what happened meanwhile has to be looked up.

const RETRY_MIN_MS = 100;
const RETRY_MAX_MS = 5_000;
/** The Engine answers before it listens; events of this long ago are told again. */
const OVERLAP_SECONDS = 2;

export interface EventWatchOptions {
  readonly engine: Engine;
  /** `name=value` that the containers have. */
  readonly label: string;
  readonly onEvent: (dockerId: string, event: { readonly isOutOfMemory: boolean }) => void;
  readonly connected: () => void;
  /** The daemon went away (`why`), and came back (undefined). */
  readonly said: (why: string | undefined) => void;
}

export class EventWatch {
  readonly #options: EventWatchOptions;
  readonly #stop = new AbortController();

  constructor(options: EventWatchOptions) {
    this.#options = options;
    void this.#run();
  }

  close(): void {
    this.#stop.abort();
  }

  async #run(): Promise<void> {
    const { connected, said } = this.#options;
    let retryMs = RETRY_MIN_MS;
    let wasAway = false;
    while (!this.#stop.signal.aborted) {
      // A daemon that was restarted may be another version.
      const answer = wasAway ? await this.#afterNegotiation() : await this.#subscribe();
      if (answer.ok) {
        if (wasAway) said(undefined);
        wasAway = false;
        retryMs = RETRY_MIN_MS;
        answer.value.socket.unref();
        connected();
        await this.#follow(jsonLines(answer.value));
      } else if (!wasAway && !this.#stop.signal.aborted) {
        wasAway = true;
        said(answer.error.code === "DOCKER_UNREACHABLE" ? answer.error.errno : answer.error.code);
      }
      const signal = this.#stop.signal;
      await sleep(retryMs, undefined, { ref: false, signal }).catch(() => {});
      retryMs = Math.min(2 * retryMs, RETRY_MAX_MS);
    }
  }

  async #afterNegotiation() {
    const version = await this.#options.engine.negotiate();
    return version.ok ? await this.#subscribe() : version;
  }

  #subscribe() {
    const { engine, label } = this.#options;
    const filters = JSON.stringify({ type: ["container"], event: ["die", "oom"], label: [label] });
    const since = String(Math.floor(Date.now() / 1_000) - OVERLAP_SECONDS);
    return engine.stream({
      method: "GET",
      path: `/events${query({ filters, since })}`,
      operation: "tell of its events",
      signal: this.#stop.signal,
    });
  }

  async #follow(events: ReturnType<typeof jsonLines>): Promise<void> {
    try {
      for await (const event of events) {
        const id = text(objectOf(event.Actor).ID);
        if (id !== undefined) this.#options.onEvent(id, { isOutOfMemory: event.Action === "oom" });
      }
    } catch {
      // The connection is lost, or was closed.
    }
  }
}
