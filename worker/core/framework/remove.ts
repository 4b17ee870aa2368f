/** Removes a framework after TEARDOWN or its failover timeout. */

import type { FrameworkId } from "../../protocol/ids.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { endExecutors } from "../agent/executors.ts";
import { withdrawOffers } from "../offer/offer.ts";
import { dropFilters } from "../offer/refuse.ts";
import { endOperations } from "../operation/feedback.ts";
import { enqueueCommand } from "../relay/commands.ts";
import { COMPLETED_FRAMEWORKS_MAX } from "../state/constants.ts";
import type { AgentCommand, FrameworkRow } from "../state/rows.ts";
import { newSeq } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { completeTask, forgetCompleted, ringOf, withStatus } from "../task/complete.ts";

/**
 * Shuts down its executors and marks its tasks killed, without updates: its stream is gone. Its id
 * is refused for as long as it is listed as completed.
 */
export function removeFramework(turn: Turn, framework: FrameworkRow): void {
  const { tables } = turn.state;
  withdrawOffers(turn, framework.id);
  dropFilters(turn, framework.id, framework.roles);
  endTasks(turn, framework);
  endOperations(turn, framework);
  endExecutors(turn, framework);
  if (framework.connection.state === "CONNECTED") {
    tables.stream.delete(framework.connection.streamId);
    turn.effects.push({ type: "CLOSE_STREAM", streamId: framework.connection.streamId });
  }
  tables.framework.delete(framework.id);
  tables.completedFramework.put({
    seq: newSeq(turn.state),
    id: framework.id,
    info: framework.info,
    frameworkSeq: framework.seq,
    registeredMs: framework.registeredMs,
    reregisteredMs: framework.reregisteredMs,
    unregisteredMs: turn.nowMs,
  });
  for (const oldest of [...tables.completedFramework.values()]) {
    if (tables.completedFramework.size <= COMPLETED_FRAMEWORKS_MAX) break;
    tables.completedFramework.delete(oldest.id);
    turn.counters?.frameworks.delete(oldest.id);
    forgetCompleted(turn.state, ringOf(oldest.frameworkSeq));
  }
}

function endTasks(turn: Turn, framework: FrameworkRow): void {
  const { index } = turn.state;
  const tasks = index.tasksOfFramework(framework.id);
  const runs = [...tasks, ...index.executorsOfFramework(framework.id)];
  for (const agentId of new Set(runs.map((run) => run.agentId))) {
    const agent = turn.state.tables.agent.get(agentId);
    if (agent === undefined) continue;
    dropCommands(turn, agentId, framework.id);
    enqueueCommand(turn, agent, { type: "SHUTDOWN_FRAMEWORK", frameworkId: framework.id });
  }
  for (const task of tasks) {
    // A terminal task never changes state, even if its last update was not delivered.
    if (isTerminal(task.state)) {
      completeTask(turn, task);
      continue;
    }
    const killed = withStatus(turn, task, {
      state: "TASK_KILLED",
      reason: "REASON_FRAMEWORK_REMOVED",
      message: `Framework ${framework.id} was removed`,
    });
    completeTask(turn, killed);
  }
}

const COVERED: readonly AgentCommand["type"][] = [
  "RUN_TASK",
  "RUN_TASK_GROUP",
  "KILL_TASK",
  "UPDATE_FRAMEWORK",
];

/** Drops the commands that SHUTDOWN_FRAMEWORK supersedes. */
function dropCommands(turn: Turn, agentId: string, frameworkId: FrameworkId): void {
  for (const row of turn.state.index.commandsOfAgent(agentId)) {
    if (!COVERED.includes(row.command.type) || !("frameworkId" in row.command)) continue;
    if (row.command.frameworkId === frameworkId) turn.state.tables.command.delete(String(row.seq));
  }
}
