/** The queue's entries as people read them. */

import type { ListedClaim } from "../../protocol/records/claims.ts";
import type { Mark } from "../../sdk/views/states.ts";
import { formatSpan } from "../../std/readable.ts";

type Turn = Pick<ListedClaim, "status" | "blocked_by" | "victim_count" | "waits_for">;

/** What the claim is doing now. */
export function claimState({ status, blocked_by, victim_count, waits_for }: Turn): {
  readonly word: string;
  readonly mark: Mark;
} {
  if (status === "IMPOSSIBLE") return { word: "cannot fit", mark: "failed" };
  if (status === "OFFERED") return { word: "starting", mark: "running" };
  if (blocked_by) return { word: "waiting for quota", mark: "idle" };
  if (waits_for && victim_count === 0) return { word: "waiting its turn", mark: "waiting" };
  if (status === "PENDING") return { word: "waiting", mark: "idle" };
  return { word: victim_count > 0 ? "preempting" : "collecting room", mark: "waiting" };
}

/** The master knows only the latest start: a task may end before its time limit. */
export function expectedStart(
  { status, expected_start }: Pick<ListedClaim, "status" | "expected_start">,
  nowMs: number,
): string {
  if (status === "IMPOSSIBLE") return "never";
  if (status === "OFFERED") return "now";
  if (expected_start === undefined) return "unknown";
  const leftMs = Date.parse(expected_start) - nowMs;
  return leftMs < 1_000 ? "any moment" : `within ${formatSpan(leftMs)}`;
}
