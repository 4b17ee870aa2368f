/**
 * Checks and health checks of the tasks that the agent runs itself (semantics.md#checks): when they
 * run, what is reported, and when a task is killed. The shell runs them.
 *
 * Only the last reported result is stored. After a restart, the checks go on from there.
 */

import type * as link from "../../worker/protocol/link/messages.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import { defined } from "../../worker/std/assert.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import {
  type CheckKind,
  type CheckResult,
  checkStatusInfo,
  isAtAddress,
  isHealthy,
  type PlannedCheck,
  plannedCheck,
  plannedChecks,
} from "./check-plan.ts";
import {
  emptyResults,
  type Judgement,
  judgeHealth,
  judgeReadiness,
  overallHealth,
} from "./check-results.ts";
import { killRun } from "./container-life.ts";
import { taskInfo } from "./facts.ts";
import { gaugeKind, gaugesIn, nextReading } from "./gauges.ts";
import type { Input } from "./input.ts";
import { CHECK_PAUSE_MIN_MS } from "./limits.ts";
import { hasOwnNetwork } from "./networks.ts";
import type { RunRow } from "./rows.ts";
import type { AgentState, CheckProgress, StepContext } from "./state.ts";
import { reportRunning } from "./updates.ts";

/** Until its first success, a check is repeated after this share of the time since the start. */
const EAGER_PAUSE_SHARE = 0.25;
const EAGER_PAUSE_MIN_MS = 20;

/** Called when a run becomes RUNNING, or is recovered in that stage. */
export function startChecks(state: AgentState, context: StepContext, run: RunRow): void {
  if (run.stage.state !== "RUNNING" || run.entrustedBy !== undefined) return;
  const checks = plannedChecks(taskInfo(state, run));
  if (checks.length === 0 && run.gauges === undefined) return;
  state.checkProgress.set(run.containerId, {
    kinds: checks.map(({ kind }) => kind),
    failures: 0,
    hasSucceeded: run.healthy === true,
  });
  for (const check of checks) {
    const { kind, plan } = check;
    if (check.purpose === "READINESS" && !isAwaited(context, run, check)) continue;
    const firstMs = run.stage.startedMs + plan.delayMs;
    // After a restart all checks are overdue. Spread them out to avoid a burst.
    const isOverdue = firstMs < context.nowMs;
    const dueMs = isOverdue ? context.nowMs + context.random.next() * plan.intervalMs : firstMs;
    state.checkTimers.set(timerKey(run.containerId, kind), Math.ceil(dueMs));
  }
  for (const gauge of run.gauges?.list ?? []) {
    const spreadMs = Math.ceil(context.random.next() * gauge.interval_seconds * 1_000);
    state.checkTimers.set(timerKey(run.containerId, gaugeKind(gauge)), context.nowMs + spreadMs);
  }
}

/**
 * Replaces the gauges of a running task, and confirms that with an update. A gauge that keeps its
 * name keeps its reading. False if the message is not such a request.
 */
export function setGauges(
  state: AgentState,
  context: StepContext,
  { framework_id, data }: link.CommandFrameworkMessage,
): boolean {
  const { task_id, gauges: list = [] } = gaugesIn(data) ?? {};
  const run = [...state.run.values()].find(
    (it) =>
      it.frameworkId === framework_id.value &&
      it.taskId === task_id?.value &&
      it.stage.state === "RUNNING",
  );
  if (run === undefined || run.entrustedBy !== undefined) return false;
  const { containerId, gauges: old } = run;
  for (const gauge of old?.list ?? []) stopCheck(state, context, containerId, gaugeKind(gauge));
  for (const gauge of list)
    state.checkTimers.set(timerKey(containerId, gaugeKind(gauge)), context.nowMs);
  const readings = list.map(({ name }) => old?.readings.find((it) => it.name === name) ?? { name });
  const gauges = { list, readings, number: (old?.number ?? 0) + 1 };
  reportRunning(state, context, { ...run, gauges }, { reason: "REASON_TASK_CHECK_STATUS_UPDATED" });
  return true;
}

export function setReachability(
  state: AgentState,
  context: StepContext,
  { containerId, why = "", warning }: Input & { readonly type: "REACHABILITY" },
): void {
  const run = state.run.get(containerId);
  if (run?.stage.state !== "RUNNING" || run.entrustedBy !== undefined) return;
  reportRunning(
    state,
    context,
    { ...run, unreachable: why, warning: warning ?? run.warning },
    { reason: "REASON_TASK_CHECK_STATUS_UPDATED" },
  );
}

function gaugeIndex({ gauges }: RunRow, kind: CheckKind): number {
  return gauges?.list.findIndex((gauge) => gaugeKind(gauge) === kind) ?? -1;
}

function gaugeDone(
  state: AgentState,
  context: StepContext,
  run: RunRow,
  { index, result }: { readonly index: number; readonly result: CheckResult },
): void {
  const old = defined(run.gauges, "a measured run has gauges");
  const gauge = defined(old.list[index], "only gauges that are set are measured");
  const last = defined(old.readings[index], "each gauge has a reading");
  const reading = nextReading(gauge, last, result);
  // Measuring CPU use takes the interval itself.
  const hasWaited = gauge.cpus_step !== undefined && result.kind === "NUMBER";
  const pauseMs = Math.max(hasWaited ? 0 : gauge.interval_seconds * 1_000, CHECK_PAUSE_MIN_MS);
  const key = timerKey(run.containerId, gaugeKind(gauge));
  state.checkTimers.set(key, context.nowMs + Math.ceil(pauseMs));
  if (reading === last) return;
  const gauges = { ...old, number: old.number + 1, readings: old.readings.with(index, reading) };
  reportRunning(state, context, { ...run, gauges }, { reason: "REASON_TASK_CHECK_STATUS_UPDATED" });
}

/** At the end of each step: starts and stops the checks of runs, and runs those that are due. */
export function runDueChecks(state: AgentState, context: StepContext): void {
  followRuns(state, context);
  for (;;) {
    const key = state.checkTimers.takeDue(context.nowMs);
    if (key === undefined) return;
    const { containerId, kind } = keyParts(key);
    const run = state.run.get(containerId);
    if (run?.stage.state !== "RUNNING") continue;
    state.runningChecks.add(key);
    const task = taskInfo(state, run);
    const check = plannedCheck(task, kind);
    const mayFail = isAwaited(context, run, check);
    const target = check && isAtAddress(task, check) && targetOf(state, run, task, check);
    const gauge = run.gauges?.list[gaugeIndex(run, kind)];
    context.effects.push({
      type: "CHECK",
      containerId,
      kind,
      task,
      pid: run.pid,
      mayFail,
      ...target,
      ...(gauge && { gauge }),
    });
  }
}

/** For a check that goes to the task's address. */
function targetOf(
  state: AgentState,
  run: RunRow,
  { container }: mesos.TaskInfo,
  check: PlannedCheck,
): { readonly addresses: readonly string[]; readonly isPassing: boolean } {
  const isOnHost = run.networks === undefined && !hasOwnNetwork(container);
  const result =
    check.purpose === "HEALTH" ? run.checkResults?.health_checks?.[check.index] : undefined;
  return {
    addresses: isOnHost ? [state.facts.ip] : (run.ipAddresses ?? []),
    isPassing: result?.healthy === true,
  };
}

/** A run is checked for as long as it is RUNNING. */
function followRuns(state: AgentState, context: StepContext): void {
  for (const { table, before, after } of state.changes) {
    if (table !== "run") continue;
    // A Change of this table holds run rows.
    const [was, is] = [before, after] as readonly (RunRow | undefined)[];
    if (was?.stage.state === is?.stage.state) continue;
    if (was?.stage.state === "RUNNING") stopChecks(state, context, was);
    if (is?.stage.state === "RUNNING") startChecks(state, context, is);
  }
}

/** Also cancels the checks in progress. */
function stopChecks(state: AgentState, context: StepContext, run: RunRow): void {
  const { containerId, gauges } = run;
  const kinds = state.checkProgress.get(containerId)?.kinds ?? [];
  for (const kind of [...kinds, ...(gauges?.list ?? []).map(gaugeKind)])
    stopCheck(state, context, containerId, kind);
  state.checkProgress.delete(containerId);
}

function stopCheck(
  state: AgentState,
  context: StepContext,
  containerId: ContainerId,
  kind: CheckKind,
): void {
  const key = timerKey(containerId, kind);
  state.checkTimers.delete(key);
  if (state.runningChecks.delete(key))
    context.effects.push({ type: "CANCEL_CHECK", containerId, kind });
}

export function checkDone(
  state: AgentState,
  context: StepContext,
  { containerId, kind, result }: Input & { readonly type: "CHECK_DONE" },
): void {
  const key = timerKey(containerId, kind);
  const run = state.run.get(containerId);
  if (!state.runningChecks.delete(key) || run?.stage.state !== "RUNNING") return;
  const index = gaugeIndex(run, kind);
  if (index >= 0) {
    gaugeDone(state, context, run, { index, result });
    return;
  }
  const task = taskInfo(state, run);
  const check = defined(plannedCheck(task, kind), "only planned checks run");
  const progress = defined(state.checkProgress.get(containerId), "a checked run has progress");
  const runningMs = context.nowMs - run.stage.startedMs;
  if (check.purpose === "CHECK") checked(state, context, run, result);
  else if (check.purpose === "HEALTH" && task.rimrock === undefined) {
    healthChecked(state, context, run, { ...check, result, progress, runningMs });
  } else {
    const reported = run.checkResults ?? emptyResults(task);
    const latest = progress.results ?? reported;
    const seen = { result, runningMs, wallMs: context.wallMs, latest, reported };
    const judged =
      check.purpose === "HEALTH" ? judgeHealth(check, seen) : judgeReadiness(check, seen);
    progress.results = judged.results;
    follow(state, context, run, judged);
  }
  const isEager = isAwaited(context, state.run.get(containerId), check);
  if (check.purpose === "READINESS" && !isEager) return;
  const pauseMs = Math.max(check.plan.intervalMs, CHECK_PAUSE_MIN_MS);
  const startIntervalMs = 1_000 * (task.rimrock?.start_interval_seconds ?? Infinity);
  const shareMs = Math.ceil(Math.min(runningMs * EAGER_PAUSE_SHARE, startIntervalMs));
  const eagerMs = Math.max(shareMs, EAGER_PAUSE_MIN_MS);
  state.checkTimers.set(key, context.nowMs + (isEager ? Math.min(eagerMs, pauseMs) : pauseMs));
}

/** Whether one of several checks has yet to pass, and its failure would not count. */
function isAwaited(
  context: StepContext,
  run: RunRow | undefined,
  check: PlannedCheck | undefined,
): boolean {
  if (run?.checkResults === undefined || run.stage.state !== "RUNNING") return false;
  const { health_checks, readiness_checks } = run.checkResults;
  if (check?.purpose === "READINESS") return !readiness_checks?.[check.index]?.ready;
  return (
    check?.purpose === "HEALTH" &&
    health_checks?.[check.index]?.healthy === undefined &&
    context.nowMs - run.stage.startedMs < check.plan.graceMs
  );
}

function follow(state: AgentState, context: StepContext, run: RunRow, judged: Judgement): void {
  const { results, action, message } = judged;
  if (action === "NONE") return;
  const healthy = overallHealth(results);
  const reason =
    healthy !== run.healthy || action === "KILL"
      ? "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED"
      : "REASON_TASK_CHECK_STATUS_UPDATED";
  const next = { ...run, healthy, checkResults: results };
  const reported = reportRunning(state, context, next, { reason, message });
  if (action === "KILL") killRun(state, context, reported, { cause: "UNHEALTHY" });
}

/** Reports a result only if it differs from the last one. */
function checked(state: AgentState, context: StepContext, run: RunRow, result: CheckResult): void {
  const { check } = taskInfo(state, run);
  const status = checkStatusInfo(check?.type, result);
  const text = encodeJson("mesos.v1.CheckStatusInfo", status);
  if (text === run.checkStatus) return;
  const next = { ...run, checkStatus: text };
  reportRunning(state, context, next, { reason: "REASON_TASK_CHECK_STATUS_UPDATED" });
}

interface HealthOutcome extends Extract<PlannedCheck, { readonly purpose: "HEALTH" }> {
  readonly result: CheckResult;
  readonly progress: CheckProgress;
  readonly runningMs: number;
}

/** Mesos' rules, which report every failure. */
function healthChecked(
  state: AgentState,
  context: StepContext,
  run: RunRow,
  { check, plan, result, progress, runningMs }: HealthOutcome,
): void {
  const health = isHealthy(result, check);
  const reason = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED";
  if (health.ok) {
    progress.failures = 0;
    progress.hasSucceeded = true;
    if (run.healthy === true) return;
    reportRunning(state, context, { ...run, healthy: true }, { reason });
    return;
  }
  if (!progress.hasSucceeded && runningMs <= plan.graceMs) return;
  const failures = ++progress.failures;
  const message = `Health check failed (${failures} in a row): ${health.error}`;
  const reported = reportRunning(state, context, { ...run, healthy: false }, { reason, message });
  if (failures < plan.failuresToKill) return;
  killRun(state, context, reported, { cause: "UNHEALTHY" });
}

function timerKey(containerId: ContainerId, kind: CheckKind): string {
  return `${kind} ${containerId}`;
}

/** The inverse of `timerKey`. */
function keyParts(key: string): { readonly containerId: ContainerId; readonly kind: CheckKind } {
  const [kind = "", containerId = ""] = key.split(" ");
  return { kind: kind as CheckKind, containerId: containerId as ContainerId };
}
