/**
 * Gives each agent a small number, its slot, and keeps its free resources in arrays by slot.
 * A change only marks the agent, because a launch changes it twice. Call `settle` before reading.
 */

import { GPU_SHARE } from "../../protocol/agents/gpu-attributes.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { isEmpty, NO_RESOURCES } from "../../resources/algebra.ts";
import { isIndivisible } from "../../resources/compare.ts";
import { isMetered } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { covers, leftOf } from "../../resources/shared.ts";
import { drawnFrom, hasSpare, spareIn } from "../../resources/spare.ts";
import { defined } from "../../std/assert.ts";
import { isInService } from "../facts/agent.ts";
import type { AgentRow } from "../state/rows.ts";
import { Amounts, COLUMNS_MAX, Kinds, Slots, withRoom } from "./arrays.ts";
import { type MasterDomain, mismatchBits } from "./capabilities.ts";

/** How an agent is allocated. `NONE`: it is out of service or over-committed. */
export const Mode = { NONE: 0, BY_ENGINE: 1, BY_RULES: 2 } as const;

export const NO_RANGES = 0;

/** Forgetting the ids only makes the engine look up some filters once more. */
const RANGE_IDS_MAX = 100_000;

export class AgentTable {
  readonly kinds = new Kinds();
  /** Free scalars that are neither reserved nor revocable; none on an agent out of service. */
  readonly free = new Amounts();
  mode = new Uint8Array(16);
  /** See `mismatchBits`. */
  mismatches = new Uint8Array(16);
  /** An id for the free ranges and sets: equal ids mean equal contents. */
  ranges = new Int32Array(16);
  /** The spare CPUs that nothing holds, in thousandths. */
  spare = new Float64Array(16);
  #estimates = new Float64Array(16);
  readonly #master: MasterDomain;
  readonly #numbers = new Slots();
  #slots = new Map<AgentId, number>();
  /** Saves a look-up when an offer for this slot comes back as a Change. */
  #latest = 0;
  readonly #rows: (AgentRow | undefined)[] = [];
  readonly #held: Resources[] = [];
  /** Within a turn, rows may hold resources of an agent that is not in the table. */
  readonly #heldWithoutSlot = new Map<AgentId, Resources>();
  /** What follows from each agent's total. */
  #isPlain = new Uint8Array(16);
  #allRanges = new Int32Array(16);
  #isStale = new Uint8Array(16);
  #staleCount = 0;
  /** The sum of `free`, by kind. */
  readonly #totalFree: number[] = [];
  readonly #rangeIds = new Map<string, number>();
  #lastRangeId = NO_RANGES;
  #lastSeq = -1;
  #isInOrder = true;

  constructor(master: MasterDomain) {
    this.#master = master;
  }

  /** All slots in use are below this. */
  get end(): number {
    return this.#numbers.end;
  }

  slotOf(id: AgentId): number | undefined {
    return this.#rows[this.#latest]?.id === id ? this.#latest : this.#slots.get(id);
  }

  rowAt(slot: number): AgentRow {
    this.#latest = slot;
    return defined(this.#rows[slot], "the slot has an agent");
  }

  idAt(slot: number): AgentId | undefined {
    return this.#rows[slot]?.id;
  }

  held(id: AgentId): Resources {
    const slot = this.slotOf(id);
    return (slot === undefined ? this.#heldWithoutSlot.get(id) : this.#held[slot]) ?? NO_RESOURCES;
  }

  setHeld(id: AgentId, held: Resources): void {
    const slot = this.slotOf(id);
    if (slot !== undefined) {
      this.#held[slot] = isEmpty(held) ? NO_RESOURCES : held;
      this.#setStale(slot, 1);
    } else if (isEmpty(held)) this.#heldWithoutSlot.delete(id);
    else this.#heldWithoutSlot.set(id, held);
  }

  setEstimate(slot: number, thousandths: number): void {
    this.#estimates[slot] = thousandths;
    this.#setStale(slot, 1);
  }

  /** The estimate less what is held of it: negative after it has fallen. */
  spareLeft(slot: number): number {
    if (hasSpare(this.rowAt(slot).total)) return 0;
    return (this.#estimates[slot] ?? 0) - spareIn(this.#held[slot] ?? NO_RESOURCES);
  }

  /** In creation order, even after what-if has removed and restored an agent. */
  slots(): Iterable<number> {
    if (!this.#isInOrder) {
      const sorted = [...this.#slots].sort((a, b) => this.rowAt(a[1]).seq - this.rowAt(b[1]).seq);
      this.#slots = new Map(sorted);
      this.#isInOrder = true;
    }
    return this.#slots.values();
  }

  totalFree(kind: number): number {
    this.settleAll();
    return this.#totalFree[kind] ?? 0;
  }

  /** Adds or updates the agent, and returns its slot. */
  put(row: AgentRow): number {
    const slot = this.#slots.get(row.id) ?? this.#add(row);
    if (this.#rows[slot]?.total !== row.total || this.#rows[slot]?.fleet !== row.fleet) {
      // Only the rules know a fleet's roles.
      this.#isPlain[slot] = Number(!row.fleet?.roles && isPlain(row.total, this.kinds));
      this.#allRanges[slot] = this.#rangeIdOf(row.total);
    }
    this.#rows[slot] = row;
    this.#clear(slot);
    this.mismatches[slot] = mismatchBits((each) => each.agent(row, this.#master));
    this.#setStale(slot, 1);
    return slot;
  }

  remove(slot: number): void {
    const { id } = this.rowAt(slot);
    const held = this.held(id);
    this.#slots.delete(id);
    this.#rows[slot] = undefined;
    this.#held[slot] = NO_RESOURCES;
    this.setHeld(id, held);
    this.#setStale(slot, 0);
    this.#clear(slot);
    this.#numbers.giveBack(slot);
  }

  settle(slot: number): void {
    if (this.#isStale[slot] !== 1) return;
    this.#setStale(slot, 0);
    this.#refresh(slot);
  }

  settleAll(): void {
    for (let slot = 0; this.#staleCount > 0; slot++) {
      slot = this.#isStale.indexOf(1, slot);
      this.settle(slot);
    }
  }

  /** See `Engine.transfer`. */
  deduct(slot: number, thousandths: Float64Array, sign: 1 | -1): void {
    const { columns, stride } = this.free;
    for (let kind = 0; kind < thousandths.length; kind++) {
      const amount = sign * (thousandths[kind] ?? 0);
      if (amount === 0) continue;
      columns[slot * stride + kind] = (columns[slot * stride + kind] ?? 0) - amount;
      this.#totalFree[kind] = (this.#totalFree[kind] ?? 0) - amount;
    }
  }

  #add(row: AgentRow): number {
    const slot = this.#numbers.take();
    this.mode = withRoom(this.mode, slot + 1);
    this.mismatches = withRoom(this.mismatches, slot + 1);
    this.ranges = withRoom(this.ranges, slot + 1);
    this.spare = withRoom(this.spare, slot + 1);
    this.#estimates = withRoom(this.#estimates, slot + 1);
    this.#isPlain = withRoom(this.#isPlain, slot + 1);
    this.#allRanges = withRoom(this.#allRanges, slot + 1);
    this.#isStale = withRoom(this.#isStale, slot + 1);
    this.free.reserve(slot);
    this.#held[slot] = this.held(row.id);
    this.#heldWithoutSlot.delete(row.id);
    this.#slots.set(row.id, slot);
    if (row.seq < this.#lastSeq) this.#isInOrder = false;
    this.#lastSeq = Math.max(this.#lastSeq, row.seq);
    return slot;
  }

  #setStale(slot: number, isStale: 0 | 1): void {
    this.#staleCount += isStale - (this.#isStale[slot] ?? 0);
    this.#isStale[slot] = isStale;
  }

  #clear(slot: number): void {
    for (const [kind] of this.free.entries(slot)) this.#setFree(slot, kind, 0);
    this.mode[slot] = Mode.NONE;
    this.ranges[slot] = NO_RANGES;
    this.spare[slot] = 0;
  }

  #refresh(slot: number): void {
    const row = this.rowAt(slot);
    if (!isInService(row)) return;
    const { total } = row;
    const held = drawnFrom(total, this.#held[slot] ?? NO_RESOURCES);
    this.spare[slot] = this.#estimates[slot] ? Math.max(0, this.spareLeft(slot)) : 0;
    if (this.#isPlain[slot] && (held.length === 0 || hasSameEntries(held, total))) {
      this.#setWhole(slot, total, held.length === 0 ? "FREE" : "HELD");
      return;
    }
    const sums = new Map<number, number>();
    this.#sumUp(sums, total, 1);
    this.#sumUp(sums, held, -1);
    for (const [kind, left] of sums) this.#setFree(slot, kind, Math.max(0, left));
    this.mode[slot] = Mode.NONE;
    this.ranges[slot] = NO_RANGES;
    if (!covers(total, held)) return;
    this.mode[slot] = this.#isPlain[slot] ? Mode.BY_ENGINE : Mode.BY_RULES;
    const holdsRanges = held.some(({ kind }) => kind !== "SCALAR");
    this.ranges[slot] = holdsRanges
      ? this.#rangeIdOf(leftOf(total, held))
      : (this.#allRanges[slot] ?? NO_RANGES);
  }

  /** Saves time only: an idle agent goes back and forth between these two. */
  #setWhole(slot: number, total: Resources, use: "FREE" | "HELD"): void {
    for (const resource of total) {
      if (!isMetered(resource) || resource.kind !== "SCALAR") continue;
      this.#setFree(
        slot,
        this.kinds.numberOf(resource.name),
        use === "FREE" ? resource.thousandths : 0,
      );
    }
    this.mode[slot] = Mode.BY_ENGINE;
    this.ranges[slot] = use === "FREE" ? (this.#allRanges[slot] ?? NO_RANGES) : NO_RANGES;
  }

  #sumUp(sums: Map<number, number>, resources: Resources, sign: 1 | -1): void {
    for (const resource of resources) {
      if (!isMetered(resource) || resource.kind !== "SCALAR") continue;
      const kind = this.kinds.numberOf(resource.name);
      sums.set(kind, (sums.get(kind) ?? 0) + sign * resource.thousandths);
    }
  }

  #setFree(slot: number, kind: number, thousandths: number): void {
    const change = thousandths - this.free.get(slot, kind);
    if (change === 0) return;
    this.free.set(slot, kind, thousandths);
    this.#totalFree[kind] = (this.#totalFree[kind] ?? 0) + change;
  }

  #rangeIdOf(resources: Resources): number {
    const ranges = resources.filter(({ kind }) => kind !== "SCALAR");
    if (ranges.length === 0) return NO_RANGES;
    const text = JSON.stringify(ranges);
    const known = this.#rangeIds.get(text);
    if (known !== undefined) return known;
    if (this.#rangeIds.size >= RANGE_IDS_MAX) this.#rangeIds.clear();
    // Ids are never reused, because the filter masks may still hold an old one.
    this.#rangeIds.set(text, ++this.#lastRangeId);
    return this.#lastRangeId;
  }
}

/** Compares by identity: the entries of rows are interned. */
function hasSameEntries(a: Resources, b: Resources): boolean {
  return a === b || (a.length === b.length && a.every((entry, at) => entry === b[at]));
}

/** Whether any role may use all of it, and each scalar is one divisible amount with a column. */
function isPlain(total: Resources, kinds: Kinds): boolean {
  const scalars = new Set<string>();
  return total.every((resource) => {
    if (resource.reservations.length > 0 || resource.revocable || resource.shared) return false;
    if (resource.kind !== "SCALAR") return true;
    // The quota on `gpus` also limits their shares, which only the rules know.
    if (resource.name === GPU_SHARE) return false;
    const isSecond = scalars.has(resource.name);
    scalars.add(resource.name);
    return !isSecond && !isIndivisible(resource) && kinds.numberOf(resource.name) < COLUMNS_MAX;
  });
}
