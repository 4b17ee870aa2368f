import type * as mesos from "../../protocol/v1/mesos.ts";

const LEAD_MS = 300_000;

export interface Closure {
  readonly fromMs: number;
  /** Undefined if the maintenance has no end. */
  readonly untilMs?: number;
}

/** When a task may not start on an agent. One without a time limit counts as five minutes long. */
export function closureOf({ start, duration }: mesos.Unavailability, limitMs = LEAD_MS): Closure {
  const startMs = Number(start.nanoseconds / 1_000_000n);
  const untilMs = duration && startMs + Number(duration.nanoseconds / 1_000_000n);
  return { fromMs: startMs - limitMs, untilMs };
}

/** Undefined if the task may start now. `phrase` completes "Agent node1 is …". */
export function maintenanceConflict(
  window: mesos.Unavailability | undefined,
  { nowMs, limitMs }: { readonly nowMs: number; readonly limitMs?: number },
): { readonly phrase: string; readonly untilMs: number } | undefined {
  if (window === undefined) return undefined;
  const { fromMs, untilMs = Infinity } = closureOf(window, limitMs);
  if (nowMs < fromMs || nowMs >= untilMs) return undefined;
  const startMs = closureOf(window, 0).fromMs;
  if (limitMs === undefined || startMs <= nowMs)
    return { phrase: "in maintenance or scheduled for it soon", untilMs };
  const at = new Date(startMs).toISOString();
  return { phrase: `scheduled for maintenance at ${at}, before the time limit would end`, untilMs };
}
