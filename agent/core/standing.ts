/**
 * The agent's standing: whether it cannot launch tasks, or is leaving. In both cases the master
 * stops offering it, and its tasks keep running. It also carries the result of `uploads.ts`.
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
  return { ...nextStanding(state), leaves: true };
}

/** Undefined: nothing has changed, or the registration will carry the change. */
function newStanding(state: AgentState): link.Standing | undefined {
  const isEnding = state.exitWhenEmpty?.type === "ASKED";
  const obstacle = isEnding ? ENDING : (state.heldBy ?? state.obstacle);
  const { standing, uploadedAfter } = state;
  if (obstacle === standing.obstacle && uploadedAfter === standing.uploaded_after) return undefined;
  state.standing = { ...nextStanding(state), ...(obstacle !== undefined && { obstacle }) };
  return state.link.state === "UNREGISTERED" ? undefined : state.standing;
}

function nextStanding({ standing, uploadedAfter }: AgentState): link.Standing {
  const number = standing.number + 1;
  return uploadedAfter === undefined ? { number } : { number, uploaded_after: uploadedAfter };
}
