/**
 * The calls that the edge hands to the master: alone, in a client's batch, or merged. Only the
 * master sees all of them, so it measures their rate, and reports when to merge (decision 29).
 */

import type { Principal } from "../core/state/input.ts";
import { isMergeable, type MergedCall, type WithMergers } from "../ports/merging.ts";
import type { Applied, EdgeInput, SizedCall } from "../ports/ports.ts";
import type { StreamId } from "../protocol/ids.ts";
import { ifRoom } from "../runtime/reservation.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { NO_ROOM_REFUSAL } from "./answers.ts";
import type { Arrivals } from "./arrivals.ts";

const WINDOW_MS = 1_000;
/** Per second. So few take under a tenth of the master's time, and would rarely share a batch. */
const QUIET_CALLS = 100;
/** Per second. Cloudflare's soft limit for one object is 1,000 requests. */
const CALLS_PER_MERGER = 800;
/** More would bring calls faster than the master can apply them. */
const MERGERS_MAX = 8;

type Apply = (claimed: Principal, input: EdgeInput) => Applied;

export class EdgeCalls {
  readonly #runtime: Runtime;
  readonly #arrivals: Arrivals;
  readonly #apply: Apply;
  #window = { number: 0, calls: 0, previousCalls: 0 };

  constructor(runtime: Runtime, arrivals: Arrivals, apply: Apply) {
    this.#runtime = runtime;
    this.#arrivals = arrivals;
    this.#apply = apply;
  }

  one(claimed: Principal, input: EdgeInput): Promise<WithMergers> {
    const mergers = isMergeable(claimed, input) ? this.#count(1) : 0;
    const apply = () => this.#arrivals.one(() => withMergers(this.#apply(claimed, input), mergers));
    return ifRoom(this.#runtime, claimed.reserved, apply) ?? Promise.resolve(NO_ROOM_REFUSAL);
  }

  batch(
    claimed: Principal,
    batchStreamId: StreamId | undefined,
    calls: readonly SizedCall[],
  ): Promise<readonly Applied[]> {
    const apply = ({ call, bytes, streamId = batchStreamId }: SizedCall): Applied =>
      this.#apply({ ...claimed, bytes }, { type: "SCHEDULER_CALL", streamId, call });
    const applied = ifRoom(this.#runtime, claimed.reserved, () => this.#arrivals.all(calls, apply));
    return applied ?? Promise.resolve(calls.map(() => NO_ROOM_REFUSAL));
  }

  merged(calls: readonly MergedCall[]): Promise<readonly WithMergers[]> {
    const mergers = this.#count(calls.length);
    return this.#arrivals.all(calls, (call) => withMergers(this.#apply(...call), mergers));
  }

  /** Returns how many mergers the present rate needs. */
  #count(calls: number): number {
    const number = Math.floor(this.#runtime.nowMs() / WINDOW_MS);
    if (number !== this.#window.number) {
      const previousCalls = number === this.#window.number + 1 ? this.#window.calls : 0;
      this.#window = { number, calls: 0, previousCalls };
    }
    this.#window.calls += calls;
    const rate = Math.max(this.#window.calls, this.#window.previousCalls);
    return rate <= QUIET_CALLS ? 0 : Math.min(Math.ceil(rate / CALLS_PER_MERGER), MERGERS_MAX);
  }
}

function withMergers(applied: Applied, mergers: number): WithMergers {
  return mergers === 0 ? applied : { ...applied, mergers };
}
