/** Tasks on spare CPUs (semantics.md#spare-cpus): which they are, and their preemption. */
import { usesSpareCpus } from "../../worker/protocol/agents/spare.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { ContainerId } from "../containerizer/containerizer.ts";
import { killRun, shutDownExecutor } from "./container-life.ts";
import { customExecutor } from "./facts.ts";
import { executorContainer, isLive, killCause } from "./rows.ts";
import type { AgentState, StepContext } from "./state.ts";

/**
 * `parts`: a task and its executor. Revocable CPUs that the operator has declared have no owner, so
 * their tasks run at the usual priority.
 */
export function isSpare(
  { facts }: AgentState,
  ...parts: readonly (Pick<mesos.TaskInfo, "resources"> | undefined)[]
): boolean {
  const isRevocable = parts.some((part) => usesSpareCpus(part?.resources));
  return isRevocable && !usesSpareCpus(facts.agentInfo.resources);
}

/** Ends all tasks of an executor. A kill in progress keeps its cause. */
export function preemptStarved(state: AgentState, context: StepContext, id: ContainerId): void {
  const runs = [...state.run.values()].filter(
    (run) => executorContainer(run) === id && isLive(run) && killCause(run.stage) === undefined,
  );
  // Mark all first, because the end of one task stops the rest of its group.
  for (const run of runs) state.run.put({ ...run, isStarved: true });
  if (customExecutor(state, id)) shutDownExecutor(state, context, id, "ASKED");
  else
    for (const run of runs) killRun(state, context, run, { cause: "KILLED", isPreemption: true });
}
