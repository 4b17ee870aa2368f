/** Waits between a client's attempts. */
import { parseRetryAfterMs } from "../std/back-off.ts";

/** The wait that a 429 asks for. */
export function retryAfterMsOf({ status, headers }: Response): number | undefined {
  if (status !== 429) return undefined;
  return parseRetryAfterMs(headers.get("Retry-After") ?? "", Date.now());
}

/** Resolves after `ms`, or at once when `signal` aborts; never rejects. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    signal.addEventListener("abort", end, { once: true });
  });
}
