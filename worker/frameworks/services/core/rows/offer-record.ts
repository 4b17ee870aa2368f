/**
 * What became of the offers that a queued service has seen. It is stored, because refused offers
 * do not come again after the object has slept.
 */

import type { Misfit, RejectionReason, Verdict } from "../../../../sdk/placement/reasons.ts";

/** The verdicts of so many agents are kept. */
const LATEST_MAX = 1_000;

export interface OfferRecord {
  readonly totals: Readonly<Partial<Record<RejectionReason | "USED", number>>>;
  readonly latest: readonly KeptVerdict[];
}

interface KeptVerdict {
  readonly agentId: string;
  readonly offerId: string;
  readonly atMs: number;
  readonly misfit: Misfit | undefined;
}

export function withVerdicts(
  record: OfferRecord | undefined,
  verdicts: readonly Verdict[],
): OfferRecord {
  const totals = { ...record?.totals };
  const latest = new Map(record?.latest.map((verdict) => [verdict.agentId, verdict]));
  for (const { site, ...verdict } of verdicts) {
    const reason = verdict.misfit?.reason ?? "USED";
    totals[reason] = (totals[reason] ?? 0) + 1;
    latest.delete(site.agentId);
    latest.set(site.agentId, { ...verdict, agentId: site.agentId });
  }
  return { totals, latest: [...latest.values()].slice(-LATEST_MAX) };
}
