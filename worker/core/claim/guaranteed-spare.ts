/** Evicting spare work gains a claim nothing if the guarantee of the work's team keeps its room. */

import { meteredIn, quantityOf } from "../../resources/quantities.ts";
import type { Resources } from "../../resources/resource.ts";
import { topRole } from "../../resources/roles.ts";
import { groupBy } from "../../std/groups.ts";
import { allocationOf } from "../allocator/allocation.ts";
import { holdsResources } from "../facts/task.ts";
import type { ClaimRow, HoldRow } from "../state/claim-rows.ts";
import type { AgentRow, TaskRow } from "../state/rows.ts";
import { isSpareWork } from "../state/spare-rows.ts";
import type { MasterState } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import { borrowedBy } from "./borrowed.ts";

/**
 * The spare tasks on the agent for which the claim must wait as for ordinary ones. Holds and offers
 * on the agent must not change the result, because they follow from it.
 * `unused` is a cache for one claim.
 */
export function guaranteedSpareOn(
  state: MasterState,
  claim: ClaimRow,
  agent: AgentRow,
  unused = new Map<string, number>(),
): ReadonlySet<TaskRow> | undefined {
  const { allocation, index } = state;
  if (index.spareKeys.size === 0 || !allocation.hasQuota()) return undefined;
  const tasks = index.tasksOfAgent(agent.id).filter(holdsResources);
  const found = new Set<TaskRow>();
  for (const [team, spare] of groupBy(tasks.filter(isSpareWork), ({ role }) => topRole(role)))
    for (const kind of Object.keys(claim.resources)) {
      const guarantee = guaranteeAgainst(state, claim, team, kind);
      if (guarantee === 0) continue;
      const usedBy = (rows: readonly TaskRow[]): number =>
        quantityOf(meteredIn(rows.flatMap(({ resources }) => resources)), kind);
      const evicted = claim.together
        ? evictedBefore(state, claim, { agent, team, kind }, unused)
        : 0;
      let left = Math.max(0, allocation.roleUse().usedBy(team, kind) - guarantee - evicted);
      if (left >= usedBy(spare)) continue;
      // Unused room on other agents can stand in for the guarantee.
      const unusedHere = quantityOf(meteredIn(agent.total), kind) - usedBy(tasks);
      const inAll = unused.get(kind) ?? unusedBeyondGuarantees(state, claim, kind);
      unused.set(kind, inAll);
      left += Math.max(0, inAll - unusedHere - freedElsewhere(state, claim, agent, kind));
      for (const task of spare.toReversed()) {
        const amount = usedBy([task]);
        if (amount > 0 && left <= 0 && !task.preemption) found.add(task);
        left -= amount;
      }
    }
  return found;
}

/** What a gang's holds on older agents take of the team's spare work. All must go at once. */
function evictedBefore(
  { claims, index, tables }: MasterState,
  claim: ClaimRow,
  { agent, team, kind }: { readonly agent: AgentRow; readonly team: string; readonly kind: string },
  cache: Map<string, number>,
): number {
  const amountIn = (lists: readonly Resources[]): number =>
    quantityOf(meteredIn(lists.flat()), kind);
  const evictedBy = ({ wanted }: HoldRow, { id, total }: AgentRow): number => {
    const tasks = index.tasksOfAgent(id).filter(holdsResources);
    const spare = tasks.filter((it) => isSpareWork(it) && topRole(it.role) === team);
    const lacking = amountIn([wanted, ...tasks.map((it) => it.resources)]) - amountIn([total]);
    return Math.max(0, Math.min(lacking, amountIn(spare.map((it) => it.resources))));
  };
  const holds = index.holdsOfClaim(keyOf.claim(claim));
  claims.work -= holds.length >> 2;
  return holds.reduce((sum, hold) => {
    const other = tables.agent.get(hold.agentId);
    if (other === undefined || other.seq >= agent.seq) return sum;
    const key = `${kind} ${team} ${other.id}`;
    const amount = cache.get(key) ?? evictedBy(hold, other);
    cache.set(key, amount);
    return sum + amount;
  }, 0);
}

/** What a claim's first victims have freed is its own, and does not replace its other victims. */
function freedElsewhere(
  { index }: MasterState,
  claim: ClaimRow,
  { id }: AgentRow,
  kind: string,
): number {
  const key = keyOf.claim(claim);
  const holds = index.hasVictims(key) ? index.holdsOfClaim(key) : [];
  const held = holds.flatMap(({ agentId, resources }) => (agentId === id ? [] : resources));
  return quantityOf(meteredIn(held), kind);
}

function guaranteeAgainst(
  state: MasterState,
  { role }: ClaimRow,
  team: string,
  kind: string,
): number {
  if (team === topRole(role) || allocationOf(state).quota()?.lendsTo(team, role)) return 0;
  return quantityOf(state.tables.role.get(team)?.quota?.guarantees ?? {}, kind);
}

function unusedBeyondGuarantees(state: MasterState, claim: ClaimRow, kind: string): number {
  const allocation = allocationOf(state);
  const use = allocation.roleUse();
  const teams = new Set([...use.roles().map(topRole), ...(allocation.quota()?.names() ?? [])]);
  state.claims.work -= teams.size;
  let unused = quantityOf(allocation.total, kind);
  for (const team of teams)
    unused -= Math.max(use.usedBy(team, kind), guaranteeAgainst(state, claim, team, kind));
  return unused + borrowedBy(state, kind, () => true);
}
