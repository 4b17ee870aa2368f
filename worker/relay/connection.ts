/**
 * Reports whether an agent can be sent commands, so that the master does not offer a dead machine
 * for the whole time that it takes to become unreachable.
 */
import { enqueue, isAsked } from "./master-queue.ts";
import { type RelayedAgent, type RelayTurn, sessionKey } from "./state.ts";

/** A live agent polls again as soon as it has stored its commands. */
const NEXT_POLL_MS = 5_000;

/** The agent's poll has ended. */
export function awaitPoll({ state, nowMs }: RelayTurn, agent: RelayedAgent): void {
  state.timers.set(`poll|${agent.agentId}`, nowMs + NEXT_POLL_MS);
}

export function pollOverdue(turn: RelayTurn, agent: RelayedAgent): void {
  turn.state.queue.expected.delete(agent.agentId);
  // An agent that still reports is only busy.
  if (turn.nowMs < agent.heardMs + NEXT_POLL_MS) awaitPoll(turn, agent);
  else noteDisconnected(turn, agent);
}

export function noteDisconnected(turn: RelayTurn, agent: RelayedAgent): void {
  if (!agent.isDisconnected && !agent.hasLeft) report(turn, agent, { isConnected: false });
}

/** For launches that crossed the report of the disconnection. */
export function reportUndelivered(turn: RelayTurn, agent: RelayedAgent): void {
  report(turn, agent, { isConnected: false });
}

/** No command may leave while the master decides about undelivered launches. */
export function isHeldBack(turn: RelayTurn, { agentId, wasUndelivered }: RelayedAgent): boolean {
  return (
    wasUndelivered &&
    isAsked(
      turn,
      (it) => it.type === "ALIVE" && it.link?.agentId === agentId && !it.link.isConnected,
    )
  );
}

export function noteConnected(turn: RelayTurn, agent: RelayedAgent): void {
  turn.state.timers.delete(`poll|${agent.agentId}`);
  turn.state.queue.expected.delete(agent.agentId);
  if (agent.isDisconnected) report(turn, agent, { isConnected: true });
}

function report(
  turn: RelayTurn,
  agent: RelayedAgent,
  { isConnected }: { readonly isConnected: boolean },
): void {
  const { agentId, sessionId } = agent;
  agent.isDisconnected = !isConnected;
  const undelivered = isConnected ? [] : agent.unsent.map(Number);
  if (undelivered.length > 0) agent.wasUndelivered = true;
  const link = { agentId, sessionId, isConnected, ...(undelivered.length > 0 && { undelivered }) };
  enqueue(turn, `link|${sessionKey(agent)}`, { type: "ALIVE", link });
}
