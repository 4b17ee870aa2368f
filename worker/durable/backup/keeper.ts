/**
 * Stands in front of the master's host, and serves the calls that replace or delete its store. The
 * host starts at the first call that needs it, so these work even if it cannot load its state.
 */

import { backupErrors } from "../../api/backup-errors.ts";
import type { Checked } from "../../api/request.ts";
import type { Principal } from "../../core/state/input.ts";
import {
  CLUSTER_DELETED,
  type KeeperPort,
  type Renewal,
  type StagedPart,
} from "../../ports/backup.ts";
import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { type ObjectPorts, stackOf } from "../../runtime/runtime.ts";
import { err, ok, type Result } from "../../std/result.ts";
import type { MasterHost } from "../master-host.ts";
import { checkBegun, currentLife, enterLife, type LivesPorts, leaveLife } from "./lives.ts";
import { stagePart } from "./staging.ts";

export interface KeeperPorts extends LivesPorts, Pick<ObjectPorts, "abort"> {
  /** Called at a start, once the directory has confirmed that the cluster exists. */
  onListed(): void;
  /** No call or timer reaches the object while `work` runs. */
  exclusively<T>(work: () => Promise<T>): Promise<T>;
  /** Deletes all that the object stores, with its alarm. */
  deleteAll(): Promise<void>;
}

export class Keeper implements KeeperPort {
  readonly #host: MasterHost;
  readonly #ports: KeeperPorts;
  #isStarted = false;
  #starting: Promise<Result<void, unknown>> | undefined;

  constructor(host: MasterHost, ports: KeeperPorts) {
    this.#host = host;
    this.#ports = ports;
  }

  get isStarted(): boolean {
    return this.#isStarted;
  }

  /** Runs a call of the host, at once if it has started. The next call retries a failed start. */
  serve<T>(call: (host: MasterHost) => T | Promise<T>): T | Promise<T> {
    if (this.#isStarted) return call(this.#host);
    return this.#start().then((started) =>
      started.ok ? call(this.#host) : Promise.reject(started.error),
    );
  }

  async stage(part: StagedPart): Promise<Checked<undefined>> {
    // Only a header is stored without an earlier part, and so could revive a deleted cluster.
    if (part.previous === "") await currentLife(this.#ports);
    return stagePart(this.#ports.store.values, part);
  }

  renew(principal: Principal, name: string, renewal: Renewal): Promise<Checked<undefined>> {
    const { exclusively, runtime, abort } = this.#ports;
    return exclusively(async () => {
      try {
        const left = await leaveLife(this.#ports, { principal, name, renewal });
        if (!left.ok) return left;
      } catch (error) {
        runtime.logError(
          `an import or restore (${renewal.type}) was interrupted, and the master is restarting; ` +
            `run the command again if it reports a failure: ${stackOf(error)}`,
        );
      }
      abort("the master is restarting for an import or a restore");
      return ok(undefined);
    });
  }

  async census(life?: string): Promise<Checked<rimrock.Census>> {
    const { store } = this.#ports;
    if (!(await this.#start()).ok) {
      // Throws if the directory is the cause, and not the store.
      await currentLife(this.#ports);
      return err(backupErrors.STORE_UNREADABLE());
    }
    const begun = life === undefined ? ok(undefined) : checkBegun(store, life);
    if (!begun.ok) return begun;
    let tasks = 0;
    for (const { state } of store.scan("task")) if (!isTerminal(state)) tasks++;
    return ok({
      agents: store.count("agent"),
      frameworks: store.count("framework"),
      tasks,
      credentials: store.count("credential"),
    });
  }

  wipe(): Promise<void> {
    const { exclusively, deleteAll, store, abort } = this.#ports;
    return exclusively(async () => {
      await deleteAll();
      await store.sync();
      abort(CLUSTER_DELETED);
    });
  }

  /** An exception must not leave `exclusively`: it would end the object, and a waiting restore. */
  #start(): Promise<Result<void, unknown>> {
    const { exclusively, onListed, runtime } = this.#ports;
    this.#starting ??= exclusively(async () => {
      try {
        await enterLife(this.#ports);
        onListed();
        await this.#host.start();
        this.#isStarted = true;
        return ok(undefined);
      } catch (error) {
        this.#starting = undefined;
        if (!String(error).includes(CLUSTER_DELETED))
          runtime.logError(
            `the master could not start, and tries again at the next request: ${stackOf(error)}`,
          );
        return err(error);
      }
    });
    return this.#starting;
  }
}
