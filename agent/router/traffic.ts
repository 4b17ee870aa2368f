/** Counts each service's requests, until the agent takes the counts. */

import { BUCKETS_MS, TALLY, TALLY_LENGTH, type Tally } from "../../worker/protocol/link/traffic.ts";

/** A client that leaves sooner has changed its mind, which says nothing about the service. */
const PATIENCE_MS = 1_000;
/** For a method or an HTTP version, as scanners send them. */
const UNSUPPORTED = [501, 505];

export interface TrafficSample {
  readonly tally: Tally;
  /** The requests that have no response yet. */
  readonly waiting: number;
  readonly hasInstances: boolean;
}

export class Traffic {
  #waiting = 0;
  readonly #tally = new Float64Array(TALLY_LENGTH);

  begin(): void {
    this.#waiting++;
  }

  /** Once for each `begin`. Without `status`, the client has left. */
  end(status: number | undefined, tookMs: number): void {
    this.#waiting--;
    if (status === undefined && tookMs < PATIENCE_MS) return;
    if (status === undefined) this.#add(TALLY.abandoned, 1);
    else if (status >= 500 && !UNSUPPORTED.includes(status)) this.#add(TALLY.errors, 1);
    this.#add(TALLY.sumMs, tookMs);
    let bucket = 0;
    while (tookMs > (BUCKETS_MS[bucket] ?? Infinity)) bucket++;
    this.#add(TALLY.buckets + bucket, 1);
  }

  /** The counts since the last call. Undefined if there was no request. */
  take(): Omit<TrafficSample, "hasInstances"> | undefined {
    if (this.#waiting === 0 && !this.#tally.some(Boolean)) return undefined;
    const tally = Array.from(this.#tally, Math.round);
    this.#tally.fill(0);
    return { tally, waiting: this.#waiting };
  }

  #add(at: number, amount: number): void {
    this.#tally[at] = (this.#tally[at] ?? 0) + amount;
  }
}
