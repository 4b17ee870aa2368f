/** A role's fair share, use and past use, as `role list` and `why` show them. */

import { quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { averageAt, type Measure, pastUseKey } from "../state/share-rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Branch } from "./fair-shares.ts";
import { fairSharesOf } from "./reclaim.ts";

const KINDS = ["cpus", "mem", "gpus"];

/** Includes the role's subroles. */
export interface ShareReport {
  readonly fairShare: Quantities;
  readonly use: Quantities;
  /** With a half-life: its average parts of the cluster, and what they make of its weight. */
  readonly past?: { readonly share: number; readonly gpuShare: number; readonly weight: number };
  /** When it may reclaim its fair share, if it is below it and reclaiming is on. */
  readonly reclaimsMs?: number | undefined;
}

export function shareReportOf(state: MasterState, role: string, nowMs: number): ShareReport {
  const { tables } = state;
  const fairShares = fairSharesOf(state);
  const levels = role.split("/").length;
  const branches = fairShares.branchesOf(role).slice(0, levels);
  const own = branches[levels - 1];
  const amounts = (amountOf: (kind: string) => number): Quantities =>
    Object.fromEntries(KINDS.map((it) => [it, own ? amountOf(it) : 0]).filter(([, sum]) => sum));
  const { halfLifeMs, reclaimAfterMs = 0 } = tables.cluster.get("cluster")?.sharing ?? {};
  const rowOf = (measure: Measure) => tables.pastUse.get(pastUseKey(measure, role));
  const averageOf = (measure: Measure): number => {
    const row = rowOf(measure);
    return row && halfLifeMs ? averageAt(row, nowMs, halfLifeMs) : 0;
  };
  const weight = (tables.role.get(role)?.weight ?? 1) * (rowOf("all")?.weightFactor ?? 1);
  const below = tables.belowDue.get(role);
  return {
    fairShare: amounts((kind) => fairShares.of(branches, kind).effective),
    use: amounts((kind) => quantityOf(own?.use ?? {}, kind)),
    ...(halfLifeMs && { past: { share: averageOf("all"), gpuShare: averageOf("gpus"), weight } }),
    reclaimsMs: below && below.sinceMs + reclaimAfterMs,
  };
}

/** Of each role that uses or claims resources, or has past use. */
export function shareReportsOf(
  state: MasterState,
  nowMs: number,
): ReadonlyMap<string, ShareReport> {
  const rolesBelow = ({ children }: Branch): string[] =>
    [...children].flatMap(([part, child]) =>
      part === "." ? [] : [child.path, ...rolesBelow(child)],
    );
  const past = state.tables.pastUse.rows().map(({ role }) => role);
  const roles = new Set([...rolesBelow(fairSharesOf(state).root), ...past]);
  return new Map(Array.from(roles, (role) => [role, shareReportOf(state, role, nowMs)]));
}
