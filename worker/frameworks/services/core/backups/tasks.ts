/**
 * The tasks that back up, list and restore. The agent performs them itself; as tasks, they get the
 * master's checks of their author, secrets and isolation, and reliable status updates.
 */

import { KNOWN } from "../../../../protocol/known-messages.ts";
import {
  type BackupOptions,
  type BackupReport,
  copyTag,
  isBackupTask,
  newestGood,
  tagValue,
  type VolumeBackup,
} from "../../../../protocol/services/backups.ts";
import { isAway, isTerminal } from "../../../../protocol/task-state.ts";
import { commandExitCode } from "../../../../protocol/tasks/exit-code.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { decodeUtf8 } from "../../../../protocol/wire/utf8.ts";
import type { OfferPool } from "../../../../sdk/placement/offer-pool.ts";
import type { Verdict } from "../../../../sdk/placement/reasons.ts";
import { Spread } from "../../../../sdk/placement/spread.ts";
import { DAY_MS, MINUTE_MS } from "../../../../std/periods.ts";
import { ok } from "../../../../std/result.ts";
import { shellQuoted } from "../../../../std/shell-words.ts";
import type { Author } from "../../../core/contract.ts";
import { storedMessage } from "../../../core/launches.ts";
import { secretOf } from "../../../task/container-info.ts";
import { needsOf } from "../../model/needs.ts";
import {
  type BackupTaskRow,
  type BackupWork,
  type GoodBackup,
  isActive,
  isFailing,
  repositoryKey,
  type SeriesRow,
  seriesName,
} from "../rows/backups.ts";
import type { Definition } from "../rows.ts";
import { ownedOf, rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { announce, type Turn } from "../turn.ts";
import { readySourceOf, type Source } from "./source.ts";

/** For a launch, and for the caller to read the result. */
export const WAIT_MS = 2 * MINUTE_MS;
/** No resources, so that a machine that is entirely allocated is still backed up. */
const PARTS = [{ scalars: {} }];
/** Older agents read only `keep`, and would delete good backups in favor of collapsed ones. */
const KEEP_ALL = 2 ** 31 - 1;
/** A shell without the option would exit on it, so a subshell tries it first. */
const PIPEFAIL = "(set -o pipefail) 2>/dev/null && set -o pipefail";
/** These options make bash behave like dash. */
const BASH = "bash --posix -O xpg_echo -o pipefail";
const PIPE = /[^|]\|[^|]/;
const NOT_FOUND_CODE = 127;
const SHELL_ADVICE =
  ". Either a program is missing, or the command has a pipeline, which needs bash or a /bin/sh with pipefail";
const PIPE_ADVICE =
  ". Any part of a pipeline can fail the command, so write '(PART || true)' where that is harmless";

export function backupOptionsOf(state: State, work: BackupWork): BackupOptions | undefined {
  return state.services.get(work.optionsOf ?? work.serviceId)?.spec.rimrock.backup;
}

export function backupTasksOf(state: State, serviceId: string): readonly BackupTaskRow[] {
  return rowsOf(state.backupTasks, state.index.backupTasksOfService.get(serviceId));
}

export function addTask(turn: Turn, { spec }: Definition, work: BackupWork): BackupTaskRow {
  const { state, nowMs, dirty } = turn;
  const seq = state.tables.newSeq();
  state.session.revive(spec.role);
  dirty.add(spec.id);
  return state.backupTasks.put({
    ...work,
    seq,
    id: `backup-${nowMs}-${seq}`,
    role: spec.role,
    repository: backupOptionsOf(state, work)?.repository ?? "",
    state: "pending",
    dueMs: nowMs + WAIT_MS,
  });
}

/** Two backups must not initialize one repository, and none may prune what is being restored. */
export function awaitsRepository({ index, backupTasks }: State, task: BackupTaskRow): boolean {
  const users = rowsOf(backupTasks, index.usersOfRepository.get(repositoryKey(task)));
  return task.action !== "list" && users.some((it) => [it.action, task.action].includes("backup"));
}

export function launchBackupTasks({ state, nowMs, dirty }: Turn, pool: OfferPool<Author>): void {
  const ids = pool.roles().flatMap((role) => [...state.index.pendingBackupsOfRole.get(role)]);
  for (const task of rowsOf(state.backupTasks, ids)) {
    const { serviceId, role, member, action } = task;
    const service = state.services.get(serviceId);
    const options = backupOptionsOf(state, task);
    if (!service || options?.repository !== task.repository || awaitsRepository(state, task))
      continue;
    const source = action === "backup" ? readySourceOf(state, service.spec, member) : ok(task);
    if (!source.ok) continue;
    const { agentId, volumeIds } = source.value;
    const constraints = agentId ? [] : needsOf(service.spec).constraints;
    // Agents have run these tasks since the release that added shared volumes.
    const needs = { role, parts: PARTS, constraints, abilities: ["shared_volumes"] } as const;
    const record = ({ misfit }: Verdict): void => {
      const why = misfit && `the agent is ${misfit.phrase}`;
      if (why !== task.why) state.backupTasks.put({ ...task, why });
    };
    const placement = pool
      .placer({
        needs,
        spread: new Spread(),
        instances: 1,
        rejections: { record },
        servesAgent: agentId !== undefined,
      })
      .next({ agentId });
    if (placement === undefined) continue;
    const { site, parts } = placement;
    const info = {
      ...taskBody(task, { service, options, source: source.value }),
      agent_id: { value: site.agentId },
      resources: parts[0]?.resources,
    };
    pool.launch(placement, { type: "LAUNCH", launch: { task_infos: [info] } }, service.author);
    const launched = { agentId: site.agentId, volumeIds, why: undefined, dueMs: nowMs + DAY_MS };
    state.backupTasks.put({ ...task, ...launched, state: "running" });
    dirty.add(serviceId);
  }
}

/** Makes `dump | gzip` fail with the dump. Where no shell can do that, a pipeline does not run. */
function withPipefail(command: string): string {
  const otherwise = PIPE.test(command) ? ` || exec ${BASH} -c ${shellQuoted(command)} "$0"` : "";
  return `${PIPEFAIL}${otherwise}; ${command}`;
}

function taskBody(
  task: BackupTaskRow,
  { service, options, source }: { service: Definition; options: BackupOptions; source: Source },
): Omit<mesos.TaskInfo, "agent_id"> {
  const { id, action, role, repository, snapshot, mayCreate: may_create } = task;
  const { secrets } = options;
  const command = options.command && withPipefail(options.command);
  const retention = {
    keep: KEEP_ALL,
    keep_good: options.keep,
    manual: task.isManual,
    accept_shrink: task.acceptsShrink,
  };
  const variables = Object.entries(secrets).map(
    ([name, source]): mesos.EnvironmentVariable => ({
      name,
      type: "SECRET",
      secret: secretOf(name, { [name]: { source } }),
    }),
  );
  // Only for the master's check of the author. Strict isolation would refuse root by name.
  const { user } = ownedOf(service);
  const series = task.from ?? seriesName(task);
  const volumes = { volume_ids: source.volumeIds, backup_names: task.backupNames };
  const access = { role, ...volumes, task_id: source.taskId, may_create };
  return {
    name: `${action === "list" ? "backups" : action} of ${series}`,
    task_id: { value: id },
    command: {
      value: "false",
      environment: { variables },
      ...(user && user !== "root" && { user }),
    },
    rimrock_terms: {
      backup: { action, repository, series, command, snapshot, ...retention, ...access },
    },
  };
}

/** Returns false for the update of any other task. */
export function handleBackupUpdate(turn: Turn, status: mesos.TaskStatus): boolean {
  const { task_id, state, reason, data } = status;
  if (!isBackupTask(task_id.value)) return false;
  const task = turn.state.backupTasks.get(task_id.value);
  const { ledger } = turn.state.session;
  if (task?.state !== "running") {
    if (isTerminal(state) || isAway(state)) ledger.forget(task_id.value);
    else ledger.kill(task_id.value);
  } else if (isAway(state)) failTask(turn, task, "its agent became unreachable");
  else if (isTerminal(state) && data?.length) endTask(turn, task, readReport(data));
  else if (isTerminal(state)) {
    const why = `its task ended early (${storedMessage(status) ?? state})`;
    // The agent's own update, which has the report, may still follow.
    if (reason !== "REASON_RECONCILIATION") failTask(turn, task, why);
    else turn.state.backupTasks.put({ ...task, why, dueMs: turn.nowMs + WAIT_MS });
    turn.dirty.add(task.serviceId);
  }
  return true;
}

function readReport(data: Uint8Array): BackupReport {
  try {
    const { backups, problem, good, others }: BackupReport = JSON.parse(decodeUtf8(data) ?? "");
    // An older agent passes on a newer one's verdict without understanding it.
    const read = backups.map((it) => ({ suspect: tagValue([it.tag ?? ""], "suspect"), ...it }));
    return { backups: read, problem, good, others: others?.map(String) };
  } catch {
    return { backups: [], problem: "the agent's report is malformed" };
  }
}

export function failTask(turn: Turn, task: BackupTaskRow, problem: string): void {
  endTask(turn, task, { backups: [], problem });
}

function endTask(turn: Turn, task: BackupTaskRow, report: BackupReport): void {
  const { backups, problem, others } = report;
  const { state, nowMs: atMs } = turn;
  // Agents do not know about PIPEFAIL, which also fails a pipeline such as `ls | head -1`.
  const hasPipe = PIPE.test(backupOptionsOf(state, task)?.command ?? "");
  const advice = commandExitCode(problem ?? "") === NOT_FOUND_CODE ? SHELL_ADVICE : PIPE_ADVICE;
  const why =
    hasPipe && problem?.includes(KNOWN.backupCommand + KNOWN.exited) ? problem + advice : problem;
  const { id, serviceId, role, action, repository, volumeIds = [] } = task;
  state.backupTasks.put({
    ...task,
    state: why ? "failed" : "succeeded",
    why,
    others,
    dueMs: atMs + WAIT_MS,
  });
  state.cold.backupResults.put(id, backups);
  turn.dirty.add(serviceId);
  if (state.index.pendingBackupsOfRole.has(role)) state.session.revive(role);
  const name = seriesName(task);
  const [series, service] = [state.backups.get(name), state.services.get(serviceId)];
  if (series && action === "restore" && task.snapshot && !why)
    state.backups.put({ ...series, restored: { id: task.snapshot.slice(0, 8), atMs } });
  if (!series || !service || task.from) return;
  const good = report.good ?? newestGood(backups);
  const found = good &&
    good.id !== series.last?.id && { repository, last: foundBackup(series, good) };
  // After an import or on a new cluster, the repository knows better than the row.
  if (action === "list" && found && correctsRow(series, backups))
    state.backups.put({ ...series, ...found });
  if (action !== "backup") return;
  const [made] = backups;
  const isUnchecked = made?.bytes === undefined || undefined;
  state.backups.put({
    ...series,
    ...found,
    ...(made && { sinceMs: atMs, repository, isOverdue: undefined, isUnchecked }),
    ...(made && made === good && { last: { id: made.id, atMs, volumeIds, bytes: made.bytes } }),
    failure: why ? { atMs, why, isSuspect: report.good && true } : undefined,
  });
  if (!why) announceSaved(turn, service, `Saved backup ${made?.id} of ${name}.`);
  else if (!series.failure)
    announce(turn, service, "service.backup_failed", failureText(name, why));
}

/** The members of a set share one alert, which a good backup of one member must not end. */
function announceSaved(turn: Turn, service: Definition, text: string): void {
  const { backups, index } = turn.state;
  const failing = rowsOf(backups, index.backupsOfService.get(service.id)).find(isFailing);
  const news = failing && {
    message: `${text} The backup of ${seriesName(failing)} is still failing or overdue.`,
    ongoing: true,
  };
  announce(turn, service, "service.backed_up", news ?? text);
}

function foundBackup(series: SeriesRow, backup: VolumeBackup): GoodBackup {
  const { id, time, tag, bytes, volumes: names } = backup;
  const current = series.volumes?.split(",") ?? [];
  const volumeIds = tag === copyTag(current) ? current : [];
  return { id, atMs: Date.parse(time), volumeIds, names, bytes };
}

/** False for a list that may have been read before the row's backup was saved. */
function correctsRow({ last }: SeriesRow, listed: readonly VolumeBackup[]): boolean {
  if (last === undefined) return true;
  if (last.id === undefined && listed.at(-1)?.suspect) return true;
  return listed.some(({ id, time }) => id === last.id || Date.parse(time) > last.atMs);
}

export function failureText(series: string, why: string): string {
  return `The backup of ${series} failed: ${why}.`;
}

export function activeBackup(
  tasks: readonly BackupTaskRow[],
  member: number | undefined,
): BackupTaskRow | undefined {
  return tasks.find((it) => it.action === "backup" && it.member === member && isActive(it));
}
