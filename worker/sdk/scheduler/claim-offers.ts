/** Helpers for the offers that claims bring about, and for the terms of tasks. */

import type * as sharing from "../../protocol/rimrock/sharing.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { systemClock } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import type { SchedulerEvent } from "../event.ts";

/** All offers that the master has made for one claim, one for each agent. */
export interface ClaimDelivery {
  readonly claimId: string;
  readonly offers: readonly mesos.Offer[];
}

/** What `ClaimOffers.collect` found in an event. Accept or decline all of it. */
export interface CollectedOffers {
  /** The claims whose offers have all arrived. */
  readonly deliveries: readonly ClaimDelivery[];
  /** Offers that belong to no claim, and what is left of a delivery that the master withdrew. */
  readonly others: readonly mesos.Offer[];
}

/**
 * Collects the offers for a claim, which may arrive in several OFFERS events, so that a gang is
 * launched only when all of them are there. Pass every event to `collect`.
 */
export class ClaimOffers {
  readonly #partial = new Map<string, mesos.Offer[]>();

  /** Returns the offers that are ready for use after this event, and keeps incomplete ones. */
  collect(event: SchedulerEvent): CollectedOffers {
    if (event.type === "OFFERS") return this.#add(event.offers);
    if (event.type === "RESCIND") return { deliveries: [], others: this.#drop(event.offer_id) };
    if (event.type === "SUBSCRIBED" || event.type === "DISCONNECTED") this.#partial.clear();
    return { deliveries: [], others: [] };
  }

  #add(offers: readonly mesos.Offer[]): CollectedOffers {
    const deliveries: ClaimDelivery[] = [];
    const others: mesos.Offer[] = [];
    for (const offer of offers) {
      const { claim_id: claimId, claim_offers: count = 1 } = offer.rimrock_terms ?? {};
      if (claimId === undefined) {
        others.push(offer);
        continue;
      }
      const collected = this.#partial.get(claimId) ?? [];
      collected.push(offer);
      this.#partial.set(claimId, collected);
      if (collected.length < count) continue;
      this.#partial.delete(claimId);
      deliveries.push({ claimId, offers: collected });
    }
    return { deliveries, others };
  }

  /** A delivery without one of its offers never becomes complete. */
  #drop({ value }: mesos.OfferID): readonly mesos.Offer[] {
    for (const [claimId, offers] of this.#partial) {
      if (!offers.some(({ id }) => id.value === value)) continue;
      this.#partial.delete(claimId);
      return offers.filter(({ id }) => id.value !== value);
    }
    return [];
  }
}

/** How long a task runs, and how it may be preempted. See `taskTerms`. */
export interface TaskTermsOptions {
  /** The agent kills the task after this time. Claims use it to compute their expected start. */
  readonly limitSeconds?: number;
  /** The task never ends by itself, so no claim waits for it. Default: false. */
  readonly endless?: boolean;
  /** The framework's tasks with the same unit are preempted together or not at all. */
  readonly unit?: string;
  /** The key of a disruption budget in `ClaimOptions.budgets`. */
  readonly budget?: string;
  /**
   * The ID of a claim. When the task fails or is killed, its resources are kept for that claim, as
   * long as `ClaimOptions.keep` lists it. The task counts as endless.
   */
  readonly keepFor?: string;
  /** With `keepFor`: they are also kept if the task exits with status 0. Default: false. */
  readonly keepIfFinished?: boolean;
  /** The task is stopped for any claim that needs its resources, without notice. Default: false. */
  readonly spare?: boolean;
}

/** Returns fields to spread into a task: `{ ...task, ...taskTerms({ limitSeconds: 600 }) }`. */
export function taskTerms({
  limitSeconds,
  keepFor,
  keepIfFinished,
  ...terms
}: TaskTermsOptions): Pick<mesos.TaskInfo, "max_completion_time" | "rimrock_terms"> {
  const rimrock_terms: sharing.TaskTerms = {
    ...terms,
    ...(keepFor !== undefined && { keep_for: keepFor }),
    ...(keepIfFinished !== undefined && { keep_if_finished: keepIfFinished }),
  };
  if (limitSeconds === undefined) return { rimrock_terms };
  if (!Number.isFinite(limitSeconds) || limitSeconds <= 0) {
    const problem = `'limitSeconds' must be a number above 0, not ${limitSeconds}`;
    throw new SchedulerError("INVALID_CALL", problem);
  }
  if (terms.endless || keepFor)
    throw new SchedulerError("INVALID_CALL", "an 'endless' task cannot have 'limitSeconds'");
  const nanoseconds = BigInt(Math.ceil(limitSeconds * 1_000)) * 1_000_000n;
  return { max_completion_time: { nanoseconds }, rimrock_terms };
}

/**
 * Whether a task with this time limit may be launched on the offer now. Always true for an ordinary
 * offer. The master drops a launch on a backfill offer if the task could outlast the offer's end.
 * Pass `scheduler.clock.now()` as `nowMs`; the default is the real time.
 */
export function fitsOffer(
  offer: mesos.Offer,
  limitSeconds: number | undefined,
  nowMs: number = systemClock.now(),
): boolean {
  const until = offer.rimrock_terms?.until_seconds;
  if (until === undefined) return true;
  return limitSeconds !== undefined && nowMs / 1_000 + limitSeconds <= until;
}
