/** The options of a `Scheduler`, and their defaults. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as wire from "../../protocol/v1/scheduler.ts";
import type { BackOffOptions } from "../../std/back-off.ts";
import type { ClockOptions } from "../clock.ts";
import type { AccessOptions } from "../credentials.ts";
import type { Transport } from "../transport.ts";
import type { SchedulerStore } from "./store.ts";
import { RECONCILE_BACK_OFF } from "./task-ledger.ts";

/** The default values of `SchedulerOptions`. */
export const SCHEDULER_DEFAULTS = {
  acknowledge: "AUTOMATIC",
  backOff: { initialMs: 200, maxMs: 15_000 },
  reconcileBackOff: RECONCILE_BACK_OFF,
  reportsReconciled: false,
  skipsStarting: false,
  callTimeoutMs: 15_000,
  subscribeTimeoutMs: 30_000,
  heartbeatsMissedMax: 5,
} as const;

/** The options of a `Scheduler`. `SCHEDULER_DEFAULTS` has the default values. */
export interface SchedulerOptions<Metadata = unknown> extends AccessOptions, ClockOptions {
  /** The master's URL. For a named cluster, include its path: "https://host/c/blue". */
  readonly master: string;
  /**
   * The framework's name, user, roles and capabilities. Set `id` to take over an existing framework
   * and its tasks, for example after the scheduler restarts.
   */
  readonly framework: mesos.FrameworkInfo;
  /**
   * Keeps the framework's ID and tasks, so that a restarted scheduler resumes the same framework
   * and reconciles them. The tasks survive only for `framework.failover_timeout`; see `longLived`.
   */
  readonly store?: SchedulerStore<Metadata>;
  /** Limits offers to matching agents, for each role. Change it with `updateFramework`. */
  readonly offerConstraints?: wire.OfferConstraints;
  /** Sends the HTTP requests. Default: `httpTransport()`. */
  readonly transport?: Transport;
  /**
   * AUTOMATIC (the default) acknowledges each status update after your code has handled it, and
   * filters out duplicates. With EXPLICIT, you call `acknowledge()` yourself and may receive an
   * update more than once.
   */
  readonly acknowledge?: "AUTOMATIC" | "EXPLICIT";
  /**
   * If true, a task's TASK_STARTING is not delivered when the master already has its TASK_RUNNING,
   * which then arrives one round trip sooner. Mesos and older masters deliver both. It is off by
   * default, because an existing scheduler may wait for TASK_STARTING.
   */
  readonly skipsStarting?: boolean;
  /** The delays between attempts to reconnect or to repeat a call. */
  readonly backOff?: BackOffOptions;
  /** The delays between requests for the state of tasks that the master has not reported yet. */
  readonly reconcileBackOff?: BackOffOptions;
  /**
   * If true, a RECONCILED event follows each SUBSCRIBED event once the master has reported the
   * state of every known task.
   */
  readonly reportsReconciled?: boolean;
  /** How long to wait for the response to a call. */
  readonly callTimeoutMs?: number;
  /** How long to wait for the master to confirm a subscription. */
  readonly subscribeTimeoutMs?: number;
  /** The scheduler reconnects after this many heartbeat intervals without any event. */
  readonly heartbeatsMissedMax?: number;
}
