/**
 * The pause after a delivery that was declined or ignored. It belongs to the framework and role, so
 * a claim with a new id does not escape it. A restart of the master forgets it.
 *
 * A built-in framework serves many users in one role, so only its declined claim pauses.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import type { Backoff } from "../state/claim-agenda.ts";
import type { Client, OfferRow } from "../state/rows.ts";
import { clientKey } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";

/** A delivery that is not answered within this time counts as declined. */
export const ANSWER_MS = 30_000;
/** How long a claim waits for a client that is ahead of it, and passes over one that was silent. */
export const CONTEST_ANSWER_MS = 5_000;
const UNRESPONSIVE_MS = 60_000;
/** After a decline the claim holds nothing for this long, and twice as long after each further. */
const FIRST_PAUSE_MS = 1_000;
const LONGEST_PAUSE_MS = 60_000;
/** How long after the last decline a framework's other claims are affected. */
const MEMORY_MS = 3_600_000;

/** A silent framework keeps others waiting, so it pauses at least as long as it was silent. */
export function pauseEndMs(
  offer: OfferRow,
  { declines, nowMs }: { readonly declines: number; readonly nowMs: number },
): number {
  const silentMs = Math.min(ANSWER_MS, nowMs - offer.createdMs);
  return nowMs + Math.max(silentMs, Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** declines));
}

export function backoffOf({ state, nowMs }: Turn, client: Client): Backoff | undefined {
  const { backoffs } = state.claims;
  const backoff = backoffs.size > 0 ? backoffs.get(clientKey(client)) : undefined;
  return backoff && nowMs < backoff.expiresMs ? backoff : undefined;
}

export function isUnresponsive({ state, nowMs }: Turn, client: Client): boolean {
  const answer = state.claims.contestAnswers.get(clientKey(client));
  return answer?.type === "IGNORED" && nowMs < answer.atMs + UNRESPONSIVE_MS;
}

/** Remembers whether a client that was ahead of a claim wanted the resources. */
export function noteContestAnswer(
  { state, nowMs }: Turn,
  offer: OfferRow,
  answer: "USED" | "DECLINED",
): void {
  const isIgnored = answer === "DECLINED" && nowMs >= (offer.timeoutAtMs ?? Infinity);
  // A client that wants more must still decline an offer that lacks CPUs or memory.
  if (answer === "DECLINED" && !isIgnored && offer.contest?.likelyUse.length === 0) return;
  const answers = state.claims.contestAnswers;
  answers.delete(clientKey(offer));
  for (const [oldest, { atMs }] of answers) {
    if (nowMs < atMs + MEMORY_MS) break;
    answers.delete(oldest);
  }
  answers.set(clientKey(offer), { type: isIgnored ? "IGNORED" : answer, atMs: nowMs });
}

/** Counts the answer to a delivery, even if its claim has been withdrawn. */
export function countAnswer(turn: Turn, offer: OfferRow, answer: "USED" | "DECLINED"): void {
  const { state, nowMs } = turn;
  const { backoffs } = state.claims;
  const key = clientKey(offer);
  const { declines = 0, pausedMs = 0 } = backoffOf(turn, offer) ?? {};
  // A framework may decline to pass without losing its holds, unless it keeps others waiting.
  if (offer.delivery?.isPassing && nowMs < offer.createdMs + CONTEST_ANSWER_MS) return;
  // The offers of one delivery count once.
  if (answer === "DECLINED" && nowMs < pausedMs) return;
  backoffs.delete(key);
  const principal = state.tables.framework.get(offer.frameworkId)?.principal;
  if (answer === "USED" || builtInOfPrincipal(principal) !== undefined) return;
  for (const [oldest, { expiresMs }] of backoffs) {
    if (nowMs < expiresMs) break;
    backoffs.delete(oldest);
  }
  backoffs.set(key, {
    declines: declines + 1,
    pausedMs: pauseEndMs(offer, { declines, nowMs }),
    expiresMs: nowMs + MEMORY_MS,
  });
  state.claims.queueChanged();
}
