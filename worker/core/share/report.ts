/**
 * A team's three numbers: what it uses, its fair share, and what it waits for. Every command, page
 * and metric takes them from here. The planner does not: it divides all machines among all teams.
 */

import type * as rimrock from "../../protocol/rimrock/operator.ts";
import { addQuantities, quantityOf, scaleQuantities } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { ancestorsOf } from "../../resources/roles.ts";
import { groupsOf } from "../../std/groups.ts";
import { mostOf } from "../facts/claim.ts";
import { admitsRole } from "../facts/fleet.ts";
import { countedSizeOf, sharedTotalOf } from "../facts/gpus.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { FleetMembership } from "../state/fleet-rows.ts";
import type { AgentRow } from "../state/rows.ts";
import { averageAt, type Measure, pastUseKey } from "../state/share-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { type Branch, divideAboveFloors, type FairShares } from "./fair-shares.ts";
import { fairSharesOf } from "./reclaim.ts";

export const TEAM_KINDS = ["cpus", "mem", "gpus"];
/** Each round divides every pool again. Pools that overlap in a chain take the most rounds. */
const ROUNDS_MAX = 30;

/** Includes the role's subroles. */
export interface ShareReport {
  readonly fairShare: Quantities;
  readonly use: Quantities;
  /** With a half-life: its average parts of the cluster, and what they make of its weight. */
  readonly past?: { readonly share: number; readonly gpuShare: number; readonly weight: number };
  /** When it may reclaim its fair share, if it is below it and reclaiming is on. */
  readonly reclaimsMs?: number;
}

export type TeamReport = ShareReport & { readonly waitsFor: Quantities };

/** Connected machines that take the same work. */
interface Pool {
  readonly fleet?: FleetMembership;
  readonly total: Quantities;
}

export function shareReportOf(state: MasterState, role: string, nowMs: number): ShareReport {
  const { tables } = state;
  const fairShares = fairSharesOf(state);
  const levels = role.split("/").length;
  const branches = fairShares.branchesOf(role).slice(0, levels);
  const own = branches[levels - 1];
  const { halfLifeMs, reclaimAfterMs = 0 } = tables.cluster.get("cluster")?.sharing ?? {};
  const rowOf = (measure: Measure) => tables.pastUse.get(pastUseKey(measure, role));
  const averageOf = (measure: Measure): number => {
    const row = rowOf(measure);
    return row && halfLifeMs ? averageAt(row, nowMs, halfLifeMs) : 0;
  };
  const weight = (tables.role.get(role)?.weight ?? 1) * (rowOf("all")?.weightFactor ?? 1);
  const below = tables.belowDue.get(role);
  return {
    fairShare: own ? fairShareOf(state, own, branches) : {},
    use: byKind((kind) => quantityOf(own?.use ?? {}, kind)),
    ...(halfLifeMs && { past: { share: averageOf("all"), gpuShare: averageOf("gpus"), weight } }),
    reclaimsMs: below && below.sinceMs + reclaimAfterMs,
  };
}

/** Of each role that uses or claims resources, or has past use. */
export function shareReportsOf(state: MasterState, nowMs: number): ReadonlyMap<string, TeamReport> {
  const waits = new Map<string, Quantities>();
  for (const claim of state.tables.claim.values()) {
    const needed = scaleQuantities(countedSizeOf(state, claim), unservedOf(state, claim));
    for (const role of [claim.role, ...ancestorsOf(claim.role)])
      waits.set(role, addQuantities(waits.get(role) ?? {}, needed));
  }
  const rolesBelow = ({ children }: Branch): string[] =>
    [...children].flatMap(([part, child]) =>
      part === "." ? [] : [child.path, ...rolesBelow(child)],
    );
  const past = state.tables.pastUse.rows().map(({ role }) => role);
  const roles = new Set([...rolesBelow(fairSharesOf(state).root), ...past, ...waits.keys()]);
  return new Map(
    Array.from(roles, (role) => {
      const waitsFor = byKind((kind) => quantityOf(waits.get(role) ?? {}, kind));
      return [role, { ...shareReportOf(state, role, nowMs), waitsFor }];
    }),
  );
}

/** The instances that wait, including those of the same size that the claim stands for. */
export function unservedOf({ tables }: MasterState, claim: ClaimRow): number {
  const { offered = 0, served = 0 } = tables.plan.get(keyOf.claim(claim)) ?? {};
  const done = claim.together && offered + served > 0 ? claim.count : offered + served;
  return mostOf(claim) - Math.min(done, claim.count);
}

/** In units, as the APIs send them. A role without a report has nothing. */
export function teamNumbersOf(report: TeamReport | undefined): rimrock.TeamNumbers {
  const { use = {}, fairShare = {}, waitsFor = {} } = report ?? {};
  const units = (amounts: Quantities) => byKind((kind) => quantityOf(amounts, kind) / 1_000);
  return { uses: units(use), fair_share: units(fairShare), waits_for: units(waitsFor) };
}

function byKind(amountOf: (kind: string) => number): Quantities {
  return Object.fromEntries(TEAM_KINDS.map((it) => [it, amountOf(it)]).filter(([, sum]) => sum));
}

/** `tops` has the shares of the top-level roles, by kind. */
type Division = { pools: readonly Pool[]; tops: ReadonlyMap<string, ReadonlyMap<Branch, number>> };
const divided = new WeakMap<FairShares, Division>();

/** `branches` lead from the top-level role down to `own`. */
export function fairShareOf(
  state: MasterState,
  own: Branch,
  branches: readonly Branch[],
): Quantities {
  const fairShares = fairSharesOf(state);
  const { pools, tops } = divided.get(fairShares) ?? divideMachines(state);
  divided.set(fairShares, { pools, tops });
  const open = pools.filter((pool) => isOpenTo(pool, own));
  return byKind((kind) =>
    Math.min(
      fairShares.below(branches, kind, tops.get(kind)?.get(branches[0] ?? own) ?? 0),
      open.reduce((sum, { total }) => sum + quantityOf(total, kind), 0),
    ),
  );
}

function divideMachines(state: MasterState): Division {
  const { tables, allocation } = state;
  // Without fleets, this spares a walk over all agents.
  const pools =
    tables.fleet.size > 0 ? poolsOf(tables.agent.rows()) : [{ total: allocation.total }];
  return { pools, tops: new Map(TEAM_KINDS.map((it) => [it, dividePools(state, pools, it)])) };
}

function poolsOf(agents: readonly AgentRow[]): readonly Pool[] {
  return groupsOf(
    agents.filter(({ connection }) => connection.state === "CONNECTED"),
    ({ fleet }) => JSON.stringify([fleet?.roles, fleet?.isForGpus]),
  ).map((own) => ({ fleet: own[0]?.fleet, total: own.map(sharedTotalOf).reduce(addQuantities) }));
}

/**
 * Weighted max-min fairness, where a team gets parts only of the pools that are open to it. Each
 * pool is divided on top of what the teams have of the other pools, until no part changes.
 */
function dividePools(
  state: MasterState,
  pools: readonly Pool[],
  kind: string,
): ReadonlyMap<Branch, number> {
  const fairShares = fairSharesOf(state);
  const terms = { kind, fairShare: quantityOf(state.allocation.total, kind), isEffective: true };
  const teams = fairShares.childrenOf(fairShares.root, terms);
  const shares = new Map<Branch, number>();
  const divisions = pools.map((pool) => ({
    size: quantityOf(pool.total, kind),
    takers: teams.filter(({ branch }) => isOpenTo(pool, branch)).map((it) => ({ ...it, part: 0 })),
  }));
  for (let round = 0, isSettled = false; round < ROUNDS_MAX && !isSettled; round++) {
    isSettled = true;
    for (const { size, takers } of divisions) {
      for (const it of takers) it.floor = (shares.get(it.branch) ?? 0) - it.part;
      const whole = takers.reduce((sum, { floor }) => sum + floor, size);
      const sums = divideAboveFloors(takers, whole);
      for (const it of takers) {
        const part = (sums.get(it.branch) ?? 0) - it.floor;
        isSettled &&= part === it.part;
        it.part = part;
        shares.set(it.branch, it.floor + part);
      }
    }
  }
  return shares;
}

/** Whether some of the branch's work may run there. */
function isOpenTo(pool: Pool, { path, children, use, wanted }: Branch): boolean {
  const { fleet } = pool;
  if (!fleet) return true;
  if (children.size > 0) return [...children.values()].some((it) => isOpenTo(pool, it));
  const hasGpuWork = wanted.has("gpus") || quantityOf(use, "gpus") > 0;
  return admitsRole(fleet, path.slice(0, -"/.".length)) && (hasGpuWork || !fleet.isForGpus);
}
