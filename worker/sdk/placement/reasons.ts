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

export interface FunnelStep {
  readonly reason: RejectionReason;
  readonly declined: number;
  /** How many offers got this far. */
  readonly processed: number;
}

/** What became of the offers that one waiting service has seen. */
export class Rejections {
  readonly #latest = new Map<string, Verdict>();
  readonly #totals = new Map<RejectionReason | undefined, number>();
  lastUsedMs: number | undefined;
  lastUnusedMs: number | undefined;

  record(verdict: Verdict): void {
    this.#latest.set(verdict.site.agentId, verdict);
    increment(this.#totals, verdict.misfit?.reason);
    if (verdict.misfit === undefined) this.lastUsedMs = verdict.atMs;
    else this.lastUnusedMs = verdict.atMs;
  }

  forgetAgent(agentId: string): void {
    this.#latest.delete(agentId);
  }

  /** Each agent's latest verdict. */
  latest(): readonly Verdict[] {
    return [...this.#latest.values()];
  }

  /** Counts each agent's latest offer, or all offers. */
  funnel(of: "LATEST" | "ALL"): readonly FunnelStep[] {
    const counts =
      of === "ALL" ? this.#totals : count(this.latest().map((it) => it.misfit?.reason));
    return funnelOf(counts);
  }

  /** Undefined if no offer was rejected; then only the master knows why none comes. */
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
            shortage: misfit.shortage,
            agents: 1,
            hostnames: [site.hostname],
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
