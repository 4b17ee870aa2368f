/** Removes a framework after TEARDOWN or its failover timeout. */

import type { FrameworkId } from "../../protocol/ids.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { withdrawOffers } from "../offer/offer.ts";
import { dropFilters } from "../offer/refuse.ts";
import { endOperations } from "../operation/feedback.ts";
import { enqueueCommand } from "../relay/commands.ts";
import { dropRequests } from "../request/request.ts";
import type { AgentCommand } from "../state/command-rows.ts";
import {
  COMPLETED_FRAMEWORKS_LENGTH_MAX,
  COMPLETED_FRAMEWORKS_MAX,
  REMOVAL_PAUSE_MS,
  REMOVED_RUNS_PER_TURN,
} from "../state/constants.ts";
import type { ExecutorRow, FrameworkRow, TaskRow } from "../state/rows.ts";
import { newSeq } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { completeTask, forgetCompleted, ringOf, withStatus } from "../task/complete.ts";

/**
 * Shuts down its executors and marks its tasks killed, without updates: its stream is gone. Its id
 * is refused for as long as it is listed as completed. A large framework takes several turns.
 */
export function removeFramework(turn: Turn, framework: FrameworkRow): void {
  const { tables } = turn.state;
  withdrawOffers(turn, framework.id);
  dropRequests(turn.state, framework.id);
  dropFilters(turn, framework.id, framework.roles);
  const portion = nextPortion(turn, framework);
  endTasks(turn, framework, portion);
  endOperations(turn, framework);
  for (const executor of portion.executors) tables.executor.delete(keyOf.executor(executor));
  if (framework.connection.state === "CONNECTED") {
    tables.stream.delete(framework.connection.streamId);
    turn.effects.push({ type: "CLOSE_STREAM", streamId: framework.connection.streamId });
  }
  if (portion.isLast) complete(turn, framework);
  else scheduleRemoval(turn, framework);
}

export function scheduleRemoval({ state, nowMs }: Turn, framework: FrameworkRow): void {
  const { connection } = framework;
  const sinceMs = connection.state === "CONNECTED" ? nowMs : connection.sinceMs;
  state.tables.framework.put({
    ...framework,
    connection: { state: "DISCONNECTED", sinceMs, removeAtMs: nowMs + REMOVAL_PAUSE_MS },
    isBeingRemoved: true,
  });
}

interface Portion {
  readonly tasks: readonly TaskRow[];
  readonly executors: readonly ExecutorRow[];
  readonly isLast: boolean;
}

/** Goes agent by agent, so that most agents get one command. Executors follow their tasks. */
function nextPortion({ state: { index } }: Turn, { id }: FrameworkRow): Portion {
  const all = { tasks: index.tasksOfFramework(id), executors: index.executorsOfFramework(id) };
  const runs = [...all.tasks, ...all.executors];
  if (runs.length <= REMOVED_RUNS_PER_TURN) return { ...all, isLast: true };
  const tasks: TaskRow[] = [];
  const executors: ExecutorRow[] = [];
  const room = (): number => REMOVED_RUNS_PER_TURN - tasks.length - executors.length;
  const isOwn = ({ frameworkId }: TaskRow | ExecutorRow): boolean => frameworkId === id;
  for (const agentId of new Set(runs.slice(0, room()).map((run) => run.agentId))) {
    if (room() === 0) break;
    tasks.push(...index.tasksOfAgent(agentId).filter(isOwn).slice(0, room()));
    executors.push(...index.executorsOfAgent(agentId).filter(isOwn).slice(0, room()));
  }
  return { tasks, executors, isLast: false };
}

function complete(turn: Turn, framework: FrameworkRow): void {
  const { tables } = turn.state;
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
  const completed = tables.completedFramework.rows();
  let length = completed.reduce((sum, { info }) => sum + info.length, 0);
  for (const oldest of completed) {
    const isFew = tables.completedFramework.size <= COMPLETED_FRAMEWORKS_MAX;
    if (isFew && length <= COMPLETED_FRAMEWORKS_LENGTH_MAX) break;
    length -= oldest.info.length;
    tables.completedFramework.delete(oldest.id);
    turn.counters?.frameworks.delete(oldest.id);
    forgetCompleted(turn.state, ringOf(oldest.frameworkSeq));
  }
}

function endTasks(turn: Turn, framework: FrameworkRow, { tasks, executors }: Portion): void {
  for (const agentId of new Set([...tasks, ...executors].map((run) => run.agentId))) {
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
