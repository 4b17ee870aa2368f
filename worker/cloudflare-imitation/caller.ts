/**
 * The platform's limits on outgoing calls. The count is independent of `objects/call-depth.ts`,
 * which it tests.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import type { ObjectKind } from "../protocol/cloudflare/strict.ts";
import { tick, waitUntil } from "./clock.ts";
import type { IdleWatch } from "./eviction.ts";
import { strict } from "./meter.ts";

export interface Chain {
  readonly depth: number;
  /** The last calls, for finding the cause of a deep chain. */
  readonly steps: readonly string[];
}

const STEPS_MAX = 32;
/** For one event: calls to Cloudflare's own services, which include objects, and other requests. */
const FREE_CALLS_MAX = 1_000;
const FREE_FETCHES_MAX = 50;

export function newChain(event: string): Chain {
  return { depth: 1, steps: [event] };
}

/** One request to the edge, or one instance of an object. */
export class Caller {
  readonly #kind: ObjectKind | "edge";
  #chain: Chain;
  #subrequests = 0;
  #fetches = 0;
  isInAlarm = false;
  /** When its writes so far count as durable, on the real clock. */
  durableAtMs = 0;
  /** Inside `blockConcurrencyWhile`. */
  isExclusive = false;
  /** Only an object has one. */
  readonly idle: IdleWatch | undefined;

  constructor(kind: ObjectKind | "edge", chain: Chain, idle?: IdleWatch) {
    this.idle = idle;
    this.#kind = kind;
    this.#chain = chain;
  }

  get chain(): Chain {
    return this.#chain;
  }

  /**
   * An object's calls belong to its newest incoming event, even those that a timer makes
   * (`getCurrentIncomingRequest` in workerd).
   */
  enter(chain: Chain): void {
    this.#chain = chain;
    this.#subrequests = 0;
    this.#fetches = 0;
  }

  /**
   * Waits out a latency. workerd runs an object's timers in order, so inside an exclusive section
   * this one could wait behind a timer that the section blocks.
   */
  waitUntil(atMs: number): Promise<void> {
    return waitUntil(this.isExclusive ? 0 : atMs);
  }

  /** Counts a call and returns its chain. Throws the platform's error beyond a limit. */
  admit(callee: string): Chain {
    const { meter, settings } = strict;
    const depth = this.#chain.depth + 1;
    const steps = [...this.#chain.steps, callee].slice(-STEPS_MAX);
    const name = `${this.#kind}>${callee}`;
    meter.calls[name] = (meter.calls[name] ?? 0) + 1;
    meter.maxSubrequests = Math.max(meter.maxSubrequests, ++this.#subrequests);
    if (depth > meter.maxDepth) {
      meter.maxDepth = depth;
      meter.deepestChain = steps;
    }
    if (depth > settings.depthLimit)
      refuse(
        "Subrequest depth limit exceeded. This request recursed through Workers too many times.",
      );
    const isFetch = callee === "fetch";
    const isOverFree = isFetch
      ? ++this.#fetches > FREE_FETCHES_MAX
      : this.#subrequests - this.#fetches > FREE_CALLS_MAX;
    if (this.#subrequests > settings.subrequestLimit || (strict.isFreePlan && isOverFree))
      refuse(
        isFetch ? "Too many subrequests." : "Too many API requests by single worker invocation.",
      );
    return { depth, steps };
  }
}

function refuse(message: string): never {
  strict.meter.refusedCalls++;
  throw new Error(message);
}

/** The caller whose code is running. */
export const running = new AsyncLocalStorage<Caller>();

/** A request to the internet or to a service binding is a call too. */
export function countedFetch(send: typeof fetch): typeof fetch {
  return async (input, init) => {
    running.getStore()?.admit("fetch");
    return await send(input, init).finally(tick);
  };
}
