/**
 * The master's state. Tables and cold texts are the source of truth; indexes follow their Changes
 * and equal what a fresh load would build (see `checkInvariants`).
 */
import type { Sight } from "../../api/rights/actions.ts";
import type { AgentId, ClusterId, RelayId } from "../../protocol/ids.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { assert, defined } from "../../std/assert.ts";
import type { Change } from "../../std/table.ts";
import type { ClaimAgenda } from "./claim-agenda.ts";
import type { ColdStore } from "./cold.ts";
import type { DeclineStreaks } from "./decline-streaks.ts";
import type { Filters } from "./filters.ts";
import type { Index } from "./index.ts";
import type { LastOffers } from "./last-offers.ts";
import type { Outflow } from "./outflow.ts";
import type { Client, CounterName, Rows, TableName } from "./rows.ts";
import type { MasterSettings } from "./settings.ts";
import type { SharedValues } from "./shared-values.ts";
import type { Tables } from "./tables.ts";

export type StoredRows = { readonly [T in TableName]?: readonly Rows[T][] };
/** Each is read once, to its end, and has no order. */
export type RowStreams = { readonly [T in TableName]?: Iterable<Rows[T]> };

/** The part of the allocator that lower layers may use; see `allocator/allocation.ts`. */
export interface Allocator {
  follow(change: Change): void;
  /** What tasks, executors, offers and claims hold, with each copy of a shared volume. */
  held(agentId: AgentId): Resources;
  /** Without spare CPUs. Undefined while more is held than the agent has, as when it shrank. */
  free(agent: Rows["agent"]): Resources | undefined;
  /** Thousandths of the agent's estimate that nothing holds; negative if more is held. */
  spareLeft(agentId: AgentId): number;
  /** Whether a framework that takes spare CPUs wants offers. */
  isSpareWanted(): boolean;
  /** The small number that indexes the agent in arrays. Undoing its removal restores it. */
  slotOf(agentId: AgentId): number;
  /** What the connected agents have. Shares of GPUs count as `gpus`. */
  readonly total: Quantities;
  /** The holder as it counts toward shares and quotas; see `facts/gpus.ts`. */
  counted<H extends { readonly agentId: AgentId; readonly resources: Resources }>(holder: H): H;
  /** The largest part of a GPU that one share is on any agent, or 0. */
  mostGpusPerShare(): number;
  /** Thousandths that tasks, executors and reservations use; see `allocator/role-use.ts`. */
  roleUse(): {
    usedBy(top: string, kind: string): number;
    lastingOrKeptIn(top: string, kind: string): number;
    bySpareWork(top: string): Quantities;
    byRole(): Iterable<readonly [role: string, use: Quantities, lasting: Quantities]>;
  };
  /** Undefined without a quota; see `allocator/kept-quota.ts`. */
  keptQuota():
    | { keptFrom(claim: Client & { readonly id: string }, kind: string): number }
    | undefined;
  /** Thousandths that the role can reserve without keeping what another role has lent. */
  reservableBy(role: string, kind: string): number;
  /** Whether the policy puts the client well ahead of another that has tasks and wants more. */
  isBelowShare(client: Client): boolean;
  /** Whether any role has a quota. */
  hasQuota(): boolean;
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
  readonly filters: Filters;
  readonly allocation: Allocator;
  readonly shared: SharedValues;
  readonly lastOffers: LastOffers;
  readonly outflow: Outflow;
  claims: ClaimAgenda;
  declineStreaks: DeclineStreaks;
  /** Set on a copy that is filtered for one principal (`operator/sight.ts`). */
  readonly sees?: Sight;
  /** On such a copy, the unfiltered tables: sums include what is hidden. */
  readonly whole?: Tables;
  /** Changes since the current step began. */
  changes: Change[];
  /** The time of RESTARTED; all volatile rows are younger. */
  startedMs: number;
  /** Next number of every counter; stored ahead in blocks (`CounterRow`). */
  readonly next: Map<CounterName, number>;
  /** By the seq of a task: the base64 uuids of its updates acknowledged since the restart. */
  acknowledged: Map<number, string>;
  /** The last command sent, per agent whose commands did not fit into one relay message. */
  readonly withheldCommands: Map<AgentId, number>;
  /** Relays that accept `Command.launch`. Each says so again after a restart of either side. */
  readonly taskTextRelays: Set<RelayId>;
  /** Caches the number of completed tasks per ring: see `task/complete.ts`. */
  readonly completedCounts: Map<number, number>;
}

/** Numbers reserved on disk at once. A restart skips the rest of a block. */
const COUNTER_BLOCK: { readonly [C in CounterName]: number } = {
  seq: 10_000,
  agent: 1,
  framework: 1,
  offer: 1_000,
};
export const counterNames: readonly CounterName[] = ["seq", "agent", "framework", "offer"];

/** Creates all counter rows at once, so that they are in seq order. */
export function createCounterRows(state: MasterState): void {
  counterNames.forEach((name, seq) => {
    state.tables.counter.put({ seq, name, reserved: state.next.get(name) ?? 0 });
  });
}

/** The counter's next number, which never repeats, even after a restart. */
export function takeNumber(state: MasterState, name: CounterName): number {
  const number = defined(state.next.get(name), `counter ${name} is set up`);
  state.next.set(name, number + 1);
  const row = defined(state.tables.counter.get(name), `counter ${name} has its row`);
  if (number >= row.reserved) {
    state.tables.counter.put({ ...row, reserved: number + COUNTER_BLOCK[name] });
  }
  return number;
}

/** Advances a counter past `number`. */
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
