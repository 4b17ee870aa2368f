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
import { LIBMESOS_METRIC } from "../../protocol/libmesos.ts";
import { LOST_FRAMEWORKS_METRIC } from "../../protocol/records/alerts.ts";
import type { Reading } from "../reads.ts";
import { stateLabel } from "./cluster-series.ts";

const reasons = counter(
  "task_reasons_total",
  "Tasks that terminated or became unreachable, by reason.",
);

const counterTable = new Map<string, Series>([
  ...labelled(
    "tasks_{state}",
    ENDS.map(stateLabel),
    counter("tasks_ended_total", "Tasks that have terminated, by final state."),
  ),
  ...labelled(
    "{result}_status_updates",
    ["valid", "invalid"],
    counter("status_updates_total", "Task status updates received from agents."),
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
    counter("scheduler_messages_total", "Calls from frameworks to the master, by type."),
  ),
  ...labelled(
    "operations/{state}",
    ["finished", "error", "gone_by_operator"],
    counter(
      "operations_ended_total",
      "Completed reservation and volume operations, by final state.",
    ),
  ),
  plain(
    "rimrock/preemptions",
    counter("preemptions_total", "Tasks that were killed to make room for a claim."),
  ),
  plain("slave_registrations", counter("agents_added_total", "Registrations of new agents.")),
  plain(
    "slave_reregistrations",
    counter("agents_returned_total", "Reconnections of agents that were already registered."),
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
    gauge(
      "master_load1",
      "Requests being processed or saved, averaged over 1 minute. Omits CPU time on Cloudflare.",
    ),
  ),
  plain(
    "rimrock/arrivals/commits",
    counter("master_commits_total", "Batches of arriving requests that the master has processed."),
  ),
  plain(
    "rimrock/arrivals/waiting",
    counter(
      "master_waiting_requests_total",
      "Requests that were waiting when a batch began, summed over all batches.",
    ),
  ),
  plain(
    "registrar/queued_operations",
    gauge("master_pending_turns", "Processed requests whose changes are not yet saved to disk."),
  ),
  plain(
    "allocator/mesos/allocation_runs",
    counter("allocations_total", "Number of times that the resource allocator ran."),
  ),
  ...quantiles(
    "allocator/mesos/allocation_run_ms",
    summary("allocation_duration_seconds", "Duration of recent runs of the resource allocator."),
  ),
  plain(
    "rimrock/reads/slices",
    counter("read_slices_total", "Chunks in which the master has produced large read responses."),
  ),
  ...quantiles(
    "rimrock/reads/slice_ms",
    summary(
      "read_slice_duration_seconds",
      "Time to produce recent chunks of large read responses.",
    ),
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
    summary("store_write_duration_seconds", "Time until recent writes were saved to disk."),
  ),
  plain(
    "rimrock/memory/budget_bytes",
    gauge(
      "memory_budget_bytes",
      "Memory for requests, streams and caches in the master's isolate.",
    ),
  ),
  ...labelled(
    "rimrock/memory/{use}_bytes",
    ["requests", "streams", "caches"],
    gauge("memory_used_bytes", "Estimated use of the memory budget."),
  ),
  plain("rimrock/memory/waits", counter("memory_waits_total", "Requests that waited for memory.")),
  plain(
    "rimrock/memory/rejections",
    counter("memory_rejections_total", "Requests that got HTTP 429 for lack of memory."),
  ),
  plain(
    "rimrock/memory/streams_cut",
    counter(
      "memory_stream_cuts_total",
      "Times that slow readers were disconnected to free memory.",
    ),
  ),
  plain("rimrock/events/last", counter("events_total", "The number of the latest event.")),
  plain("rimrock/events/kept", gauge("events_kept", "Events stored in the event log.")),
  plain("rimrock/events/bytes", gauge("events_kept_bytes", "Size of the event log.")),
  plain("rimrock/events/readers", gauge("event_readers", "Clients that are following /events.")),
  plain(
    "rimrock/history/pending_events",
    gauge("history_pending_events", "Events not yet written to the history database."),
  ),
  plain(
    "rimrock/history/pending_bytes",
    gauge("history_pending_bytes", "Size of the events not yet written to the history database."),
  ),
  plain(
    "rimrock/history/oldest_pending_secs",
    gauge(
      "history_lag_seconds",
      "Age of the oldest event not yet written to the history database, or 0.",
    ),
  ),
  plain(
    "rimrock/history/failing",
    gauge("history_failing", "Whether the last request to the history database failed (1 or 0)."),
  ),
  plain(
    "rimrock/history/written_events",
    counter("history_written_events_total", "Events written to the history database."),
  ),
  plain(
    "rimrock/history/failures",
    counter("history_failures_total", "Failed requests to the history database."),
  ),
  plain(
    "rimrock/history/dropped_events",
    counter(
      "history_dropped_events_total",
      "Events dropped because the queue for the history database was full.",
    ),
  ),
  plain(
    "rimrock/history/deleted_rows",
    counter("history_deleted_rows_total", "History rows deleted after their retention period."),
  ),
  plain(
    "rimrock/hooks/failing",
    gauge("hooks_failing", "Enabled webhooks whose last delivery failed."),
  ),
  plain(
    "rimrock/hooks/expiring",
    gauge("hooks_expiring", "Enabled webhooks whose owner's token expires within two weeks."),
  ),
  plain(
    LIBMESOS_METRIC,
    gauge("libmesos_seen", "1 for up to 15 minutes after a client tried Mesos' v0 protocol."),
  ),
  plain(
    LOST_FRAMEWORKS_METRIC,
    gauge(
      "frameworks_lost",
      "Frameworks whose tasks were lately killed, because their scheduler went away.",
    ),
  ),
  plain(
    "rimrock/policy/missing",
    gauge("policy_missing", "1 if the allocation policy is not deployed, so that drf applies."),
  ),
  plain(
    "rimrock/tokens/expiring",
    gauge("tokens_expiring", "Long-lived tokens that expire within two weeks."),
  ),
  plain(
    "rimrock/hooks/behind",
    gauge(
      "hook_pending_events",
      "Undelivered events of the enabled webhook that is furthest behind.",
    ),
  ),
  plain(
    "rimrock/hooks/delivered",
    counter("hook_deliveries_total", "Successful webhook deliveries."),
  ),
  plain(
    "rimrock/hooks/failures",
    counter("hook_failures_total", "Failed webhook delivery attempts."),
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
