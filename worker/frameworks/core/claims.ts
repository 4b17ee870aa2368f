/**
 * Tells the master what a framework is waiting for.
 *
 * 1. Work is claimed once it has waited for CLAIM_AFTER_MS while nothing of its size launched, and
 *    a gang or GPU work at once. Any other queue that moves sends and stores nothing, unless its
 *    offers say that its role has lent a guarantee, or is below its share, which also shortens
 *    the wait.
 * 2. REQUEST is sent when its content changes, and again after each subscription.
 * 3. While a fleet exists, it also has the demand (`fleet-demand.ts`).
 * 4. Nothing waits for a reply, so a master that ignores REQUEST schedules as it always has.
 */

import type * as sharing from "../../protocol/rimrock/sharing.ts";
import { least } from "../../std/least.ts";
import { isSameJson } from "../../std/plain-json.ts";
import type { Row, Table } from "../../std/table.ts";
import { textHash } from "../../std/text-hash.ts";
import type { Author, Kinds } from "./contract.ts";
import { type DemandSource, FleetDemand } from "./fleet-demand.ts";
import { type Cluster, claimOf, needsGpus, type Pending, shapeOf } from "./pending.ts";
import type { Tables } from "./tables.ts";
import type { Turn } from "./turn.ts";

export const CLAIM_AFTER_MS = 5_000;
/** A short queue of short tasks never waits for `CLAIM_AFTER_MS`, even far below its fair share. */
const CLAIM_BELOW_SHARE_AFTER_MS = 1_000;
/** One for each size. The later ones count if the earlier ones can never fit. */
const CLAIMS_PER_ROLE = 8;
/** A gang needs a claim to backfill, so further sizes of gangs have one too. */
const CLAIMS_WITH_GANGS = 64;
/** Beyond so many instances of a size, further arrivals are reported once in `CLAIM_AFTER_MS`. */
const EXACT_ARRIVALS = 4;
const CLAIMS_MAX = 256;
/** Well within the share of one principal in the master's memory. */
const CLAIMS_LENGTH_MAX = 256 * 1024;
/** With more items than this, steps share a review. */
const CHEAP_REVIEW_ITEMS = 64;
const REVIEW_PAUSE_MS = 250;
/** Doubles with each delivery that the work cannot use. */
const AVOID_MS = 30_000;
const AVOID_MAX_MS = 3_600_000;
const AVOIDED_MAX = 256;
const KEY = "claims";

/** What a framework asks of the master. */
export interface Wishes {
  /** Within each role, in launch order. */
  readonly pending: Iterable<Pending>;
  /** All of it, each instance counted once in a `count`. Called only while a fleet exists. */
  readonly waiting?: () => Iterable<Pending>;
  /** When `waiting` next changes although nothing happens. */
  readonly waitingChangesMs?: number;
  readonly budgets?: readonly sharing.Budget[];
  /** The claims for which the master should go on keeping what their tasks have left. */
  readonly keep?: readonly sharing.Keep[];
  /** One instance of each kind of work that runs first on an agent that enters service. */
  readonly everyAgent?: readonly Pending[];
  /** The framework handles the inverse offers that announce a preemption. */
  readonly wantsNotice?: boolean;
  /** How many rows were read for this, if that is more than it lists. */
  readonly work?: number;
}

/** What the master was last sent. Absent until the first REQUEST. */
interface ClaimsRow extends Row {
  readonly digest: number;
  /** Of the demand, if there was any. */
  readonly demandDigest?: number;
  readonly claims: readonly Standing[];
}

interface Standing {
  readonly id: string;
  /** Agents where resources were held for it, and it could not use them. */
  readonly avoided?: Avoided;
  /** Its work was last stated with the place FIRM. */
  readonly isFirm?: true;
}

interface Avoided {
  readonly agents: readonly string[];
  readonly untilMs: number;
  readonly times: number;
}

/** The pending work of one size in a role. */
interface Size {
  readonly first: Pending;
  isDue: boolean;
  /** The instances of the rest. */
  others: number;
  shortestSeconds?: number;
}

export class Claims {
  readonly demand = new FleetDemand();
  readonly #rows: Table<ClaimsRow>;
  readonly #standing: Map<string, Standing>;
  /** By shape, the latest last. Forgetting them only makes a claim earlier. */
  readonly #launchedMs = new Map<string, number>();
  /** By role, its last launch on an offer that said that it is below its share. */
  readonly #belowShareMs = new Map<string, number>();
  #mustRepeat = false;
  #pausedUntilMs = 0;
  #dueMs: number | undefined;

  constructor(tables: Tables) {
    this.#rows = tables.open<ClaimsRow>(KEY, () => KEY);
    this.#standing = new Map(this.#rows.get(KEY)?.claims.map((it) => [it.id, it]));
  }

  has(id: string): boolean {
    return this.#standing.has(id);
  }

  ids(): Iterable<string> {
    return this.#standing.keys();
  }

  isFirm(id: string): boolean {
    return this.#standing.get(id)?.isFirm === true;
  }

  nextDueMs(): number | undefined {
    return this.#dueMs;
  }

  /** The last REQUEST may have been lost. */
  subscribed(): void {
    this.#mustRepeat = this.#rows.get(KEY) !== undefined;
    this.#pausedUntilMs = 0;
  }

  /** A task has ended whose resources the master keeps until the next REQUEST. */
  repeat(): void {
    this.#mustRepeat = true;
  }

  disconnected(): void {
    this.#dueMs = undefined;
  }

  /** The work has had its turn: what is left of it waits again before it is claimed. */
  launched({ id, needs }: Pick<Pending, "id" | "needs">, nowMs: number): void {
    const shape = shapeOf(needs);
    this.#launchedMs.delete(shape);
    this.#launchedMs.set(shape, nowMs);
    if (this.#standing.delete(id)) this.#pausedUntilMs = 0;
  }

  launchedBelowShare(role: string, nowMs: number): void {
    this.#belowShareMs.set(role, nowMs);
  }

  /** The master cannot see every obstacle, such as a kind of disk, and would hold these again. */
  avoid(id: string, agentIds: readonly string[], nowMs: number): void {
    if (!this.has(id)) return;
    const { agents = [], times = 0 } = this.#standing.get(id)?.avoided ?? {};
    const avoided = {
      agents: [...new Set([...agents, ...agentIds])].slice(-AVOIDED_MAX),
      untilMs: nowMs + Math.min(AVOID_MS * 2 ** times, AVOID_MAX_MS),
      times: times + 1,
    };
    this.#standing.set(id, { ...this.#standing.get(id), id, avoided });
    this.#pausedUntilMs = 0;
  }

  /** Call this at the end of each step while the subscription stands. */
  review<K extends Kinds>(turn: Turn<K>, wishesOf: () => Wishes, cluster: Cluster): void {
    const { nowMs } = turn;
    if (nowMs < this.#pausedUntilMs) {
      this.#dueMs = this.#pausedUntilMs;
      return;
    }
    for (const [shape, atMs] of this.#launchedMs) {
      if (atMs + CLAIM_AFTER_MS > nowMs) break;
      this.#launchedMs.delete(shape);
    }
    for (const [role, atMs] of this.#belowShareMs)
      if (atMs + CLAIM_AFTER_MS <= nowMs) this.#belowShareMs.delete(role);
    const wishes = wishesOf();
    const { pending, budgets = [], keep = [], everyAgent = [], wantsNotice, work = 0 } = wishes;
    const { chosen, backfillRoles, items, dueMs } = this.#choose(pending, nowMs);
    const claims: sharing.Claim[] = [];
    const authors: Author[] = [];
    const standing: Standing[] = [];
    let lengthLeft = CLAIMS_LENGTH_MAX;
    for (const each of chosen) {
      const { id, author } = each;
      const avoided = lasting(this.#standing.get(id)?.avoided, nowMs);
      const claim = claimOf(each, avoided?.agents ?? [], cluster);
      if (claim === undefined || claims.some((it) => it.id === id)) continue;
      const { length } = JSON.stringify(claim);
      if (length > lengthLeft) continue;
      lengthLeft -= length;
      claims.push(claim);
      authors.push(author);
      standing.push(standingOf(each, avoided));
    }
    const firsts: sharing.Claim[] = [];
    for (const each of everyAgent) {
      const claim = claimOf(each, [], cluster);
      if (claim === undefined) continue;
      firsts.push(claim);
      authors.push(each.author);
    }
    this.#standing.clear();
    for (const each of standing) this.#standing.set(each.id, each);
    const ends = standing.map(({ avoided }) => (avoided?.agents[0] ? avoided.untilMs : undefined));
    this.#dueMs = least([dueMs, wishes.waitingChangesMs, ...ends]);
    const isCheap =
      items + budgets.length + keep.length + everyAgent.length + work <= CHEAP_REVIEW_ITEMS;
    this.#pausedUntilMs = isCheap ? 0 : nowMs + REVIEW_PAUSE_MS;
    const requests = {
      ...(claims.length > 0 && { claims }),
      ...(budgets.length > 0 && { budgets }),
      ...(keep.length > 0 && { keep }),
      ...(firsts.length > 0 && { every_agent: firsts }),
      ...(backfillRoles.length > 0 && { backfill_roles: backfillRoles }),
      ...(wantsNotice && { wants_notice: true }),
    };
    const avoidedBy = (id: string) => this.#standing.get(id)?.avoided?.agents ?? [];
    const waiting = cluster.hasFleets ? wishes.waiting : undefined;
    this.#send(turn, requests, authors, waiting && { waiting, avoidedBy, cluster });
  }

  #choose(pending: Iterable<Pending>, nowMs: number) {
    /** By role and size, the first in launch order. */
    const firsts = new Map<string, Map<string, Size>>();
    /** By role, how many of those have a claim of their own. */
    const kept = new Map<string, number>();
    const counted = new Set<string>();
    const backfillRoles = new Set<string>();
    let dueMs: number | undefined;
    let items = 0;
    const isDue = (sinceMs: number, afterMs = CLAIM_AFTER_MS): boolean => {
      const atMs = sinceMs + afterMs;
      if (atMs > nowMs) dueMs = Math.min(dueMs ?? atMs, atMs);
      return atMs <= nowMs;
    };
    for (const each of pending) {
      const { id, needs, sinceMs, together, shortestSeconds = each.limitSeconds } = each;
      items++;
      if (shortestSeconds !== undefined && !backfillRoles.has(needs.role) && isDue(sinceMs))
        backfillRoles.add(needs.role);
      // Spare CPUs are offered only with free memory, so its own hold could keep it from them.
      if (needs.spare) continue;
      const sizes = firsts.get(needs.role) ?? new Map<string, Size>();
      firsts.set(needs.role, sizes);
      if (hasOwnClaim(each)) {
        // A claim that is withdrawn for a moment loses what it has collected for other instances.
        const afterMs = this.has(id) ? 0 : each.claimAfterMs;
        sizes.set(id, { first: each, isDue: isDue(sinceMs, afterMs), others: 0 });
        kept.set(needs.role, (kept.get(needs.role) ?? 0) + 1);
        continue;
      }
      const most = together ? CLAIMS_WITH_GANGS : CLAIMS_PER_ROLE;
      if (sizes.size - (kept.get(needs.role) ?? 0) >= most && !this.has(id)) continue;
      const shape = shapeOf(needs);
      const size = `${together && each.count} ${each.perAgent} ${each.agents} ${each.reserves} ${shape}`;
      const stalledMs = Math.max(sinceMs, this.#launchedMs.get(shape) ?? 0);
      const waitMs = this.#waitMsIn(needs.role);
      const isEager = together || needsGpus(needs) || this.has(id);
      const entry: Size = sizes.get(size) ?? {
        first: each,
        isDue: isEager || isDue(stalledMs, each.claimAfterMs ?? waitMs),
        others: 0,
      };
      // Work that leaves again at once must not cost a REQUEST, nor each run of a long series.
      const periods = Math.ceil((sinceMs - entry.first.sinceMs) / CLAIM_AFTER_MS);
      const fromMs =
        entry.others < EXACT_ARRIVALS ? sinceMs : entry.first.sinceMs + periods * CLAIM_AFTER_MS;
      const hasWaited = () => (entry.isDue ? isDue(fromMs, waitMs) : fromMs + waitMs <= nowMs);
      // The runs of a job share an ID, and each has the others as its backlog.
      if (entry.first.id !== id && !counted.has(id) && hasWaited()) {
        entry.others += each.count + (each.backlog ?? 0);
        if (each.backlog) counted.add(id);
      }
      entry.others += each.similar ?? 0;
      // A single instance finds lent room through offers, so only its own limit counts.
      entry.shortestSeconds = together
        ? least([entry.shortestSeconds, shortestSeconds])
        : entry.first.limitSeconds;
      // Work that overtakes a claim of its own size takes it over, so nothing is released.
      entry.isDue ||= this.has(id);
      sizes.set(size, entry);
    }
    const chosen = byRank([...firsts.values()]);
    return { chosen, backfillRoles: [...backfillRoles].sort(), items, dueMs };
  }

  #waitMsIn(role: string): number {
    return this.#belowShareMs.has(role) ? CLAIM_BELOW_SHARE_AFTER_MS : CLAIM_AFTER_MS;
  }

  #send<K extends Kinds>(
    turn: Turn<K>,
    requests: sharing.Requests,
    authors: readonly Author[],
    source: DemandSource | undefined,
  ): void {
    const stored = this.#rows.get(KEY);
    const digest = textHash(JSON.stringify([requests, authors]));
    const isNew = stored ? digest !== stored.digest : Object.keys(requests).length > 0;
    const demand = this.demand.review(source, turn.nowMs, { isSending: isNew || this.#mustRepeat });
    this.#dueMs = least([this.#dueMs, demand.staleUntilMs]);
    const hasMoved =
      demand.digest !== stored?.demandDigest || demand.entries.some((it) => it.launched);
    const isSending = isNew || hasMoved || this.#mustRepeat;
    if (stored === undefined && !isSending) return;
    const row = {
      seq: 0,
      digest,
      ...(demand.digest !== undefined && { demandDigest: demand.digest }),
      claims: [...this.#standing.values()],
    };
    if (!isSameJson(row, stored)) this.#rows.put(row);
    if (!isSending) return;
    this.#mustRepeat = false;
    if (hasMoved) this.demand.pause(turn.nowMs);
    const rimrock = { ...requests, ...(demand.entries.length > 0 && { demand: demand.entries }) };
    turn.effects.push({
      type: "CALL",
      call: { type: "REQUEST", request: { rimrock } },
      authors: [...authors, ...demand.authors],
    });
  }
}

/** Each role's first claim, then each one's second, and so on. */
function byRank(roles: readonly ReadonlyMap<string, Size>[]): Pending[] {
  const ranked = roles.flatMap((sizes) => {
    const all = [...sizes.values()];
    return all
      .filter((it) => it.isDue)
      .map(({ first, others, shortestSeconds }, rank) => {
        // Earlier work that is not due yet will make its claim later.
        const place = all[rank]?.first === first ? first.place : "OPEN";
        return { ...first, similar: others, shortestSeconds, place, rank };
      });
  });
  let left = CLAIMS_MAX;
  return ranked.sort((a, b) => a.rank - b.rank).filter((it) => hasOwnClaim(it) || left-- > 0);
}

/** Another claim of the same size cannot stand for it. */
function hasOwnClaim({ isKept, loans, reclaims }: Pending): boolean {
  return Boolean(isKept || loans || reclaims);
}

function standingOf({ id, place }: Pending, avoided: Avoided | undefined): Standing {
  return { id, ...(avoided && { avoided }), ...(place === "FIRM" && { isFirm: true }) };
}

function lasting(avoided: Avoided | undefined, nowMs: number): Avoided | undefined {
  return avoided && avoided.untilMs <= nowMs ? { ...avoided, agents: [] } : avoided;
}
