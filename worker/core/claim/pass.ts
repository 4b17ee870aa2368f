/**
 * Lets a claim start ahead of its turn if that delays no earlier claim, as EASY backfilling does.
 * `backfill.ts` lends one agent at a time, which is of no use to a gang, and only until the hold is
 * due, which is of no use to long work. Here the master picks the room, and delivers all at once.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { gpuFillRank } from "../../protocol/agents/gpu-attributes.ts";
import type { AgentId } from "../../protocol/ids.ts";
import { add, common, contains, equals } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { defined } from "../../std/assert.ts";
import { groupBy } from "../../std/groups.ts";
import { least } from "../../std/least.ts";
import { amountIn } from "../allocator/minimum.ts";
import { isOwed, unitOf } from "../facts/claim.ts";
import { backoffOf } from "../offer/backoff.ts";
import { rescindOffer } from "../offer/offer.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { Opening } from "../state/claim-agenda.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { OfferRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { extrasOf } from "./deliver.ts";
import type { Gap, Need } from "./gaps.ts";
import { Gaps, roomBeside, scalarsIn, schedulePassing } from "./gaps.ts";
import { domainOf, select } from "./locality.ts";
import { bestOf, claimKeyOf, countOf, Fitter, without } from "./openings.ts";
import type { Outbox } from "./outbox.ts";
import { HOLD_WORK, placeClaim } from "./place.ts";
import { release } from "./plans.ts";
import { isFinal } from "./queue.ts";
import type { Promised } from "./quota.ts";
import { allowedGrowth, meteredOf, promise, quotaObstacle } from "./quota.ts";
import type { Due } from "./quota-forecast.ts";
import { withSetAside } from "./set-aside.ts";
import { pauseOf, waitingOf } from "./standing.ts";

/** For the launch to reach the master. */
const LAUNCH_MS = 2_000;
/** What comparing a claim with one gap costs, in the allocator's steps. */
const FIT_WORK = 10;

/** Room for instances of the passing claim. */
interface Place extends Opening {
  readonly gap: Gap;
  readonly room: Resources;
  /** The hold that must move for it, and where to. */
  readonly move?: { readonly need: Need; readonly to: readonly Opening[] } | undefined;
}

/** Call it whenever a claim may have become able to pass. The delay lets offers go first. */
export function passSoon(turn: Turn): void {
  const { claims, tables } = turn.state;
  if (claims.passDueMs !== undefined || tables.claim.size < 2) return;
  if (tables.claim.rows().some((it) => wantsToPass(turn.state, it))) schedulePassing(turn);
}

/** A framework that is not built in expects its claims in order, unless it asks for backfill. */
function wantsToPass({ tables }: MasterState, claim: ClaimRow): boolean {
  if (claim.backfillMs !== undefined) return true;
  return Boolean(
    claim.together && builtInOfPrincipal(tables.framework.get(claim.frameworkId)?.principal),
  );
}

/** Lists the claims by their clients' places in the queue, and then in each client's own order. */
export function beginPassing({ state }: Turn): void {
  const { claims, tables } = state;
  claims.passDueMs = undefined;
  claims.work -= tables.claim.size;
  const waiting = groupBy(
    tables.claim.rows().filter((it) => wantsToPass(state, it)),
    clientKey,
  );
  const queue = [...claims.ranks.keys()].flatMap((key) => tables.claim.get(key) ?? []);
  for (const client of new Set(queue.map(clientKey)))
    for (const claim of waiting.get(client)?.sort((a, b) => a.position - b.position) ?? [])
      claims.toPass.add(keyOf.claim(claim));
}

/** Stops at the first change, which the planner must see before the next claim is tried. */
export function passNext(turn: Turn, outbox: Outbox): void {
  const { claims, tables, changes } = turn.state;
  const [gaps, before] = [new Gaps(turn), changes.length];
  for (const key of claims.toPass) {
    claims.toPass.delete(key);
    const claim = tables.claim.get(key);
    if (claim && mayPass(turn, claim)) passersOf(turn, claim, gaps).some((it) => it.pass(outbox));
    if (changes.length > before || claims.work <= 0) return;
  }
}

function mayPass(turn: Turn, claim: ClaimRow): boolean {
  const { state, nowMs } = turn;
  const key = keyOf.claim(claim);
  const plan = state.tables.plan.get(key);
  return (
    state.tables.framework.get(claim.frameworkId)?.connection.state === "CONNECTED" &&
    !pauseOf(state, claim, nowMs) &&
    (backoffOf(turn, claim)?.pausedMs ?? 0) <= nowMs &&
    plan?.nextPassMs === undefined &&
    !(plan?.obstacle && isFinal(plan.obstacle)) &&
    plan?.zoneWaitEndsMs === undefined &&
    waitingOf(claim, plan) === unitOf(claim) &&
    !isPreempting(state, key)
  );
}

function isPreempting(state: MasterState, key: string): boolean {
  return isOwed(state, key) || state.claims.precedences.get(key)?.reclaimsAt !== undefined;
}

/** The claim's own work, and then the shortest gang of its size, which is not in the queue. */
function passersOf(turn: Turn, claim: ClaimRow, gaps: Gaps): readonly Passer[] {
  const { state } = turn;
  const { together, limitMs = Infinity, backfillMs = Infinity } = claim;
  const own = keyOf.claim(claim);
  const rankOf = (key: string): number => state.claims.ranks.get(key) ?? Infinity;
  // A single instance can get the room of later claims through its plan.
  const protects = (key: string): boolean =>
    key !== own && (!together || rankOf(key) < rankOf(own) || isPreempting(state, key));
  const isBehind =
    rankOf(own) === Infinity ||
    [...state.claims.starts.keys()].some((it) => rankOf(it) < rankOf(own));
  const terms = [
    ...(isBehind ? [{ limitMs: Math.max(limitMs, backfillMs), protects }] : []),
    ...(together && backfillMs < limitMs ? [{ limitMs: backfillMs, protects: () => true }] : []),
  ];
  return terms.map((it) => new Passer(turn, claim, gaps, it));
}

interface Terms {
  readonly limitMs: number;
  /** Whether the claim with this key must not be delayed. */
  protects(key: string): boolean;
}

/** One attempt to start one instance or gang. */
class Passer {
  readonly #turn: Turn;
  readonly #fitter: Fitter;
  readonly #gaps: Gaps;
  readonly #terms: Terms;

  constructor(turn: Turn, claim: ClaimRow, gaps: Gaps, terms: Terms) {
    this.#turn = turn;
    this.#fitter = new Fitter(turn.state, claim);
    this.#gaps = gaps;
    this.#terms = terms;
  }

  /** Returns whether it has changed holds, after which the gaps are out of date. */
  pass(outbox: Outbox): boolean {
    const [turn, { claim }] = [this.#turn, this.#fitter];
    const { index } = turn.state;
    const places = this.#choosePlaces();
    const isOwn = ({ delivery }: OfferRow): boolean => delivery?.claimId === claim.id;
    if (places.length === 0 || index.offersOfFramework(claim.frameworkId).some(isOwn)) return false;
    const plans = this.#gaps.quota.plans();
    if (!this.#leavesQuota(places, plans)) return false;
    const displaced = places.flatMap((it) => this.#displacedFrom(it));
    if (!this.#takeFromHolds(places, plans)) return false;
    if (!moveHolds(turn, places)) return true;
    const lenders = [...plans, ...places.flatMap(({ gap }) => gap.needs)].filter((it) =>
      this.#canWait(it),
    );
    const untilMs = least(lenders.map(({ atMs }) => atMs));
    const terms = { claimId: claim.id, offers: places.length, isPassing: true } as const;
    for (const { gap, room, count: instances } of places) {
      for (const offer of index.offersOfAgent(gap.agent.id)) rescindOffer(turn, offer);
      const extras = extrasOf(turn, claim, { agent: gap.agent, withPorts: true });
      const delivery = { ...terms, instances };
      outbox.offer(claim, gap.agent, add(room, extras), { delivery, ...(untilMs && { untilMs }) });
    }
    outbox.send();
    // They would go on waiting for these agents, although others may now be ready sooner.
    for (const { key } of displaced) release(turn.state, key);
    return true;
  }

  /** The later claims that lose room. */
  #displacedFrom({ gap, room }: Place): readonly Need[] {
    return gap.needs
      .filter(({ key }) => key !== this.#fitter.key && !this.#terms.protects(key))
      .filter((need) => !this.#canWait(need))
      .filter(
        (need) => !contains(roomBeside(this.#turn.state, gap, { need, mayTrade: false }), room),
      );
  }

  /**
   * Whether quota covers the places together with the plans that may be due before they end, and
   * at each known start with the plans until then and the tasks that may still run.
   */
  #leavesQuota(places: readonly Place[], plans: readonly Due[]): boolean {
    const { state } = this.#turn;
    if (!state.allocation.hasQuota()) return true;
    const metered = meteredOf(
      state,
      places.map(({ agentId, room }) => ({ agentId, wanted: room })),
    );
    const fitsBeside = (dues: readonly Due[], tasks: Promised = new Map()): boolean => {
      const promised = new Map(tasks);
      for (const { key } of dues) {
        const holds = state.index.holdsOfClaim(key);
        if (holds[0]) promise(promised, holds[0].role, meteredOf(state, holds));
      }
      return quotaObstacle(state, this.#fitter.claim, { metered, promised }) === undefined;
    };
    const blocking = plans.filter((it) => this.#blocks(it));
    const timed = blocking.filter(({ atMs }) => atMs > 0);
    const fitsAt = ({ atMs }: Due): boolean =>
      fitsBeside(
        timed.filter((it) => it.atMs <= atMs),
        this.#gaps.quota.stayingAt(atMs),
      );
    return fitsBeside(blocking) && timed.every(fitsAt);
  }

  #canWait({ atMs }: Due): boolean {
    return this.#turn.nowMs + LAUNCH_MS + this.#terms.limitMs <= atMs;
  }

  #blocks(need: Due): boolean {
    return !this.#canWait(need) && this.#terms.protects(need.key);
  }

  /**
   * Whether the claim can count on room that tasks have yet to free. It might lose that room in a
   * contest, or find that the quota which its hold kept has gone to the passing work.
   */
  #mayTrade({ atMs, key, hold }: Need): boolean {
    const { state } = this.#turn;
    if (atMs === 0 || isPreempting(state, key) || this.#gaps.isContested(key)) return false;
    const holder = builtInOfPrincipal(state.tables.framework.get(hold.frameworkId)?.principal);
    const hasGang = this.#fitter.claim.together || state.tables.claim.get(key)?.together;
    // Most tasks end long before their limits, and an array would take back all that they free.
    if (holder === "services" || !hasGang) return false;
    if (!state.allocation.hasQuota()) return true;
    const { quota } = this.#gaps;
    return (
      !quota.mayRunShort(key, this.#fitter.claim) && !quota.mayWithhold(topRole(hold.role), atMs)
    );
  }

  /** Empty unless all instances fit. Holds move only if there is no other way. */
  #choosePlaces(): readonly Place[] {
    const [turn, fitter] = [this.#turn, this.#fitter];
    const needed = unitOf(fitter.claim);
    // A single instance gets free room through ordinary offers.
    const all = this.#gaps.held().concat(fitter.claim.together ? this.#gaps.unheld(fitter) : []);
    turn.state.claims.work -= FIT_WORK * (1 + all.length);
    const gaps = all.filter(
      ({ agent, idle }) => fitter.instancesIn(idle) > 0 && fitter.mayHold(agent, turn.nowMs),
    );
    if (gaps.reduce((sum, it) => sum + fitter.instancesIn(it.idle), 0) < needed) return [];
    const blockersIn = (gap: Gap): Need[] => gap.needs.filter((it) => this.#blocks(it));
    const places = new Map(gaps.map((gap) => [gap.agent.id, this.#placeIn(gap, blockersIn(gap))]));
    const used = new Set(places.keys());
    let lacking = needed - countOf([...places.values()]);
    for (const { gap, count } of [...places.values()]) {
      if (lacking <= 0) break;
      const [need, ...others] = blockersIn(gap);
      if (need === undefined || others.length > 0 || !this.#mayTrade(need)) continue;
      const place = this.#placeIn(gap, []);
      const to = place.count > count ? this.#takeSubstitutes(need, used) : [];
      if (to.length === 0) continue;
      places.set(gap.agent.id, { ...place, move: { need, to } });
      lacking -= place.count - count;
    }
    const openings = [...places.values()].filter(({ count }) => count > 0);
    const { best } = select(turn, fitter, { openings, needed, isMove: false });
    if (countOf(best) < needed || best.length > CLAIM_AGENTS_MAX) return [];
    return best.map(({ agentId, count }) => {
      const place = defined(places.get(agentId), "an opening has its place");
      return { ...place, count, room: scalarsIn(fitter.take(place.room, count)) };
    });
  }

  /** Lent room scores best, because it comes with quota, and is of no use to longer work. */
  #placeIn(gap: Gap, blockers: readonly Need[]): Place {
    const room = blockers
      .map((need) => roomBeside(this.#turn.state, gap, { need, mayTrade: this.#mayTrade(need) }))
      .reduce(common, common(gap.idle, this.#fitter.usableOf(gap.agent)));
    const rank = gpuFillRank((name) => amountIn(gap.idle, name) / 1_000);
    const isLent = gap.needs.every((it) => this.#canWait(it));
    const count = this.#fitter.instancesIn(room);
    const isOpen = this.#fitter.instancesIn(gap.open) >= count;
    const tier = isOpen ? 1 : isLent ? 0 : 2;
    return { agentId: gap.agent.id, count, readyMs: 0, score: tier - 1 / rank, gap, room };
  }

  /** Room in the same zone for all instances of the hold, or none. Adds its agents to `used`. */
  #takeSubstitutes(need: Need, used: Set<AgentId>): readonly Opening[] {
    const { state } = this.#turn;
    const zone = domainOf(state, need.hold.agentId, "ZONE");
    const all = this.#gaps.substitutesFor(need);
    state.claims.work -= all.length;
    const open = all.filter(
      ({ agentId }) =>
        !used.has(agentId) &&
        !state.index.holdsOfAgent(agentId).map(claimKeyOf).some(this.#terms.protects) &&
        domainOf(state, agentId, "ZONE") === zone,
    );
    const best = bestOf(open, need.hold.instances);
    if (countOf(best) < need.hold.instances) return [];
    for (const { agentId } of best) used.add(agentId);
    return best;
  }

  /** False, with the holds as they were, if quota does not cover the places. */
  #takeFromHolds(places: readonly Place[], plans: readonly Due[]): boolean {
    const { state } = this.#turn;
    const { allocation, claims, tables } = state;
    const left = new Map<HoldRow, Resources>();
    for (const { gap, room } of places) {
      let lacking = without(room, gap.open);
      for (const { hold } of gap.needs.toReversed()) {
        left.set(hold, without(hold.resources, lacking));
        lacking = without(lacking, hold.resources);
      }
    }
    for (const [hold, resources] of left) tables.hold.put({ ...hold, resources });
    claims.work -= HOLD_WORK * left.size;
    const growth = places
      .map(({ agentId, room }) => allocation.counted({ agentId, resources: room }).resources)
      .reduce(add);
    const { role } = this.#fitter.claim;
    // `#leavesQuota` has checked the plans whose start is known.
    const isChosen = (key: string): boolean =>
      key === this.#fitter.key || plans.some((it) => it.key === key && it.atMs > 0);
    const allowed = withSetAside(state, { role, isChosen }, () =>
      allowedGrowth(this.#turn, { role, growth }, new Set()),
    );
    const isCovered = equals(allowed, growth);
    for (const hold of left.keys()) {
      if (isCovered) claims.roomChanged(hold.agentId);
      else tables.hold.put(hold);
    }
    return isCovered;
  }
}

/** False if a gang cannot be planned on its substitutes after all. */
function moveHolds(turn: Turn, places: readonly Place[]): boolean {
  const { claims, index, tables } = turn.state;
  const moves = places.flatMap(({ move }) => move ?? []);
  return [...groupBy(moves, ({ need }) => need.key)].every(([key, own]) => {
    const caps = new Map(index.holdsOfClaim(key).map((it) => [it.agentId, it.instances]));
    for (const { need } of own) caps.delete(need.hold.agentId);
    for (const { agentId, count } of own.flatMap(({ to }) => to)) {
      caps.set(agentId, (caps.get(agentId) ?? 0) + count);
      claims.roomChanged(agentId);
    }
    const claim = defined(tables.claim.get(key), "a hold has its claim");
    return !placeClaim(turn, claim, { agentIds: [...caps.keys()], aim: "SOONEST", caps });
  });
}
