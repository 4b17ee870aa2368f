/**
 * What the agent says of itself: that it can start nothing, and that it leaves. The master offers
 * nothing of it then; what runs here goes on.
 *
 * None of this is on disk. It is numbered, because what was said before may arrive later: the
 * higher number of a session is the truth.
 */
import type * as link from "../../worker/protocol/link/messages.ts";
import type { AgentState, StepContext } from "./state.ts";

const ENDING = "it was asked to end, and waits for its tasks";

/** At the end of each step. */
export function settleStanding(state: AgentState, context: StepContext): void {
  const standing = newStanding(state);
  if (standing !== undefined) context.effects.push({ type: "STANDING", standing });
}

/**
 * Notes what keeps the agent itself from deciding anything; undefined: nothing any more. No step is
 * taken meanwhile, so this is not one: it changes no row. Returns what is to be said.
 */
export function holdBack(state: AgentState, why: string | undefined): link.Standing | undefined {
  state.heldBy = why;
  return newStanding(state);
}

/** With it the process says goodbye. */
export function lastStanding(state: AgentState): link.Standing {
  return { number: state.standing.number + 1, leaves: true };
}

/** Undefined: it is as it was, or the registration will say it. */
function newStanding(state: AgentState): link.Standing | undefined {
  const isEnding = state.exitWhenEmpty?.type === "ASKED";
  const obstacle = isEnding ? ENDING : (state.heldBy ?? state.obstacle);
  if (obstacle === state.standing.obstacle) return undefined;
  const number = state.standing.number + 1;
  state.standing = obstacle === undefined ? { number } : { number, obstacle };
  return state.link.state === "UNREGISTERED" ? undefined : state.standing;
}
