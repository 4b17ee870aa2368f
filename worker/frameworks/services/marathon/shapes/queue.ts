/** A service that has instances left to launch. */

import { schedulingOf } from "../../../../protocol/services/run-spec.ts";
import type { Verdict } from "../../../../sdk/placement/reasons.ts";
import type { Site } from "../../../../sdk/placement/site.ts";
import type { OfferStatistics, QueueEntry } from "../../core/facts/queue.ts";
import { definitionJson, kindOf } from "./definition.ts";
import { timeText } from "./time.ts";

export function queueItemJson(entry: QueueEntry, offers: OfferStatistics, nowMs: number) {
  const timeLeftSeconds = secondsLeft(entry, nowMs);
  return {
    [kindOf(entry.service).toLowerCase()]: definitionJson(entry.service),
    count: entry.count,
    since: timeText(entry.sinceMs),
    delay: { timeLeftSeconds, overdue: timeLeftSeconds === 0 },
    processedOffersSummary: {
      processedOffersCount: offers.processed,
      unusedOffersCount: offers.unused,
      lastUnusedOfferAt: timeText(offers.lastUnusedMs),
      lastUsedOfferAt: timeText(offers.lastUsedMs),
      rejectSummaryLastOffers: offers.latestFunnel,
      rejectSummaryLaunchAttempt: offers.totalFunnel,
    },
  };
}

/** The resources of a declined offer are not kept. */
export function unusedOffersJson(verdicts: readonly Verdict[]) {
  const sorted = verdicts.toSorted((a, b) => a.site.hostname.localeCompare(b.site.hostname));
  return sorted.flatMap(({ offerId: id, site, misfit, atMs }) => {
    const { hostname, agentId } = site;
    const offer = { id, hostname, agentId, resources: [], attributes: attributesJson(site) };
    return misfit ? { offer, reason: [misfit.reason], timestamp: timeText(atMs) } : [];
  });
}

export function attributesJson({ attributes }: Pick<Site, "attributes">) {
  return Object.entries(attributes).map(([name, text]) => ({ name, text }));
}

/** Marathon has no stop after a crash loop, so that shows as the longest delay. */
function secondsLeft({ service, delayedUntilMs }: QueueEntry, nowMs: number): number {
  if (delayedUntilMs < Infinity) return Math.max(0, Math.ceil((delayedUntilMs - nowMs) / 1000));
  return Math.max(1, Math.ceil(schedulingOf(service.spec).backoff.maxLaunchDelay));
}
