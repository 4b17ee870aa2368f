/**
 * The calls that the edge hands to the master: alone, in a client's batch, or merged. Only the
 * master sees all of them, so it measures their load, and reports when to merge (decision 29).
 */

import type { Principal } from "../core/state/input.ts";
import { isMergeable, type MergedCall, type WithMergers } from "../ports/merging.ts";
import type { Applied, EdgeInput, SizedCall } from "../ports/ports.ts";
import type { StreamId } from "../protocol/ids.ts";
import { ifRoom } from "../runtime/reservation.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { BUSY_SENDERS } from "../std/batcher.ts";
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
  #inProgress = 0;
  /** By how many the crowded calls outnumber the others. A second without one resets it. */
  #crowd = { lead: 0, untilMs: 0 };

  constructor(runtime: Runtime, arrivals: Arrivals, apply: Apply) {
    this.#runtime = runtime;
    this.#arrivals = arrivals;
    this.#apply = apply;
  }

  one(claimed: Principal, input: EdgeInput): Promise<WithMergers> {
    const apply = (mergers = 0) =>
      this.#arrivals.one(() => withMergers(this.#apply(claimed, input), mergers));
    if (isMergeable(claimed, input)) return this.#counted(1, apply);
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
    return this.#counted(calls.length, (mergers) =>
      this.#arrivals.all(calls, (call) => withMergers(this.#apply(...call), mergers)),
    );
  }

  #counted<T>(calls: number, apply: (mergers: number) => Promise<T>): Promise<T> {
    this.#inProgress += calls;
    const applied = apply(Math.max(this.#count(calls), this.#countCrowd(calls)));
    const end = (): void => {
      this.#inProgress -= calls;
    };
    applied.then(end, end);
    return applied;
  }

  /**
   * A saturated control plane may never reach a high rate, but most of its calls are *crowded*:
   * they find others in progress. Returns how many mergers that needs. A short burst needs none.
   */
  #countCrowd(calls: number): number {
    const nowMs = this.#runtime.nowMs();
    const { untilMs } = this.#crowd;
    const lead = nowMs < untilMs ? this.#crowd.lead : 0;
    this.#crowd =
      this.#inProgress >= BUSY_SENDERS
        ? { lead: Math.min(lead + calls, 2 * QUIET_CALLS), untilMs: nowMs + WINDOW_MS }
        : { lead: Math.max(lead - calls, 0), untilMs };
    return this.#crowd.lead > QUIET_CALLS ? 1 : 0;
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
