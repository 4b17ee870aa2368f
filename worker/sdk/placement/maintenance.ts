import type * as mesos from "../../protocol/v1/mesos.ts";

const LEAD_MS = 300_000;

export interface Closure {
  readonly fromMs: number;
  /** Undefined if the maintenance has no end. */
  readonly untilMs?: number | undefined;
}

/** When nothing is placed on an agent: during its maintenance, and shortly before. */
export function closureOf({ start, duration }: mesos.Unavailability): Closure {
  const startMs = Number(start.nanoseconds / 1_000_000n);
  const untilMs = duration && startMs + Number(duration.nanoseconds / 1_000_000n);
  return { fromMs: startMs - LEAD_MS, untilMs };
}
