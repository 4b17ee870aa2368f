/** Starts the backups that are due, and reports those that are late. Missed times count as one. */

import { instancesOf } from "../../../../protocol/services/run-spec.ts";
import { HOUR_MS, MINUTE_MS } from "../../../../std/periods.ts";
import { nextDueMs } from "../../../jobs/model/schedule.ts";
import type { Fleet } from "../instances/fleet.ts";
import type { Definition } from "../rows.ts";
import { rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { announce, type Turn } from "../turn.ts";
import { type BackupTaskRow, isActive, type SeriesRow, seriesName } from "./rows.ts";
import { membersOf, readySourceOf } from "./source.ts";
import {
  activeBackup,
  addTask,
  awaitsRepository,
  backupTasksOf,
  failTask,
  failureText,
  WAIT_MS,
} from "./tasks.ts";

const RETRY_MS = 15 * MINUTE_MS;

export function seriesOf(state: State, serviceId: string): readonly SeriesRow[] {
  return rowsOf(state.backups, state.index.backupsOfService.get(serviceId));
}

export function scheduleBackups(turn: Turn, { target: { id: serviceId } }: Fleet): void {
  const { state, nowMs } = turn;
  const service = state.services.get(serviceId);
  const members = new Set(service && membersOf(service));
  for (const row of seriesOf(state, serviceId))
    if (!members.has(row.member)) state.backups.delete(seriesName(row));
  for (const task of backupTasksOf(state, serviceId)) reviewTask(turn, task, service);
  if (service === undefined) return;
  const tasks = backupTasksOf(state, serviceId);
  for (const member of members) {
    const series = { serviceId, member };
    const known = state.backups.get(seriesName(series));
    const sinceMs = instancesOf(service.spec) > 0 ? (known?.sinceMs ?? nowMs) : undefined;
    const row = { ...(known ?? { ...series, seq: state.tables.newSeq() }), sinceMs };
    const [startMs, overdueMs] = timesOf(state, row);
    const isOverdue = overdueMs <= nowMs || undefined;
    if (!known || known.sinceMs !== sinceMs || known.isOverdue !== isOverdue)
      state.backups.put({ ...row, isOverdue });
    if (isOverdue && !row.isOverdue)
      announce(turn, service, "service.backup_overdue", overdueText(row));
    if (startMs <= nowMs && !activeBackup(tasks, member))
      addTask(turn, service, { ...series, action: "backup" });
  }
}

function reviewTask(turn: Turn, task: BackupTaskRow, service: Definition | undefined): void {
  const { state, nowMs } = turn;
  const { id, action, member, role, why } = task;
  const isWaiting = service && task.state === "pending" && action === "backup";
  const source = isWaiting ? readySourceOf(state, service.spec, member) : undefined;
  if (service && nowMs < task.dueMs) {
    // Its instance may have started since the last offer.
    if (source?.ok) state.session.revive(role);
  } else if (!isActive(task)) {
    state.backupTasks.delete(id);
    state.cold.backupResults.delete(id);
  } else if (task.state === "running") {
    failTask(turn, task, why ?? "it did not finish within 24 hours");
    state.session.ledger.kill(id);
  } else if (source && !source.ok) failTask(turn, task, source.error);
  else if (service && awaitsRepository(state, task))
    state.backupTasks.put({ ...task, dueMs: nowMs + WAIT_MS });
  else
    failTask(
      turn,
      task,
      why ?? `the agent is down or drained, or has no 32 MiB of memory free for the role '${role}'`,
    );
}

function timesOf(
  state: State,
  { serviceId, sinceMs, failure }: SeriesRow,
): [startMs: number, overdueMs: number] {
  const schedule = state.services.get(serviceId)?.spec.rimrock.backup?.schedule;
  if (schedule === undefined || sinceMs === undefined) return [Infinity, Infinity];
  const after = (ms: number): number => nextDueMs(schedule, ms) ?? Infinity;
  const dueMs = after(sinceMs);
  const retryMs = failure ? Math.min(after(failure.atMs), failure.atMs + RETRY_MS) : 0;
  return [Math.max(dueMs, retryMs), dueMs + HOUR_MS];
}

export function backupTimesOf(state: State, serviceId: string): readonly number[] {
  return [
    ...seriesOf(state, serviceId).flatMap((row) => timesOf(state, row)),
    ...backupTasksOf(state, serviceId).map(({ dueMs }) => dueMs),
  ];
}

function overdueText(row: SeriesRow): string {
  return `The backup of ${seriesName(row)} is more than an hour overdue.`;
}

/** A sentence, if a backup of the service has failed or is overdue. */
export function backupWarning(state: State, serviceId: string): string | undefined {
  const row = seriesOf(state, serviceId).find((it) => it.failure || it.isOverdue);
  return row?.failure ? failureText(seriesName(row), row.failure.why) : row && overdueText(row);
}
