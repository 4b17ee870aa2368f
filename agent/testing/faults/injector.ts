/** The methods with which a test injects faults. */
import { defined } from "../../../worker/std/assert.ts";
import { badArgument, type Duration, durationMs } from "../arguments.ts";
import type { Fault, Faults } from "./faults.ts";
import type { CallName, EventName } from "./messages.ts";
import type { FaultOptions } from "./rules.ts";
import { durationText } from "./script.ts";

/** Outside the class, so that `everySeed` can reach them while tests cannot. */
const faultsOfCluster = new WeakMap<FaultInjector, Faults>();

export function attachFaults(cluster: FaultInjector, faults: Faults): Faults {
  faultsOfCluster.set(cluster, faults);
  return faults;
}

export function faultsOf(cluster: FaultInjector): Faults {
  return defined(faultsOfCluster.get(cluster), "a cluster attaches its faults");
}

/**
 * The part of `TestCluster` that injects faults.
 *
 * Faults on calls and events hit every scheduler that uses `cluster.connection`, but not services,
 * jobs and runs. Calls that the SDK batches into one request are lost or delayed together. A
 * request or event suffers one fault at most: of two faults on the same name, the first hits the
 * next one and the second the one after. `quiet()` removes the faults that are still to come.
 */
export class FaultInjector {
  /**
   * Loses a call or an event. A lost call fails like a reset connection, and the master never sees
   * it. A lost event breaks its event stream, because a connection cannot skip data.
   *
   * @example cluster.lose("UPDATE", { task: "web-1", state: "TASK_FINISHED" });
   */
  lose(name: CallName | EventName, options: FaultOptions = {}): Fault {
    return faultsOf(this).add({ effect: { type: "lose" }, name, options });
  }

  /** Lets the master execute a call, which then fails for the scheduler as if it had been lost. */
  loseResponse(name: CallName, options: FaultOptions = {}): Fault {
    return faultsOf(this).add({ effect: { type: "loseResponse" }, name, options });
  }

  /**
   * Delays a call or an event by a duration such as "30s". A delayed call can be overtaken by later
   * ones, and arrives even after the scheduler has stopped waiting. A delayed event holds up all
   * later events of its stream.
   */
  delay(name: CallName | EventName, duration: Duration, options: FaultOptions = {}): Fault {
    const effect = { type: "delay", ms: durationMs("The duration of delay()", duration) } as const;
    return faultsOf(this).add({ effect, name, options });
  }

  /**
   * Delivers a call twice, as a proxy that retries would, or a status update, as the master may.
   * The SDK filters out a repeated update unless you use `acknowledge: "EXPLICIT"`.
   */
  repeat(name: CallName | "UPDATE" | "UPDATE_OPERATION_STATUS", options: FaultOptions = {}): Fault {
    return faultsOf(this).add({ effect: { type: "repeat" }, name, options });
  }

  /** Breaks the event stream of every scheduler now. The master notices at once. */
  breakStream(): void {
    faultsOf(this).breakStreams();
  }

  /**
   * Makes the next task that starts exit with code 1 after it has run for `after`, unless it ends
   * earlier. This overrides `cluster.tasks`.
   */
  failTask(after: Duration, options: Omit<FaultOptions, "state"> = {}): Fault {
    const effect = {
      type: "failTask",
      ms: durationMs("The duration of failTask()", after),
    } as const;
    return faultsOf(this).add({ effect, name: "START", options });
  }

  /** Makes the next task take `duration` longer to start, as a slow image download would. */
  slowTask(duration: Duration, options: Omit<FaultOptions, "state"> = {}): Fault {
    const effect = {
      type: "slowTask",
      ms: durationMs("The duration of slowTask()", duration),
    } as const;
    return faultsOf(this).add({ effect, name: "START", options });
  }

  /**
   * Runs `action` at a virtual time, counted from the cluster's creation. If it throws or rejects,
   * the test's current wait fails.
   *
   * @example cluster.at("26s", () => cluster.master.restart());
   */
  at(time: Duration, action: () => unknown): Fault {
    const faults = faultsOf(this);
    const ms = durationMs("The time of at()", time);
    if (typeof action !== "function") throw badArgument("The action of at()", "a function", action);
    if (ms < faults.elapsedMs) {
      const age = durationText(faults.elapsedMs);
      throw new RangeError(`cluster.at: ${time} has passed. The cluster is already ${age} old.`);
    }
    const source = String(action).replace(/\s+/g, " ");
    return faults.at(ms, `cluster.at(${JSON.stringify(time)}, ${source})`, action);
  }

  /**
   * Defines a fault of your own, which `everySeed` injects at random times like the others. Define
   * one that restarts your scheduler, to test how it recovers its state.
   *
   * @example cluster.defineFault("restart the scheduler", () => { app.stop(); app = start(); });
   */
  defineFault(name: string, action: () => unknown): void {
    const { defined: known } = faultsOf(this);
    if (typeof action !== "function")
      throw badArgument("The action of defineFault()", "a function", action);
    if (known.has(name)) throw new TypeError(`cluster.defineFault: "${name}" is already defined.`);
    known.set(name, action);
  }

  /** Injects a fault from `defineFault` now. If it throws or rejects, the next wait fails. */
  inject(name: string): void {
    faultsOf(this).inject(name);
  }

  /**
   * Hands over work that runs beside the test, above all your scheduler's event loop. If it
   * rejects, the test's current or next wait throws that error, or else `close()` does. Without
   * this, the error would be an unhandled rejection, which no seed can be blamed for.
   *
   * A function is called at once, with a signal that aborts when the cluster closes. Errors after
   * that are ignored.
   *
   * @example cluster.background((signal) => scheduler.run(handlers, { signal }));
   */
  background(work: PromiseLike<unknown> | ((signal: AbortSignal) => unknown)): void {
    if (typeof work !== "function" && typeof work?.then !== "function")
      throw badArgument("The argument of background()", "a promise or a function", work);
    faultsOf(this).watch(typeof work === "function" ? work : () => work);
  }
}
