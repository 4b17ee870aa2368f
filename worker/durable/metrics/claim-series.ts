/** The series of the queue of claims. Claims that the caller may not see count too. */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { type Exposition, gauge } from "../../api/metrics/exposition.ts";
import { resourceUnit, USUAL_RESOURCES } from "../../api/metrics/translation.ts";
import { claimStandings } from "../../core/claim/standing.ts";
import { CLAIM_STATUSES, heldBy } from "../../core/records/claim.ts";
import { unservedOf } from "../../core/share/report.ts";
import type { MasterState } from "../../core/state/state.ts";
import { eachInSteps } from "../../std/each-in-steps.ts";
import type { Reading } from "../reads.ts";

const claims = gauge("claims", "Claims (requests for resources that are not free yet), by state.");
const held = gauge("resource_held", "Free resources that are held for waiting claims.");
const kept = gauge("resource_kept", "Free resources that are kept for services that restart.");
const oldest = gauge(
  "oldest_claim_age_seconds",
  "Age of the oldest claim that is pending or holding, or 0 if there is none.",
);

/** By role. Runs are left out, because their framework knows the exact number. */
export function waitingByRole(state: MasterState): readonly (readonly [string, number])[] {
  const { tables } = state;
  return tables.claim.rows().flatMap((claim) => {
    if (builtInOfPrincipal(tables.framework.get(claim.frameworkId)?.principal) === "runs")
      return [];
    return [[claim.role, unservedOf(state, claim)]];
  });
}

export function* addClaimSeries(
  into: Exposition,
  { state, nowMs }: Reading,
): Generator<undefined, void> {
  for (const status of Object.values(CLAIM_STATUSES))
    into.add(claims, 0, { state: status.toLowerCase() });
  const addHeld = (amounts: ReadonlyMap<string, number>, metric = held): void => {
    for (const kind of USUAL_RESOURCES) {
      const { divisor, labels } = resourceUnit(kind);
      into.add(metric, (amounts.get(kind) ?? 0) / 1_000 / divisor, labels);
    }
  };
  addHeld(new Map());
  addHeld(heldBy(state.tables.kept.rows()), kept);
  let oldestMs = nowMs;
  yield* eachInSteps(claimStandings(state, nowMs), ({ claim, status, holds }) => {
    const shown = CLAIM_STATUSES[status.state];
    into.add(claims, 1, { state: shown.toLowerCase() });
    if (holds.length > 0) addHeld(heldBy(holds));
    if (shown === "PENDING" || shown === "HOLDING") oldestMs = Math.min(oldestMs, claim.createdMs);
  });
  into.add(oldest, (nowMs - oldestMs) / 1_000);
}
