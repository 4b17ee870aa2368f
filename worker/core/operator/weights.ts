/**
 * Weights and priorities of roles. Weight 2 gets twice the share of weight 1. Under the policy
 * `priority` a role gets only what its higher-priority siblings pass up; other policies keep
 * priorities but ignore them.
 *
 * Mesos' rules: A weight is positive and defaults to 1. Changing the weight of a role that has
 * frameworks rescinds all offers.
 */

import type { CallError, RoleError } from "../../api/master-errors.ts";
import type * as master from "../../protocol/v1/master.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { checkRole } from "../../resources/roles.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { DEFAULT_ROLE_SETTINGS } from "../allocator/policy.ts";
import { rescindOffer } from "../offer/offer.ts";
import type { RoleRow } from "../state/rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { authorized, carryOut, type Turn } from "../state/turn.ts";

/** New weights by role. */
export type WeightUpdate = ReadonlyMap<string, number>;

/** If a role is named twice, the last weight wins. */
export function parseWeights(infos: readonly mesos.WeightInfo[]): Result<WeightUpdate, RoleError> {
  const update = new Map<string, number>();
  for (const { role = "", weight } of infos) {
    const problem = checkRole(role);
    if (problem !== undefined) return err({ code: "ROLE_INVALID", role, problem });
    if (!Number.isFinite(weight) || weight <= 0) {
      return err({ code: "WEIGHT_INVALID", role, weight });
    }
    update.set(role, weight);
  }
  return ok(update);
}

/** Rescinds all offers if any of the roles has subscribers, so that the new weights apply. */
export function setWeights(turn: Turn, update: WeightUpdate): void {
  const { framework, offer } = turn.state.tables;
  for (const [name, weight] of update) putRole(turn.state, name, { weight });
  const isUsed = [...framework.values()].some(({ roles }) => roles.some((r) => update.has(r)));
  if (!isUsed) return;
  for (const row of [...offer.values()]) rescindOffer(turn, row);
}

/** New priorities by role. */
export type PriorityUpdate = ReadonlyMap<string, number>;

/** Small enough to read, and to add or subtract exactly. */
export const PRIORITY_MOST = 1_000_000;

/** If a role is named twice, the last priority wins. */
export function parsePriorities(
  given: readonly { readonly role: string; readonly priority: number }[],
): Result<PriorityUpdate, RoleError> {
  const update = new Map<string, number>();
  for (const { role, priority } of given) {
    const problem = checkRole(role);
    if (problem !== undefined) return err({ code: "ROLE_INVALID", role, problem });
    if (!Number.isInteger(priority) || Math.abs(priority) > PRIORITY_MOST) {
      return err({ code: "PRIORITY_INVALID", role, priority, most: PRIORITY_MOST });
    }
    // Normalizes -0.
    update.set(role, priority === 0 ? 0 : priority);
  }
  return ok(update);
}

/** Under the policy `priority`, rescinds all offers if a role or a descendant has subscribers. */
export function setPriorities(turn: Turn, update: PriorityUpdate): void {
  const { cluster, framework, offer } = turn.state.tables;
  for (const [name, priority] of update) {
    const isDefault = priority === DEFAULT_ROLE_SETTINGS.priority;
    putRole(turn.state, name, { priority: isDefault ? undefined : priority });
  }
  if (cluster.get("cluster")?.policy !== "priority") return;
  const isConcerned = (role: string): boolean =>
    [...update.keys()].some((name) => role === name || role.startsWith(`${name}/`));
  if (![...framework.values()].some(({ roles }) => roles.some(isConcerned))) return;
  for (const row of [...offer.values()]) rescindOffer(turn, row);
}

/** Merges settings into a role's row. A role without settings has no row. */
export function putRole(
  state: MasterState,
  name: string,
  settings: Partial<Omit<RoleRow, "seq" | "name">>,
): void {
  const { role } = state.tables;
  const known = role.get(name);
  const { weight, priority, quota, lends, noticeMs, personLimit } = { ...known, ...settings };
  const merged = { weight, priority, quota, lends, noticeMs, personLimit };
  if (Object.values(merged).some((value) => value !== undefined)) {
    role.put({ seq: known?.seq ?? newSeq(state), name, ...merged });
  } else if (known !== undefined) role.delete(name);
}

/** The weights that operators have set; the response omits an empty list. */
export function getWeights(state: MasterState): master.Response {
  const infos: mesos.WeightInfo[] = [];
  for (const { name: role, weight } of state.tables.role.values()) {
    if (weight !== undefined) infos.push({ role, weight });
  }
  if (infos.length === 0) return { type: "GET_WEIGHTS" };
  return { type: "GET_WEIGHTS", get_weights: { weight_infos: infos } };
}

export function updateWeights(turn: Turn, { update_weights: call }: master.Call): void {
  carryOut(turn, check(turn, call ?? {}), (update) => setWeights(turn, update));
}

function check(turn: Turn, call: master.CallUpdateWeights): Result<WeightUpdate, CallError> {
  const parsed = parseWeights(call.weight_infos ?? []);
  if (!parsed.ok) return parsed;
  const roles = [...parsed.value.keys()];
  return authorized(turn, { type: "UPDATE_WEIGHT", roles }, parsed.value);
}
