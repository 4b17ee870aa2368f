/**
 * The order of the queue. `ORDER` has all of it, except that a claim with precedence stays ahead of
 * the claims of its tier that it has passed. So changing shares cannot take its holds away.
 */

import {
  addQuantities,
  meteredIn,
  quantityOf,
  scaleQuantities,
} from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { groupsOf } from "../../std/groups.ts";
import { prng } from "../../std/prng.ts";
import { allocationOf } from "../allocator/allocation.ts";
import type { UseOrder } from "../allocator/use-order.ts";
import { hasBegun, isOwed, personOf, unitOf } from "../facts/claim.ts";
import { wantsGpus } from "../facts/gpus.ts";
import { noticeOf, outranks, partingDepth, prioritiesOf } from "../facts/role.ts";
import { isOrdinary } from "../offer/offer.ts";
import { instancesInFairShare, type Reclaim, reclaimOf } from "../share/reclaim.ts";
import type { ClaimObstacle, ClaimRow, PlanRow } from "../state/claim-rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import { isGpuFirst } from "./gpus.ts";
import { recentShifts } from "./recent-use.ts";
import { HOLDING_MAX } from "./slots.ts";

/** So many claims of one client are in the queue, if all but the last of them have no room. */
export const CLIENT_CLAIMS_MAX = 4;
/** What ordering one claim costs, in the allocator's steps. */
export const QUEUE_WORK = 8;

/**
 * An offer that was lost counts as declined, and at the back a claim may never get another. A
 * framework that is not built in still goes there at once, until its backoff expires.
 */
const FORGIVEN_DECLINES = 2;

interface Entry {
  readonly claim: ClaimRow;
  readonly client: string;
  readonly isAtLimit: number;
  readonly isGuaranteed: number;
  /** The parts of its role, and their priorities, from the top-level role down. */
  readonly path: readonly string[];
  readonly priorities: readonly number[];
  /** The depth of the siblings from which it takes back its fair share, or Infinity. */
  readonly reclaimsAt: number;
  /**
   * It is reclaiming tasks, perhaps a sibling's, so a team that reclaims must find other victims.
   * Or a service needs new room within its fair share, even if nothing is preemptible.
   */
  readonly isOwedShare: boolean;
  /** Tasks are being stopped for it, or have been. */
  readonly hasPreempted: boolean;
  readonly isGpuFirst: number;
  /** Of its client in the policy's order. */
  readonly position: number;
  readonly passesOwn: number;
  readonly ticket: number;
}

const LAST = Number.MAX_SAFE_INTEGER;
/** Precedes the key of a client where its claims for GPUs have a place of their own. */
const GPUS = "gpus ";

/**
 * Negative if `a` goes first. The first rule that tells two claims apart decides. Their roles part
 * at `depth`, and what a role does further down is no concern of its siblings.
 */
type Rule = (a: Entry, b: Entry, depth: number) => number;

const TIERS: readonly Rule[] = [
  // A claim that waits for its team's limit needs no room yet.
  (a, b) => a.isAtLimit - b.isAtLimit,
  // 1. Claims within their role's guarantee, also if they first preempt a sibling for that.
  (a, b) => b.isGuaranteed - a.isGuaranteed,
  // Behind a sibling, a claim that reclaims from another team would also be behind its victims.
  (a, b, depth) => Number(b.reclaimsAt < depth) - Number(a.reclaimsAt < depth),
  // 2. The higher priority, under every policy.
  (a, b, depth) => (b.priorities[depth] ?? 0) - (a.priorities[depth] ?? 0),
  // 3. Claims that take back their role's fair share, up to that share.
  (a, b, depth) =>
    Number(b.isOwedShare || b.reclaimsAt <= depth) - Number(a.isOwedShare || a.reclaimsAt <= depth),
  // 4. Claims for GPUs, while GPU work has less than half of the CPUs and memory.
  (a, b) => b.isGpuFirst - a.isGpuFirst,
];

const ORDER: readonly Rule[] = [
  ...TIERS,
  // 5. The allocation policy's order of the clients, by GPU shares in tier 4. Those that decline or
  // stall come last.
  (a, b) => a.position - b.position,
  // 6. Within a client, its own order, unless a claim cannot preempt behind an earlier one.
  (a, b) =>
    a.client === b.client && a.position < LAST - 1
      ? b.passesOwn - a.passesOwn || a.claim.position - b.claim.position
      : 0,
  // 7. The older claim.
  (a, b) => a.ticket - b.ticket || a.claim.seq - b.claim.seq,
];

/** `preemptor` is the key of a claim that is ordered as if it had already chosen victims. */
export function queueOf(state: MasterState, preemptor?: string): readonly ClaimRow[] {
  const { claims, index, tables } = state;
  // A plan on new victims' room has no start until its holds are filled, which needs this order.
  const isNewlyOwed = (key: string): boolean =>
    claims.toRetime.has(key) && tables.plan.get(key)?.isOwed === true && index.hasVictims(key);
  const owed = [...claims.starts.keys()]
    .filter((key) => (isOwed(state, key) || isNewlyOwed(key)) && key !== preemptor)
    .concat(preemptor ?? [])
    .flatMap((key) => tables.claim.get(key) ?? []);
  const wantedBy = (claim: ClaimRow): Quantities =>
    meteredIn(index.holdsOfClaim(keyOf.claim(claim)).flatMap((it) => it.wanted));
  const wanted = new Map(state.allocation.hasQuota() ? owed.map((it) => [it, wantedBy(it)]) : []);
  const plans = new Map<ClaimRow | undefined, PlanRow>();
  for (const plan of tables.plan.values()) plans.set(tables.claim.get(keyOf.plan(plan)), plan);
  const reclaimed = new Map(
    Array.from(claims.precedences, ([key, it]) => [tables.claim.get(key), it.reclaimsAt]),
  );
  const isOfLeader = leaderTest(plans);
  const entries = firstClaims(state, plans).map((claim): Entry => {
    const client = clientOf(claim);
    const { declines = 0, resumesMs } = plans.get(claim) ?? {};
    // A claim that has declined or stalled goes to the back, whatever its role's share.
    const isAtBack =
      declines > FORGIVEN_DECLINES || resumesMs !== undefined || claims.backoffs.has(client);
    const isFirst = isGpuFirst(state, claim);
    // A subrole must not take back what a sibling has preempted it for, although that loss may have
    // put it within the guarantee, or below its fair share.
    const others = owed.includes(claim) ? [] : owed;
    const siblings = others.filter((it) => isRivalSibling(state, it, claim));
    const promised = siblings.map((it) => wanted.get(it) ?? {}).reduce(addQuantities, {});
    const urgent = siblings.filter((it) => outranks(state, it.role, claim.role));
    // The right puts colleagues ahead too. If their holds ended it, they would lose those again.
    const reclaim = reclaimingOf(state, claim, { ignoresHolds: true });
    const waits = reclaim && !owed.includes(claim) && isOfLeader(claim);
    // Once another team's victims have ended, only a right against its siblings may be left.
    const reclaimsAt = Math.min(
      (waits ? undefined : reclaim?.common) ?? Infinity,
      reclaimed.get(claim) ?? Infinity,
    );
    const position = claims.positions.get(isFirst ? GPUS + client : client) ?? LAST - 1;
    return {
      claim,
      client,
      isAtLimit: Number(claims.atLimit.size > 0 && claims.atLimit.has(keyOf.claim(claim))),
      isGuaranteed: Number(
        ranksAsGuaranteed(state, claim, promised) ||
          (replacesSibling(state, claim, { promised, others }) &&
            urgent.every((it) => isInGuaranteeTier(state, it))),
      ),
      path: claim.role.includes("/") ? claim.role.split("/") : [claim.role],
      priorities: prioritiesOf(state, claim.role),
      reclaimsAt: urgent.length > 0 ? Infinity : reclaimsAt,
      isOwedShare:
        (reclaim !== undefined && isOwed(state, keyOf.claim(claim))) ||
        (!isAtBack && hasRightToNewRoom(state, claim)),
      hasPreempted: owed.includes(claim) || reclaimed.get(claim) !== undefined,
      isGpuFirst: Number(isFirst),
      position: isAtBack ? LAST : position,
      passesOwn: (claims.entitled.size > 0 && claims.entitled.get(keyOf.claim(claim))) || 0,
      ticket: claim.ticket ?? LAST,
    };
  });
  return withPrecedence(state, inOrder(entries, 0));
}

/**
 * Finds the claims of people with whom a colleague is catching up. Put first by its right to
 * reclaim, a small claim would take each CPU that the colleague's larger one collects.
 */
function leaderTest(
  plans: ReadonlyMap<ClaimRow | undefined, PlanRow>,
): (claim: ClaimRow) => boolean {
  const leaders = new Set<string>();
  // Other obstacles follow from the order, which therefore must not depend on them.
  for (const [claim, { catchUp, obstacle }] of plans)
    if (claim && catchUp?.leader && !(obstacle && isFinal(obstacle)))
      leaders.add(`${clientOf(claim)} ${catchUp.leader}`);
  return (claim) => leaders.has(`${clientOf(claim)} ${personOf(claim)}`);
}

function withPrecedence({ claims, tables }: MasterState, queue: Entry[]): readonly ClaimRow[] {
  const lagsAndHasPassed = ({ claim }: Entry, client: string): boolean => {
    const { cause, leader } = tables.plan.get(keyOf.claim(claim))?.catchUp ?? {};
    const { ahead } = claims.precedences.get(keyOf.claim(claim)) ?? {};
    // The other causes come and go with this move, so it would be made and undone without end.
    return cause === "MORE" && leader !== undefined && ahead?.has(client) === false;
  };
  // The earliest precedence moves last, and so ends up first.
  for (const [key, { ahead, beaten }] of [...claims.precedences].reverse()) {
    const claim = tables.claim.get(key);
    const from = queue.findIndex((it) => it.claim === claim);
    const own = queue[from];
    if (own === undefined) continue;
    let to = from;
    for (let at = from - 1; at >= 0; at--) {
      const other = queue[at] ?? own;
      if (isInEarlierTier(queue, { other, own, beaten })) break;
      // A claim of its own client may have passed it on the way past another client's.
      const lead = own.passesOwn - other.passesOwn || other.claim.position - own.claim.position;
      if (other.client === own.client ? lead > 0 : !ahead.has(other.client)) to = at;
    }
    if (to === from) continue;
    const passed = queue.splice(to, from - to + 1).slice(0, -1);
    // Behind this claim, one that catches up would have no room, and its leader win each contest.
    const lagging = passed.filter((it) => ahead.has(it.client) && lagsAndHasPassed(it, own.client));
    const staying = passed.filter((it, at) =>
      lagging.some((last) => last.client === it.client && at <= passed.indexOf(last)),
    );
    queue.splice(to, 0, ...staying, own, ...passed.filter((it) => !staying.includes(it)));
  }
  return queue.map(({ claim }) => claim);
}

/**
 * Against other teams, a claim for GPUs has no better tier than the siblings before it. Within a
 * role, a mere right to reclaim gives none: each small task that ends gives that to its successor.
 * A `beaten` client's right gives none either: it would lose the claim's room to smaller tasks.
 */
function isInEarlierTier(
  queue: readonly Entry[],
  { other, own, beaten }: { other: Entry; own: Entry; beaten: ReadonlySet<string> | undefined },
): boolean {
  if (isPlain(other) && other.isAtLimit >= own.isAtLimit && isPlain(own)) return false;
  const depth = partingDepth(other.path, own.path);
  const isEarlier = (it: Entry): boolean => {
    const yields = (it.claim.role === own.claim.role || beaten?.has(it.client)) && !it.hasPreempted;
    return compare(TIERS, yields ? { ...it, reclaimsAt: Infinity } : it, own, depth) < 0;
  };
  if (!isEarlier(other)) return false;
  const before = other.isGpuFirst ? queue.slice(0, queue.indexOf(other)) : [];
  return before.every((it) => partingDepth(it.path, other.path) <= depth || isEarlier(it));
}

/** Most claims have no guarantee, priority, right to reclaim or GPUs, and need no comparison. */
function isPlain(it: Entry): boolean {
  const hasRight = it.isGuaranteed || it.isOwedShare || it.isGpuFirst || it.reclaimsAt < Infinity;
  return !hasRight && !it.priorities.some(Boolean);
}

/** Orders each sibling's claims among themselves, and merges these lists without reordering one. */
function inOrder(entries: Entry[], depth: number): Entry[] {
  const byRules = (a: Entry, b: Entry): number => compare(ORDER, a, b, depth);
  const differsBelow = ({ priorities, reclaimsAt }: Entry): boolean =>
    priorities.findLastIndex(Boolean) > depth || (reclaimsAt > depth && reclaimsAt < Infinity);
  if (!entries.some(differsBelow)) return entries.sort(byRules);
  const merged = groupsOf(entries, ({ path }) => path[depth]).flatMap((own) => {
    let latest: Entry | undefined;
    return inOrder(own, depth + 1).map((entry) => {
      if (latest === undefined || byRules(latest, entry) < 0) latest = entry;
      return { entry, latest };
    });
  });
  return merged.sort((a, b) => byRules(a.latest, b.latest)).map(({ entry }) => entry);
}

/**
 * Notes the policy's order for `queueOf`. At equal shares, the client with the older claim wins.
 */
export function readPositions(state: MasterState): void {
  const order = allocationOf(state).useOrder();
  const tied = state.tables.claim
    .rows()
    .filter((claim) => claim.ticket !== undefined && order.wantsOffers(claim))
    .sort((a, b) => (a.ticket ?? 0) - (b.ticket ?? 0));
  // A lottery is drawn only for a new ticket. Each new order would make the claims plan again.
  const random = prng(tied.at(-1)?.ticket ?? 0);
  const shifts = recentShifts(state);
  const read = (from: UseOrder, prefix: string, claims: readonly ClaimRow[]) =>
    from.read({ random, shifts, tied: claims, ties: "WON" }, (clients) =>
      Array.from(clients, (client, at) => [prefix + clientKey(client), at] as const),
    );
  const forGpus = tied.filter(wantsGpus);
  const byGpus =
    forGpus.length > 0 ? read(allocationOf(state).useOrder("gpus"), GPUS, forGpus) : [];
  state.claims.positions = new Map([...read(order, "", tied), ...byGpus]);
}

/**
 * Of each client's claims with and without GPUs, the first that can ever fit, and the next if that
 * has no room now. The claims that may preempt, or have a right to new room, are in the queue too.
 */
function firstClaims(
  state: MasterState,
  plans: ReadonlyMap<ClaimRow | undefined, PlanRow>,
): ClaimRow[] {
  const { tables, index } = state;
  const { ranks, starts, precedences, entitled, lagging } = state.claims;
  const fitsFreeRoom = freeRoomTest(state);
  // Spare work yields to every claim, and a gang needs its claim even for free room. This
  // admits none that could take the room which the first has collected.
  const mayStartNow = (claim: ClaimRow, first: ClaimRow): boolean =>
    (index.spareKeys.size > 0 || (claim.together === true && fitsFreeRoom(claim))) &&
    reclaimingOf(state, claim, { ignoresHolds: true }) === undefined &&
    (!ranksAsGuaranteed(state, claim) ||
      ranksAsGuaranteed(state, first) ||
      !index.holdsOfClaim(keyOf.claim(first)).some(hasBegun));
  const canFit = (claim: ClaimRow): boolean => {
    const obstacle = plans.get(claim)?.obstacle;
    return obstacle === undefined || !isFinal(obstacle);
  };
  // A claim that can never be complete must not block the later ones of its role.
  const lateness = (claim: ClaimRow): number => {
    const { cause, isOversize = cause === "TOO_LARGE" } = plans.get(claim)?.catchUp ?? {};
    return Number(isOversize);
  };
  // A claim that has passed an earlier one stays while it holds or has precedence. It may have
  // displaced what blocked that one, so if it left, they would take each other's room without end.
  const staysBeside = (claim: ClaimRow, earlier: ClaimRow): boolean => {
    const key = keyOf.claim(claim);
    // After a restart there are no ranks yet.
    const wereInQueue = ranks.size === 0 || (ranks.has(key) && ranks.has(keyOf.claim(earlier)));
    return wereInQueue && (starts.has(key) || precedences.has(key));
  };
  const firsts: ClaimRow[] = [];
  for (const claims of groupsOf(tables.claim.rows().filter(canFit), (it) =>
    wantsGpus(it) ? GPUS + clientOf(it) : clientOf(it),
  )) {
    if (claims.length > 1)
      claims.sort((a, b) => lateness(a) - lateness(b) || a.position - b.position);
    let fitting: ClaimRow | undefined;
    for (const [at, claim] of claims.slice(0, HOLDING_MAX).entries()) {
      const isNext =
        at < CLIENT_CLAIMS_MAX &&
        (!fitting ||
          staysBeside(claim, fitting) ||
          mayStartNow(claim, fitting) ||
          hasRightToNewRoom(state, claim) ||
          lagging.has(keyOf.claim(claim)));
      if (!isNext && !(entitled.size > 0 && entitled.has(keyOf.claim(claim)))) continue;
      firsts.push(claim);
      if (plans.get(claim)?.obstacle?.type !== "NO_ROOM") fitting ??= claim;
    }
  }
  return firsts;
}

/** Ordinary offers and the claim's own holds count as free. The test lasts while no row changes. */
function freeRoomTest(state: MasterState): (claim: ClaimRow) => boolean {
  const { agents, total } = allocationOf(state);
  let offered: Quantities | undefined;
  return (claim) => {
    offered ??= meteredIn(
      state.tables.offer.rows().flatMap((it) => (isOrdinary(it) ? it.resources : [])),
    );
    const held = state.index.holdsOfClaim(keyOf.claim(claim)).flatMap((it) => it.resources);
    const more = addQuantities(offered, meteredIn(held));
    return Object.entries(claim.resources).every(
      ([kind, each]) =>
        quantityOf(total, kind) > 0 &&
        claim.count * each <=
          agents.totalFree(agents.kinds.numberOf(kind)) + quantityOf(more, kind),
    );
  };
}

/** Hashing a new key for every claim would take most of the time that a long queue takes. */
const clientKeys = new WeakMap<ClaimRow, string>();

function clientOf(claim: ClaimRow): string {
  let key = clientKeys.get(claim);
  if (key === undefined) {
    key = clientKey(claim);
    clientKeys.set(claim, key);
  }
  return key;
}

function compare(rules: readonly Rule[], a: Entry, b: Entry, depth: number): number {
  for (const rule of rules) {
    const difference = rule(a, b, depth);
    if (difference !== 0) return difference;
  }
  return 0;
}

/** Whether only an operator can remove the obstacle, by adding agents or changing a quota. */
export function isFinal(obstacle: ClaimObstacle): boolean {
  if (obstacle.type === "QUOTA_LIMIT") return obstacle.wanted > obstacle.limit;
  return obstacle.type === "TOO_LARGE";
}

/** Whether the guarantee names a resource of the claim, and covers all that it names. */
export function isWithinGuarantee(
  state: MasterState,
  claim: ClaimRow,
  promised: Quantities = {},
): boolean {
  const top = topRole(claim.role);
  const guarantees = state.tables.role.get(top)?.quota?.guarantees;
  if (guarantees === undefined) return false;
  const { served = 0, offered = 0, catchUp } = state.tables.plan.get(keyOf.claim(claim)) ?? {};
  // A claim that catches up holds for the next instance even when its count has been served.
  const next = catchUp?.cause === "MORE" ? offered + unitOf(claim) : 0;
  const count = Math.max(next, claim.count - served);
  const named = Object.entries(claim.resources).filter(
    ([kind]) => quantityOf(guarantees, kind) > 0,
  );
  const use = allocationOf(state).roleUse();
  const keptQuota = allocationOf(state).keptQuota();
  const fits = ([kind, each]: [string, number]): boolean =>
    use.usedBy(top, kind) + quantityOf(promised, kind) + count * each <=
    quantityOf(guarantees, kind) - (keptQuota?.keptFrom(claim, kind) ?? 0);
  return named.length > 0 && named.every(fits);
}

/**
 * Like `isWithinGuarantee`, without the team's spare work. The guarantee protects that work from
 * other teams' claims, so the team's own claims must go before theirs to get its room.
 */
export function ranksAsGuaranteed(
  state: MasterState,
  claim: ClaimRow,
  promised: Quantities = {},
): boolean {
  const team = topRole(claim.role);
  if (!state.tables.role.get(team)?.quota) return false;
  const spare = state.allocation.roleUse().bySpareWork(team);
  return isWithinGuarantee(state, claim, addQuantities(promised, scaleQuantities(spare, -1)));
}

/** Outside that tier, a claim would lose its victims' room to a less urgent sibling inside it. */
function isInGuaranteeTier(state: MasterState, claim: ClaimRow): boolean {
  return (
    ranksAsGuaranteed(state, claim) || replacesSibling(state, claim, { promised: {}, others: [] })
  );
}

/** Whether the claims are of different roles of one team, and `b` has no higher priority. */
function isRivalSibling(state: MasterState, a: ClaimRow, b: ClaimRow): boolean {
  return (
    a.role !== b.role && topRole(a.role) === topRole(b.role) && !outranks(state, b.role, a.role)
  );
}

/**
 * Whether the team uses no more than its guarantee, and a less urgent subrole can make room.
 * Behind another team's claim, this one would have to preempt its sibling for that claim too.
 * It waits for `others` of other teams, since their victims' room would exceed the guarantee.
 */
function replacesSibling(
  state: MasterState,
  claim: ClaimRow,
  { promised, others }: { readonly promised: Quantities; readonly others: readonly ClaimRow[] },
): boolean {
  const top = topRole(claim.role);
  const guarantees = top === claim.role ? undefined : state.tables.role.get(top)?.quota?.guarantees;
  if (guarantees === undefined || others.some(({ role }) => topRole(role) !== top)) return false;
  const kinds = Object.keys(claim.resources).filter((kind) => quantityOf(guarantees, kind) > 0);
  const use = allocationOf(state).roleUse();
  const unusedOf = (kind: string): number => quantityOf(guarantees, kind) - use.usedBy(top, kind);
  if (kinds.length === 0 || kinds.some((it) => unusedOf(it) < 0)) return false;
  // The answer must stay the same while the victims end and the instances start.
  const freeOf = (kind: string): number => Math.max(0, unusedOf(kind) - quantityOf(promised, kind));
  const served = state.tables.plan.get(keyOf.claim(claim))?.served ?? 0;
  const wanted = scaleQuantities(claim.resources, Math.max(unitOf(claim), claim.count - served));
  return [...use.byRole()].some(
    ([role, used]) =>
      topRole(role) === top &&
      outranks(state, claim.role, role) &&
      noticeOf(state.tables.role, role) !== undefined &&
      kinds.every(
        (it) =>
          quantityOf(used, it) - quantityOf(use.reservedFor(role), it) + freeOf(it) >=
          quantityOf(wanted, it),
      ),
  );
}

/** Set if the claim's role may take back its fair share, and the whole claim fits into that. */
export function reclaimingOf(
  state: MasterState,
  claim: ClaimRow,
  terms?: { readonly ignoresHolds: true },
): Reclaim | undefined {
  const reclaim = reclaimOf(state, claim, terms);
  if (reclaim === undefined) return undefined;
  const count = claim.count - (state.tables.plan.get(keyOf.claim(claim))?.served ?? 0);
  return count <= reclaim.instances ? reclaim : undefined;
}

/** Whether the claim is for a replacement, a canary or a one-off task, within the fair share. */
function hasRightToNewRoom(state: MasterState, claim: ClaimRow): boolean {
  if (!claim.reclaims) return false;
  const count = claim.count - (state.tables.plan.get(keyOf.claim(claim))?.served ?? 0);
  // Its team's holds follow from the order, which therefore must not depend on them.
  return Math.max(1, count) <= instancesInFairShare(state, { ...claim, ignoresHolds: true });
}

/** Ends the claim's precedence, and lets it lose every tie. */
export function drawTicket(state: MasterState, claim: ClaimRow): void {
  state.claims.precedences.delete(keyOf.claim(claim));
  state.tables.claim.put({ ...claim, ticket: newSeq(state) });
}
