/**
 * Moves a hold from long tasks to an agent with short ones. Without time limits, the planner can
 * tell the two apart only by waiting.
 */

import { holdsResources } from "../facts/task.ts";
import type { HoldRow } from "../state/claim-rows.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";
import { endMsOf, UNKNOWN } from "./blockers.ts";
import { domainOf, isLocal } from "./locality.ts";
import type { Fitter } from "./openings.ts";
import { placeClaim, takesFewer } from "./place.ts";
import { updatePlan } from "./plans.ts";
import { isNoGainFor } from "./same-size.ts";

/** Doubles with each move, since a claim that keeps giving up its room could starve. */
const PATIENCE_MS = 120_000;
/** Each hold that is examined costs a look at the tasks of two agents. */
const EXAMINED_MAX = 4;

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
  if (index.hasVictims(key) || !fitter.mayHold(agent, nowMs)) return false;
  const { moves = 0 } = tables.plan.get(key) ?? {};
  const waitMs = Math.max(PATIENCE_MS * 2 ** moves, 2 * (nowMs - launchedMs));
  const mayMove = ({ readyMs, placedMs, agentId }: HoldRow): boolean =>
    readyMs === undefined &&
    placedMs + waitMs <= nowMs &&
    agentId !== agent.id &&
    (!isLocal(claim) || domainOf(state, agentId, "ZONE") === domainOf(state, agent.id, "ZONE"));
  const holds = index.holdsOfClaim(key);
  state.claims.work -= holds.length >> 2;
  const held = holds.find(({ agentId }) => agentId === agent.id)?.instances ?? 0;
  for (const hold of holds.filter(mayMove).slice(0, EXAMINED_MAX)) {
    const [from, shortMs] = [tables.agent.get(hold.agentId), (nowMs - hold.placedMs) / 2];
    const gained = instancesSoon(turn, fitter, agent, shortMs) - held;
    if (from === undefined || gained <= 0) continue;
    // An instance that only loses its contests would lose them on the other agent too.
    const moved = Math.min(gained, hold.instances - instancesSoon(turn, fitter, from, shortMs));
    if (moved <= 0) continue;
    const caps = new Map(holds.map(({ agentId, instances }) => [agentId, instances]));
    caps.set(from.id, hold.instances - moved).set(agent.id, held + moved);
    // An attempt that fails counts too, or every task that finishes would cost a new plan.
    updatePlan(state, claim, { moves: moves + 1 });
    placeClaim(turn, claim, { agentIds: [agent.id], aim: "SOONEST", caps });
    return true;
  }
  return false;
}

/** How many instances fit once the tasks have ended that may be shorter than `shortMs`. */
function instancesSoon(
  { state, nowMs }: Turn,
  fitter: Fitter,
  agent: AgentRow,
  shortMs: number,
): number {
  // A claim that catches up gains nothing from the room of its own ordinary tasks.
  const isOwn = takesFewer(state, fitter.claim) ? isNoGainFor(fitter.claim) : () => false;
  const isLong = (task: TaskRow): boolean => {
    const endMs = endMsOf(state, task);
    return endMs === UNKNOWN ? (task.launchedMs ?? 0) <= nowMs - shortMs : endMs > nowMs + shortMs;
  };
  const tasks = state.index.tasksOfAgent(agent.id).filter(holdsResources);
  state.claims.work -= tasks.length;
  return fitter.instancesBeside(
    agent,
    tasks.filter((it) => isLong(it) || isOwn(it)),
  );
}
