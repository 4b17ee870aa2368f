/**
 * Weights and priorities of roles.
 *
 * A role with weight 2 is due twice as much as one with weight 1 (http-semantics 14.3). Under the
 * policy `priority`, a role is offered only what every role beside it that has a higher one was
 * passed over with; under another policy priorities are kept, and mean nothing.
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

/** A role that is named twice has the weight named last. */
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

/**
 * Sets all of them. When frameworks are subscribed to one of the roles, who is due what has
 * changed: all offers are taken back, and made again by the new weights.
 */
export function setWeights(turn: Turn, update: WeightUpdate): void {
  const { framework, offer } = turn.state.tables;
  for (const [name, weight] of update) putRole(turn.state, name, { weight });
  const isUsed = [...framework.values()].some(({ roles }) => roles.some((r) => update.has(r)));
  if (!isUsed) return;
  for (const row of [...offer.values()]) rescindOffer(turn, row);
}

/** New priorities by role. */
export type PriorityUpdate = ReadonlyMap<string, number>;

/** Far from where a sum or difference of two would lose digits, and short enough to read. */
export const PRIORITY_MOST = 1_000_000;

/** A role that is named twice has the priority named last. */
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
    // Minus nothing is nothing.
    update.set(role, priority === 0 ? 0 : priority);
  }
  return ok(update);
}

/**
 * Sets all of them. When frameworks are subscribed to one of the roles, or below one, and the
 * policy looks at priorities, all offers are taken back and made again.
 */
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

/** Sets some of what operators set for a role; of which nothing is set has no row. */
export function putRole(
  state: MasterState,
  name: string,
  settings: Partial<Pick<RoleRow, "weight" | "priority" | "quota">>,
): void {
  const { role } = state.tables;
  const known = role.get(name);
  const { weight, priority, quota } = { ...known, ...settings };
  const isDefault = weight === undefined && priority === undefined && quota === undefined;
  if (!isDefault) {
    role.put({ seq: known?.seq ?? newSeq(state), name, weight, priority, quota });
  } else if (known !== undefined) role.delete(name);
}

/** The roles that an operator gave a weight; without any, the answer has no list either. */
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
