/**
 * A built-in framework makes one claim for all work of a size, under the ID of the first. When that
 * starts or is overtaken, the next claim takes over what is being freed. Otherwise the room would
 * go back to the victims' queue, and cost another notice.
 */

import { defined } from "../../std/assert.ts";
import { claimantOf, unitOf } from "../facts/claim.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { heldCountOf, sized } from "./size.ts";
import type { AskedClaim } from "./validate.ts";

/** `added`: the new claims that succeed no other. */
export function successorOf(
  state: MasterState,
  dropped: ClaimRow,
  added: readonly AskedClaim[],
): AskedClaim | undefined {
  const { offered = 0, served = 0 } = state.tables.plan.get(keyOf.claim(dropped)) ?? {};
  // Its rights end with its last instance, even if that has found other room than its victims'.
  if (offered + served >= dropped.count) return undefined;
  const hasVictims = state.index.hasVictims(keyOf.claim(dropped));
  if (!hasVictims && heldCountOf(state, dropped, { hasVictims }) === undefined) return undefined;
  const size = sizeOf(dropped);
  return added.find((it) => sizeOf(it) === size);
}

function sizeOf(claim: AskedClaim): string {
  const { role, resources, ports, together, perAgent, constraints, agents } = claim;
  return JSON.stringify([
    role,
    resources,
    ports,
    together,
    unitOf(claim),
    perAgent,
    constraints,
    agents,
  ]);
}

/** Moves the victims and the place in the queue to the new claim, and returns it with its size. */
export function succeed({ state }: Turn, dropped: ClaimRow, claim: ClaimRow): ClaimRow {
  const { claims, index, tables } = state;
  const [from, to] = [keyOf.claim(dropped), keyOf.claim(claim)];
  for (const task of index.victims(from)) {
    const { alias: _, ...notice } = defined(task.preemption, "a victim is marked");
    tables.task.put({ ...task, preemption: { ...notice, ...claimantOf(state, claim, task) } });
  }
  claims.precedences = new Map(
    Array.from(claims.precedences, ([key, it]) => [key === from ? to : key, it]),
  );
  const level = claims.entitled.get(from);
  if (level !== undefined) claims.entitled.set(to, level);
  const { offered = 0, gpuNoticeEndMs } = tables.plan.get(from) ?? {};
  if (gpuNoticeEndMs !== undefined) {
    const { frameworkId, id } = claim;
    const counts = { offered: 0, served: 0, declines: 0 };
    tables.plan.put({ seq: newSeq(state), frameworkId, id, ...counts, gpuNoticeEndMs });
  }
  const count = dropped.count - offered;
  // Drawing a ticket in the queue would end the precedence.
  return sized(state, { ...claim, ticket: claim.ticket ?? dropped.ticket }, { ...dropped, count });
}
