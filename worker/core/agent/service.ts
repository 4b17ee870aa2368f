/**
 * Whether an agent takes tasks, as operators decide (semantics.md#draining) and the agent reports.
 *
 * A deactivated agent is not offered but keeps its tasks. A draining agent kills them, and is
 * DRAINED once all tasks and operations have ended and been acknowledged. A safe drain first asks
 * the frameworks that want notice to leave, with an inverse offer, and waits until jobs and runs
 * have ended and the disruption budgets can spare the rest. An obstructed, stopped or disconnected
 * agent is not offered either; the last two become unreachable unless they return in time.
 */

import type * as link from "../../protocol/link/messages.ts";
import type { Change } from "../../std/table.ts";
import { isInService } from "../facts/agent.ts";
import { isDrainedByFleet } from "../facts/fleet.ts";
import { runsBatchWork, runsServices, wantsNotice } from "../facts/framework.ts";
import { rescindOffersOfAgent } from "../offer/offer.ts";
import { canSpare } from "../preemption/budgets.ts";
import { enqueueCommand } from "../relay/commands.ts";
import type { AgentConnection } from "../state/agent-connection.ts";
import type { DrainConfig } from "../state/agent-service.ts";
import { movingUntilMs } from "../state/index.ts";
import type { LinkChange } from "../state/input.ts";
import type { InverseAnswerRow } from "../state/maintenance-rows.ts";
import type { AgentRow, OperationRow, TaskRow } from "../state/rows.ts";
import { inverseKey } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { markGone } from "./remove.ts";

export function deactivateAgent(turn: Turn, agent: AgentRow): void {
  // Its fleet would reactivate it.
  if (isDrainedByFleet(agent) && movingUntilMs(agent) === undefined)
    drainAgent(turn, agent, { markGone: false });
  else if (agent.service.state !== "ACTIVE" && !isDrainedByFleet(agent)) return;
  else turn.state.tables.agent.put({ ...agent, service: { state: "DEACTIVATED" } });
  rescindOffersOfAgent(turn, agent.id);
}

/** Draining an agent again starts over with the new configuration. */
export function drainAgent(turn: Turn, agent: AgentRow, config: DrainConfig): void {
  const draining = turn.state.tables.agent.put({
    ...agent,
    service: { state: "DRAINING", config, startedMs: turn.nowMs },
  });
  rescindOffersOfAgent(turn, agent.id);
  enqueueCommand(turn, draining, { type: "DRAIN", config });
  settleDrain(turn, draining);
}

/** Repeating it changes the deadline. Once the agent kills its tasks, there is nothing to move. */
export function drainSafely(
  turn: Turn,
  agent: AgentRow,
  { config, untilMs }: { readonly config: DrainConfig; readonly untilMs: number },
): void {
  const isKilling = "config" in agent.service && movingUntilMs(agent) === undefined;
  if (isKilling || !awaitsMoves(turn, agent)) {
    drainAgent(turn, agent, config);
    return;
  }
  turn.state.tables.agent.put({
    ...agent,
    service: { state: "DRAINING", config, startedMs: turn.nowMs, movingUntilMs: untilMs },
  });
  rescindOffersOfAgent(turn, agent.id);
}

/** A fleet never kills service instances to stop their machine. */
export function movesDue(turn: Turn, agent: AgentRow): void {
  if (isDrainedByFleet(agent)) reactivateAgent(turn, agent);
  else endMoves(turn, agent);
}

/** Nothing is left to wait for, or the deadline has passed: the agent kills what remains. */
function endMoves(turn: Turn, agent: AgentRow): void {
  if (agent.service.state === "DRAINING") drainAgent(turn, agent, agent.service.config);
}

/** Ended tasks count until they are acknowledged, so the framework sees them end in the drain. */
function awaitsMoves({ state }: Turn, { id }: AgentRow): boolean {
  const { framework, inverseAnswer } = state.tables;
  const tasks = state.index.tasksOfAgent(id);
  const isAsked = ({ frameworkId }: TaskRow): boolean =>
    wantsNotice(framework.get(frameworkId)) && !inverseAnswer.has(inverseKey(frameworkId, id));
  // The services framework answers only when its own budgets allow it.
  const others = tasks.filter(({ frameworkId }) => !runsServices(framework.get(frameworkId)));
  const isBatch = ({ frameworkId }: TaskRow): boolean => runsBatchWork(framework.get(frameworkId));
  return tasks.some(isAsked) || tasks.some(isBatch) || !canSpare(state, others);
}

/** Whether the Change can let a budget spare a task that a drain waits for. */
function touchesBudget({ state }: Turn, { table, after }: Change): boolean {
  const task = table === "task" ? (after as TaskRow | undefined) : undefined;
  if (task?.terms?.budget === undefined) return table === "budget";
  return (
    task.state === "TASK_RUNNING" && !runsServices(state.tables.framework.get(task.frameworkId))
  );
}

export function reactivateAgent(turn: Turn, agent: AgentRow): void {
  // Cancel a DRAIN that the agent has not acknowledged.
  for (const { seq, command } of turn.state.index.commandsOfAgent(agent.id)) {
    if (command.type === "DRAIN") turn.state.tables.command.delete(String(seq));
  }
  // The drain has ended the alert, so only a present obstacle sends another.
  const row = agent.service.state === "DRAINED" ? { ...agent, wasObstructed: undefined } : agent;
  turn.state.tables.agent.put(withObstruction({ ...row, service: { state: "ACTIVE" } }));
}

/** At the end of a turn, advances the drains that have nothing left to wait for. */
export function settleDrains(turn: Turn): void {
  const { changes, index } = turn.state;
  const isEased = index.movingAgents.size > 0 && changes.some((it) => touchesBudget(turn, it));
  const agentIds = new Set<string>(isEased ? [...index.movingAgents].sort() : []);
  for (const { table, before, after } of changes) {
    if (table === "inverseAnswer" && after) agentIds.add((after as InverseAnswerRow).agentId);
    if (after !== undefined || (table !== "task" && table !== "operation")) continue;
    agentIds.add((before as TaskRow | OperationRow).agentId);
  }
  for (const id of agentIds) {
    const agent = turn.state.tables.agent.get(id);
    if (agent !== undefined) settleDrain(turn, agent);
  }
}

function settleDrain(turn: Turn, agent: AgentRow): void {
  const { service } = agent;
  if (service.state !== "DRAINING") return;
  if (service.movingUntilMs !== undefined) {
    if (!awaitsMoves(turn, agent)) endMoves(turn, agent);
    return;
  }
  const { index, tables } = turn.state;
  if (index.tasksOfAgent(agent.id).length > 0) return;
  if (index.operationsOfAgent(agent.id).length > 0) return;
  const drained = tables.agent.put({ ...agent, service: { ...service, state: "DRAINED" } });
  if (service.config.markGone) markGone(turn, drained);
}

/** Characters of an obstacle's message, which `why` shows. */
const OBSTACLE_LENGTH_MAX = 1_000;

type Connected = Extract<AgentConnection, { readonly state: "CONNECTED" }>;

export function standingReported(turn: Turn, agent: AgentRow, standing: link.Standing): void {
  const connection = connectionWith(turn, agent.connection, standing);
  if (connection === agent.connection) return;
  const row = turn.state.tables.agent.put(withObstruction({ ...agent, connection }));
  if (!isInService(row)) rescindOffersOfAgent(turn, row.id);
}

/** Updates `wasObstructed`. Stopping the agent does not remove its obstacle. */
export function withObstruction(row: AgentRow): AgentRow {
  const { state } = (row.connection.state === "CONNECTED" && row.connection.standing) || {};
  if (state === "OBSTRUCTED") return { ...row, wasObstructed: true };
  return state === "READY" ? { ...row, wasObstructed: undefined } : row;
}

/** Returns the changed row, or undefined if the master already knew. */
export function linkChanged(
  turn: Turn,
  agent: AgentRow,
  { isConnected }: LinkChange,
): AgentRow | undefined {
  if (agent.connection.state !== "CONNECTED") return undefined;
  const { disconnectedMs, ...connected } = agent.connection;
  if (isConnected === (disconnectedMs === undefined)) return undefined;
  const connection = isConnected ? connected : { ...connected, disconnectedMs: turn.nowMs };
  const row = turn.state.tables.agent.put({ ...agent, connection });
  if (!isConnected) rescindOffersOfAgent(turn, row.id);
  return row;
}

/** `before` is the same session's connection, which a stale registration must not overwrite. */
export function connectionAtRegistration(
  turn: Turn,
  { standing }: link.RegisterRequest,
  before: AgentConnection | undefined,
): AgentConnection {
  const connected: Connected = { state: "CONNECTED" };
  const known = before?.state === "CONNECTED" ? before : connected;
  return standing === undefined ? known : connectionWith(turn, known, standing);
}

/** Returns `connection` itself if the report is stale. */
function connectionWith(
  turn: Turn,
  connection: AgentConnection,
  { number, obstacle, leaves, uploaded_after }: link.Standing,
): AgentConnection {
  if (connection.state !== "CONNECTED") return connection;
  const before = connection.standing;
  if (before !== undefined && before.number >= number) return connection;
  const sinceMs = turn.nowMs;
  if (leaves === true) return { ...connection, standing: { state: "LEFT", number, sinceMs } };
  const uploads = uploaded_after !== undefined && { uploadedAfter: Number(uploaded_after) };
  if (obstacle === undefined)
    return { ...connection, standing: { state: "READY", number, ...uploads } };
  return {
    ...connection,
    standing: {
      state: "OBSTRUCTED",
      number,
      sinceMs,
      obstacle: obstacle.slice(0, OBSTACLE_LENGTH_MAX),
      ...uploads,
    },
  };
}
