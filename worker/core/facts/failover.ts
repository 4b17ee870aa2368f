/** How long a framework without a stream keeps its tasks. */
import { RECOVERED_FRAMEWORK_WAIT_MS } from "../state/constants.ts";
import type { FrameworkConnection, FrameworkRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";

/** The master cannot tell a stream that a proxy or the platform cut from a framework that left. */
export function failoverTimeoutMs(
  { state }: Turn,
  framework: Pick<FrameworkRow, "failoverTimeoutMs">,
): number {
  return Math.max(framework.failoverTimeoutMs, state.settings.minFailoverTimeoutMs ?? 0);
}

/** For a framework that lost its stream through no fault of its own. */
export function recoveredConnection(timeoutMs: number, nowMs: number): FrameworkConnection {
  const waitMs = Math.max(RECOVERED_FRAMEWORK_WAIT_MS, timeoutMs);
  return { state: "RECOVERED", sinceMs: nowMs, removeAtMs: nowMs + waitMs };
}
