/**
 * Finds the roles that wait below their fair shares while a sibling has their part. Reading changes
 * nothing, and does not depend on whether anything may be reclaimed.
 */

import { GPU_SHARE } from "../../protocol/agents/gpu-attributes.ts";
import { quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { formatAmount, formatResource } from "../../std/readable.ts";
import { Fitter } from "../claim/openings.ts";
import { pauseOf } from "../claim/standing.ts";
import { isInService } from "../facts/agent.ts";
import { unitOf } from "../facts/claim.ts";
import { countedSizeOf, wantsGpus } from "../facts/gpus.ts";
import { holdsResources } from "../facts/task.ts";
import { type Branch, feasibleClaims } from "../share/fair-shares.ts";
import { fairSharesOf } from "../share/reclaim.ts";
import { fairShareOf } from "../share/report.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import { reclaimAdvice } from "./share-reason.ts";

/** A role that uses this part of its fair share has no shortfall. */
const ENOUGH = 0.9;
/** Each is stored, and costs a look at the role's siblings and at the agents. */
const ROLES_MAX = 50;

/** Sentences by role. A role stands for its subroles. They name no other role. */
export function shortfallsOf(state: MasterState, nowMs: number): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const claim of feasibleClaims(state.tables)) {
    if (found.size === ROLES_MAX) break;
    if (pauseOf(state, claim, nowMs)) continue;
    const branches = fairSharesOf(state).branchesOf(claim.role).slice(0, -1);
    for (const [at, own] of branches.entries()) {
      const text = found.get(own.path) ?? shortfallOf(state, claim, own, branches.slice(0, at));
      if (text === undefined) continue;
      found.set(own.path, text);
      break;
    }
  }
  return found;
}

function shortfallOf(
  state: MasterState,
  claim: ClaimRow,
  own: Branch,
  parents: readonly Branch[],
): string | undefined {
  const fairShares = fairSharesOf(state);
  const { [GPU_SHARE]: _, ...each } = countedSizeOf(state, claim);
  const count = unitOf(claim);
  const size = Object.fromEntries(Object.entries(each).map(([kind, it]) => [kind, it * count]));
  const all = Object.keys(size);
  const kinds = wantsGpus(claim) ? ["gpus"] : all;
  const shareOf = (kind: string) => fairShares.of([...parents, own], kind);
  const useOf = (kind: string): number => quantityOf(own.use, kind);
  const isBelow = (kind: string): boolean =>
    useOf(kind) < ENOUGH * shareOf(kind).least &&
    lacksTask({ use: useOf(kind), task: quantityOf(size, kind), part: shareOf(kind).least });
  const limits = state.tables.role.get(own.path)?.quota?.limits ?? {};
  const isAtLimit = all.some((it) => useOf(it) + quantityOf(size, it) > (limits[it] ?? Infinity));
  if (isAtLimit || !kinds.every(isBelow)) return undefined;
  // CPU work may be what keeps a claim from free GPUs.
  const rivals = [...(parents.at(-1) ?? fairShares.root).children.values()].filter((rival) =>
    [kinds, all].some((measured) => hasPartOf(state, { own, rival, size, measured })),
  );
  if (rivals.length === 0 || !meetsRival(state, claim, rivals)) return undefined;
  const [kind = "cpus"] = kinds;
  const share = formatResource(
    kind,
    quantityOf(fairShareOf(state, own, [...parents, own]), kind) / 1_000,
  );
  return `It uses ${formatAmount(kind, useOf(kind) / 1_000)} of a fair share of ${share}, and has work waiting. ${reclaimAdvice(state)}`;
}

/** Being one task short is rounding, unless that task would be the only one. */
function lacksTask({ use, task, part }: Record<"use" | "task" | "part", number>): boolean {
  return use === 0 ? task <= part : use + task < part;
}

/** Compares only these two, since a third role may have its excess by an operator's decision. */
function hasPartOf(
  { tables, allocation }: MasterState,
  {
    own,
    rival,
    size,
    measured,
  }: { own: Branch; rival: Branch; size: Quantities; measured: readonly string[] },
): boolean {
  const [ours, theirs] = [tables.role.get(own.path), tables.role.get(rival.path)];
  if ((theirs?.priority ?? 0) > (ours?.priority ?? 0)) return false;
  const excesses = Object.entries(theirs?.quota?.guarantees ?? {})
    .filter(([kind]) => measured.includes(kind))
    .map(([kind, amount]) => quantityOf(rival.use, kind) - quantityOf(size, kind) - amount);
  if (excesses.length > 0 && excesses.every((it) => it <= 0)) return false;
  const shareOf = (amounts: Quantities): number =>
    Math.max(...measured.map((it) => quantityOf(amounts, it) / quantityOf(allocation.total, it)));
  const [use, task, weight] = [shareOf(own.use), shareOf(size), ours?.weight ?? 1];
  const part = ((use + shareOf(rival.use)) * weight) / (weight + (theirs?.weight ?? 1));
  // In millionths of a task, so that floating-point errors decide no tie.
  const scaled = (share: number): number => Math.round((share / task) * 1e6);
  return lacksTask({ use: scaled(use), task: scaled(task), part: scaled(part) });
}

/** Otherwise the claim waits because of its constraints, or of an operator's reservations. */
function meetsRival(state: MasterState, claim: ClaimRow, rivals: readonly Branch[]): boolean {
  const fitter = new Fitter(state, claim);
  const isRival = (role: string): boolean =>
    rivals.some(({ path }) => `${role}/./`.startsWith(`${path}/`));
  return state.tables.agent
    .rows()
    .some(
      (agent) =>
        isInService(agent) &&
        fitter.accepts(agent) &&
        fitter.capacityOf(agent) > 0 &&
        state.index.tasksOfAgent(agent.id).some((it) => holdsResources(it) && isRival(it.role)),
    );
}
