/**
 * Restarts tasks whose framework does not answer (decision 35). A task keeps its id, container id,
 * sandbox and ports, so to the master it has been running all along.
 *
 *   RUNNING ──▶ end held, reported as down ──(acknowledged, or killed)──▶ ENDED
 *      ▲               │ no acknowledgement in time
 *      └─ LAUNCHING ◀──┘
 *
 * 1. Nothing restarts after a kill, and only a stand-in after a terminal update (`stand-ins.ts`).
 * 2. A pod restarts once all its containers have ended.
 * 3. A restart replaces the run's unacknowledged updates, so a crash loop piles nothing up.
 */

import { builtInPrincipal } from "../../worker/protocol/access/built-in-principal.ts";
import type * as link from "../../worker/protocol/link/messages.ts";
import { decodeJson } from "../../worker/protocol/wire/json.ts";
import { decodeUtf8 } from "../../worker/protocol/wire/utf8.ts";
import { defined } from "../../worker/std/assert.ts";
import { cutText } from "../../worker/std/cut-text.ts";
import { describeTermination } from "../containerizer/containerizer.ts";
import { frameworkOf, launchOf, withVolumesInUse } from "./container-launch.ts";
import { killRun } from "./container-life.ts";
import { taskInfo } from "./facts.ts";
import { checkStatusOf } from "./launch.ts";
import { imageOf } from "./mesos-image.ts";
import { groupOf, mayRestart, restartState } from "./restart-policy.ts";
import { heldEnd, isDown, isLive, isOfRun, type RunEnd, type RunRow } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";
import { aliveStatus, hasCapability } from "./status.ts";
import { addUpdate, dropUpdates, reportRunning, withStatus } from "./updates.ts";

const LAST_END_LENGTH = 256;
const POLICY_NEWS = { reason: "REASON_TASK_CHECK_STATUS_UPDATED" } as const;

/** At the end of each step. */
export function restartDueRuns(state: AgentState, context: StepContext): void {
  const isDue = ({ containerId }: RunRow): boolean =>
    (state.restartTimes.get(containerId) ?? Infinity) <= context.nowMs;
  for (const containerId of state.restartTimes.keys()) {
    const run = defined(state.run.get(containerId), "a held end has its run");
    if (!isDue(run)) continue;
    const group = groupOf(state, run).filter(isLive);
    if (!group.every(mayRestart)) releaseEnd(state, context, run);
    else if (group.every(isDue)) for (const member of group) restart(state, context, member);
    else if (isDown(run)) {
      for (const member of group.filter(({ stage }) => stage.state === "RUNNING"))
        killRun(state, context, member, { cause: "UNHEALTHY" });
    }
  }
}

/** Reports a held end, and leaves the next launch to the framework. */
export function releaseEnd(state: AgentState, context: StepContext, run: RunRow): void {
  const group = groupOf(state, run).filter(isLive);
  // A kill by a health check has left this out, in case the task would run again.
  if (heldEnd(run)?.cause && hasCapability(state, run.frameworkId, "TASK_KILLING_STATE"))
    state.run.put(
      withStatus(run, addUpdate(state, context, run, aliveStatus(state, run, "TASK_KILLING"))),
    );
  // Otherwise the rest of a pod whose tasks have all finished could restart without this one.
  for (const member of group.every(heldEnd) ? [run, ...group] : [run])
    killRun(state, context, member, { cause: "KILLED" });
}

export function restart(state: AgentState, context: StepContext, run: RunRow): void {
  const { healthy: _, pid: _pid, ipAddresses: _addresses, networks = [], ...kept } = run;
  const { containerId } = run;
  const before = defined(run.restart, "a held run has a policy");
  const lastEnd = describeEnd(run, defined(heldEnd(run), "a run restarts after its end"));
  state.restartTimes.delete(containerId);
  state.runTimers.delete(containerId);
  // The master may still be waiting for the terminal update.
  if (!run.isStandIn) dropUpdates(state, (row) => isOfRun(row, run));
  const next = state.run.put({
    ...kept,
    ...checkStatusOf(taskInfo(state, run)),
    stage: { state: "LAUNCHING" },
    restart: { ...before, count: before.count + 1, streak: before.streak + 1, lastEnd },
  });
  const launch = withVolumesInUse(state, launchOf(state, next));
  context.effects.push(
    { type: "REMOVE", containerId, keepsSecrets: true },
    { type: "LAUNCH", ...launch, restart: { networks } },
  );
}

/** Undefined for a task that was only stopped with its pod. */
function describeEnd({ checkResults }: RunRow, { termination, cause }: RunEnd): string | undefined {
  if (cause === "KILLED") return undefined;
  const failed = cause && checkResults?.health_checks?.find(({ healthy }) => healthy === false);
  const text = failed
    ? `Health check failed: ${failed.last_failure_cause}`
    : describeTermination(termination);
  return cutText(text, LAST_END_LENGTH);
}

/** Replaces a running task's policy, and confirms that. False for any other message. */
export function setRestartPolicy(
  state: AgentState,
  context: StepContext,
  { framework_id, data }: link.CommandFrameworkMessage,
): boolean {
  const decoded = decodeJson("rimrock.checks.SetRestartPolicy", decodeUtf8(data) ?? "");
  if (!decoded.ok) return false;
  const { task, policy: sent } = decoded.value;
  const run = [...state.run.values()].find(
    (it) =>
      it.frameworkId === framework_id.value &&
      it.taskId === task.value &&
      it.stage.state === "RUNNING",
  );
  if (run === undefined) return false;
  const own = run.restart?.policy;
  const policy = own && (own.number ?? 0) > (sent.number ?? 0) ? own : sent;
  const restart = restartState(state, taskInfo(state, run), policy, run.restart);
  reportRunning(state, context, { ...run, restart }, POLICY_NEWS);
  return true;
}

/** The last process may have been of an earlier release, or had another `--keep-secrets`. */
export function refreshPolicies(state: AgentState, context: StepContext): void {
  const services = [...state.framework.values()].filter(
    ({ id }) => frameworkOf(state, id).principal === builtInPrincipal("marathon"),
  );
  for (const run of [...state.run.values()]) {
    // Reporting any policy prompts the services framework to send the right one.
    const interim = services.some(({ id }) => id === run.frameworkId) && { mode: "never" };
    // Searching the text is cheaper than decoding it.
    if (
      !isLive(run) ||
      run.entrustedBy ||
      !(interim || run.restart || run.info.includes('"restart"'))
    )
      continue;
    const task = taskInfo(state, run);
    const policy = run.restart?.policy ?? task.rimrock_terms?.restart ?? interim;
    const restart = policy && restartState(state, task, policy, run.restart);
    if (!restart || (run.restart && run.restart.forgetsSecrets === restart.forgetsSecrets))
      continue;
    if (run.stage.state === "RUNNING")
      reportRunning(state, context, { ...run, restart }, POLICY_NEWS);
    else state.run.put({ ...run, restart });
  }
}

/** No container protects these images while their tasks are down. */
export function imagesToRestart(state: AgentState): readonly string[] {
  const runs = [...state.run.values()].filter((run) => isLive(run) && mayRestart(run));
  return runs.flatMap((run) => {
    const { container } = taskInfo(state, run);
    return imageOf(container)?.name ?? container?.docker?.image ?? [];
  });
}
