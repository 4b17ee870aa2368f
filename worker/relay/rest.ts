/**
 * Lets a relay sleep. It is at rest when every agent has a standing poll and the master is owed
 * nothing. The polls, which the sockets keep, then describe its whole state. In any other state a
 * timer or a call is pending, and the platform keeps the relay in memory.
 */
import { resumeEndpoints } from "./endpoints.ts";
import type { RelayInput } from "./input.ts";
import { enqueue } from "./master-queue.ts";
import { Poll } from "./poll.ts";
import { addAgent } from "./roster.ts";
import { type RelayState, type RelayTurn, sessionOf } from "./state.ts";

/** Coming to rest may cost a call and a row, so a busy relay must not do it after every message. */
export const REST_AFTER_MS = 1_000;

/** Call at the end of each turn. */
export function planRest({ state, nowMs }: RelayTurn): void {
  const isDue = isAtRest(state) && (state.isWatched || !isNoted(state));
  if (isDue) state.timers.set("rest", nowMs + REST_AFTER_MS);
  else state.timers.delete("rest");
  if (!state.isWatched && isAtRest(state)) state.timers.delete("alive");
}

export function rest(turn: RelayTurn): void {
  const { state } = turn;
  if (!isAtRest(state)) return;
  if (state.isWatched) enqueue(turn, "alive", { type: "ALIVE", rests: true });
  if (isNoted(state)) return;
  state.note = { life: state.life, agents: state.agents.size };
  turn.effects.push({ type: "STORE_NOTE", note: state.note });
}

export function resume(turn: RelayTurn, { note, polls }: RelayInput & { type: "RESUMED" }): void {
  const { state } = turn;
  state.life = note.life;
  state.note = note;
  state.isWatched = false;
  resumeEndpoints(turn, polls);
  for (const poll of polls) {
    const agent = addAgent(turn, { ...sessionOf(poll.request), commands: [] }, -1);
    // Waking is not a sign of life: the socket knows when the agent was last heard.
    agent.heardMs = 0;
    new Poll(poll).attach(turn, agent);
  }
}

function isAtRest({ agents, standing, queue }: RelayState): boolean {
  const owesNothing =
    queue.inFlight === undefined && queue.waiting.size + queue.postponed.size === 0;
  return owesNothing && agents.size > 0 && standing.size === agents.size;
}

function isNoted({ note, life, agents }: RelayState): boolean {
  return note?.agents === agents.size && note.life === life;
}
