/**
 * Lets shares remember past use (docs/internals/claims.md#past-use). Each role has an exact,
 * decaying average of its share, which is brought up to date whenever the share changes. No timer
 * is needed, because the average matters only in turns in which resources or claims change.
 */

import { quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { groupsOf } from "../../std/groups.ts";
import { wantsGpus } from "../facts/gpus.ts";
import { type Holder, holderOf } from "../facts/task.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import { averageAt, type Measure, type PastUseRow, pastUseKey } from "../state/share-rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { keyOf } from "../state/tables.ts";
import type { Turn } from "../state/turn.ts";
import { allocationOf } from "./allocation.ts";

/** Weights follow the averages this often at most, since that reads all roles. */
const WEIGHING_MS = 10_000;
/** A role counts as having used at most so many times its part, so it is never locked out. */
const RATIO_MAX = 2;
/** So much of the capped average is added to a share, to decide between roles that use nothing. */
const PAST_PART = 0.1;
/** An idle role is forgotten below this average. */
const AVERAGE_MIN = 0.001;

export function settlePastUse(turn: Turn): void {
  const { state, nowMs } = turn;
  const { tables, claims } = state;
  const halfLifeMs = tables.cluster.get("cluster")?.sharing?.halfLifeMs;
  if (halfLifeMs === undefined) {
    if (tables.pastUse.size > 0)
      for (const row of tables.pastUse.rows()) tables.pastUse.delete(keyOf.pastUse(row));
    return;
  }
  const changed = new Set<string>();
  for (const { table, before, after } of state.changes) {
    const [old, now] = table === "offer" ? [] : [holderOf(table, before), holderOf(table, after)];
    if (old?.resources !== now?.resources) changed.add(((old ?? now) as Holder).role);
  }
  // An agent changes the total that shares are parts of, and a new claim may be a new role's.
  const isSet = state.changes.some(
    ({ table, before, after }) =>
      table === "cluster" ||
      table === "agent" ||
      (table === "claim" && !before && lacksRow(state, after as ClaimRow)),
  );
  const isDue = nowMs >= claims.weighedMs + Math.min(WEIGHING_MS, halfLifeMs / 32);
  const isWeighing = isSet || (isDue && changed.size + tables.claim.size > 0);
  const known = isWeighing ? tables.pastUse.rows().map(({ role }) => role) : [];
  const all = isWeighing ? allocationOf(state).roleUse().roles() : [];
  const rows = tables.pastUse.size;
  for (const role of new Set([...changed, ...known, ...all].flatMap(lineageOf)))
    for (const measure of ["all", "gpus"] as const) note(turn, { role, measure }, halfLifeMs);
  if (isWeighing || tables.pastUse.size > rows) weigh(turn, halfLifeMs);
}

function lacksRow({ tables }: MasterState, claim: ClaimRow): boolean {
  return !tables.pastUse.has(pastUseKey(wantsGpus(claim) ? "gpus" : "all", claim.role));
}

/** The role and its ancestors. */
function lineageOf(role: string): readonly string[] {
  return role.split("/").map((_, at, parts) => parts.slice(0, at + 1).join("/"));
}

function note(
  { state, nowMs }: Turn,
  { role, measure }: Pick<PastUseRow, "role" | "measure">,
  halfLifeMs: number,
): void {
  const allocation = allocationOf(state);
  const share = shareOf(allocation.roleUse().inTree(role), allocation.total, measure);
  const row = state.tables.pastUse.get(pastUseKey(measure, role));
  if (share === (row?.share ?? 0)) return;
  const average = row ? averageAt(row, nowMs, halfLifeMs) : 0;
  const known = row ?? { seq: newSeq(state), role, measure, weightFactor: 1, pastShare: 0 };
  state.tables.pastUse.put({ ...known, average, share, atMs: nowMs });
}

function shareOf(use: Quantities, total: Quantities, measure: Measure): number {
  const kinds = measure === "gpus" ? ["gpus"] : Object.keys(use);
  const parts = kinds.map(
    (it) => quantityOf(total, it) && quantityOf(use, it) / quantityOf(total, it),
  );
  return Math.min(1, Math.max(0, ...parts));
}

/**
 * A role's ratio is its average divided by its weighted part among the siblings that are active.
 * Its weight is multiplied by 2 / (1 + ratio), so a role that has used its part keeps its weight.
 */
function weigh({ state, nowMs }: Turn, halfLifeMs: number): void {
  const { tables, claims } = state;
  claims.weighedMs = nowMs;
  const weightOf = (role: string): number => tables.role.get(role)?.weight ?? 1;
  const claiming = claimingRoles(state);
  // A role that has never run needs a row too, or it would lack the weight that no past use gives.
  const unused = { average: 0, share: 0, atMs: nowMs, weightFactor: 1, pastShare: 0 };
  for (const [key, roles] of claiming) {
    const measure = key.startsWith(pastUseKey("gpus", "")) ? "gpus" : "all";
    for (const role of roles)
      if (!tables.pastUse.has(pastUseKey(measure, role)))
        tables.pastUse.put({ seq: newSeq(state), role, measure, ...unused });
  }
  const siblings = groupsOf(tables.pastUse.rows(), (it) =>
    pastUseKey(it.measure, parentOf(it.role)),
  );
  for (const rows of siblings) {
    const { measure = "all", role: first = "" } = rows[0] ?? {};
    const parent = tables.pastUse.get(pastUseKey(measure, parentOf(first)));
    const whole = parent ? Math.max(AVERAGE_MIN, averageAt(parent, nowMs, halfLifeMs)) : 1;
    const using = rows.flatMap(({ role, share }) => (share > 0 ? role : []));
    const active = new Set([
      ...using,
      ...(claiming.get(pastUseKey(measure, parentOf(first))) ?? []),
    ]);
    const weights = [...active].reduce((sum, role) => sum + weightOf(role), 0);
    for (const row of rows) {
      const [weight, average] = [weightOf(row.role), averageAt(row, nowMs, halfLifeMs)];
      const part = (whole * weight) / (weights + (active.has(row.role) ? 0 : weight));
      const ratio = Math.min(RATIO_MAX, average / part);
      // Rounding keeps a steady cluster from writing rows.
      const weightFactor = Math.round(200 / (1 + ratio)) / 100;
      const pastShare = Number(((PAST_PART * ratio * part) / weight).toPrecision(3));
      if (!active.has(row.role) && average < AVERAGE_MIN) tables.pastUse.delete(keyOf.pastUse(row));
      else if (weightFactor !== row.weightFactor || pastShare !== row.pastShare)
        tables.pastUse.put({ ...row, weightFactor, pastShare });
    }
  }
}

/** By measure and parent: the roles with a claim in their tree. */
function claimingRoles({ tables }: MasterState): ReadonlyMap<string, ReadonlySet<string>> {
  const roles = new Map<string, Set<string>>();
  for (const claim of tables.claim.values()) {
    for (const measure of wantsGpus(claim) ? (["all", "gpus"] as const) : (["all"] as const))
      for (const role of lineageOf(claim.role)) {
        const key = pastUseKey(measure, parentOf(role));
        roles.set(key, (roles.get(key) ?? new Set()).add(role));
      }
  }
  return roles;
}

function parentOf(role: string): string {
  return role.slice(0, Math.max(0, role.lastIndexOf("/")));
}
