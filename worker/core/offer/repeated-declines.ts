/**
 * Offer backoff: a client that only declines is offered the same resources less and less often,
 * because each decline is a billed request (decision 32).
 *
 * The longer pause is a second filter beside the one that the framework asked for. Lifting it
 * therefore never shortens `refuse_seconds`.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type { FrameworkId } from "../../protocol/ids.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { isEmpty } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { least } from "../../std/least.ts";
import type { DeclineStreak } from "../state/decline-streaks.ts";
import type { Filter } from "../state/filters.ts";
import type { Client, OfferRow, TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";

/** One in so many declined agents returns at the framework's own pace, but at most so many. */
const ROTATED = { oneIn: 10, most: 4 };
/** Bounds a rotation's search among agents that have only the framework's own filters. */
const SEARCHED_MAX = 100;

interface Decline {
  readonly refused: Resources;
  /** The pause that the framework asked for. */
  readonly durationMs: number;
}

const isBackoff = ({ terms }: Filter): boolean => terms.cause === "DECLINED_REPEATEDLY";

/** Extends the pause of a declined offer to the end of its client's round. */
export function backOff(turn: Turn, offer: OfferRow, { refused, durationMs }: Decline): void {
  const { state, nowMs } = turn;
  const { filters, settings } = state;
  const maxMs = settings.maxOfferBackoffMs;
  if (maxMs === undefined || isEmpty(refused) || isExempt(state, offer)) return;
  const streak = streakAfterDecline(streakOf(state, offer), { nowMs, durationMs, maxMs });
  const agent = state.allocation.slotOf(offer.agentId);
  // An offer that got past the backoff has changed, so this is its first decline.
  const isChanged = filters.of(offer, agent).some(isBackoff);
  if (isChanged) filters.remove(offer, agent, isBackoff);
  if (isChanged || streak.untilMs <= nowMs + durationMs) {
    putStreak(state, offer, streak);
    return;
  }
  const cause = "DECLINED_REPEATEDLY";
  filters.add(offer, agent, {
    terms: { cause, createdMs: nowMs, expiresAtMs: streak.untilMs, blocksAll: false },
    refused: state.shared.resources(refused),
  });
  const rotationDueMs = least([streak.rotationDueMs, nextRotationMs(nowMs, streak)]);
  putStreak(state, offer, { ...streak, rotationDueMs });
}

/** The framework may have new work, so everything returns at the pace that it asked for. */
export function endBackoff({ state }: Turn, frameworkId: FrameworkId): void {
  const { filters, declineStreaks } = state;
  for (const [role, streak] of declineStreaks.byFramework.get(frameworkId) ?? []) {
    if (streak.rotationDueMs === undefined) continue;
    const client = { frameworkId, role };
    for (const agent of filters.agentsOf(client)) filters.remove(client, agent, isBackoff);
  }
  declineStreaks.byFramework.delete(frameworkId);
}

/** Before each allocation: ends the backoff of frameworks that had news, and rotates the others. */
export function settleBackoffs(turn: Turn): void {
  const { changes, declineStreaks: streaks } = turn.state;
  if (streaks.byFramework.size > 0) {
    for (const { table, key, before, after } of changes) {
      // The table name determines the types of key and row.
      if (table === "framework") endBackoff(turn, key as FrameworkId);
      else if (table === "task" && before && hasEnded(before as TaskRow, after as TaskRow))
        endBackoff(turn, (before as TaskRow).frameworkId);
    }
  }
  if (streaks.rotationDueMs === undefined || turn.nowMs < streaks.rotationDueMs) return;
  streaks.rotationDueMs = undefined;
  for (const [frameworkId, roles] of streaks.byFramework) {
    for (const [role, streak] of roles) {
      const { rotationDueMs: dueMs } = streak;
      if (dueMs !== undefined && dueMs <= turn.nowMs) rotate(turn, { frameworkId, role }, streak);
      else streaks.rotationDueMs = least([streaks.rotationDueMs, dueMs]);
    }
  }
}

/** Built-in frameworks suppress offers when idle, and claims have their own pauses. */
function isExempt({ tables }: MasterState, offer: OfferRow): boolean {
  if (offer.delivery !== undefined || offer.untilMs !== undefined) return true;
  return builtInOfPrincipal(tables.framework.get(offer.frameworkId)?.principal) !== undefined;
}

/** A round lasts as long as the streak before it, so the pauses double. */
function streakAfterDecline(
  known: DeclineStreak | undefined,
  { nowMs, durationMs, maxMs }: Readonly<Record<"nowMs" | "durationMs" | "maxMs", number>>,
): DeclineStreak {
  if (known === undefined || nowMs > known.untilMs + maxMs) {
    const unused = { rotationDueMs: undefined, lastAgent: -1 };
    return { sinceMs: nowMs, untilMs: nowMs, paceMs: durationMs, ...unused };
  }
  if (nowMs < known.untilMs)
    return durationMs < known.paceMs ? { ...known, paceMs: durationMs } : known;
  const untilMs = nowMs + Math.min(maxMs, nowMs - known.sinceMs);
  return { ...known, untilMs, paceMs: durationMs };
}

/** Returns the next few agents, for a framework that gets new work and never sends REVIVE. */
function rotate({ state, nowMs }: Turn, client: Client, streak: DeclineStreak): void {
  const { filters } = state;
  if (nowMs >= streak.untilMs) {
    putStreak(state, client, { ...streak, rotationDueMs: undefined });
    return;
  }
  const declined = filters.agentCountOf(client);
  let wanted = Math.min(ROTATED.most, Math.ceil(declined / ROTATED.oneIn));
  let { lastAgent } = streak;
  for (let left = Math.min(declined, SEARCHED_MAX); left > 0 && wanted > 0; left--) {
    lastAgent = filters.agentAfter(client, lastAgent) ?? filters.agentAfter(client, -1) ?? -1;
    if (!filters.of(client, lastAgent).some(isBackoff)) continue;
    filters.remove(client, lastAgent, isBackoff);
    wanted--;
  }
  putStreak(state, client, { ...streak, lastAgent, rotationDueMs: nextRotationMs(nowMs, streak) });
}

/** On a full second, so that one turn serves all clients. The pace is at least a second. */
function nextRotationMs(nowMs: number, { paceMs }: DeclineStreak): number {
  return Math.floor((nowMs + paceMs) / 1_000) * 1_000;
}

/** Frameworks also replace a task that is only unreachable. */
function hasEnded(before: TaskRow, after: TaskRow | undefined): boolean {
  if (after === undefined) return true;
  if (after.state === before.state) return false;
  return isTerminal(after.state) || after.state === "TASK_UNREACHABLE";
}

function streakOf(state: MasterState, { frameworkId, role }: Client): DeclineStreak | undefined {
  return state.declineStreaks.byFramework.get(frameworkId)?.get(role);
}

function putStreak(state: MasterState, { frameworkId, role }: Client, streak: DeclineStreak): void {
  const streaks = state.declineStreaks;
  const roles = streaks.byFramework.get(frameworkId) ?? new Map<string, DeclineStreak>();
  streaks.byFramework.set(frameworkId, roles.set(role, streak));
  streaks.rotationDueMs = least([streaks.rotationDueMs, streak.rotationDueMs]);
}
