/**
 * Batches messages to the master, with one call in flight. Latency stays low under light load, and
 * the master's request rate does not depend on the number of agents.
 *
 * 1. A batch is repeated, unchanged, until the master answers it.
 * 2. A waiting message is replaced by a newer one with the same key.
 * 3. A batch with the reports of several agents keeps the next one at a distance.
 * 4. While many agents are about to report, a batch waits for them: each batch costs a billed row.
 * 5. A message that fails the master's turn is sent again later, by the relay or by its agent.
 */
import type { RelayMessage } from "../core/state/input.ts";
import { unreachable } from "../std/assert.ts";
import { distanceMs } from "../std/batcher.ts";
import type { BatchFailure } from "./input.ts";
import {
  type Batch,
  liveAgent,
  type MasterQueue,
  type QueuedMessage,
  type RelayTurn,
  sessionKey,
} from "./state.ts";

/** A relay with agents contacts the master this often. After 75 s of silence it is woken. */
export const ALIVE_INTERVAL_MS = 50_000;
/** An acknowledgement waits for the report that follows it, which saves the master a turn. */
const ACKNOWLEDGE_DELAY_MS = 100;
/** With fewer agents about to report, nothing waits for them. */
const GATHER_AGENTS = 8;
const GATHER_MAX_MS = 100;
/** The back-off of a failed batch doubles up to the last value. */
const RETRY_FIRST_MS = 100;
const RETRY_OVERLOADED_MS = 1_000;
const RETRY_LAST_MS = 5_000;
/** A batch fits one turn of the master, and stays well below the 32 MiB of an RPC. */
const BATCH_MESSAGES = 1_000;
const BATCH_BYTES = 8 * 1024 * 1024;
/** The size of any message but a report: a few ids. */
const SMALL_BYTES = 200;

interface Options {
  readonly bytes?: number;
  readonly requestId?: number;
}

/** Call `sendBatch` at the end of the turn. */
export function enqueue(
  turn: RelayTurn,
  key: string,
  message: RelayMessage,
  { bytes = SMALL_BYTES, requestId }: Options = {},
): void {
  const { queue, timers } = turn.state;
  queue.postponed.delete(key);
  queue.waiting.set(key, { key, message, bytes, requestId });
  if (message.type !== "ACKNOWLEDGED") queue.urgent = true;
  else if (queue.waiting.size === 1) timers.set("lazy", turn.nowMs + ACKNOWLEDGE_DELAY_MS);
}

/** Sends the waiting messages, unless a batch is in flight or they wait for more. */
export function sendBatch(turn: RelayTurn): void {
  const { queue, timers } = turn.state;
  if (queue.inFlight !== undefined || !queue.urgent || queue.waiting.size === 0) return;
  if (queue.waiting.size < BATCH_MESSAGES && (gathers(turn) || timers.has("distance"))) return;
  const messages: QueuedMessage[] = [];
  let bytes = 0;
  for (const [key, queued] of queue.waiting) {
    bytes += queued.bytes;
    if (messages.length > 0 && (bytes > BATCH_BYTES || messages.length >= BATCH_MESSAGES)) break;
    messages.push(queued);
    queue.waiting.delete(key);
  }
  queue.urgent = queue.waiting.size > 0;
  queue.inFlight = { number: queue.nextBatch++, messages, failures: 0 };
  queue.isGathering = false;
  timers.delete("gather");
  timers.delete("lazy");
  timers.set("alive", turn.nowMs + ALIVE_INTERVAL_MS);
  keepDistance(turn, messages);
  pushBatch(turn, queue.inFlight);
}

/** Whether the batch waits for expected reports. Starts that wait if it has not begun. */
function gathers({ state: { queue, timers }, nowMs }: RelayTurn): boolean {
  if (queue.expected.size < GATHER_AGENTS) return false;
  if (!queue.isGathering) timers.set("gather", nowMs + GATHER_MAX_MS);
  queue.isGathering = true;
  return timers.has("gather");
}

function keepDistance({ state, nowMs }: RelayTurn, sent: readonly QueuedMessage[]): void {
  // An agent has one report in flight.
  const waitMs = distanceMs(sent.filter(({ message }) => message.type === "REPORT").length);
  if (waitMs > 0) state.timers.set("distance", nowMs + waitMs);
}

/** Returns the messages of the answered batch, or undefined for a stale answer. */
export function takeAnswered(turn: RelayTurn, batch: number): readonly QueuedMessage[] | undefined {
  const { queue, timers } = turn.state;
  const answered = queue.inFlight;
  if (answered?.number !== batch) return undefined;
  queue.inFlight = undefined;
  timers.delete("retry");
  return answered.messages;
}

/**
 * Schedules a retry. If the batch made the master's turn fail, bisects it, so that one bad message
 * cannot block all agents of the relay. Removes and returns that message once it is isolated.
 */
export function batchFailed(
  turn: RelayTurn,
  { batch, cause }: { readonly batch: number; readonly cause: BatchFailure },
): QueuedMessage | undefined {
  const { queue, timers } = turn.state;
  const failed = queue.inFlight;
  if (failed?.number !== batch) return undefined;
  const firstMs = cause === "UNREACHED" ? RETRY_FIRST_MS : RETRY_OVERLOADED_MS;
  const delayMs = Math.min(firstMs * 2 ** failed.failures, RETRY_LAST_MS);
  failed.failures++;
  timers.set("retry", turn.nowMs + delayMs);
  if (cause !== "TURN_FAILED") return undefined;
  const half = Math.floor(failed.messages.length / 2);
  if (half === 0) {
    queue.inFlight = undefined;
    timers.delete("retry");
    return failed.messages[0];
  }
  const messages = failed.messages.slice(0, half);
  queue.inFlight = { number: queue.nextBatch++, messages, failures: failed.failures };
  putBack(queue, failed.messages.slice(half));
  return undefined;
}

/** The message may be innocent: a failed write fails any turn. */
export function postpone({ state, nowMs }: RelayTurn, { key, message }: QueuedMessage): void {
  if (state.queue.waiting.has(key)) return;
  state.queue.postponed.set(key, message);
  state.timers.set(`postponed|${key}`, nowMs + RETRY_LAST_MS);
}

export function retryPostponed(turn: RelayTurn, key: string): void {
  const { postponed } = turn.state.queue;
  const message = postponed.get(key);
  postponed.delete(key);
  if (message !== undefined && isStillOwed(turn, message)) enqueue(turn, key, message);
}

function isStillOwed(turn: RelayTurn, message: RelayMessage): boolean {
  const { rosterAsked, strangers, calls } = turn.state;
  switch (message.type) {
    case "STARTED":
      return rosterAsked;
    case "WHO_IS":
      return strangers.has(sessionKey(message));
    case "ACKNOWLEDGED":
      return liveAgent(turn, message) !== undefined;
    case "SILENT":
      return liveAgent(turn, message) === undefined;
    case "CHECK_CALLER":
      return calls.size > 0;
    case "ALIVE":
      // The timers "alive" and "rest" repeat the others.
      return message.link !== undefined && liveAgent(turn, message.link) !== undefined;
    case "REPORT":
      return false;
    default:
      return unreachable(message);
  }
}

/** Requeues at the front. A waiting message with the same key is newer and wins. */
function putBack(queue: MasterQueue, messages: readonly QueuedMessage[]): void {
  const newer = [...queue.waiting];
  queue.waiting.clear();
  for (const message of messages) queue.waiting.set(message.key, message);
  for (const [key, message] of newer) {
    queue.waiting.delete(key);
    queue.waiting.set(key, message);
  }
  queue.urgent = true;
}

export function retryBatch(turn: RelayTurn): void {
  const { inFlight } = turn.state.queue;
  if (inFlight !== undefined) pushBatch(turn, inFlight);
}

/** Whether a matching message is waiting, postponed or in flight. */
export function isAsked(turn: RelayTurn, matches: (message: RelayMessage) => boolean): boolean {
  const { waiting, postponed, inFlight } = turn.state.queue;
  for (const message of postponed.values()) if (matches(message)) return true;
  for (const { message } of waiting.values()) if (matches(message)) return true;
  return inFlight?.messages.some(({ message }) => matches(message)) ?? false;
}

function pushBatch(turn: RelayTurn, { number, messages }: Batch): void {
  turn.effects.push({
    type: "SEND_TO_MASTER",
    batch: number,
    messages: messages.map(({ message }) => message),
  });
}
