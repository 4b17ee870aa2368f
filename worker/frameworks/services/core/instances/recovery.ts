/** Ends what `service.crash_loop`, `service.stuck` or `service.failed` has announced. */

import type { Replicas } from "../lifecycle/replicas.ts";
import { startedMsOf } from "../rows/instance-facts.ts";
import { announce, type Turn } from "../turn.ts";
import { STABLE_MS } from "./backoff.ts";
import { whyStuck } from "./stuck.ts";

/** Call it when the service has `isAlerting`, and all the instances that it should have. */
export function announceRecovery(turn: Turn, replicas: Replicas): void {
  const { target, definition, unsettled } = replicas;
  if (target.backoff?.isCrashLoop || turn.nowMs < recoveryMsOf(replicas)) return;
  if (unsettled.some((instance) => whyStuck(turn, replicas, instance))) return;
  turn.state.targets.put({ ...target, isAlerting: undefined });
  turn.dirty.add(target.id);
  announce(turn, definition, "service.recovered", "No instance is crashing or stuck anymore.");
}

/** Call it when the service has `isFailureOpen`, and all the instances that it should have. */
export function resolveFailure(turn: Turn, replicas: Replicas): void {
  const { target, definition } = replicas;
  if (turn.nowMs < recoveryMsOf(replicas)) return;
  turn.state.targets.put({ ...target, isFailureOpen: undefined });
  turn.dirty.add(target.id);
  announce(
    turn,
    definition,
    "service.failure_resolved",
    "All its instances are now up to date and healthy.",
  );
}

/** An instance in a crash loop may look healthy for a while after each start. */
export function recoveryMsOf({ target, active }: Replicas): number {
  if (!target.isAlerting && !target.isFailureOpen) return Infinity;
  return active.reduce((ms, it) => (it.launch ? Math.max(ms, startedMsOf(it) + STABLE_MS) : ms), 0);
}
