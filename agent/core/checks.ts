/**
 * Checks and health checks of the tasks that the agent runs itself (semantics.md#checks): when they
 * run, what is reported, and when a task is killed. The shell runs them.
 *
 * Only the last reported result is stored. After a restart, checks and failure counts start again.
 */

import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import {
  type CheckKind,
  type CheckResult,
  checkPlan,
  checkStatusInfo,
  healthPlan,
  isHealthy,
  type Plan,
} from "./check-plan.ts";
import { killRun } from "./container-life.ts";
import { taskInfo } from "./facts.ts";
import type { Input } from "./input.ts";
import { CHECK_PAUSE_MIN_MS } from "./limits.ts";
import type { RunRow } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";
import { aliveStatus, type StatusReason } from "./status.ts";
import { addUpdate, withRepeatedStatus } from "./updates.ts";

const kinds: readonly CheckKind[] = ["CHECK", "HEALTH"];

/** Called when a run becomes RUNNING, or is recovered in that stage. */
export function startChecks(state: AgentState, context: StepContext, run: RunRow): void {
  if (run.stage.state !== "RUNNING" || run.entrustedBy !== undefined) return;
  const task = taskInfo(state, run);
  for (const kind of kinds) {
    const plan = planOf(task, kind);
    if (plan === undefined) continue;
    const firstMs = run.stage.startedMs + plan.delayMs;
    // After a restart all checks are overdue. Spread them out to avoid a burst.
    const isOverdue = firstMs < context.nowMs;
    const dueMs = isOverdue ? context.nowMs + context.random.next() * plan.intervalMs : firstMs;
    state.checkTimers.set(timerKey(run.containerId, kind), Math.ceil(dueMs));
  }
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
    context.effects.push({ type: "CHECK", containerId, kind, task, pid: run.pid });
  }
}

/** A run is checked for as long as it is RUNNING. */
function followRuns(state: AgentState, context: StepContext): void {
  for (const { table, before, after } of state.changes) {
    if (table !== "run") continue;
    // A Change of this table holds run rows.
    const [was, is] = [before, after] as readonly (RunRow | undefined)[];
    if (was?.stage.state === is?.stage.state) continue;
    if (was?.stage.state === "RUNNING") stopChecks(state, context, was.containerId);
    if (is?.stage.state === "RUNNING") startChecks(state, context, is);
  }
}

/** Also cancels the checks in progress. */
function stopChecks(state: AgentState, context: StepContext, containerId: ContainerId): void {
  for (const kind of kinds) {
    const key = timerKey(containerId, kind);
    state.checkTimers.delete(key);
    if (!state.runningChecks.delete(key)) continue;
    context.effects.push({ type: "CANCEL_CHECK", containerId, kind });
  }
  state.health.delete(containerId);
}

export function checkDone(
  state: AgentState,
  context: StepContext,
  { containerId, kind, result }: Input & { readonly type: "CHECK_DONE" },
): void {
  const key = timerKey(containerId, kind);
  const run = state.run.get(containerId);
  const plan = run && planOf(taskInfo(state, run), kind);
  if (!state.runningChecks.delete(key) || plan === undefined) return;
  if (run?.stage.state !== "RUNNING") return;
  const pauseMs = Math.max(plan.intervalMs, CHECK_PAUSE_MIN_MS);
  state.checkTimers.set(key, context.nowMs + pauseMs);
  if (kind === "CHECK") checked(state, context, run, result);
  else healthChecked(state, context, run, { plan, result });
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

function healthChecked(
  state: AgentState,
  context: StepContext,
  run: RunRow,
  { plan, result }: { readonly plan: Plan; readonly result: CheckResult },
): void {
  const { stage, containerId } = run;
  const before = state.health.get(containerId) ?? {
    failures: 0,
    hasSucceeded: run.healthy === true,
  };
  const { health_check: check } = taskInfo(state, run);
  const health = isHealthy(result, check);
  const reason = "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED";
  if (health.ok) {
    state.health.set(containerId, { failures: 0, hasSucceeded: true });
    if (run.healthy === true) return;
    reportRunning(state, context, { ...run, healthy: true }, { reason });
    return;
  }
  const sinceMs = stage.state === "RUNNING" ? context.nowMs - stage.startedMs : 0;
  if (!before.hasSucceeded && sinceMs <= plan.graceMs) return;
  const failures = before.failures + 1;
  state.health.set(containerId, { failures, hasSucceeded: before.hasSucceeded });
  const message = `Health check failed (${failures} in a row): ${health.error}`;
  const reported = reportRunning(state, context, { ...run, healthy: false }, { reason, message });
  if (failures < plan.failuresToKill) return;
  killRun(state, context, reported, { cause: "UNHEALTHY" });
}

function reportRunning(
  state: AgentState,
  context: StepContext,
  run: RunRow,
  facts: StatusReason,
): RunRow {
  const status = { ...aliveStatus(state, run, "TASK_RUNNING"), ...facts };
  return state.run.put(withRepeatedStatus(run, addUpdate(state, context, run, status)));
}

function planOf({ check, health_check }: mesos.TaskInfo, kind: CheckKind): Plan | undefined {
  if (kind === "CHECK") return check && checkPlan(check);
  return health_check && healthPlan(health_check);
}

function timerKey(containerId: ContainerId, kind: CheckKind): string {
  return `${kind} ${containerId}`;
}

/** The inverse of `timerKey`. */
function keyParts(key: string): { readonly containerId: ContainerId; readonly kind: CheckKind } {
  const [kind = "", containerId = ""] = key.split(" ");
  return { kind: kind as CheckKind, containerId: containerId as ContainerId };
}
