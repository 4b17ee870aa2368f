/**
 * The master's state: tables, cold texts, and indexes derived from the tables.
 *
 * Only tables and cold texts are truth. Everything in `index` follows from the Changes of the
 * tables and is equal to what a fresh load would make (checked by `checkInvariants`).
 */
import type { Sight } from "../../api/authorizer.ts";
import type { AgentId, ClusterId, RelayId } from "../../protocol/ids.ts";
import type { Resources } from "../../resources/resource.ts";
import { assert, defined } from "../../std/assert.ts";
import type { Change } from "../../std/table.ts";
import type { Refusals } from "../offer/refusals.ts";
import type { ColdStore } from "./cold.ts";
import type { Index } from "./index.ts";
import type { LastOffers } from "./last-offers.ts";
import type { Outflow } from "./outflow.ts";
import type { CounterName, Rows, TableName } from "./rows.ts";
import type { MasterSettings } from "./settings.ts";
import type { SharedValues } from "./shared-values.ts";
import type { Tables } from "./tables.ts";

export type StoredRows = { readonly [T in TableName]?: readonly Rows[T][] };

/** The part of the allocator that lower layers may use; see `allocator/allocation.ts`. */
export interface Allocator {
  follow(change: Change): void;
  /** What tasks, executors and offers hold on the agent, with each copy of a shared volume. */
  held(agentId: AgentId): Resources;
  /** Undefined while more is held than the agent has: it shrank, or lost tasks came back. */
  free(agent: Rows["agent"]): Resources | undefined;
  /** The small number that indexes the agent in arrays. */
  slotOf(agentId: AgentId): number;
  /** Queues every agent. Any number of calls in one turn cost one pass. */
  queueAll(): void;
  hasWork(): boolean;
  /** When agents that quota withheld are due again, if any are. */
  wakeAtMs(): number | undefined;
}

export interface MasterState {
  readonly settings: MasterSettings;
  readonly tables: Tables;
  readonly cold: ColdStore;
  readonly index: Index;
  readonly refusals: Refusals;
  readonly allocation: Allocator;
  /** Values that many rows have alike. */
  readonly shared: SharedValues;
  readonly lastOffers: LastOffers;
  readonly outflow: Outflow;
  /** Of whoever it was made smaller for (`operator/sight.ts`); absent: all of the cluster. */
  readonly sees?: Sight;
  /** Changes since the current step began. */
  changes: Change[];
  /** When this life began (the stamp of RESTARTED), ms; volatile rows are younger. */
  startedMs: number;
  /** Next number of every counter; stored ahead in blocks (`CounterRow`). */
  readonly next: Map<CounterName, number>;
  /**
   * By agent: the last of its commands that its relay was given, when there are more than go into
   * one message. Made anew whenever the relay is told of the agent.
   */
  readonly withheldCommands: Map<AgentId, number>;
  /** Relays that accept `Command.launch`. Each says so again after a restart of either side. */
  readonly taskTextRelays: Set<RelayId>;
  /** How many tasks frameworks have completed, as far as it was asked: see `task/complete.ts`. */
  readonly completedCounts: Map<number, number>;
}

/** Numbers taken from disk at once. After a restart the rest of a block is skipped. */
const COUNTER_BLOCK: { readonly [C in CounterName]: number } = {
  seq: 10_000,
  agent: 1,
  framework: 1,
  offer: 1_000,
};
export const counterNames: readonly CounterName[] = ["seq", "agent", "framework", "offer"];

/** Makes the counters' rows, all at once, so that they are in the order of their seqs. */
export function foundCounters(state: MasterState): void {
  counterNames.forEach((name, seq) => {
    state.tables.counter.put({ seq, name, reserved: state.next.get(name) ?? 0 });
  });
}

/** The next number of a counter; never given twice, also not after a restart. */
export function takeNumber(state: MasterState, name: CounterName): number {
  const number = defined(state.next.get(name), `counter ${name} is set up`);
  state.next.set(name, number + 1);
  const row = defined(state.tables.counter.get(name), `counter ${name} has its row`);
  if (number >= row.reserved) {
    state.tables.counter.put({ ...row, reserved: number + COUNTER_BLOCK[name] });
  }
  return number;
}

/** Makes a counter go on above `number`. */
export function countAbove(state: MasterState, name: CounterName, number: number): void {
  if (number < defined(state.next.get(name), `counter ${name} is set up`)) return;
  state.next.set(name, number + 1);
  const row = defined(state.tables.counter.get(name), `counter ${name} has its row`);
  if (number < row.reserved) return;
  state.tables.counter.put({ ...row, reserved: number + COUNTER_BLOCK[name] });
}

/** The seq of a new row. */
export function newSeq(state: MasterState): number {
  return takeNumber(state, "seq");
}

/** The cluster's id, which every other id begins with. */
export function clusterId(state: MasterState): ClusterId {
  const row = state.tables.cluster.get("cluster");
  assert(row !== undefined, "RESTARTED came before every other input");
  return row.id;
}
