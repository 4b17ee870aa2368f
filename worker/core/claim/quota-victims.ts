/**
 * Preemption for quota, which a claim may lack even where there is room. At its team's limit, it
 * may preempt the team's other work, because a limit does not protect a team from its own
 * priorities. If the room is kept free for another team's guarantee, any victim will do.
 */

import { addQuantities, meteredIn, quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { groupBy } from "../../std/groups.ts";
import { allocationOf } from "../allocator/allocation.ts";
import type { QuotaLedger } from "../allocator/quota.ts";
import { isInService } from "../facts/agent.ts";
import { awaitedBeside, isOwed, unitOf, withEarlyRoom } from "../facts/claim.ts";
import { countedSizeOf, isGpu, wantsGpus } from "../facts/gpus.ts";
import { outranks } from "../facts/role.ts";
import { type Holder, holdsResources } from "../facts/task.ts";
import { leavingIn, unitsIn } from "../preemption/units.ts";
import type { Choice, Shortage } from "../preemption/victims.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { claimKey, keyOf } from "../state/tables.ts";
import { type Candidate, excessOf, type Members, rowsOf, spareUnits } from "./candidates.ts";
import { keptFrom } from "./kept-quota.ts";
import { Fitter } from "./openings.ts";
import { isWithinGuarantee } from "./queue.ts";
import { yieldsQuota } from "./quota.ts";
import { leavesSetAside, setAsideIn } from "./set-aside.ts";
import { chooseByTeam, countIn } from "./team-choice.ts";

/** `chooseVictims` treats the quota as the only agent. */
const QUOTA = "quota";

/** What a claim may still use under one bound, by kind. */
export interface Allowance {
  readonly left: Quantities;
  /** Whether the end of the role's tasks adds to it. */
  readonly isFreedBy: (role: string) => boolean;
}

/**
 * NOW: while the tasks that have a notice still run. LATER: when they have ended, and the other
 * claims have used what they preempt for. The claim has then preempted too, and so takes quota from
 * its team's waiting claims. IN_ORDER: as LATER, but for a claim that gives no notice.
 */
type Horizon = "NOW" | "LATER" | "IN_ORDER";

/** Once `more` have gone. */
function allowancesOf(
  state: MasterState,
  claim: ClaimRow,
  more: readonly Holder[] = [],
  horizon: Horizon = "LATER",
): readonly Allowance[] {
  const quota = allocationOf(state).quota();
  if (quota === undefined) return [];
  const top = topRole(claim.role);
  const isOwn = (role: string): boolean => topRole(role) === top;
  const gone = horizon === "NOW" ? more : [...more, ...leavingIn(state)];
  const byHeadroom = isWithinGuarantee(state, claim)
    ? {}
    : surplusOf(state, quota, claim, { gone, horizon });
  return [
    { left: leftByLimit(state, claim, gone, horizon), isFreedBy: isOwn },
    { left: byHeadroom, isFreedBy: () => true },
  ];
}

/** What its team's limit leaves for all holds of the claim, of the kinds that it names. */
export function leftByLimit(
  state: MasterState,
  claim: ClaimRow,
  gone: readonly Holder[],
  horizon: Horizon,
): Quantities {
  const top = topRole(claim.role);
  const isOwn = (role: string): boolean => topRole(role) === top;
  const isAwaited = (key: string): boolean => horizon !== "NOW" && state.index.hasVictims(key);
  const freed = countedIn(
    state,
    gone.filter(({ role }) => isOwn(role)),
  );
  const { byClaim, isGrown } = collectedInTeam(state, claim, gone);
  const ofOthers = [...byClaim].filter(([key]) => key !== keyOf.claim(claim) && !isAwaited(key));
  // Once the claim preempts, later claims give up what they hold.
  const isTaken = (key: string, row: Holder): boolean =>
    horizon === "LATER" && "wanted" in row && yieldsQuota(state, key, claim, row.resources);
  const keepsSetAside = (key: string): boolean =>
    !isGrown(key) && isLeft(state, claim, key, horizon);
  // A claim that catches up may have collected or set aside more than it preempts for.
  const surplusFor = (key: string): Quantities => {
    if (!isAwaited(key) || !state.tables.plan.get(key)?.catchUp || key === keyOf.claim(claim))
      return {};
    const setAside = setAsideIn(state, top, (it) => it === key && keepsSetAside(it));
    const held = addQuantities(countedIn(state, byClaim.get(key) ?? []), setAside);
    const awaited = awaitedFor(key);
    return Object.fromEntries(
      Object.entries(held).map(([kind, it]) => [kind, Math.max(0, it - quantityOf(awaited, kind))]),
    );
  };
  const awaitedFor = (key: string): Quantities =>
    awaitedBeside(state, claim, (_, other) => other === key);
  const awaited = [
    awaitedBeside(state, claim, (role) => horizon !== "NOW" && isOwn(role)),
    ...state.index
      .preemptingClaims()
      .filter(({ role }) => isOwn(role))
      .map((it) => surplusFor(keyOf.claim(it))),
    countedIn(
      state,
      ofOthers.flatMap(([key, rows]) => rows.filter((it) => !isTaken(key, it))),
    ),
    setAsideIn(state, top, (key) => !isAwaited(key) && keepsSetAside(key)),
  ].reduce(addQuantities);
  const countedFor = (key: string): Quantities =>
    isAwaited(key)
      ? addQuantities(awaitedFor(key), surplusFor(key))
      : countedIn(state, byClaim.get(key) ?? []);
  const limits = state.tables.role.get(top)?.quota?.limits ?? {};
  const byLimit: Record<string, number> = {};
  for (const kind of Object.keys(countedSizeOf(state, claim))) {
    const used = state.allocation.roleUse().usedBy(top, kind) + quantityOf(awaited, kind);
    const kept = keptFrom(state, claim, kind, countedFor);
    if (Object.hasOwn(limits, kind))
      byLimit[kind] = quantityOf(limits, kind) - used - kept + quantityOf(freed, kind);
  }
  return byLimit;
}

/** By claim, what the team's claims keep from this one, and which of them grow once `gone` have. */
function collectedInTeam(
  state: MasterState,
  claim: ClaimRow,
  gone: readonly Holder[],
): {
  readonly byClaim: ReadonlyMap<string, readonly Holder[]>;
  readonly isGrown: (key: string) => boolean;
} {
  const isOwn = (role: string): boolean => topRole(role) === topRole(claim.role);
  // A more urgent hold that has or gains room would take the freed quota first.
  const freedOn = new Set(gone.map(({ agentId }) => agentId));
  const grown = (hold: HoldRow): HoldRow =>
    gone.length > 0 &&
    (freedOn.has(hold.agentId) || state.claims.capped.has(hold.agentId)) &&
    outranks(state, hold.role, claim.role)
      ? { ...hold, resources: hold.wanted }
      : hold;
  // Other claims keep their deliveries, and their holds unless they are less urgent.
  const collected = [
    ...state.tables.hold
      .rows()
      .filter(({ role }) => isOwn(role) && !outranks(state, claim.role, role))
      .map(grown),
    ...state.tables.offer
      .rows()
      .flatMap((it) =>
        it.delivery && isOwn(it.role) ? { ...it, claimId: it.delivery.claimId } : [],
      ),
  ];
  return {
    byClaim: groupBy(collected, (it) => claimKey(it.frameworkId, it.claimId)),
    isGrown: (key) => state.index.holdsOfClaim(key).some((hold) => grown(hold) !== hold),
  };
}

/** A claim that has given notice goes before its team's equals, unless those are owed too. */
function isLeft(state: MasterState, claim: ClaimRow, other: string, horizon: Horizon): boolean {
  if (!leavesSetAside(state, claim, other)) return false;
  const { role = "" } = state.tables.claim.get(other) ?? {};
  return horizon !== "LATER" || isOwed(state, other) || outranks(state, role, claim.role);
}

/** What other teams' guarantees leave for the claim, of the kinds of which they keep any. */
function surplusOf(
  state: MasterState,
  quota: QuotaLedger,
  claim: ClaimRow,
  { gone, horizon }: { readonly gone: readonly Holder[]; readonly horizon: Horizon },
): Quantities {
  const { tables, index } = state;
  const top = topRole(claim.role);
  const freesHeadroom = ({ agentId }: Holder): boolean => {
    const agent = state.tables.agent.get(agentId);
    return agent !== undefined && isInService(agent);
  };
  const surplus: Record<string, number> = {};
  for (const kind of Object.keys(countedSizeOf(state, claim))) {
    const sum = (rows: readonly Holder[]): number => quantityOf(countedIn(state, rows), kind);
    const number = quota.kinds.numberOf(kind);
    const offers = tables.offer
      .rows()
      .filter((it) => !it.delivery && quota.isAboveGuarantee(topRole(it.role), number));
    // What a team frees of its own guarantee stays reserved for that team.
    let retained = 0;
    for (const [team, rows] of groupBy([...gone, ...offers], ({ role }) => topRole(role))) {
      const guarantee = tables.role.get(team)?.quota?.guarantees[kind];
      if (!guarantee || team === top || quota.lendsTo(team, claim.role)) continue;
      retained += Math.max(0, sum(rows) - quota.beyondGuarantee(team, number));
    }
    const own = Math.max(0, quota.unmetOf(top, number) - keptFrom(state, claim, kind));
    if (quota.headroomOf(number) - own + retained === 0) continue;
    const others = horizon === "NOW" ? [] : index.preemptingClaims();
    const holders = new Set([claim, ...others].map(keyOf.claim));
    const held = sum([...holders].flatMap((key) => index.holdsOfClaim(key).map(withEarlyRoom)));
    const awaited = quantityOf(
      awaitedBeside(state, claim, () => horizon !== "NOW"),
      kind,
    );
    const freed = { thousandths: sum(gone.filter(freesHeadroom)) + sum(offers), role: claim.role };
    const beyond = quota.surplusAfter(number, freed);
    if (beyond === Infinity && retained === 0) continue;
    const free = quota.freeOf(number) + freed.thousandths;
    // A team within its guarantee gets back what it frees, even if the headroom is short.
    const ofTeam = sum(gone.filter(({ role }) => topRole(role) === top));
    const unmet = quota.unmetOf(top, number);
    const regained =
      !quota.isAboveGuarantee(top, number) && ofTeam > 0
        ? unmet + ofTeam - keptFrom(state, claim, kind)
        : -Infinity;
    surplus[kind] = Math.min(Math.max(beyond + own, regained), free) - retained + held - awaited;
  }
  return surplus;
}

export function countedIn({ allocation }: MasterState, rows: readonly Holder[]): Quantities {
  return meteredIn(rows.flatMap((row) => allocation.counted(row).resources));
}

interface QuotaQuestion {
  readonly count: number;
  readonly victims?: readonly Members[];
  readonly horizon?: Horizon;
}

/** The allowances that are too small for so many instances, once these victims have gone too. */
export function quotaShort(
  state: MasterState,
  claim: ClaimRow,
  { count, victims = [], horizon }: QuotaQuestion,
): readonly Allowance[] {
  const size = countedSizeOf(state, claim);
  return allowancesOf(state, claim, victims.flatMap(rowsOf), horizon).filter(({ left }) =>
    Object.entries(left).some(([kind, it]) => it < count * quantityOf(size, kind)),
  );
}

/** If not, the victims' room would go back to their successors, which would be preempted too. */
export function isCoveredByQuota(...question: Parameters<typeof quotaShort>): boolean {
  return quotaShort(...question).length === 0;
}

/** A choice takes the room of spare work for granted, but a guarantee may keep that room. */
export function isChoiceCovered(
  state: MasterState,
  claim: ClaimRow,
  choice: Choice<Candidate>,
): boolean {
  if (!state.allocation.hasQuota()) return true;
  const [count, { victims, places }] = [countIn(choice), choice];
  if (!isCoveredByQuota(state, claim, { count, victims })) return false;
  if (retakenKinds(state, claim, choice).length > 0) return false;
  if (state.index.spareKeys.size === 0) return true;
  const spare = spareUnits(
    state,
    [...places.keys()].flatMap((id) => state.index.tasksOfAgent(id)),
  );
  return isCoveredByQuota(state, claim, { count, victims: [...victims, ...spare] });
}

/**
 * The kinds of which too little would be left, because a victim's team would fall below its
 * guarantee, and one of its waiting claims could take that part back first.
 */
export function retakenKinds(
  state: MasterState,
  claim: ClaimRow,
  choice: Choice<Candidate>,
): readonly string[] {
  const { claims, index, tables } = state;
  if (isWithinGuarantee(state, claim)) return [];
  const excess = excessOf(state, claim);
  if (excess.size === 0) return [];
  const teams = [...new Set(choice.victims.map(({ role }) => topRole(role)))];
  const agents = [...choice.places.keys()].flatMap((id) => tables.agent.get(id) ?? []);
  const hasGpus = choice.victims.some(({ members }) =>
    members.some((it) => it.resources.some(isGpu)),
  );
  const waiting = [...claims.ranks.keys()]
    .flatMap((key) => tables.claim.get(key) ?? [])
    .filter((it) => excess.has(topRole(it.role)) && teams.includes(topRole(it.role)))
    .filter((it) => hasGpus || !wantsGpus(it))
    .filter((it) => agents.some((agent) => new Fitter(state, it).accepts(agent)));
  const own = index.holdsOfClaim(keyOf.claim(claim)).filter((it) => choice.places.has(it.agentId));
  const held = meteredIn(own.flatMap(({ resources }) => resources));
  return Object.entries(claim.resources).flatMap(([kind, each]) => {
    let left = quantityOf(held, kind);
    let isRetaken = false;
    for (const team of teams) {
      const lost = choice.victims.reduce(
        (sum, { consumes }) => sum + quantityOf(consumes.get(team) ?? {}, kind),
        0,
      );
      const above = excess.get(team)?.[kind] ?? Infinity;
      const gap = above > 0 ? lost - above : 0;
      const takesGap = (it: ClaimRow): boolean =>
        topRole(it.role) === team && unitOf(it) * (it.resources[kind] ?? Infinity) <= gap;
      const takes = gap > 0 && waiting.some(takesGap);
      isRetaken ||= takes;
      left += takes ? lost - gap : lost;
    }
    return isRetaken && left < countIn(choice) * each ? [kind] : [];
  });
}

/** How many instances every allowance covers once these victims have gone too. */
export function countWithinQuota(
  state: MasterState,
  claim: ClaimRow,
  victims: readonly Members[],
  horizon?: Horizon,
): number {
  const size = countedSizeOf(state, claim);
  const counts = allowancesOf(state, claim, victims.flatMap(rowsOf), horizon).flatMap(({ left }) =>
    Object.entries(left).map(([kind, it]) => Math.floor(it / quantityOf(size, kind))),
  );
  return Math.min(...counts);
}

/** The victims that quota does not need: only the claim's room can justify them. */
export function beyondQuota(
  state: MasterState,
  claim: ClaimRow,
  victims: readonly TaskRow[],
): readonly TaskRow[] {
  const others = victims.filter(({ preemption }) => !preemption?.isForQuota);
  if (others.length === victims.length) return victims;
  const size = countedSizeOf(state, claim);
  const count = claim.count - (state.tables.plan.get(keyOf.claim(claim))?.served ?? 0);
  let slack = allowancesOf(state, claim).map((it) => changed(it, size, -count));
  // The oldest have the most work to lose.
  const forQuota = victims.filter((it) => it.preemption?.isForQuota).sort((a, b) => a.seq - b.seq);
  for (const members of unitsIn(forQuota)) {
    const after = slack.map((it) =>
      changed(
        it,
        countedIn(
          state,
          members.filter(({ role }) => it.isFreedBy(role)),
        ),
        -1,
      ),
    );
    if (after.some(({ left }) => Object.values(left).some((it) => it < 0))) continue;
    slack = after;
    others.push(...members);
  }
  return others;
}

function changed({ left, isFreedBy }: Allowance, by: Quantities, times: number): Allowance {
  const amounts = Object.entries(left).map(([kind, it]) => [
    kind,
    it + times * quantityOf(by, kind),
  ]);
  return { left: Object.fromEntries(amounts), isFreedBy };
}

/**
 * Whether the claim must first get the quota of its earlier victims. Where it cannot take early
 * room, it would preempt the successors of other teams' tasks that exit early, in a loop.
 */
export function awaitsLimit(
  state: MasterState,
  claim: ClaimRow,
  { victims }: Choice<Candidate>,
): boolean {
  const isOwn = ({ role }: { readonly role: string }): boolean =>
    topRole(role) === topRole(claim.role);
  const earlier = state.index.victims(keyOf.claim(claim)).filter(holdsResources);
  if (victims.length === 0 || victims.some(isOwn) || !earlier.some(isOwn)) return false;
  const size = countedSizeOf(state, claim);
  return Object.entries(leftByLimit(state, claim, [], "NOW")).some(
    ([kind, left]) => left < unitOf(claim) * quantityOf(size, kind),
  );
}

export function freesOnlyQuota({ victims }: Choice<Candidate>): boolean {
  return victims.length > 0 && victims.every(({ frees }) => frees.has(QUOTA));
}

/** Chooses room and quota together. */
export function chooseWithinQuota(
  state: MasterState,
  shortage: Shortage<Candidate>,
  {
    short,
    size,
    choose,
  }: {
    readonly short: readonly Allowance[];
    readonly size: Quantities;
    readonly choose: (shortage: Shortage<Candidate>) => Choice<Candidate> | undefined;
  },
): Choice<Candidate> | undefined {
  const usedBy = (unit: Candidate): Quantities => unit.consumes.get(topRole(unit.role)) ?? {};
  const idOf = ({ members, executors, kept }: Candidate) => kept ?? members[0] ?? executors[0];
  const freeingAll = shortage.units.filter(({ role }) => short.every((it) => it.isFreedBy(role)));
  const room =
    (freeingAll.length < shortage.units.length && choose({ ...shortage, units: freeingAll })) ||
    choose(shortage);
  if (room === undefined) return undefined;
  const victims = [...room.victims];
  for (const allowance of short) {
    const helps = ({ role }: Candidate): boolean => allowance.isFreedBy(role);
    const { left } = victims
      .filter(helps)
      .reduce((sum, it) => changed(sum, usedBy(it), 1), allowance);
    const taken = new Set(victims.map(idOf));
    const more = chooseByTeam(state, {
      ...shortage,
      shape: Object.fromEntries(Object.keys(left).map((it) => [it, quantityOf(size, it)])),
      perAgent: Infinity,
      room: new Map([[QUOTA, left]]),
      units: shortage.units
        .filter((unit) => helps(unit) && !taken.has(idOf(unit)))
        .map((unit) => ({ ...unit, frees: new Map([[QUOTA, usedBy(unit)]]) })),
      chosen: victims,
    });
    if (more === undefined) return undefined;
    victims.push(...more.victims);
  }
  return { places: room.places, victims };
}
