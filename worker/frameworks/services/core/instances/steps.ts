/**
 * Runs steps. A definition names the run that it asks for, and the target records the last one that
 * ended. A launch is stored before it is sent, and is repeated only if it reached no agent.
 */

import { instancesOf } from "../../../../protocol/services/run-spec.ts";
import type * as mesos from "../../../../protocol/v1/mesos.ts";
import { neverRan } from "../../../../sdk/never-ran.ts";
import { createInstance, decommission, removeInstance } from "../lifecycle/instances.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import type { Definition, InstanceRow, StepRun, TargetRow, Task } from "../rows.ts";
import { definitionAt, targetOf } from "../selectors.ts";
import type { Turn } from "../turn.ts";
import { recordFailure } from "./backoff.ts";

/** DONE also if there is nothing to run. */
export function runStateOf(
  { run, isRunMissed }: Definition,
  target: TargetRow | undefined,
): "DUE" | "DONE" | "FAILED" {
  if (run === undefined) return "DONE";
  if (isRunMissed) return "FAILED";
  if (target?.lastRun?.run !== run) return "DUE";
  return target.lastRun.problem === undefined ? "DONE" : "FAILED";
}

/** Also after the rollback of a failed run. */
export function hasFailed(step: Definition, target: TargetRow | undefined): boolean {
  if (!step.spec.rimrock.step || instancesOf(step.spec) === 0) return false;
  return step.run ? runStateOf(step, target) === "FAILED" : target?.lastRun?.problem !== undefined;
}

export function recordRun({ state, dirty }: Turn, id: string, lastRun: StepRun): void {
  state.targets.put({ ...targetOf(state, id), lastRun });
  dirty.add(id);
}

/** Takes the place of scaling and updating. A new run waits until the one before it has ended. */
export function runStep(turn: Turn, { target, definition, all }: Replicas): void {
  const isDue = target.count > 0 && runStateOf(definition, target) === "DUE";
  for (const instance of all.filter(({ goal }) => goal === "RUNNING")) {
    const { run } = definitionAt(turn.state, target.id, instance.version);
    if (!isDue || run !== definition.run) decommission(turn, instance, {});
  }
  if (isDue && all.every(({ goal }) => goal === "STOPPED")) createInstance(turn, definition);
}

/** For a task that has ended or is unreachable. Returns whether that ended a step's run. */
export function endRun(
  turn: Turn,
  instance: InstanceRow,
  task: Task,
  status: mesos.TaskStatus,
): boolean {
  const { serviceId, version, site, lostSinceMs } = instance;
  const { run } = definitionAt(turn.state, serviceId, version);
  const history = { mayHaveRun: task.startedMs !== undefined, countsEveryDrop: false };
  if (run === undefined || neverRan(status, history)) return false;
  const failure =
    lostSinceMs === undefined
      ? `failed on ${site?.hostname}: ${task.message?.replace(/\.$/, "") || task.state}`
      : `lost its agent ${site?.hostname}, and may have run in part or in full`;
  const problem = task.state === "TASK_FINISHED" ? undefined : failure;
  if (problem !== undefined) recordFailure(turn, instance, task);
  else turn.state.cold.completedRuns.put(serviceId, run);
  // A canceled run may end after its successor has been given up.
  if (run >= (targetOf(turn.state, serviceId).lastRun?.run ?? ""))
    recordRun(turn, serviceId, { run, taskId: task.id, problem });
  removeInstance(turn, instance);
  return true;
}

export function failedRunText({ id, lastRun }: TargetRow): string {
  return `The step ${lastRun?.problem ?? "was canceled"}. To repeat it, apply the change again, or restart the step. See: rimrock service logs ${id}`;
}
