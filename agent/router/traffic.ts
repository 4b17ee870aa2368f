/** Counts each service's requests, until the agent takes the counts. */

import {
  BUCKETS_MS,
  FAULT_PATH_MAX,
  TALLY,
  TALLY_LENGTH,
  type Tally,
} from "../../worker/protocol/link/traffic.ts";

/** A client that leaves sooner has changed its mind, which says nothing about the service. */
const PATIENCE_MS = 1_000;
/** For a method or an HTTP version, as scanners send them. */
const UNSUPPORTED = [501, 505];

/** What all failed requests have in common. */
export interface Origin {
  readonly client?: string;
  /** Only if it may be a broken URL: not the home page, and another one was the last to work. */
  readonly path?: string;
  /** The instance that they went to. The router knows its address, and the agent gets its ID. */
  readonly address?: string;
  readonly instanceId?: string;
}

export function commonTo(a: Origin, b: Origin): Origin {
  const same = (key: keyof Origin) => (a[key] === b[key] ? a[key] : undefined);
  const [client, path] = [same("client"), same("path")];
  return { client, path, address: same("address"), instanceId: same("instanceId") };
}

/** What is read of a request. Only a failure needs more than its URL. */
export interface Counted {
  readonly url: string;
  readonly client: string | undefined;
  readonly address: string | undefined;
  /** An instance has received it. Otherwise its URL made no difference. */
  readonly isSent: boolean;
}

export interface TrafficSample {
  readonly tally: Tally;
  /** The requests that have no response yet. */
  readonly waiting: number;
  readonly hasInstances: boolean;
  /** Absent without failures. */
  readonly origin?: Origin;
}

export class Traffic {
  #waiting = 0;
  readonly #tally = new Float64Array(TALLY_LENGTH);
  #origin: Origin | undefined;
  #lastGoodUrl: string | undefined;

  begin(): void {
    this.#waiting++;
  }

  /** Once for each `begin`. Without `status`, the client has left. */
  end(status: number | undefined, tookMs: number, request: Counted): void {
    this.#waiting--;
    if (status === undefined && tookMs < PATIENCE_MS) return;
    if (status === undefined) this.#fail(status, request);
    else if (status >= 500 && !UNSUPPORTED.includes(status)) this.#fail(status, request);
    else if (status < 400) this.#lastGoodUrl = request.url;
    this.#add(TALLY.sumMs, tookMs);
    let bucket = 0;
    while (tookMs > (BUCKETS_MS[bucket] ?? Infinity)) bucket++;
    this.#add(TALLY.buckets + bucket, 1);
  }

  /** The counts since the last call. Undefined if there was no request. */
  take(): Omit<TrafficSample, "hasInstances"> | undefined {
    if (this.#waiting === 0 && !this.#tally.some(Boolean)) return undefined;
    const tally = Array.from(this.#tally, Math.round);
    const origin = this.#origin;
    this.#tally.fill(0);
    this.#origin = undefined;
    return { tally, waiting: this.#waiting, origin };
  }

  #fail(status: number | undefined, { url, client, address, isSent }: Counted): void {
    this.#add(status === undefined ? TALLY.abandoned : TALLY.errors, 1);
    const path = pathOf(url);
    const hasBroken = path === "/" || path === pathOf(this.#lastGoodUrl ?? url);
    const isNotable = hasBroken || !isSent;
    const origin = { client, path: isNotable ? undefined : path, address };
    this.#origin = commonTo(origin, this.#origin ?? origin);
  }

  #add(at: number, amount: number): void {
    this.#tally[at] = (this.#tally[at] ?? 0) + amount;
  }
}

/** Operators see it, so it has no query, which may hold a secret, and no control characters. */
function pathOf(url: string): string {
  return (url.split("?", 1)[0] ?? url).slice(0, FAULT_PATH_MAX).replace(/[^!-~]/g, "?");
}
