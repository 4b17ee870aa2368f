/** Why offers were of no use: as Marathon's funnel, and as one sentence. */

import { type FailureGroup, failuresText, mergeFailures, type Shortage } from "./failure-text.ts";
import type { Site } from "./site.ts";

/** In the order in which an offer is examined. */
export const REJECTION_REASONS = [
  "UnfulfilledRole",
  "UnfulfilledConstraint",
  "NoCorrespondingReservationFound",
  "AgentMaintenance",
  "InsufficientCpus",
  "InsufficientMemory",
  "InsufficientDisk",
  "InsufficientGpus",
  "InsufficientPorts",
  "DeclinedScarceResources",
] as const;

/** Why an offer did not fit an instance. The names are those of Marathon's API. */
export type RejectionReason = (typeof REJECTION_REASONS)[number];

/** An agent's first obstacle. */
export interface Misfit {
  readonly reason: RejectionReason;
  /** Completes "3 agents are …" as well as "Agent node1 is …": "short of CPU (needs 4)". */
  readonly phrase: string;
  readonly shortage?: Shortage;
  /** An AgentInfo does not show this obstacle, so `capacityFor` may overlook it. */
  readonly isOnlyInOffers?: true;
  /** The same offer returns in a moment, and may fit then. */
  readonly isMomentary?: true;
}

export interface Verdict {
  readonly site: Site;
  readonly offerId: string;
  readonly atMs: number;
  /** Undefined if the offer was used, and might have held more. */
  readonly misfit: Misfit | undefined;
}

/** How many offers one placement check examined and rejected. */
export interface FunnelStep {
  readonly reason: RejectionReason;
  /** How many offers failed this check. */
  readonly declined: number;
  /** How many offers passed the earlier checks and reached this one. */
  readonly processed: number;
}

/** Records why offers did not fit a pending service, to explain the wait to users. */
export class Rejections {
  readonly #latest = new Map<string, Verdict>();
  readonly #totals = new Map<RejectionReason | undefined, number>();
  /** When an offer last fit. */
  lastUsedMs: number | undefined;
  /** When an offer last did not fit. */
  lastUnusedMs: number | undefined;

  /** Records the result of checking one offer. */
  record(verdict: Verdict): void {
    this.#latest.set(verdict.site.agentId, verdict);
    increment(this.#totals, verdict.misfit?.reason);
    if (verdict.misfit === undefined) this.lastUsedMs = verdict.atMs;
    else this.lastUnusedMs = verdict.atMs;
  }

  /** Discards an agent's latest result, for example after the agent is removed. */
  forgetAgent(agentId: string): void {
    this.#latest.delete(agentId);
  }

  /** Returns the latest result for each agent. */
  latest(): readonly Verdict[] {
    return [...this.#latest.values()];
  }

  /**
   * Counts rejections by reason, for each agent's latest offer (LATEST) or for all offers (ALL).
   */
  funnel(of: "LATEST" | "ALL"): readonly FunnelStep[] {
    const counts =
      of === "ALL" ? this.#totals : count(this.latest().map((it) => it.misfit?.reason));
    return funnelOf(counts);
  }

  /**
   * Summarizes the rejections in a message. Undefined if no offer was rejected; in that case,
   * `operator.allocation.why` explains why no offers arrive.
   */
  sentence(): string | undefined {
    return failuresText(failuresOf(this.latest())) || undefined;
  }
}

/** `counts` has the offers by their first obstacle, and the used ones under undefined. */
export function funnelOf(
  counts: ReadonlyMap<RejectionReason | undefined, number>,
): readonly FunnelStep[] {
  let left = [...counts.values()].reduce((sum, it) => sum + it, 0);
  return REJECTION_REASONS.map((reason) => {
    const step = { reason, declined: counts.get(reason) ?? 0, processed: left };
    left -= step.declined;
    return step;
  });
}

/** The agents whose offers were rejected, grouped by reason. */
export function failuresOf(verdicts: readonly Verdict[]): readonly FailureGroup[] {
  return mergeFailures(
    verdicts.flatMap(({ misfit, site }) =>
      misfit
        ? {
            phrase: misfit.phrase,
            code: misfit.reason,
            shortage: misfit.shortage,
            agents: 1,
            hostnames: [site.hostname],
            agentIds: [site.agentId],
          }
        : [],
    ),
  );
}

function count<Key>(keys: readonly Key[]): ReadonlyMap<Key, number> {
  const counts = new Map<Key, number>();
  for (const key of keys) increment(counts, key);
  return counts;
}

function increment<Key>(counts: Map<Key, number>, key: Key): void {
  counts.set(key, (counts.get(key) ?? 0) + 1);
}
