/**
 * Moves a hold from tasks that do not end to an agent whose tasks do. Without time limits, the
 * planner can tell the two apart only by waiting.
 */

import { holdsResources } from "../facts/task.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";
import { endMsOf, NEVER } from "./blockers.ts";
import type { Fitter } from "./openings.ts";
import { placeClaim } from "./place.ts";
import { updatePlan } from "./plans.ts";

/** Doubles with each move, since a claim that keeps giving up its room could starve. */
const PATIENCE_MS = 120_000;

/**
 * Call it when a task that was launched at `launchedMs` has finished on the agent. A hold moves if
 * that task, and all that would be in its way there, began in the second half of its wait.
 */
export function followTurnover(
  turn: Turn,
  fitter: Fitter,
  { agent, launchedMs }: { readonly agent: AgentRow; readonly launchedMs: number },
): boolean {
  const { state, nowMs } = turn;
  const { index, tables } = state;
  const { claim, key } = fitter;
  const { moves = 0 } = tables.plan.get(key) ?? {};
  const holds = index.hasVictims(key) ? [] : index.holdsOfClaim(key);
  state.claims.work -= holds.length >> 2;
  const waitMs = Math.max(PATIENCE_MS * 2 ** moves, 2 * (nowMs - launchedMs));
  const fitsBeside = (where: AgentRow, untilMs: number): number => {
    const stays = (task: TaskRow): boolean =>
      holdsResources(task) && ((task.launchedMs ?? 0) <= untilMs || endMsOf(state, task) === NEVER);
    return fitter.instancesBeside(where, index.tasksOfAgent(where.id).filter(stays));
  };
  const stuck = holds.find(
    (it) => it.readyMs === undefined && it.agentId !== agent.id && it.placedMs + waitMs <= nowMs,
  );
  const from = stuck && tables.agent.get(stuck.agentId);
  if (!stuck || !from || !fitter.mayHold(agent, nowMs)) return false;
  const held = holds.find(({ agentId }) => agentId === agent.id)?.instances ?? 0;
  const middleMs = (stuck.placedMs + nowMs) / 2;
  if (fitsBeside(agent, middleMs) <= held) return false;
  // A hold that only loses its contests would lose them on the other agent too.
  if (fitsBeside(from, middleMs) >= stuck.instances) return false;
  const before = state.changes.length;
  placeClaim(turn, claim, { agentIds: [agent.id], aim: "MORE", leaves: from.id });
  if (!state.changes.slice(before).some(({ table }) => table === "hold")) return false;
  updatePlan(state, claim, { moves: moves + 1 });
  return true;
}
