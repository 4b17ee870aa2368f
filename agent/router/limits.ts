/** Whatever a visitor can make the router hold has a bound. */

import { readFileSync } from "node:fs";

export const LIMITS = {
  /** From visitors. `limitsOfProcess` lowers it if file descriptors are scarce. */
  connections: 4_096,
  /** Connections beyond that limit, which stay open only to read the 503 page. */
  turnedAway: 32,
  turnAwayMs: 1_000,
  /** For a visitor that is still sending to read a response that closes its connection. */
  lingerMs: 5_000,
  /** Requests that wait behind another one on their connection, over all connections. */
  pipelined: 256,
  headerBytes: 32 * 1_024,
  headerCount: 200,
  headersMs: 30_000,
  /** Longer than cloudflared keeps a connection (90 s), so that it is the one to close it. */
  keepAliveMs: 120_000,
  /** For a request or WebSocket on which nothing moves in either direction. */
  stalledMs: 3_600_000,
  /**
   * Shorter than servers keep an idle connection. Otherwise one might close it just as a POST
   * arrives, which cannot be repeated.
   */
  upstreamIdleMs: 500,
  /** Allows for one lost SYN. */
  connectMs: 2_000,
  /** Without a health check, an instance is an endpoint before it listens. */
  refusedWaitMs: 10_000,
  /** An instance may be ready a moment before the agent hears of it. */
  emptyWaitMs: 2_000,
  retryEveryMs: 50,
  avoidRefusedMs: 1_000,
  avoidSilentMs: 10_000,
  /** Few, because the request may be what makes the instances crash. */
  repeats: 2,
  /** A request with a longer body is not repeated. */
  replayBytes: 64 * 1_024,
  /** An agent on trial after an upgrade is killed 5 s after it is told to stop. */
  closeMs: 4_000,
  /** For the connections of a gateway process that has been replaced. */
  drainMs: 3_600_000,
};

export type Limits = Readonly<typeof LIMITS>;

/** A visitor costs up to three descriptors: its own, an instance's, and an idle one. */
const DESCRIPTORS_PER_VISITOR = 3;

/** Leaves half of the file descriptors to DNS, and to an agent in the same process. */
export function limitsOfProcess(text = readFileSync("/proc/self/limits", "latin1")): Limits {
  const files = Number(/^Max open files +(\d+)/m.exec(text)?.[1] ?? Number.POSITIVE_INFINITY);
  const affordable = Math.floor(files / 2 / DESCRIPTORS_PER_VISITOR);
  return { ...LIMITS, connections: Math.min(LIMITS.connections, affordable) };
}
