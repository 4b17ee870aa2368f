/**
 * Counts a client's last large task for a while after it has ended. Between two such tasks the
 * client has no share, so it would always go first, however far each task exceeds its fair share.
 */

import { containsQuantities, quantitiesOf, scaleQuantities } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { prng } from "../../std/prng.ts";
import { allocationOf } from "../allocator/allocation.ts";
import type { Shift } from "../allocator/use-order.ts";
import { unitOf } from "../facts/claim.ts";
import { dominantShare } from "../facts/role.ts";
import type { RecentUse } from "../state/claim-agenda.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { clientKey, keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { isSameSizeAs, runsSameSize, usesSameAmount } from "./same-size.ts";

/** If the whole task counted, the client would tie with those that still run one of its size. */
const PART_MAX = 0.5;

/** A service or a series of runs claims the successor within this time. */
const SUCCESSOR_MS = 15_000;

/** The members of a gang that has done its work exit within this time of each other. */
const GANG_END_MS = 2_000;

/** Call it when a task has exited by itself, with the row that it had while it ran. */
export function noteRecentUse(turn: Turn, task: TaskRow): void {
  const { state, nowMs } = turn;
  const { claims, tables } = state;
  // With a half-life, past use already counts ended tasks.
  if (tables.pastUse.size > 0) return;
  const size = quantitiesOf(task.resources);
  const use = allocationOf(state).useOrder().useOf(task);
  if (task.terms?.unit === undefined && containsQuantities(use, size)) return;
  // A small task must not replace a large one that may still count.
  const known = claims.recentUse.get(clientKey(task));
  const successor = tables.claim.get(known?.successor ?? "");
  const isAsLarge = successor
    ? isSameSizeAs(successor)(task)
    : containsQuantities(size, quantitiesOf(known?.task.resources ?? []));
  if (!isAsLarge && known && !hasLapsed(turn, known)) return;
  const members = membersOf(state, task, known);
  claims.recentUse.set(clientKey(task), { task, members, endMs: nowMs });
  claims.work -= claims.ranks.size >> 2;
  for (const key of claims.ranks.keys()) {
    const claim = tables.claim.get(key);
    if (claim?.role === task.role) noteSuccessor(state, claim);
  }
}

/** Call it when a claim enters the queue. */
export function noteSuccessor(state: MasterState, claim: ClaimRow): void {
  const { claims, tables } = state;
  const recent = claims.recentUse.get(clientKey(claim));
  if (recent === undefined || recent.successor !== undefined) return;
  const key = keyOf.claim(claim);
  // One ended task does not show that the client ran a whole gang.
  if (claim.together && !tables.plan.get(key)?.isRepeat) return;
  if (waitingClaim(state, key) !== undefined && isSameSizeAs(claim)(recent.task))
    claims.recentUse.set(clientKey(claim), { ...recent, successor: key });
}

/** Forgets the tasks for which no successor waits. */
export function reviewRecentUse(turn: Turn): void {
  const { recentUse } = turn.state.claims;
  for (const [client, recent] of recentUse) if (hasLapsed(turn, recent)) recentUse.delete(client);
}

function hasLapsed({ state, nowMs }: Turn, { successor, endMs }: RecentUse): boolean {
  return successor ? !state.tables.claim.has(successor) : endMs + SUCCESSOR_MS < nowMs;
}

/** Each waiting client's mean use since its last task was launched. */
export function recentShifts(state: MasterState): readonly Shift[] {
  const { recentUse, positionedMs } = state.claims;
  const shifts: Shift[] = [];
  for (const { successor, task, endMs } of recentUse.values()) {
    const claim = waitingClaim(state, successor);
    const ranMs = endMs - (task.launchedMs ?? endMs);
    if (claim === undefined || ranMs <= 0) continue;
    // A gang that lags within its team is not above its share, and its team would lose the room.
    if (claim.together && replacesLeader(state, claim)) continue;
    const part = Math.min(PART_MAX, ranMs / (ranMs + Math.max(0, positionedMs - endMs)));
    shifts.push({
      client: claim,
      thousandths: scaleQuantities(claim.resources, part * unitOf(claim)),
    });
  }
  return shifts;
}

/** A gang that is larger than all work of its team's leading client needs other teams' room. */
function replacesLeader(state: MasterState, claim: ClaimRow): boolean {
  const { allocation, tables } = state;
  const leader = tables.plan.get(keyOf.claim(claim))?.catchUp?.leader;
  if (leader === undefined) return false;
  const order = allocationOf(state).useOrder();
  const client = order.read({ random: prng(0), tied: [], ties: "LOST" }, (clients) =>
    [...clients].find((it) => clientKey(it) === leader),
  );
  const shareOf = (use: Quantities): number => dominantShare(use, allocation.total).share;
  const size = scaleQuantities(claim.resources, unitOf(claim));
  // The leader may be a colleague, whose tasks are those of the claim's own client.
  return client === undefined || shareOf(order.useOf(client)) >= shareOf(size);
}

/**
 * Whether the claim follows a task of its own, while another framework in its role runs one of
 * that size and waits for more. The two can take turns, instead of taking other teams' room.
 */
export function takesTurns(state: MasterState, claim: ClaimRow): boolean {
  const { claims, tables } = state;
  if (claims.recentUse.get(clientKey(claim))?.successor !== keyOf.claim(claim)) return false;
  return [...claims.ranks.keys()].some((key) => {
    const other = tables.claim.get(key);
    if (other?.role !== claim.role || other.frameworkId === claim.frameworkId) return false;
    return runsSameSize(state, { ...claim, frameworkId: other.frameworkId });
  });
}

/** Whether the claim's client has a gang that is as large, and is ending. */
export function replacesOwnGang({ claims }: MasterState, claim: ClaimRow): boolean {
  const recent = claim.together ? claims.recentUse.get(clientKey(claim)) : undefined;
  return (
    recent !== undefined &&
    recent.members >= claim.count &&
    claims.positionedMs < recent.endMs + GANG_END_MS &&
    isSameSizeAs(claim)(recent.task)
  );
}

/** Only the first member's exit counts the others. */
function membersOf({ claims, index }: MasterState, task: TaskRow, known?: RecentUse): number {
  const unit = task.terms?.unit;
  if (unit === undefined) return 1;
  if (known?.task.terms?.unit === unit) return known.members;
  const tasks = index.tasksOfFramework(task.frameworkId);
  claims.work -= tasks.length >> 2;
  return 1 + tasks.filter((it) => it.terms?.unit === unit && it.id !== task.id).length;
}

/** Undefined once the claim is gone, or its client runs as much again. */
function waitingClaim(state: MasterState, key: string | undefined): ClaimRow | undefined {
  const claim = key === undefined ? undefined : state.tables.claim.get(key);
  if (claim === undefined || !allocationOf(state).useOrder().wantsOffers(claim)) return undefined;
  return usesSameAmount(state, claim) ? undefined : claim;
}
