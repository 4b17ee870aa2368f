/** Starts the backups that are due, and reports those that are late. Missed times count as one. */

import { timeOf } from "../../../../protocol/records/records.ts";
import type { Service } from "../../../../protocol/services/answers.ts";
import { instancesOf } from "../../../../protocol/services/run-spec.ts";
import { HOUR_MS, MINUTE_MS } from "../../../../std/periods.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { nextDueMs } from "../../../jobs/model/schedule.ts";
import { backupScheduleOf } from "../../model/backup.ts";
import { parentOf } from "../../model/ids.ts";
import { sharedOfGroup } from "../facts/shared-volumes.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import {
  type BackupTaskRow,
  isActive,
  isFailing,
  type SeriesRow,
  seriesName,
} from "../rows/backups.ts";
import { stageOf } from "../rows/volumes.ts";
import type { Definition } from "../rows.ts";
import { rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { announce, type Turn } from "../turn.ts";
import { changeCopy } from "../volume-store/transitions.ts";
import { membersOf, readySourceOf, sourceOf } from "./source.ts";
import {
  activeBackup,
  addTask,
  awaitsRepository,
  backupOptionsOf,
  backupTasksOf,
  failTask,
  failureText,
  WAIT_MS,
} from "./tasks.ts";

const RETRY_MS = 15 * MINUTE_MS;

export function seriesOf(state: State, serviceId: string): readonly SeriesRow[] {
  return rowsOf(state.backups, state.index.backupsOfService.get(serviceId));
}

/** Only a new one is initialized unasked: one that has vanished may just not be mounted. */
export function hasNewRepository(state: State, { id, spec }: Definition): boolean {
  return seriesOf(state, id).every((it) => it.repository !== spec.rimrock.backup?.repository);
}

export function scheduleBackups(
  turn: Turn,
  { target: { id: serviceId }, definition }: Replicas,
): void {
  const { state } = turn;
  const service = state.services.get(serviceId);
  const members = new Set(service?.spec.rimrock.backup && membersOf(service));
  const dropped = seriesOf(state, serviceId).filter(({ member }) => !members.has(member));
  for (const row of dropped) state.backups.delete(seriesName(row));
  if (service === undefined) for (const row of dropped) noteBackup(turn, row, definition.spec.role);
  // No next backup will end the alert, which all members of a set share.
  const failing = dropped.filter(isFailing).map(seriesName).join(", ");
  if (service && failing && !seriesOf(state, serviceId).some(isFailing))
    announce(
      turn,
      service,
      "service.backup_disabled",
      `Backups of ${failing} are no longer scheduled.`,
    );
  for (const task of backupTasksOf(state, serviceId)) reviewTask(turn, task, service);
  if (service) for (const member of members) reviewSeries(turn, service, member);
}

/** A shared volume outlasts its services, and a renamed one starts another series. */
function noteBackup(
  turn: Turn,
  { serviceId, member, repository, last }: SeriesRow,
  role: string,
): void {
  if (!last || !repository || last.bytes === 0 || member !== undefined) return;
  const backup = { serviceId, repository, atMs: last.atMs };
  for (const volume of sharedOfGroup(turn.state, parentOf(serviceId))) {
    const isHeld =
      last.names?.includes(volume.name) ??
      last.volumeIds.some((id) => id.endsWith(`#${volume.name}`));
    if (
      isHeld &&
      stageOf(volume) === "CURRENT" &&
      volume.role === role &&
      backup.atMs > (volume.backup?.atMs ?? 0)
    )
      changeCopy(turn, volume, { type: "NOTE_BACKUP", backup });
  }
}

function reviewSeries(turn: Turn, service: Definition, member: number | undefined): void {
  const { state, nowMs } = turn;
  const { id: serviceId, spec } = service;
  const known = state.backups.get(seriesName({ serviceId, member }));
  const active = activeBackup(backupTasksOf(state, serviceId), member);
  const source = sourceOf(state, spec, member);
  const volumes = source.ok ? source.value.volumeIds?.join() : known?.volumes;
  const isReplaced = known?.volumes !== undefined && known.volumes !== volumes;
  const row: SeriesRow = {
    ...(known ?? { serviceId, member, sinceMs: nowMs, seq: state.tables.newSeq() }),
    volumes,
    // Following its advice to restore a second time would set aside newer data.
    failure: isReplaced && known.failure?.isSuspect ? undefined : known?.failure,
    replacedMs: isReplaced ? nowMs : known?.replacedMs,
    startedMs: instancesOf(spec) > 0 ? (known?.startedMs ?? nowMs) : undefined,
  };
  const [startMs, overdueMs] = timesOf(state, row);
  const isOverdue = overdueMs <= nowMs || undefined;
  if (!isSameJson(known, { ...row, isOverdue })) state.backups.put({ ...row, isOverdue });
  if (isOverdue && !row.isOverdue)
    announce(turn, service, "service.backup_overdue", overdueText(row));
  // As after a stop or a new schedule, when the next backup may be months away.
  if (known && isFailing(known) && !seriesOf(state, serviceId).some(isFailing))
    announce(turn, service, "service.backup_resolved", "No backup is failing or overdue anymore.");
  if (isReplaced && active?.state === "pending")
    failTask(turn, active, "its volumes were replaced");
  if (startMs <= nowMs && !active)
    addTask(turn, service, {
      serviceId,
      member,
      action: "backup",
      mayCreate: hasNewRepository(state, service),
    });
}

function reviewTask(turn: Turn, task: BackupTaskRow, service: Definition | undefined): void {
  const { state, nowMs } = turn;
  const { id, action, member, role, why } = task;
  const isWaiting = service && task.state === "pending" && action === "backup";
  const source = isWaiting ? readySourceOf(state, service.spec, member) : undefined;
  if (task.state === "pending" && task.repository !== backupOptionsOf(state, task)?.repository)
    failTask(turn, task, "its repository was changed before it started");
  else if (service && nowMs < task.dueMs) {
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
      why ?? `the agent is down or drained, or is not offered to the team '${role}'`,
    );
}

function timesOf(
  state: State,
  { serviceId, sinceMs, startedMs, replacedMs, failure }: SeriesRow,
): [startMs: number, overdueMs: number] {
  const backup = state.services.get(serviceId)?.spec.rimrock.backup;
  if (backup === undefined || startedMs === undefined) return [Infinity, Infinity];
  const after = (ms: number): number => nextDueMs(backupScheduleOf(backup), ms) ?? Infinity;
  // What a dead machine has missed must not be made up while its successor still loads a dump.
  const loadedMs = replacedMs ? Math.min(after(replacedMs), replacedMs + HOUR_MS) : 0;
  const dueMs = Math.max(after(sinceMs), loadedMs);
  const retryMs = failure ? Math.min(after(failure.atMs), failure.atMs + RETRY_MS) : 0;
  return [Math.max(dueMs, retryMs), Math.max(dueMs, startedMs) + HOUR_MS];
}

export function backupTimesOf(state: State, serviceId: string): readonly number[] {
  return [
    ...seriesOf(state, serviceId).flatMap((row) => timesOf(state, row)),
    ...backupTasksOf(state, serviceId).map(({ dueMs }) => dueMs),
  ];
}

/** Undefined unless the service has scheduled backups. */
export function backupSeriesOf(state: State, serviceId: string): Service["backup_series"] {
  const all = seriesOf(state, serviceId).map((row) => {
    const { member, restored, replacedMs = 0 } = row;
    const [startMs] = timesOf(state, row);
    const isRestored = restored !== undefined && replacedMs >= restored.atMs;
    return {
      member,
      next: Number.isFinite(startMs) ? timeOf(startMs) : undefined,
      restored: isRestored ? { backup: restored.id, at: timeOf(restored.atMs) } : undefined,
    };
  });
  return all.length > 0 ? all : undefined;
}

function overdueText(row: SeriesRow): string {
  return `The backup of ${seriesName(row)} is more than an hour overdue.`;
}

/** A sentence, if a backup of the service has failed, is overdue or was not checked. */
export function backupWarning(state: State, serviceId: string): string | undefined {
  const rows = seriesOf(state, serviceId);
  const row = rows.find(isFailing);
  if (!row && rows.some((it) => it.isUnchecked))
    return "Its agent was too old to check the last backup for lost data, so no old backup is deleted. Run 'rimrock agent upgrade', and back up again.";
  return row?.failure ? failureText(seriesName(row), row.failure.why) : row && overdueText(row);
}
