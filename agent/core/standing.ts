/**
 * The agent's standing: whether it cannot launch tasks, or is leaving. In both cases the master
 * stops offering it, and its tasks keep running.
 *
 * Standings are not stored. They may arrive out of order, so the highest number of a session wins.
 */
import type * as link from "../../worker/protocol/link/messages.ts";
import type { AgentState, StepContext } from "./state.ts";

const ENDING = "the agent is shutting down, and is waiting for its tasks to exit";

/** At the end of each step. */
export function settleStanding(state: AgentState, context: StepContext): void {
  const standing = newStanding(state);
  if (standing !== undefined) context.effects.push({ type: "STANDING", standing });
}

/**
 * Records why the agent cannot take steps, or undefined once it can again. Runs outside a step, so
 * it changes no row. Returns the standing to send.
 */
export function holdBack(state: AgentState, why: string | undefined): link.Standing | undefined {
  state.heldBy = why;
  return newStanding(state);
}

/** The standing that the process sends as it exits. */
export function lastStanding(state: AgentState): link.Standing {
  return { number: state.standing.number + 1, leaves: true };
}

/** Undefined: nothing has changed, or the registration will carry the change. */
function newStanding(state: AgentState): link.Standing | undefined {
  const isEnding = state.exitWhenEmpty?.type === "ASKED";
  const obstacle = isEnding ? ENDING : (state.heldBy ?? state.obstacle);
  if (obstacle === state.standing.obstacle) return undefined;
  const number = state.standing.number + 1;
  state.standing = obstacle === undefined ? { number } : { number, obstacle };
  return state.link.state === "UNREGISTERED" ? undefined : state.standing;
}
