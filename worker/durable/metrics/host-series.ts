/** The series of the master's counters, of its host, and of the followers. */

import { counter, type Exposition, gauge, summary } from "../../api/metrics/exposition.ts";
import {
  labelled,
  plain,
  quantiles,
  type Series,
  translate,
} from "../../api/metrics/translation.ts";
import { ENDS } from "../../core/metrics/frameworks.ts";
import type { Reading } from "../reads.ts";
import { stateLabel } from "./cluster-series.ts";

const reasons = counter("task_reasons_total", "Why tasks have ended or become unreachable.");

const counterTable = new Map<string, Series>([
  ...labelled(
    "tasks_{state}",
    ENDS.map(stateLabel),
    counter("tasks_ended_total", "Tasks that have ended."),
  ),
  ...labelled(
    "{result}_status_updates",
    ["valid", "invalid"],
    counter("status_updates_total", "Status updates from agents."),
  ),
  ...labelled(
    "messages_{type}",
    [
      "register_framework",
      "reregister_framework",
      "launch_tasks",
      "decline_offers",
      "revive_offers",
      "suppress_offers",
      "kill_task",
      "reconcile_tasks",
      "status_update_acknowledgement",
    ],
    counter("scheduler_messages_total", "What frameworks have asked of the master."),
  ),
  ...labelled(
    "operations/{state}",
    ["finished", "error", "gone_by_operator"],
    counter("operations_ended_total", "Offer operations that have ended."),
  ),
  plain("slave_registrations", counter("agents_added_total", "Registrations of new agents.")),
  plain(
    "slave_reregistrations",
    counter("agents_returned_total", "Registrations of known agents."),
  ),
  plain(
    "slave_unreachable_completed",
    counter("agents_lost_total", "Times that an agent has become unreachable."),
  ),
]);

/** A follower's metric needs a line here. */
export const hostTable = new Map<string, Series>([
  plain(
    "system/load_1min",
    gauge("master_load1", "Mean number of turns in progress over 1 minute."),
  ),
  plain(
    "registrar/queued_operations",
    gauge("master_pending_turns", "Turns that are not durable yet."),
  ),
  plain("allocator/mesos/allocation_runs", counter("allocations_total", "Runs of the allocator.")),
  ...quantiles(
    "allocator/mesos/allocation_run_ms",
    summary("allocation_duration_seconds", "Recent runs of the allocator."),
  ),
  plain("rimrock/reads/slices", counter("read_slices_total", "Slices of long reads.")),
  ...quantiles(
    "rimrock/reads/slice_ms",
    summary("read_slice_duration_seconds", "Recent slices of long reads."),
  ),
  plain(
    "registrar/registry_size_bytes",
    gauge("store_size_bytes", "Size of the master's database."),
  ),
  plain(
    "rimrock/store/rows_written",
    counter("store_rows_written_total", "Rows that the master has written or deleted."),
  ),
  ...quantiles(
    "registrar/state_store_ms",
    summary("store_write_duration_seconds", "Time until recent writes were durable."),
  ),
  plain("rimrock/events/last", counter("events_total", "The number of the latest event.")),
  plain("rimrock/events/kept", gauge("events_kept", "Events in the log.")),
  plain("rimrock/events/bytes", gauge("events_kept_bytes", "Size of the event log.")),
  plain("rimrock/events/readers", gauge("event_readers", "Open streams of /events.")),
  plain(
    "rimrock/history/pending_events",
    gauge("history_pending_events", "Events that have not reached the database."),
  ),
  plain(
    "rimrock/history/pending_bytes",
    gauge("history_pending_bytes", "Size of the pending events."),
  ),
  plain(
    "rimrock/history/oldest_pending_secs",
    gauge("history_lag_seconds", "Age of the oldest pending event, or 0."),
  ),
  plain(
    "rimrock/history/failing",
    gauge("history_failing", "Whether the last call to the database failed."),
  ),
  plain(
    "rimrock/history/written_events",
    counter("history_written_events_total", "Events that have reached the database."),
  ),
  plain(
    "rimrock/history/failures",
    counter("history_failures_total", "Failed calls to the database."),
  ),
  plain(
    "rimrock/history/dropped_events",
    counter("history_dropped_events_total", "Events lost to a full outbox."),
  ),
  plain(
    "rimrock/history/deleted_rows",
    counter("history_deleted_rows_total", "Rows deleted for their age."),
  ),
  plain(
    "rimrock/hooks/failing",
    gauge("hooks_failing", "Enabled hooks whose last delivery failed."),
  ),
  plain(
    "rimrock/hooks/behind",
    gauge("hook_pending_events", "Events that the slowest enabled hook is behind."),
  ),
  plain("rimrock/hooks/delivered", counter("hook_deliveries_total", "Deliveries that succeeded.")),
  plain(
    "rimrock/hooks/failures",
    counter("hook_failures_total", "Attempts to deliver that failed."),
  ),
  ...labelled("rimrock/hooks/{state}", ["enabled", "disabled"], gauge("hooks", "Webhooks.")),
]);

export function addHostSeries(into: Exposition, { counters, shell }: Reading): void {
  // A counter that is absent until its first increment would hide that increment from `rate`.
  const counts = [...counterTable.keys()].map(
    (name) => [name, counters.master.get(name) ?? 0] as const,
  );
  translate(into, counterTable, counts);
  translate(into, hostTable, Object.entries(shell()));
  for (const [name, value] of counters.master) {
    const [, state, reason] = /^task_(\w+)\/\w+\/reason_(\w+)$/.exec(name) ?? [];
    if (state && reason)
      into.add(reasons, value, { state, reason: reason.replace("slave", "agent") });
  }
}
