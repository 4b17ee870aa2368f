/** Tells a claim whose role is below its fair share whether, and when, it can reclaim that. */

import { quantityOf } from "../../resources/quantities.ts";
import { formatDuration } from "../../std/duration.ts";
import { teamName } from "../../std/first-line.ts";
import { formatAmount, formatResource, formatSpan, percentOf } from "../../std/readable.ts";
import { isReclaimOnFor, unitOf } from "../facts/claim.ts";
import { wantsGpus } from "../facts/gpus.ts";
import { shareReportOf } from "../share/report.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Waits } from "./line-reason.ts";
import { GOES_FIRST } from "./waits-for.ts";

/** A shorter wait does not suggest that the tasks in the claim's way run for long. */
const PATIENCE_MS = 120_000;
const PREEMPTIBLE = "rimrock team set TEAM --preemptible 30s";
const ONLY_PREEMPTIBLE = `It can reclaim that only from preemptible teams: \`${PREEMPTIBLE}\`.`;

/** For a claim whose start time is unknown. Undefined unless it fits into its role's fair share. */
export function shareReason(
  state: MasterState,
  claim: ClaimRow,
  nowMs: number,
): string | undefined {
  const isOn = isReclaimOnFor(state, claim);
  if (!isOn && nowMs < claim.createdMs + PATIENCE_MS) return undefined;
  const { fairShare, use, past, reclaimsMs } = shareReportOf(state, claim.role, nowMs);
  const kinds = wantsGpus(claim) ? ["gpus"] : ["cpus", "mem"];
  const fits = kinds.every((kind) => {
    const size = quantityOf(claim.resources, kind) * unitOf(claim);
    return quantityOf(use, kind) + size <= quantityOf(fairShare, kind);
  });
  const [kind = "cpus"] = kinds;
  if (!fits || quantityOf(use, kind) >= quantityOf(fairShare, kind)) return undefined;
  const used = formatAmount(kind, quantityOf(use, kind) / 1_000);
  const share = formatResource(kind, quantityOf(fairShare, kind) / 1_000);
  const before = past ? `, and its past use is ${percentOf(past.share)} %` : "";
  const standing = `Its team uses ${used} of a fair share of ${share}${before}.`;
  if (claim.reclaims) return `${standing} ${ONLY_PREEMPTIBLE}`;
  if (!isOn || reclaimsMs === undefined) return `${standing} ${reclaimAdvice(state)}`;
  return reclaimsMs > nowMs
    ? `${standing} It may reclaim that in ${formatSpan(Math.max(1_000, reclaimsMs - nowMs))}.`
    : `${standing} It is reclaiming that, but no task in its way may be preempted yet.`;
}

/**
 * Set if the claim's team has no fair share left for it. Two such teams take turns, and each would
 * otherwise read that the other goes first.
 */
export function ownShareClause(
  state: MasterState,
  claim: ClaimRow,
  { waitsFor, precedes, nowMs }: Pick<Waits, "waitsFor" | "precedes" | "nowMs">,
): string | undefined {
  if (!waitsFor || !("share" in waitsFor) || waitsFor.framework !== undefined) return undefined;
  const { fairShare, use } = shareReportOf(state, claim.role, nowMs);
  for (const kind of wantsGpus(claim) ? ["gpus"] : ["cpus", "mem"]) {
    const [used, share] = [quantityOf(use, kind), quantityOf(fairShare, kind)];
    if (used === 0 || used + quantityOf(claim.resources, kind) * unitOf(claim) <= share) continue;
    const amounts = `${formatResource(kind, share / 1_000)} (uses ${formatAmount(kind, used / 1_000)})`;
    const own = used >= share ? "its team has its" : "it would exceed its team's";
    // Of two teams, only one can have the smaller share.
    const isPassed = waitsFor.cause === "SMALLER_SHARE" && precedes === GOES_FIRST;
    const next = isPassed ? `${teamName(waitsFor.role)} goes first` : "it waits";
    return `${own} fair share of ${amounts}, so ${next}`;
  }
  return undefined;
}

/** Follows a sentence about a role's fair share. */
export function reclaimAdvice({ tables }: MasterState): string {
  const { policy, sharing } = tables.cluster.get("cluster") ?? {};
  if (sharing?.reclaimAfterMs !== undefined) return ONLY_PREEMPTIBLE;
  const halfLife = sharing?.halfLifeMs && ` --half-life ${formatDuration(sharing.halfLifeMs)}`;
  const command = `rimrock policy set ${policy} --reclaim-after 2min${halfLife || ""}`;
  return (
    "If the other tasks do not end, an operator can let teams reclaim their " +
    `shares: \`${command}\`, and \`${PREEMPTIBLE}\`.`
  );
}
