/** The control endpoint of `rimrock start --strict`. A deployed Worker has none of this. */

import type { DailyLimit } from "./free-plan.ts";

/** GET returns a `StrictReport`. POST applies a `StrictOrder` first. */
export const STRICT_PATH = "/strict";

export const STRICT_HEAP_MB = 128;

export interface StrictSettings {
  /** The longest chain of calls. The edge, an alarm and a WebSocket frame have depth 1. */
  readonly depthLimit: number;
  /** False: an alarm or a frame continues the chain of the object's previous event. */
  readonly eventsResetDepth: boolean;
  /** Outgoing calls for each request to the edge, or each event of an object. */
  readonly subrequestLimit: number;
  /** Of a call to an object, in each direction. */
  readonly callLatencyMs: number;
  /** From an object's write until its responses and calls may leave. */
  readonly commitLatencyMs: number;
  /** The clock advances only on I/O. */
  readonly frozenClock: boolean;
  /** Added to the control plane's clock. Raising it does not move the alarms that are set. */
  readonly clockAheadMs: number;
  /** An object without events for this long is evicted, despite its timers. 0: never. */
  readonly evictAfterMs: number;
  /** A request waits until this much of its body, or all of it, has arrived. */
  readonly heldBodyBytes: number;
  /** Streams and WebSockets are cut after 0.5 to 1.5 times this long. 0: never. */
  readonly cutAfterMs: number;
  /** Determines that factor for each stream. */
  readonly seed: number;
}

export const STRICT_DEFAULTS: StrictSettings = {
  depthLimit: 16,
  eventsResetDepth: true,
  subrequestLimit: 10_000,
  callLatencyMs: 10,
  commitLatencyMs: 30,
  frozenClock: true,
  clockAheadMs: 0,
  evictAfterMs: 70_000,
  heldBodyBytes: 128 * 1024,
  cutAfterMs: 300_000,
  seed: 1,
};

export const OBJECT_KINDS = ["master", "relay", "framework", "directory"] as const;
export type ObjectKind = (typeof OBJECT_KINDS)[number];

/** Streamed responses, and the agents' WebSockets. */
export const CONNECTION_KINDS = ["streams", "sockets"] as const;
export type ConnectionKind = (typeof CONNECTION_KINDS)[number];

export interface StrictOrder extends Partial<StrictSettings> {
  /** Zeroes the meter, before `cut` and `evict`. */
  readonly reset?: boolean;
  readonly cut?: readonly ConnectionKind[];
  readonly evict?: readonly ObjectKind[];
  /** Spends these limits of the Free plan for today, as another Worker of the account might. */
  readonly useUp?: readonly DailyLimit[];
}

/** What the local proxy posts to the Worker at the same path, with its key. */
export interface WorkerOrder {
  readonly settings: StrictSettings;
  readonly reset: boolean;
  readonly evict: readonly ObjectKind[];
  readonly useUp?: readonly DailyLimit[];
}

export type AccountUse = Readonly<Record<DailyLimit | "stored_bytes", number>>;

export interface WorkerMeter {
  /** Includes refused calls. */
  maxDepth: number;
  /** The calls that led to `maxDepth`, such as `["alarm", "relay.fromMaster"]`; at most 32. */
  deepestChain: readonly string[];
  /** For their depth or for the subrequest limit. */
  refusedCalls: number;
  maxSubrequests: number;
  workerRequests: number;
  /** By caller and callee, such as "edge>master.apply". */
  readonly calls: Record<string, number>;
  readonly alarms: Record<ObjectKind, number>;
  readonly frames: Record<ObjectKind, number>;
  readonly starts: Record<ObjectKind, number>;
  readonly evictions: Record<ObjectKind, number>;
  /** With RIMROCK_PLAN=free: the use since midnight UTC, which `reset` does not change. */
  readonly today?: AccountUse;
}

export interface StrictMeter extends WorkerMeter {
  readonly cuts: Record<ConnectionKind, number>;
  /** workerd ends when the heap is exhausted. That zeroes the Worker's part of the meter. */
  readonly runtimeRestarts: number;
}

export interface StrictReport {
  readonly settings: StrictSettings;
  readonly meter: StrictMeter;
}
