/**
 * Compares the machine's clock with the `Date` of the responses that the link gets anyway. It keeps
 * the control plane's time relative to the uptime, so it notices a change between two responses.
 */

import type { IncomingMessage } from "node:http";
import { uptime } from "node:os";
import { formatSpan } from "../../../worker/std/readable.ts";

/** An error counts from this size. It ends at half of it, so that it does not come and go. */
const CLOCK_ERROR_MS = 60_000;
/** `Date` is rounded down to a second. */
const DATE_STEP_MS = 1_000;

export class ClockWatch {
  readonly #uptimeMs: () => number;
  /** When the machine booted, on the control plane's clock. */
  #boot: { readonly earliestMs: number; readonly latestMs: number } | undefined;
  #reportedMs = 0;

  /** Unlike the monotonic clock, the uptime includes the time in which the machine sleeps. */
  constructor(uptimeMs = (): number => uptime() * 1_000) {
    this.#uptimeMs = uptimeMs;
  }

  /** Call it as a request leaves, and its result with the response. */
  expect(): (response: Pick<IncomingMessage, "headers">) => void {
    const sentMs = this.#uptimeMs();
    return ({ headers }) => {
      const dateMs = Date.parse(headers.date ?? "");
      if (Number.isNaN(dateMs)) return;
      // The date may be from any moment of the request, so a slow response proves less.
      const [earliestMs, latestMs] = [dateMs - this.#uptimeMs(), dateMs + DATE_STEP_MS - sentMs];
      const known = this.#boot;
      const agrees = known && known.earliestMs <= latestMs && earliestMs <= known.latestMs;
      this.#boot = agrees
        ? {
            earliestMs: Math.max(earliestMs, known.earliestMs),
            latestMs: Math.min(latestMs, known.latestMs),
          }
        : { earliestMs, latestMs };
    };
  }

  /** The text stays the same while the error does, roughly. */
  fault(wallMs: number): string | undefined {
    const bootMs = wallMs - this.#uptimeMs();
    const { earliestMs = bootMs, latestMs = bootMs } = this.#boot ?? {};
    const aheadMs = bootMs - Math.min(Math.max(bootMs, earliestMs), latestMs);
    if (Math.abs(aheadMs) < CLOCK_ERROR_MS / 2) this.#reportedMs = 0;
    else if (Math.abs(aheadMs - this.#reportedMs) >= CLOCK_ERROR_MS) this.#reportedMs = aheadMs;
    if (this.#reportedMs === 0) return undefined;
    const span = formatSpan(Math.round(Math.abs(this.#reportedMs) / 60_000) * 60_000);
    const side = this.#reportedMs > 0 ? "ahead of" : "behind";
    return `It is about ${span} ${side} the control plane's, so its tasks and logs have the wrong time. On the machine, run: timedatectl set-ntp true`;
  }
}
