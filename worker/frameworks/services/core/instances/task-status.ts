/**
 * Folds a status into a task. What the status leaves out stays as it was. After a crash the master
 * may repeat a task's first updates, which must not take it out of the endpoints.
 */

import type {
  GaugeResults,
  HealthResult,
  RestartStatus,
} from "../../../../protocol/rimrock/checks.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { cutText } from "../../../../std/cut-text.ts";
import type { Health, Task } from "../rows.ts";

const MESSAGE_LENGTH = 1_000;

export function withStatus(task: Task, status: mesos.TaskStatus, nowMs: number): Task {
  const { task_id, state, message, rimrock: { restart, ready } = {} } = status;
  if (restart === undefined) return withResults(task, status, nowMs);
  if (phaseOf(restart) < phaseOf(task.restart))
    return withResults(task, { task_id, state, message }, nowMs);
  const isRestarted = restart.count > (task.restart?.count ?? 0);
  const fresh = isRestarted && {
    startedMs: nowMs,
    health: task.health.map(() => ({ consecutiveFailures: 0 })),
    isReady: ready !== false,
  };
  const policy_number = Math.max(restart.policy_number ?? 0, task.restart?.policy_number ?? 0);
  const { policyRequest: sent } = task;
  const answered = sent &&
    sent.number <= policy_number && {
      policyRequest: undefined,
      // After a restore from a backup, the agent may have a later policy, and has ignored ours.
      offline: sent.number === policy_number ? task.offline : undefined,
    };
  const upgraded = sent && !task.restart && { policyRequest: { ...sent, tries: 0, dueMs: nowMs } };
  const known = { ...restart, policy_number: policy_number || undefined, last_end: undefined };
  return withResults(
    { ...task, ...fresh, ...upgraded, ...answered, restart: known },
    status,
    nowMs,
  );
}

/** Rises with each end and each restart, so that a late status about an earlier process shows. */
function phaseOf({ count, down }: RestartStatus = { count: 0 }): number {
  return 2 * count + Number(down === true);
}

function withResults(task: Task, status: mesos.TaskStatus, nowMs: number): Task {
  const { state, rimrock: results } = status;
  if (state === "TASK_STARTING" && task.state === "TASK_RUNNING") return task;
  const addresses = status.container_status?.network_infos
    ?.flatMap(({ ip_addresses = [] }) => ip_addresses)
    .flatMap(({ ip_address }) => ip_address ?? []);
  const message = status.message && cutText(status.message, MESSAGE_LENGTH);
  return {
    ...task,
    ...(state !== task.state && { state, changedMs: nowMs, message }),
    startedMs: task.startedMs ?? (state === "TASK_RUNNING" ? nowMs : undefined),
    ipAddresses: addresses?.length ? addresses : task.ipAddresses,
    health: task.health.map((health, at) => {
      const result = results?.health_checks?.[at];
      if (result === undefined) return overallHealth(health, status.healthy, nowMs);
      const isStale = result.healthy === undefined && health.isAlive !== undefined;
      return isStale ? health : reportedHealth(result, health, nowMs);
    }),
    isReady: task.isReady || results?.ready === true,
    readiness: results?.readiness_checks ?? task.readiness,
    unreachable:
      cutText(results?.unreachable ?? task.unreachable ?? "", MESSAGE_LENGTH) || undefined,
    warning: cutText(results?.warning ?? task.warning ?? "", MESSAGE_LENGTH) || undefined,
    check: status.check_status ?? task.check,
  };
}

/** An update may be repeated after later ones, so each set of readings has a number. */
export function withReadings(task: Task, results: GaugeResults | undefined, nowMs: number): Task {
  if (results === undefined || results.number <= (task.gauges?.number ?? 0)) return task;
  const readings = (results.readings ?? []).map((reading) => {
    const old = task.gauges?.readings.find(({ name }) => name === reading.name);
    return { ...reading, sinceMs: old && old.value === reading.value ? old.sinceMs : nowMs };
  });
  return { ...task, gauges: { number: results.number, readings } };
}

function reportedHealth(result: HealthResult, before: Health, nowMs: number): Health {
  const msOf = (seconds: number | undefined) => seconds && Math.round(seconds * 1_000);
  return {
    isAlive: result.healthy,
    consecutiveFailures: result.consecutive_failures ?? 0,
    firstSuccessMs:
      msOf(result.first_success) ?? before.firstSuccessMs ?? (result.healthy ? nowMs : undefined),
    lastSuccessMs: msOf(result.last_success),
    lastFailureMs: msOf(result.last_failure),
    lastFailureCause: result.last_failure_cause,
    isOnlyOnLoopback: result.only_on_loopback,
  };
}

/** Older agents and custom executors report only whether the task is healthy. */
function overallHealth(before: Health, isAlive: boolean | undefined, nowMs: number): Health {
  if (isAlive === undefined || isAlive === before.isAlive) return before;
  if (!isAlive) return { ...before, isAlive, consecutiveFailures: 1, lastFailureMs: nowMs };
  const firstSuccessMs = before.firstSuccessMs ?? nowMs;
  return { ...before, isAlive, consecutiveFailures: 0, firstSuccessMs, lastSuccessMs: nowMs };
}
