/**
 * Finds for how many instances a claim preempts: all that its framework waits for, as far as one
 * notice can free them. Every bound is left to `choose` and to quota, by trying sizes. No row
 * changes.
 */

import { addQuantities, quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { askedOf, mostOf, unitOf } from "../facts/claim.ts";
import { noticeOf } from "../facts/role.ts";
import { holdsResources, isEndless } from "../facts/task.ts";
import type { Choice } from "../preemption/victims.ts";
import { CLAIM_AGENTS_MAX } from "../request/validate.ts";
import type { Opening } from "../state/claim-agenda.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { UNKNOWN } from "./blockers.ts";
import { type Candidate, Entitlement } from "./candidates.ts";
import { areAllTooYoung, choose, type Wish } from "./choice.ts";
import { isLocal, spans } from "./locality.ts";
import { bestOf, Fitter } from "./openings.ts";
import { timesOf } from "./precedence.ts";
import { promisedBefore, quotaObstacle } from "./quota.ts";
import { isChoiceCovered } from "./quota-victims.ts";
import { countIn } from "./team-choice.ts";

/** Gangs that share a claim start together, so one that joins later delays the others. */
const GANGS_JOIN_MS = 30_000;

/** A claim at some size, with the further victims that make room for it. */
export interface Proposal {
  readonly claim: ClaimRow;
  readonly entitlement: Entitlement;
  readonly choice: Choice<Candidate>;
}

/**
 * Undefined unless the claim should preempt at another size. `freeable` of its waiting instances
 * get room at its present size, with these further victims.
 */
export function resize(
  turn: Turn,
  claim: ClaimRow,
  { freeable, victims }: { readonly freeable: number; readonly victims: readonly Candidate[] },
): Proposal | undefined {
  const { state } = turn;
  const [key, unit] = [keyOf.claim(claim), unitOf(claim)];
  const { offered = 0, served = 0 } = state.tables.plan.get(key) ?? {};
  // Offers count toward no bound until their tasks are launched, which causes the next review.
  if (offered > 0) return undefined;
  const known = state.index.victims(key).filter(holdsResources);
  const isWhole = served + freeable >= claim.count;
  const endOf = ({ role }: Candidate): number =>
    turn.nowMs + (noticeOf(state.tables.role, role) ?? 0);
  const ends = [...victims.map(endOf), ...known.map(({ preemption }) => preemption?.endsMs ?? 0)];
  // A gang may be waiting for the victims of other claims.
  const startMs = state.claims.starts.get(key) ?? 0;
  if (ends.length === 0 && startMs > turn.nowMs) ends.push(startMs);
  const joins = claim.together && isWhole;
  if (joins && (served > 0 || ends.length === 0 || isTooLateToJoin(turn, known))) return undefined;
  const latestMs = joins ? ends.reduce((a, b) => Math.max(a, b)) + GANGS_JOIN_MS : Infinity;
  const most = Math.min(isWhole ? mostOf(claim) : claim.count - 1, CLAIM_AGENTS_MAX);
  let [low, high] = [Math.floor(freeable / unit) + 1, Math.floor((most - served) / unit)];
  const withUnits = (units: number) => ({
    ...claim,
    count: served + units * unit,
    asked: askedOf(claim),
  });
  if (low > high) return undefined;
  const entitlement = new Entitlement(state, withUnits(low));
  if (!entitlement.hasTargets()) return undefined;
  // Several gangs may have other rivals than one.
  if (!claim.together && known.length === 0 && areAllTooYoung(turn, entitlement)) return undefined;
  // Most reviews end here, before the walk over all agents.
  if (!propose(turn, withUnits(low), { count: low * unit, known })) return undefined;
  const largest = withUnits(high);
  const open = bestOf(openingsBy(turn, largest, UNKNOWN - 1), largest.count).map(
    (it) => it.agentId,
  );
  let best: Proposal | undefined;
  for (let units = high; low <= high; units = (low + high) >> 1) {
    const found = propose(turn, withUnits(units), { count: units * unit, known, open });
    if (found?.choice.victims.every((it) => endOf(it) <= latestMs))
      [best, low] = [found, units + 1];
    else high = units - 1;
  }
  return best && best.choice.victims.length + known.length > 0 ? best : undefined;
}

function isTooLateToJoin({ state, nowMs }: Turn, known: readonly TaskRow[]): boolean {
  const beganMs = ({ role, preemption }: TaskRow): number =>
    (preemption?.endsMs ?? 0) - (noticeOf(state.tables.role, role) ?? 0);
  return known.some((task) => nowMs > beganMs(task) + GANGS_JOIN_MS);
}

/** Undefined unless all instances get room and quota. */
function propose(turn: Turn, claim: ClaimRow, wish: Wish): Proposal | undefined {
  const { state } = turn;
  const entitlement = new Entitlement(state, claim);
  if (!wish.known.every(({ role }) => entitlement.groundOf(role))) return undefined;
  const choice = choose(turn, new Fitter(state, claim), entitlement, wish);
  if (choice === undefined || countIn(choice) < wish.count) return undefined;
  // Gangs that are too large for a region only together must not be split between regions.
  const places = Array.from(choice.places.keys(), (agentId) => ({ agentId }));
  if (isLocal(claim) && claim.count > unitOf(claim) && spans(state, places, "REGION"))
    return undefined;
  const isCovered = isChoiceCovered(state, claim, choice);
  return isCovered && isAdmitted(state, claim, choice) ? { claim, entitlement, choice } : undefined;
}

/** `placeClaim` also leaves earlier claims their quota. It sees endless victims end only later. */
function isAdmitted(state: MasterState, claim: ClaimRow, choice: Choice<Candidate>): boolean {
  if (!state.allocation.hasQuota()) return true;
  const lasting = choice.victims.filter(
    ({ kept, members }) => kept || members.some((it) => isEndless(state.tables, it)),
  );
  const freed = lasting.map(({ consumes }) => consumes.get(topRole(claim.role)) ?? {});
  const sum = freed.reduce(addQuantities, {});
  const metered = Object.fromEntries(
    Object.entries(timesOf(claim, countIn(choice))).map(([kind, it]) => [
      kind,
      it - quantityOf(sum, kind),
    ]),
  );
  const promised = promisedBefore(state, keyOf.claim(claim));
  const obstacle = quotaObstacle(state, claim, { metered, promised });
  return obstacle === undefined || (obstacle.type === "QUOTA_HEADROOM" && lasting.length > 0);
}

/** The room on all agents by `atMs`. The claim's plan has only the best for its present size. */
export function openingsBy({ state, nowMs }: Turn, claim: ClaimRow, atMs: number): Opening[] {
  const fitter = new Fitter(state, claim);
  return state.tables.agent
    .rows()
    .flatMap((agent) => (fitter.mayHold(agent, nowMs) ? fitter.openingsOf(agent) : []))
    .filter(({ readyMs }) => readyMs <= atMs);
}
