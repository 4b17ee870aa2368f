/** Completed runs. The agent remembers a bounded number of them and forgets the oldest first. */
import { assert } from "../../worker/std/assert.ts";
import { busyFrameworks, pendingUpdate } from "./facts.ts";
import {
  COMPLETED_EXECUTORS_PER_FRAMEWORK_MAX,
  COMPLETED_FRAMEWORKS_MAX,
  COMPLETED_RUNS_MAX,
  COMPLETED_TASKS_PER_EXECUTOR_MAX,
  IDLE_FRAMEWORKS_MAX,
} from "./limits.ts";
import {
  type CompletedRunRow,
  executorContainer,
  isAbandoned,
  isOfRun,
  type RunRow,
} from "./rows.ts";
import type { AgentState } from "./state.ts";
import { dropUpdates } from "./updates.ts";

/** Completes a run whose end is acknowledged, or never will be. Only its sandbox stays. */
export function complete(state: AgentState, run: RunRow, nowMs: number): void {
  const { seq, containerId, agentId, frameworkId, taskId, executorId, runNumber, stage } = run;
  const endedMs = stage.state === "ENDED" ? stage.endedMs : nowMs;
  const pending = pendingUpdate(state, run);
  const isUnacknowledged = isAbandoned(run) || pending !== undefined;
  // An abandoned run has no updates, and under a new agent id another run may have its number.
  if (!isAbandoned(run)) dropUpdates(state, (row) => isOfRun(row, run));
  state.run.delete(containerId);
  state.launchedTasks.delete(containerId);
  if (run.parentId !== undefined) state.executorsToCheck.add(run.parentId);
  const place = { containerId, agentId, frameworkId, taskId, executorId };
  const completed = state.completedRun.put({
    seq,
    ...place,
    runNumber,
    endedMs,
    ...(run.parentId !== undefined && { parentId: run.parentId }),
    ...(isUnacknowledged && { isUnacknowledged }),
    ...(pending !== undefined && { pending }),
  });
  dropOldestRuns(state, completed);
  dropOldestFrameworks(state);
}

/** Restores the bounds after `newest` was added. */
function dropOldestRuns(state: AgentState, newest: CompletedRunRow): void {
  const ofFramework = [...state.completedRun.values()].filter(
    ({ frameworkId }) => frameworkId === newest.frameworkId,
  );
  const executor = executorContainer(newest);
  const ofExecutor = ofFramework.filter((row) => executorContainer(row) === executor);
  keepNewestGroups(state, ofExecutor, (row) => row.containerId, COMPLETED_TASKS_PER_EXECUTOR_MAX);
  keepNewestGroups(state, ofFramework, executorContainer, COMPLETED_EXECUTORS_PER_FRAMEWORK_MAX);
  if (ofFramework.length === 1) {
    const busy = busyFrameworks(state);
    const idle = [...state.completedRun.values()].filter((row) => !busy.has(row.frameworkId));
    keepNewestGroups(state, idle, (row) => row.frameworkId, COMPLETED_FRAMEWORKS_MAX);
  }
  for (const row of state.completedRun.values()) {
    if (state.completedRun.size <= COMPLETED_RUNS_MAX) break;
    state.completedRun.delete(row.containerId);
  }
}

/** Groups `rows` by key and deletes all but the last `most` groups. */
function keepNewestGroups(
  state: AgentState,
  rows: readonly CompletedRunRow[],
  keyOf: (row: CompletedRunRow) => string,
  most: number,
): void {
  const oldest = [...new Set(rows.map(keyOf))].slice(0, -most);
  for (const row of rows)
    if (oldest.includes(keyOf(row))) state.completedRun.delete(row.containerId);
}

function dropOldestFrameworks(state: AgentState): void {
  if (state.framework.size <= IDLE_FRAMEWORKS_MAX) return;
  const busy = busyFrameworks(state);
  for (const row of [...state.framework.values()]) {
    if (state.framework.size <= IDLE_FRAMEWORKS_MAX) break;
    if (!busy.has(row.id)) state.framework.delete(row.id);
  }
  assert(state.framework.size <= IDLE_FRAMEWORKS_MAX + busy.size, "idle frameworks are bounded");
}
