/**
 * Plans the waiting work onto machines: first fit, largest first; on free room, then on machines
 * that are starting, then on new ones. It changes nothing, so reads can ask it why work waits.
 *
 * It only decides how many machines are needed. The allocator then shares them like any others.
 */

import { groupsOf } from "../../std/groups.ts";
import { least } from "../../std/least.ts";
import { isLocal } from "../claim/locality.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { Work, waitingWork } from "./demand.ts";
import { agentOf, fleetsOf, isTemporary } from "./machine.ts";
import { PlannedQuota } from "./quota.ts";
import { halt, type Room, Rooms } from "./rooms.ts";

/** How long a queue is watched before its pace is known. */
export const WATCH_MS = 15_000;
/** Until a fleet's first machine has joined. */
const ASSUMED_BOOT_MS = 120_000;

export interface Placed {
  readonly work: Work;
  /** The rooms that it uses, or that must stay free so that it may start. */
  readonly rooms: Room[];
  /** Those of them on which nothing keeps it from starting now. */
  startable: readonly Room[];
  /** Why it gets no more machines. SERVED: it needs no more. */
  readonly limit: "SERVED" | "WATCHING" | "QUOTA" | "GUARANTEES" | "FLEETS";
}

export interface Plan {
  readonly nowMs: number;
  readonly placed: readonly Placed[];
  /** Of all machines that are starting or could be started, and the agents if any work waits. */
  readonly rooms: readonly Room[];
}

type Fit = readonly (readonly [room: Room, instances: number])[];

export function planFleets(state: MasterState, nowMs: number): Plan {
  const fleets = fleetsOf(state);
  const maker = new Rooms(state, nowMs);
  const own = fleets.map((fleet) => ({ fleet, ...maker.of(fleet) }));
  const able = own.filter(({ fleet }) => halt(fleet, nowMs) === undefined);
  // After a failure, a fleet starts one machine at a time, so later fleets get the rest.
  const trusted = able.map(({ fleet, starting, off }) =>
    fleet.failure ? off.slice(0, starting.length > 0 ? 0 : 1) : off,
  );
  const doubted = able.map(({ off }, at) => off.slice(trusted[at]?.length));
  const bootMs = least(able.map(({ fleet }) => fleet.boot?.durationMs ?? ASSUMED_BOOT_MS)) ?? 0;
  const waiting = waitingWork(state);
  const rooms = [
    ...(waiting.length > 0 ? maker.on({ untilMs: nowMs + bootMs }) : []),
    ...own.flatMap(({ starting }) => starting),
    ...trusted.flat(),
    ...doubted.flat(),
  ];
  const planner = new Planner(state, rooms, { nowMs, bootMs });
  const placed = waiting.map((row) => planner.place(new Work(state, row, nowMs)));
  planner.keepGuarantees(placed);
  return { nowMs, placed, rooms };
}

/** The plan needs the machine started. */
export function isBought({ stage, taken }: Room): boolean {
  return stage === "OFF" && taken !== undefined;
}

class Planner {
  readonly #nowMs: number;
  readonly #bootMs: number;
  readonly #quota: PlannedQuota;
  /** The rooms that cost nothing more, and the others, each in the order of their use. */
  readonly #open: Room[];
  #closed: Room[];

  constructor(
    state: MasterState,
    rooms: readonly Room[],
    { nowMs, bootMs }: Readonly<Record<"nowMs" | "bootMs", number>>,
  ) {
    this.#nowMs = nowMs;
    this.#bootMs = bootMs;
    this.#quota = new PlannedQuota(state, rooms);
    this.#open = rooms.filter(({ stage }) => stage !== "OFF");
    this.#closed = rooms.filter(({ stage }) => stage === "OFF");
  }

  place(work: Work): Placed {
    const { row } = work;
    const wanted = row.together ? row.count : row.count - work.startingWithin(this.#bootMs);
    const [byLimit, byOthers] = [this.#quota.withinLimit(row), this.#quota.besideGuarantees(row)];
    const allowed = Math.min(wanted, byLimit, byOthers);
    const count = row.together && allowed < wanted ? 0 : allowed;
    // Without a machine that could run the work, there is no pace to watch.
    const isWatched =
      this.#nowMs - row.createdMs < WATCH_MS &&
      this.#open.some((room) => room.stage === "ON" && work.capacityOf(room) > 0);
    const rooms = isWatched ? this.#open : this.#open.concat(this.#closed);
    const fit = row.together
      ? this.#fitGang(work, rooms, count)
      : fill(rooms, count, (room) => work.fitsInto(room));
    // A gang may also be planned on room that other tasks still use.
    const free = row.together
      ? fit.map(([it, most]): Fit[number] => [it, Math.min(most, work.fitsInto(it))])
      : fit;
    const now = free.filter(([room]) => room.stage === "ON");
    const startable = row.together && countOf(now) < count ? [] : now.map(([room]) => room);
    for (const [room, instances] of free) work.take(room, instances);
    if (fit.length > 0) this.#openBought();
    const fitted = countOf(fit);
    this.#quota.note(row, fitted);
    const byQuota = allowed === byLimit ? "QUOTA" : "GUARANTEES";
    const limit =
      fitted < count ? (isWatched ? "WATCHING" : "FLEETS") : allowed < wanted ? byQuota : "SERVED";
    return { work, rooms: fit.map(([room]) => room), startable, limit };
  }

  /** Room that looks free is of no use to work if the allocator keeps it for a guarantee. */
  keepGuarantees(placed: readonly Placed[]): void {
    const kept = new Map<string, number>();
    for (const each of placed.filter((it) => it.rooms.length > 0)) {
      const { work, rooms } = each;
      const { role, resources, createdMs } = work.row;
      for (const kind of Object.keys(resources)) {
        if (!this.#quota.exceedsGuarantee(role, kind)) continue;
        const wanted = this.#quota.keptFrom(role, kind);
        if (wanted > 0 && wanted > this.#freeNow(kind)) each.startable = [];
        let missing = wanted - (kept.get(kind) ?? 0);
        if (missing <= 0) continue;
        const mayBuy = this.#nowMs - createdMs >= WATCH_MS || rooms.some(isBought);
        for (const room of [...this.#open, ...(mayBuy ? this.#closed : [])]) {
          const amount = Math.min(missing, room.left[kind] ?? 0);
          if (amount <= 0 || (room.stage === "OFF" && !room.taken && !work.accepts(room))) continue;
          room.left[kind] = (room.left[kind] ?? 0) - amount;
          room.taken ??= {};
          rooms.push(room);
          missing -= amount;
        }
        kept.set(kind, wanted - missing);
        this.#openBought();
      }
    }
  }

  /**
   * All or nothing. If free room and new machines are not enough, the gang gets just the machines
   * without which it could never start, and its claim waits for the tasks on the others.
   */
  #fitGang(work: Work, rooms: readonly Room[], count: number): Fit {
    const isSplit = isLocal(work.row) && rooms.some(({ region }) => region !== rooms[0]?.region);
    const cost = (fit: Fit): number => fit.filter(([room]) => room.stage === "OFF").length;
    for (const groups of isSplit ? [groupsOf(rooms, ({ region }) => region), [rooms]] : [[rooms]]) {
      for (const measure of ["fitsInto", "capacityOf"] as const) {
        const fits = groups.map((group) => fill(group, count, (room) => work[measure](room)));
        const [best] = fits.filter((it) => countOf(it) === count).sort((a, b) => cost(a) - cost(b));
        if (best) return best;
      }
    }
    return [];
  }

  #freeNow(kind: string): number {
    return this.#open.reduce(
      (sum, { stage, left }) => sum + (stage === "ON" ? (left[kind] ?? 0) : 0),
      0,
    );
  }

  #openBought(): void {
    const bought = this.#closed.filter(isBought);
    if (bought.length === 0) return;
    for (const room of bought) this.#open.push(room);
    this.#closed = this.#closed.filter((room) => !isBought(room));
  }
}

function fill(rooms: readonly Room[], count: number, measure: (room: Room) => number): Fit {
  const fit: [Room, number][] = [];
  let left = count;
  for (const room of rooms) {
    if (left <= 0) break;
    const instances = Math.min(left, measure(room));
    if (instances > 0) fit.push([room, instances]);
    left -= instances;
  }
  return fit;
}

function countOf(fit: Fit): number {
  return fit.reduce((sum, [, instances]) => sum + instances, 0);
}

/** Whether fleets could add the room that a claim lacks. The agents take `fitting` instances. */
export function couldGrowFor(
  state: MasterState,
  claim: ClaimRow,
  { fitting = 0, nowMs }: { readonly fitting: number | undefined; readonly nowMs: number },
): boolean {
  if (state.tables.fleet.size === 0) return false;
  const [maker, work] = [new Rooms(state, nowMs), new Work(state, claim, nowMs)];
  const rooms = fleetsOf(state).flatMap((fleet) => {
    const samples = maker.samplesOf(fleet);
    const all = isTemporary(fleet)
      ? Array.from({ length: fleet.spec.max ?? 0 }, () => samples)
      : [samples];
    // `fitting` covers the agents that are connected.
    const counted = state.index
      .machinesOfFleet(fleet.name)
      .filter((it) => agentOf(state, it)?.connection.state === "CONNECTED");
    return all.flat().slice(claim.together ? counted.length : 0);
  });
  const missing = claim.together ? claim.count - fitting : 1;
  return countOf(fill(rooms, missing, (room) => work.capacityOf(room))) === missing;
}
