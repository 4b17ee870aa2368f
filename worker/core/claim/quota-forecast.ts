/** What time limits tell about future quota, so that passing work takes none from earlier plans. */

import {
  addQuantities,
  isEmptyQuantities,
  quantityOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { least } from "../../std/least.ts";
import { unitOf } from "../facts/claim.ts";
import { countedSizeOf } from "../facts/gpus.ts";
import { holdsResources, isEndless } from "../facts/task.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { neededMsOf } from "./backfill.ts";
import { endMsOf, UNKNOWN } from "./blockers.ts";
import { claimKeyOf } from "./openings.ts";
import { isWithinGuarantee } from "./queue.ts";
import { meteredOf, type Promised, promise } from "./quota.ts";
import { countedIn, leftByLimit, quotaShort } from "./quota-victims.ts";

/** A claim with holds, and when it first needs its room and quota: 0 if now, or if unknown. */
export interface Due {
  readonly key: string;
  readonly atMs: number;
}

/** Lasts while no row changes. */
export class QuotaForecast {
  readonly #state: MasterState;
  #plans: readonly Due[] | undefined;
  readonly #readyMs = new Map<string, number>();
  readonly #staying = new Map<number, Promised>();
  readonly #isShort = new Map<string, boolean>();
  /** By team with a guarantee: when its next task must end. */
  #firstEnds: ReadonlyMap<string, number> | undefined;

  constructor(state: MasterState) {
    this.#state = state;
  }

  /** Empty without quotas, because a plan on other agents then needs nothing of passing work's. */
  plans(): readonly Due[] {
    const { allocation, claims } = this.#state;
    if (!allocation.hasQuota()) return [];
    this.#plans ??= Array.from(claims.starts.keys(), (key) => ({
      key,
      atMs: Math.max(this.#firstRoomMsOf(key), this.readyMsOf(key)),
    }));
    return this.#plans;
  }

  /** When time limits will have freed the quota that the claim lacks: 0 if none, or if unknown. */
  readyMsOf(key: string): number {
    const state = this.#state;
    const claim = state.allocation.hasQuota() ? state.tables.claim.get(key) : undefined;
    if (claim === undefined || state.claims.starts.get(key) === undefined) return 0;
    const atMs = this.#readyMs.get(key) ?? quotaReadyMs(state, claim);
    this.#readyMs.set(key, atMs);
    return atMs < UNKNOWN ? atMs : 0;
  }

  /** By team, the use of the tasks that may still run then. Endless ones count in any case. */
  stayingAt(atMs: number): Promised {
    const known = this.#staying.get(atMs);
    if (known) return known;
    const staying: Promised = new Map();
    for (const { task, endMs } of this.#tasksThatEnd())
      if (endMs > atMs) promise(staying, task.role, countedIn(this.#state, [task]));
    this.#staying.set(atMs, staying);
    return staying;
  }

  /** Whether a teammate that passes may leave the claim too little of the team's quota. */
  mayRunShort(key: string, passer: ClaimRow): boolean {
    const { tables } = this.#state;
    const [claim, team] = [tables.claim.get(key), topRole(passer.role)];
    if (!claim || topRole(claim.role) !== team || !tables.role.get(team)?.quota) return false;
    const pair = `${key} ${keyOf.claim(passer)}`;
    const isShort = this.#isShort.get(pair) ?? isShortBeside(this.#state, claim, passer);
    this.#isShort.set(pair, isShort);
    return isShort;
  }

  /** Whether another team's guarantee may keep room that its tasks free by then from this team. */
  mayWithhold(team: string, atMs: number): boolean {
    this.#firstEnds ??= this.#firstEndsOfGuaranteed();
    return [...this.#firstEnds].some(([other, endMs]) => other !== team && endMs <= atMs);
  }

  #firstEndsOfGuaranteed(): ReadonlyMap<string, number> {
    const guaranteed = this.#state.tables.role
      .rows()
      .filter(({ quota }) => quota && !isEmptyQuantities(quota.guarantees));
    const ends = new Map(guaranteed.map(({ name }) => [name, UNKNOWN]));
    for (const { task, endMs } of ends.size > 0 ? this.#tasksThatEnd() : [])
      if (endMs < (ends.get(topRole(task.role)) ?? 0)) ends.set(topRole(task.role), endMs);
    return ends;
  }

  #tasksThatEnd(): readonly { readonly task: TaskRow; readonly endMs: number }[] {
    const state = this.#state;
    state.claims.work -= state.tables.task.size;
    return state.tables.task
      .rows()
      .filter((task) => holdsResources(task) && !isEndless(state.tables, task))
      .map((task) => ({ task, endMs: endMsOf(state, task) }));
  }

  /** An array needs quota as soon as its first instance has room. */
  #firstRoomMsOf(key: string): number {
    const state = this.#state;
    const holds = state.index.holdsOfClaim(key);
    state.claims.work -= holds.length;
    const times = holds.map((hold) => {
      const agent = state.tables.agent.get(hold.agentId);
      return agent ? neededMsOf(state, hold, agent) : 0;
    });
    return least(times) ?? 0;
  }
}

/** It counts other claims' holds as free, so it may be too early, but never too late. */
function quotaReadyMs(state: MasterState, claim: ClaimRow): number {
  const [count, size] = [unitOf(claim), countedSizeOf(state, claim)];
  const short = quotaShort(state, claim, { count, horizon: "NOW" });
  if (short.length === 0) return 0;
  const holds = state.tables.hold.rows().filter((it) => claimKeyOf(it) !== keyOf.claim(claim));
  const tasks = state.tables.task.rows().filter(holdsResources);
  const ends = [
    ...holds.map((row) => ({ row, endMs: 0 })),
    ...tasks.map((row) => ({ row, endMs: endMsOf(state, row) })),
  ].sort((a, b) => a.endMs - b.endMs);
  state.claims.work -= ends.length;
  const times = short.map(({ left, isFreedBy }) => {
    let freed: Quantities = {};
    const isEnough = ([kind, amount]: [string, number]): boolean =>
      amount + quantityOf(freed, kind) >= count * quantityOf(size, kind);
    for (const { row, endMs } of ends.filter((it) => isFreedBy(it.row.role))) {
      freed = addQuantities(freed, countedIn(state, [row]));
      if (Object.entries(left).every(isEnough)) return endMs;
    }
    return UNKNOWN;
  });
  return Math.max(...times);
}

function isShortBeside(state: MasterState, claim: ClaimRow, passer: ClaimRow): boolean {
  state.claims.work -= state.tables.hold.size + state.tables.offer.size;
  const passing = scaleQuantities(countedSizeOf(state, passer), unitOf(passer));
  if (isWithinGuarantee(state, claim) && !isWithinGuarantee(state, claim, passing)) return true;
  const both = addQuantities(
    passing,
    meteredOf(state, state.index.holdsOfClaim(keyOf.claim(claim))),
  );
  const left = leftByLimit(state, claim, [], "NOW");
  return Object.entries(left).some(([kind, amount]) => amount < quantityOf(both, kind));
}
