/** The pace of agents' samples, and the bounds of their values. */
import { MINUTE_MS } from "../../std/periods.ts";
import type { TaskUse } from "../records/records.ts";
import type * as link from "./messages.ts";

export const SAMPLE_MS = MINUTE_MS;
export const SAMPLE_BATCH_MS = 10 * MINUTE_MS;
/** A connected agent's sample has reached the master after this time. */
export const SAMPLE_DELAY_MS = SAMPLE_BATCH_MS + 2 * SAMPLE_MS;
/** A watched agent samples and sends at this interval. */
export const WATCHED_SAMPLE_MS = 5_000;
export const WATCH_MS = 30_000;
/** Per task and report. An agent that cannot reach the master keeps the latest. */
export const SAMPLES_MAX = 60;

const AMOUNT_MAX = 1e15;

/** Rounds to thousandths. An agent may send any double: a senseless one counts as 0. */
export function measuredAmount(value: number): number {
  return value > 0 && value <= AMOUNT_MAX ? Math.round(value * 1_000) / 1_000 : 0;
}

export function taskUseOf(used: link.Used): TaskUse {
  const { cpu_seconds, cpu_peak, mem_seconds, mem_peak, gpu_seconds } = used;
  return {
    cpu_seconds: measuredAmount(cpu_seconds),
    ...(cpu_peak !== undefined && { cpu_peak: measuredAmount(cpu_peak) }),
    ...(mem_seconds !== undefined && { mem_seconds: measuredAmount(mem_seconds) }),
    ...(mem_peak !== undefined && { mem_peak: measuredAmount(mem_peak) }),
    ...(gpu_seconds !== undefined && { gpu_seconds: measuredAmount(gpu_seconds) }),
  };
}
