/**
 * Delivers commands to an agent over any transport. A numbered command stays queued until the agent
 * acknowledges it; a command without a number is sent at most once.
 */
import type * as link from "../protocol/link/messages.ts";
import { withoutTaskText } from "../protocol/link/task-text.ts";
import { firstPortion, roughLength } from "../std/rough-length.ts";
import type { RefusalCode } from "./effect.ts";
import { enqueue } from "./master-queue.ts";
import { liveAgent, type RelayedAgent, type RelayTurn, type Session } from "./state.ts";

const COMMANDS_PER_MESSAGE = 200;
/** In characters, roughly: an agent refuses a message of more than 64 MiB. */
const MESSAGE_LENGTH = 8 * 1024 * 1024;
/** Further commands without a number are dropped, as a broken connection would drop them. */
const VOLATILE_LENGTH = 2 * MESSAGE_LENGTH;

/** Queues the commands, and sends them if the agent has an open channel. */
export function deliver(
  turn: RelayTurn,
  agent: RelayedAgent,
  commands: readonly link.Command[],
): void {
  queueCommands(turn, agent, commands);
  agent.channel?.flush(turn, agent);
}

/** Skips duplicates. The caller must flush the agent's channel. */
export function queueCommands(
  turn: RelayTurn,
  agent: RelayedAgent,
  commands: readonly link.Command[],
): void {
  for (const command of commands) {
    const { number } = command;
    if (number === undefined) queueVolatile(agent, command);
    else if (number > agent.acknowledged) insertNumbered(agent, command, number);
    // The master has missed the acknowledgement: that turn failed, or has not come yet.
    else reportAcknowledged(turn, agent);
  }
}

/** The commands for the next message. Acknowledging them makes room for the rest. */
export function takeCommands(
  agent: RelayedAgent,
  { accepts_task_text }: { readonly accepts_task_text?: boolean },
): readonly link.Command[] {
  const numbered = firstPortion(agent.numbered.slice(0, COMMANDS_PER_MESSAGE), MESSAGE_LENGTH);
  const readable = accepts_task_text ? numbered : numbered.map(withoutTaskText);
  agent.volatileLength = 0;
  const last = numbered.at(-1)?.number ?? 0n;
  if (agent.unsent.length > 0) agent.unsent = agent.unsent.filter((number) => number > last);
  return [...readable, ...killsAhead(agent.numbered, numbered), ...agent.volatile.splice(0)];
}

/**
 * An agent starts nothing if a launch and its kill arrive together. So a kill that does not fit
 * into its launch's message also goes ahead as a copy without a number.
 */
function killsAhead(
  queued: readonly link.Command[],
  taken: readonly link.Command[],
): readonly link.Command[] {
  if (taken.length === queued.length) return [];
  const numbers = new Set(taken.map(({ number }) => number));
  return queued
    .slice(taken.length)
    .filter(({ kill_task }) => kill_task !== undefined && numbers.has(kill_task.run_number))
    .map(({ number: _, ...kill }) => kill);
}

/** The agent has stored all commands up to `number`. */
export function acknowledge(turn: RelayTurn, agent: RelayedAgent, number: bigint): void {
  if (number <= agent.acknowledged) return;
  agent.acknowledged = number;
  if (agent.dropped.length > 0) agent.dropped = agent.dropped.filter((each) => each > number);
  const left = agent.numbered.findIndex((command) => (command.number ?? 0n) > number);
  const done = left === -1 ? agent.numbered.splice(0) : agent.numbered.splice(0, left);
  if (done.length === 0) return;
  reportAcknowledged(turn, agent);
  // No report follows an operation, so its framework waits for this acknowledgement alone.
  if (done.some(({ type }) => type === "APPLY_OPERATION")) turn.state.queue.urgent = true;
}

export function dropCommands(agent: RelayedAgent, numbers: readonly number[]): void {
  const gone = new Set(numbers.map(BigInt));
  agent.dropped = [...agent.dropped, ...gone];
  agent.numbered = agent.numbered.filter(({ number = 0n }) => !gone.has(number));
  agent.unsent = agent.unsent.filter((number) => !gone.has(number));
}

export function closeChannel(turn: RelayTurn, agent: RelayedAgent, code?: RefusalCode): void {
  agent.channel?.close(turn, code);
  agent.channel = undefined;
}

/** Restarts the agent's silence timer and returns the agent, if this is its live session. */
export function noteSignOfLife(turn: RelayTurn, session: Session): RelayedAgent | undefined {
  const agent = liveAgent(turn, session);
  if (agent !== undefined) noteHeard(turn, agent, turn.nowMs);
  return agent;
}

export function noteHeard({ state }: RelayTurn, agent: RelayedAgent, heardMs: number): void {
  agent.heardMs = Math.max(agent.heardMs, heardMs);
  if (state.standing.has(agent)) return;
  state.timers.set(`life|${agent.agentId}`, agent.heardMs + state.settings.silenceMs);
}

function queueVolatile(agent: RelayedAgent, command: link.Command): void {
  if (agent.volatileLength >= VOLATILE_LENGTH) return;
  agent.volatileLength += roughLength(command);
  agent.volatile.push(command);
}

function insertNumbered(agent: RelayedAgent, command: link.Command, number: bigint): void {
  const { numbered, dropped, unsent } = agent;
  if (dropped.includes(number)) return;
  let at = numbered.length;
  while (at > 0 && (numbered[at - 1]?.number ?? 0n) > number) at--;
  if (at > 0 && numbered[at - 1]?.number === number) return;
  numbered.splice(at, 0, command);
  // The master sends a launch as text only once: see the README of the link.
  if (command.launch !== undefined) unsent.push(number);
}

function reportAcknowledged(turn: RelayTurn, agent: RelayedAgent): void {
  const { agentId, sessionId, acknowledged } = agent;
  enqueue(turn, `acknowledged|${agentId}/${sessionId}`, {
    type: "ACKNOWLEDGED",
    agentId,
    sessionId,
    commandNumber: Number(acknowledged),
  });
}
