/**
 * The counters behind the metrics, incremented by the handlers. They start at 0 after a restart, as
 * in Mesos. Subscriptions and registrations count on arrival, other calls once they are accepted.
 */
import type { FrameworkId } from "../../protocol/ids.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { memoized } from "../../std/memoized.ts";

export interface Counters {
  /** By name, without the "master/" prefix. */
  readonly master: Map<string, number>;
  /** By framework id, then by name without the framework's prefix. */
  readonly frameworks: Map<string, Map<string, number>>;
}

export function createCounters(): Counters {
  const master = new Map<string, number>();
  for (const name of MASTER_COUNTERS) master.set(name, 0);
  return { master, frameworks: new Map() };
}

/** Shown from the start. Those of non-HTTP drivers, removal rate limits and caches stay at 0. */
const MASTER_COUNTERS: readonly string[] = [
  "dropped_messages",
  "http_cache_hits",
  "invalid_executor_to_framework_messages",
  "invalid_framework_to_executor_messages",
  "invalid_operation_status_update_acknowledgements",
  "invalid_operation_status_updates",
  "invalid_status_update_acknowledgements",
  "invalid_status_updates",
  "messages_authenticate",
  "messages_deactivate_framework",
  "messages_decline_offers",
  "messages_executor_to_framework",
  "messages_exited_executor",
  "messages_framework_to_executor",
  "messages_kill_task",
  "messages_launch_tasks",
  "messages_operation_status_update",
  "messages_operation_status_update_acknowledgement",
  "messages_reconcile_operations",
  "messages_reconcile_tasks",
  "messages_register_framework",
  "messages_register_slave",
  "messages_reregister_framework",
  "messages_reregister_slave",
  "messages_resource_request",
  "messages_revive_offers",
  "messages_status_update",
  "messages_status_update_acknowledgement",
  "messages_suppress_offers",
  "messages_unregister_framework",
  "messages_unregister_slave",
  "messages_update_slave",
  "recovery_slave_removals",
  "slave_registrations",
  "slave_removals",
  "slave_removals/reason_registered",
  "slave_removals/reason_unhealthy",
  "slave_removals/reason_unregistered",
  "slave_reregistrations",
  "slave_shutdowns_canceled",
  "slave_shutdowns_completed",
  "slave_shutdowns_scheduled",
  "slave_unreachable_canceled",
  "slave_unreachable_completed",
  "slave_unreachable_scheduled",
  "tasks_dropped",
  "tasks_error",
  "tasks_failed",
  "tasks_finished",
  "tasks_gone",
  "tasks_gone_by_operator",
  "tasks_killed",
  "tasks_lost",
  "valid_executor_to_framework_messages",
  "valid_framework_to_executor_messages",
  "valid_operation_status_update_acknowledgements",
  "valid_operation_status_updates",
  "valid_status_update_acknowledgements",
  "valid_status_updates",
];

// A map finds a name that was made before several times faster. All names come from the code.
const validName = memoized((name) => `valid_${name}`);
const invalidName = memoized((name) => `invalid_${name}`);
const endName = memoized((state) => state.toLowerCase().replace("task_", "tasks_"));
const nameWithin = memoized((kind) => memoized((name) => `${kind}/${name.toLowerCase()}`));

/** A turn without counters, such as a what-if rehearsal, counts nothing. */
export interface Counted {
  readonly counters?: Counters;
}

export function count({ counters }: Counted, name: string, by = 1): void {
  if (counters !== undefined) increment(counters.master, name, by);
}

export function countValidity(turn: Counted, name: string, isValid: boolean): void {
  count(turn, (isValid ? validName : invalidName)(name));
}

/** Increments a framework's counter `kind/name`, in lower case, and the sum `kind`. */
export function countFor({ counters }: Counted, id: FrameworkId, kind: string, name: string): void {
  if (counters === undefined) return;
  const own = counters.frameworks.get(id) ?? new Map<string, number>();
  if (own.size === 0) counters.frameworks.set(id, own);
  increment(own, nameWithin(kind)(name));
  increment(own, kind);
}

/** A task has ended or become unreachable. Source and reason go by their pre-v1 names. */
export function countTask(
  turn: Counted,
  id: FrameworkId,
  { state, source, reason }: Pick<mesos.TaskStatus, "state" | "source" | "reason">,
): void {
  if (isTerminal(state)) {
    count(turn, endName(state));
    countFor(turn, id, "tasks/terminal", state);
  }
  if (source === undefined || reason === undefined) return;
  count(turn, `${state}/${source}/${reason}`.replaceAll("_AGENT", "_SLAVE").toLowerCase());
}

export function countOperation(turn: Counted, { type }: mesos.OfferOperation, end: string): void {
  count(turn, `operations/${end}`);
  count(turn, `operations/${type?.toLowerCase()}/${end}`);
}

export function increment<K>(counts: Map<K, number>, key: K, by = 1): void {
  counts.set(key, (counts.get(key) ?? 0) + by);
}
