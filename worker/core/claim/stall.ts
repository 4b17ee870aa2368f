/**
 * Pauses a claim that keeps resources idle while its blockers may not end within two weeks. A
 * paused claim stays in the queue, but is planned only on room that is free, or will be by then.
 */

import { isEmpty } from "../../resources/algebra.ts";
import { isGpu } from "../facts/gpus.ts";
import type { Opening } from "../state/claim-agenda.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { isDistant, UNKNOWN } from "./blockers.ts";
import { release, STALL_MS, updatePlan } from "./plans.ts";
import { drawTicket } from "./queue.ts";
import { keepsQuotaIdle } from "./set-aside.ts";

const LONGEST_PAUSE_MS = 24 * 3_600_000;

/** A claim cannot stall before its known start, and an hourly check would keep the master awake. */
export function timeStall({ state, nowMs }: Turn, claim: ClaimRow, startMs = UNKNOWN): void {
  const known = state.tables.plan.get(keyOf.claim(claim))?.stalledMs;
  if (known === undefined) return;
  const isComing = startMs > nowMs + STALL_MS && !isDistant(startMs, nowMs);
  const stalledMs = isComing ? startMs + STALL_MS : Math.min(known, nowMs + STALL_MS);
  if (stalledMs !== known) updatePlan(state, claim, { stalledMs });
}

/** `best` is the stalled claim's best plan. It may move to other unknown blockers once. */
export function pauseIfStuck(
  { state, nowMs }: Turn,
  claim: ClaimRow,
  best: readonly Opening[],
): boolean {
  const key = keyOf.claim(claim);
  const holds = state.index.holdsOfClaim(key);
  const distant = best.filter(({ readyMs }) => isDistant(readyMs, nowMs));
  // With a half-life a gang waits for hours by design, and a pause would make it miss its chance.
  const isPatient = state.tables.pastUse.size > 0 && claim.together;
  const keepsIdle = ({ resources }: HoldRow): boolean =>
    isPatient ? resources.some((it) => it.name === "cpus" || isGpu(it)) : !isEmpty(resources);
  if (distant.length === 0 || !(holds.some(keepsIdle) || keepsQuotaIdle(state, claim)))
    return false;
  const { stalls = 0, pauses = 0 } = state.tables.plan.get(key) ?? {};
  updatePlan(state, claim, { stalls: stalls + 1 });
  const held = new Set(holds.map(({ agentId }) => agentId));
  if (stalls === 0 && !distant.some(({ agentId }) => held.has(agentId))) return false;
  const resumesMs = nowMs + Math.min(LONGEST_PAUSE_MS, STALL_MS * 2 ** pauses);
  updatePlan(state, claim, { pauses: pauses + 1, resumesMs });
  state.claims.paused.add(key);
  release(state, key);
  drawTicket(state, claim);
  return true;
}
