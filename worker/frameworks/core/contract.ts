/**
 * What the pure core of a built-in framework gives its host, and what it may rely on.
 *
 * 1. A step is one transaction. Its effects follow in order, once it is durable.
 * 2. The host subscribes, keeps the framework's id and acknowledges an update after the step that
 *    handled it. An update may therefore arrive twice.
 * 3. If a call or an event may have been lost, DISCONNECTED and SUBSCRIBED follow, and the core
 *    reconciles. An object that merely slept has lost nothing.
 * 4. A step that receives offers accepts or declines all of them, except for the first part of a
 *    claim's delivery (`batches.ts`).
 */

import type { Author, Identity } from "../../api/identity.ts";
import type { Announcement } from "../../protocol/records/events.ts";
import type { AuditedCommand } from "../../protocol/records/records.ts";
import type { Traced } from "../../protocol/trace.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import type { SchedulerEvent } from "../../sdk/event.ts";
import type { Change, Row } from "../../std/table.ts";

/** The types that differ from one framework to the next. */
export interface Kinds {
  readonly state: unknown;
  readonly command: unknown;
  readonly reply: unknown;
  /** What the framework's own views follow. Never stored. */
  readonly notice: unknown;
}

export interface Core<K extends Kinds> {
  load(stored: Stored): K["state"];
  /** Throws only on a bug. The host then drops the state and loads it again. */
  step(state: K["state"], stamped: StampedInput<K>): Outcome<K>;
  /** When to send TIMER_DUE next: at once if in the past, never if undefined. */
  nextDueMs(state: K["state"]): number | undefined;
  /** Asked after each step. The host first subscribes when a role is in use. */
  demand(state: K["state"]): Demand;
}

export interface Demand {
  readonly roles: readonly string[];
  /** The roles with something to launch. The host suppresses offers for the others. */
  readonly wanting: readonly string[];
  /** The wanting roles that can also use an agent without free CPUs and memory. */
  readonly withoutMinimum?: readonly string[];
  /** Some work can use spare CPUs. Only then do the agents estimate them. */
  readonly wantsSpare?: boolean;
}

export interface Stored {
  /** The rows that Changes have put, as plain JSON. */
  rows<R extends Row>(table: string): readonly R[];
  cold<Value>(table: string): ColdTable<Value>;
}

/** Plain JSON that stays on disk, ordered by key. Only a step may write. */
export interface ColdTable<Value> {
  get(key: string): Value | undefined;
  put(key: string, value: Value): void;
  delete(key: string): void;
  keys(range: KeyRange): readonly string[];
  entries(range: KeyRange): readonly (readonly [string, Value])[];
}

export interface KeyRange {
  readonly prefix?: string;
  /** Begins beyond this key, in the direction of the order. */
  readonly after?: string;
  readonly order?: "ASCENDING" | "DESCENDING";
  readonly limit: number;
}

export interface StampedInput<K extends Kinds> {
  readonly nowMs: number;
  readonly seed: number;
  /** A new text at each call. Unlike what follows from the 32-bit `seed`, it cannot be guessed. */
  readonly newSecret?: () => string;
  readonly input: Input<K>;
}

export type Input<K extends Kinds> =
  /** The first input after `load`. `frameworkId` is set if the subscription still stands. */
  | {
      readonly type: "RESTARTED";
      readonly frameworkId?: string;
      /** A backup has just replaced the rows, so they may be older than the cluster. */
      readonly isImported?: boolean;
    }
  | { readonly type: "EVENTS"; readonly events: readonly MasterEvent[] }
  | { readonly type: "DISCONNECTED" }
  | { readonly type: "TIMER_DUE" }
  /** The master has admitted the caller, so the authorizer can decide about it. */
  | { readonly type: "COMMAND"; readonly caller: Caller; readonly command: K["command"] };

export type Caller = Identity & Pick<Traced, "traceparent"> & { readonly source?: string };

export type MasterEvent = Exclude<
  SchedulerEvent,
  { readonly type: "DISCONNECTED" | "RECONCILED" | "HEARTBEAT" }
>;

export interface Outcome<K extends Kinds> {
  readonly changes: readonly Change[];
  readonly effects: readonly Effect<K>[];
  /** The answer to a COMMAND. */
  readonly reply?: K["reply"];
}

export type Effect<K extends Kinds> =
  /**
   * A scheduler call; the host adds the framework's id. For an ACCEPT, `authors` has an entry for
   * each operation, and for a REQUEST one for each claim (for a MESSAGE, see `exec-rights.ts`). A
   * task that its author may no longer run ends as TASK_ERROR.
   */
  | { readonly type: "CALL"; readonly call: scheduler.Call; readonly authors?: readonly Author[] }
  | { readonly type: "NOTIFY"; readonly notice: K["notice"] }
  /** Becomes exactly one event of the cluster. The host stores it until the master has it. */
  | { readonly type: "ANNOUNCE"; readonly announcement: Announcement }
  /** Becomes exactly one entry of the audit log, in the same way. */
  | { readonly type: "AUDIT"; readonly entry: AuditedCommand };

export type { Announcement, Author };
