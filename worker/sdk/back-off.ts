/** Waits between a client's attempts. */
import { parseRetryAfterMs } from "../std/back-off.ts";
import { sleep, systemClock } from "./clock.ts";

/** The wait that a 429 asks for. */
export function retryAfterMsOf({ status, headers }: Response, nowMs: number): number | undefined {
  if (status !== 429) return undefined;
  return parseRetryAfterMs(headers.get("Retry-After") ?? "", nowMs);
}

/** `sleep` in real time, for the CLI and the web UI. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return sleep(systemClock, ms, signal);
}
