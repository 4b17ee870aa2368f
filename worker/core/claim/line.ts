/**
 * The order in which claims are served: those within their role's guarantee, then by the role's
 * priority, then by the allocation policy, then by ticket. A claim whose turn has begun stays ahead
 * of the claims that it has passed, so changing shares cannot take its holds away.
 */

import { quantityOf } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { groupsOf } from "../../std/groups.ts";
import { prng } from "../../std/prng.ts";
import { allocationOf } from "../allocator/allocation.ts";
import type { ClaimObstacle, ClaimRow } from "../state/claim-rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";

/** So many claims of one client are in the line, if all but the last of them have no room. */
const CLIENT_CLAIMS_MAX = 4;

export function lineOf(state: MasterState): readonly ClaimRow[] {
  const ticketOf = ({ ticket }: ClaimRow): number => ticket ?? Number.MAX_SAFE_INTEGER;
  const byAge = firstClaims(state).sort((a, b) => ticketOf(a) - ticketOf(b) || a.seq - b.seq);
  if (byAge.length < 2) return byAge;
  const line = byPolicy(state, byAge)
    .map((claim) => ({
      claim,
      isGuaranteed: Number(isWithinGuarantee(state, claim)),
      priorities: prioritiesOf(state, claim.role),
    }))
    .sort(compareTiers);
  // The earliest turn moves last, and so ends up first.
  for (const [key, { ahead }] of [...state.claims.turns].reverse()) {
    const claim = state.tables.claim.get(key);
    const from = line.findIndex((it) => it.claim === claim);
    const own = line[from];
    if (own === undefined) continue;
    const isPassed = (it: Entry) =>
      compareTiers(it, own) === 0 &&
      !ahead.has(clientKey(it.claim)) &&
      clientKey(it.claim) !== clientKey(own.claim);
    const to = line.findIndex((it) => it === own || isPassed(it));
    line.splice(to, 0, ...line.splice(from, 1));
  }
  return line.map(({ claim }) => claim);
}

/** Of each client's claims, the first that can ever fit, and the next if that has no room now. */
function firstClaims({ tables }: MasterState): ClaimRow[] {
  const plans = new Map(tables.plan.rows().map((it) => [tables.claim.get(keyOf.plan(it)), it]));
  const canFit = (claim: ClaimRow): boolean => {
    const obstacle = plans.get(claim)?.obstacle;
    return obstacle === undefined || !isFinal(obstacle);
  };
  // A claim that can never be complete must not block the later ones of its role.
  const lateness = (claim: ClaimRow): number =>
    Number(plans.get(claim)?.catchUp?.cause === "TOO_LARGE");
  return groupsOf(tables.claim.rows().filter(canFit), clientKey).flatMap((claims) => {
    claims.sort((a, b) => lateness(a) - lateness(b) || a.position - b.position);
    const last = claims.findIndex((it) => plans.get(it)?.obstacle?.type !== "NO_ROOM");
    return claims.slice(0, Math.min(CLIENT_CLAIMS_MAX, last < 0 ? claims.length : last + 1));
  });
}

interface Entry {
  readonly claim: ClaimRow;
  readonly isGuaranteed: number;
  readonly priorities: readonly number[];
}

function compareTiers(a: Entry, b: Entry): number {
  return b.isGuaranteed - a.isGuaranteed || comparePriorities(b.priorities, a.priorities);
}

/** Claims that were sent to the back follow the others, whatever their shares. */
function byPolicy(state: MasterState, byAge: readonly ClaimRow[]): readonly ClaimRow[] {
  const order = allocationOf(state).useOrder();
  const tied = byAge.filter((claim) => order.wantsOffers(claim) && !isAtBack(state, claim));
  const ofClient = new Map<string, ClaimRow[]>();
  for (const claim of tied.toSorted((a, b) => a.position - b.position))
    ofClient.set(clientKey(claim), [...(ofClient.get(clientKey(claim)) ?? []), claim]);
  // Readers must find the same line as the planner, so a lottery is drawn only for a new ticket.
  const random = prng(byAge.at(-1)?.ticket ?? 0);
  const line = order.read({ random, tied, ties: "WON" }, (clients) =>
    [...clients].flatMap((client) => ofClient.get(clientKey(client)) ?? []),
  );
  return [...new Set([...line, ...byAge])];
}

/** It has declined or stalled since its last launch. */
function isAtBack({ tables, claims }: MasterState, claim: ClaimRow): boolean {
  const { declines = 0, resumesMs } = tables.plan.get(keyOf.claim(claim)) ?? {};
  return declines > 0 || resumesMs !== undefined || claims.backoffs.has(clientKey(claim));
}

/** Whether the role has a higher priority than the other. */
export function outranks(state: MasterState, role: string, other: string): boolean {
  return comparePriorities(prioritiesOf(state, role), prioritiesOf(state, other)) > 0;
}

/** Whether only an operator can remove the obstacle, by adding agents or changing a quota. */
export function isFinal(obstacle: ClaimObstacle): boolean {
  if (obstacle.type === "QUOTA_LIMIT") return obstacle.wanted > obstacle.limit;
  return obstacle.type === "TOO_LARGE";
}

/** Whether the guarantee names a resource of the claim, and covers all that it names. */
export function isWithinGuarantee(state: MasterState, claim: ClaimRow): boolean {
  const top = topRole(claim.role);
  const guarantees = state.tables.role.get(top)?.quota?.guarantees;
  if (guarantees === undefined) return false;
  const count = Math.max(0, claim.count - (state.tables.plan.get(keyOf.claim(claim))?.served ?? 0));
  const named = Object.entries(claim.resources).filter(
    ([kind]) => quantityOf(guarantees, kind) > 0,
  );
  const use = allocationOf(state).roleUse();
  const fits = ([kind, each]: [string, number]): boolean =>
    use.usedBy(top, kind) + count * each <= quantityOf(guarantees, kind);
  return named.length > 0 && named.every(fits);
}

/** Ends the claim's turn, and lets it lose every tie. */
export function drawTicket(state: MasterState, claim: ClaimRow): void {
  state.claims.turns.delete(keyOf.claim(claim));
  state.tables.claim.put({ ...claim, ticket: newSeq(state) });
}

/** From the top-level role down. */
function prioritiesOf({ tables }: MasterState, role: string): readonly number[] {
  if (tables.role.size === 0) return [];
  const parts = role.split("/");
  return parts.map((_, at) => tables.role.get(parts.slice(0, at + 1).join("/"))?.priority ?? 0);
}

function comparePriorities(a: readonly number[], b: readonly number[]): number {
  for (let at = 0; at < Math.max(a.length, b.length); at++) {
    const difference = (a[at] ?? 0) - (b[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return 0;
}
