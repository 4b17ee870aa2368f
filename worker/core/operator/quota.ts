/** Sets the guarantees and limits of top-level roles for the allocator (semantics.md#quota). */

import type { CallError, QuotaError, RoleError } from "../../api/master-errors.ts";
import type * as master from "../../protocol/v1/master.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as quota from "../../protocol/v1/quota.ts";
import { describeResourceError, parseResources } from "../../resources/parse.ts";
import { addQuantities, quantitiesOf, quantityOf } from "../../resources/quantities.ts";
import type { Quantities } from "../../resources/resource.ts";
import { checkRole } from "../../resources/roles.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { rescindForGuarantees, rescindOverLimits } from "../allocator/rescind.ts";
import { consumptionOf } from "../facts/role.ts";
import type { RoleRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { authorized, carryOut, type Turn } from "../state/turn.ts";
import { putRole } from "./weights.ts";

export type Quota = NonNullable<RoleRow["quota"]>;

/** Without `lends` the role keeps that setting, which Mesos' clients do not know. */
type NewQuota = Quota & { readonly lends?: boolean };

/** New quotas by role; undefined removes the quota. */
export type QuotaUpdate = ReadonlyMap<string, NewQuota | undefined>;

type Part = "guarantees" | "limits";

/** An exabyte in MB; a trillion for other resources. */
const AMOUNT_MAX: { readonly [kind: string]: number } = { mem: 1024 ** 4, disk: 1024 ** 4 };
const OTHER_AMOUNT_MAX = 10 ** 12;

/** One invalid configuration fails the whole call. */
export function parseQuotaConfigs(
  configs: readonly quota.QuotaConfig[],
): Result<QuotaUpdate, QuotaError | RoleError> {
  const update = new Map<string, NewQuota | undefined>();
  for (const config of configs) {
    const { role } = config;
    const problem = checkRole(role);
    if (problem !== undefined) return err({ code: "ROLE_INVALID", role, problem });
    if (role.includes("/")) return err({ code: "QUOTA_ROLE_NESTED", role });
    if (update.has(role)) return err({ code: "QUOTA_ROLE_TWICE", role });
    const parsed = parseQuota(config);
    if (!parsed.ok) return parsed;
    update.set(role, parsed.value);
  }
  return ok(update);
}

/** Undefined for an empty configuration, which means no quota. */
function parseQuota({
  role,
  guarantees = {},
  limits = {},
  rimrock_lend: lends,
}: quota.QuotaConfig): Result<NewQuota | undefined, QuotaError> {
  const guaranteed = parseAmounts(role, "guarantees", guarantees);
  if (!guaranteed.ok) return guaranteed;
  const limited = parseAmounts(role, "limits", limits);
  if (!limited.ok) return limited;
  for (const [kind, guarantee] of Object.entries(guaranteed.value)) {
    if (!Object.hasOwn(limited.value, kind)) continue;
    const limit = quantityOf(limited.value, kind);
    if (guarantee > limit) {
      return err({ code: "QUOTA_GUARANTEE_ABOVE_LIMIT", role, kind, guarantee, limit });
    }
  }
  // A guarantee of 0 is dropped, but a limit of 0 is a real limit.
  const some = Object.entries(guaranteed.value).filter(([, thousandths]) => thousandths > 0);
  const isDefault = some.length === 0 && Object.keys(limited.value).length === 0;
  if (lends && some.length === 0) return err({ code: "QUOTA_NOTHING_TO_LEND", role });
  if (isDefault) return ok(undefined);
  const set = { guarantees: Object.fromEntries(some), limits: limited.value };
  return ok(lends === undefined ? set : { ...set, lends });
}

function parseAmounts(
  role: string,
  part: Part,
  amounts: Readonly<Record<string, mesos.ValueScalar>>,
): Result<Quantities, QuotaError> {
  const parsed: [string, number][] = [];
  for (const [kind, { value }] of Object.entries(amounts)) {
    const invalid = { code: "QUOTA_VALUE_INVALID", role, part, kind, value } as const;
    if (!Number.isFinite(value) || value < 0) return err(invalid);
    const most = Object.hasOwn(AMOUNT_MAX, kind) ? AMOUNT_MAX[kind] : OTHER_AMOUNT_MAX;
    if (most !== undefined && value > most) return err({ ...invalid, most });
    parsed.push([kind, Math.round(value * 1_000)]);
  }
  return ok(Object.fromEntries(parsed));
}

/** No role may exceed its new limit and all guarantees must fit. Offers can be rescinded. */
export function checkQuotaUpdate(state: MasterState, update: QuotaUpdate): QuotaError | undefined {
  for (const [role, set] of update) {
    const consumption = consumptionOf(state, role, { offers: "NOT_COUNTED" });
    for (const [kind, limit] of Object.entries(set?.limits ?? {})) {
      const consumed = quantityOf(consumption, kind);
      if (consumed <= limit) continue;
      return { code: "QUOTA_LIMIT_BELOW_CONSUMPTION", role, kind, limit, consumed };
    }
  }
  const capacity = capacityOf(state);
  for (const [kind, guaranteed] of Object.entries(guaranteedWith(state, update))) {
    const has = quantityOf(capacity, kind);
    if (guaranteed > has) {
      return { code: "QUOTA_EXCEEDS_CAPACITY", kind, guaranteed, capacity: has };
    }
  }
  return undefined;
}

/** The non-revocable resources of connected agents. */
function capacityOf({ tables }: MasterState): Quantities {
  let sum: Quantities = {};
  for (const { connection, total } of tables.agent.values()) {
    if (connection.state !== "CONNECTED") continue;
    sum = addQuantities(sum, quantitiesOf(total.filter(({ revocable }) => !revocable)));
  }
  return sum;
}

function guaranteedWith({ tables }: MasterState, update: QuotaUpdate): Quantities {
  const kept = [...tables.role.values()].filter(({ name }) => !update.has(name));
  const quotas = [...kept.map((row) => row.quota), ...update.values()];
  return quotas.reduce<Quantities>((sum, one) => addQuantities(sum, one?.guarantees ?? {}), {});
}

/** Sets the quotas and rescinds conflicting offers. */
export function setQuotas(turn: Turn, update: QuotaUpdate): void {
  for (const [name, set] of update) {
    const quota = set && { guarantees: set.guarantees, limits: set.limits };
    const isLent = set?.lends ?? turn.state.tables.role.get(name)?.lends;
    const hasGuarantee = Object.keys(quota?.guarantees ?? {}).length > 0;
    putRole(turn.state, name, { quota, lends: (isLent && hasGuarantee) || undefined });
  }
  // Limits first: rescinding for them may free all that the guarantees need.
  rescindOverLimits(turn);
  rescindForGuarantees(turn);
}

/** `infos` is the older format, with guarantees only. */
export function getQuota(state: MasterState): master.Response {
  const infos: quota.QuotaInfo[] = [];
  const configs: quota.QuotaConfig[] = [];
  for (const { name: role, quota: set, lends } of state.tables.role.values()) {
    if (set === undefined) continue;
    const guarantees = amountMessages(set.guarantees);
    const guarantee = Object.entries(guarantees).map(
      ([name, scalar]): mesos.Resource => ({ name, type: "SCALAR", scalar }),
    );
    infos.push({ role, guarantee });
    const limits = amountMessages(set.limits);
    configs.push({ role, guarantees, limits, ...(lends && { rimrock_lend: lends }) });
  }
  // Mesos omits empty lists.
  const status = infos.length === 0 ? {} : { infos, configs };
  return { type: "GET_QUOTA", get_quota: { status } };
}

function amountMessages(quantities: Quantities): Readonly<Record<string, mesos.ValueScalar>> {
  const entries = Object.entries(quantities);
  return Object.fromEntries(entries.map(([kind, amount]) => [kind, { value: amount / 1_000 }]));
}

/** The older call, in which the guarantee is also the limit. */
export function setQuota(turn: Turn, { set_quota: call }: master.Call): void {
  carryOut(turn, checkSetQuota(turn, call?.quota_request ?? {}), (update) =>
    setQuotas(turn, update),
  );
}

function checkSetQuota(turn: Turn, request: quota.QuotaRequest): Result<QuotaUpdate, CallError> {
  const { role = "", guarantee = [], force = false } = request;
  const problem = guaranteeProblem(guarantee);
  if (problem !== undefined) return err({ code: "QUOTA_REQUEST_INVALID", role, problem });
  const amounts = Object.fromEntries(
    guarantee.map(({ name, scalar }) => [name, { value: scalar?.value ?? 0 }]),
  );
  const parsed = parseQuotaConfigs([{ role, guarantees: amounts, limits: amounts }]);
  if (!parsed.ok) return parsed;
  if (turn.state.tables.role.get(role)?.quota !== undefined) {
    return err({ code: "QUOTA_ALREADY_SET", role });
  }
  const allowed = authorized(turn, { type: "UPDATE_QUOTA", roles: [role] }, parsed.value);
  if (!allowed.ok || force) return allowed;
  const unmet = checkQuotaUpdate(turn.state, parsed.value);
  if (unmet === undefined) return ok(parsed.value);
  if (unmet.code !== "QUOTA_EXCEEDS_CAPACITY") return err(unmet);
  return err({ ...unmet, code: "QUOTA_REQUEST_EXCEEDS_CAPACITY" });
}

/** Each resource must appear once, as a plain scalar. */
function guaranteeProblem(guarantee: readonly mesos.Resource[]): string | undefined {
  if (guarantee.length === 0) return "is empty; specify at least one resource";
  const parsed = parseResources(guarantee);
  if (!parsed.ok) return `is not a valid resource list: ${describeResourceError(parsed.error)}`;
  const names = new Set<string>();
  for (const resource of guarantee) {
    const { name } = resource;
    if (resource.type !== "SCALAR")
      return `includes '${name}', which is not a scalar (numeric) resource`;
    const isReserved = resource.reservation !== undefined || resource.reservations?.length;
    if (isReserved || (resource.role ?? "*") !== "*") {
      return `includes '${name}' with a reservation; remove the reservation`;
    }
    if (resource.disk !== undefined)
      return `includes '${name}' with a 'disk' field; remove that field`;
    if (resource.revocable !== undefined)
      return `includes revocable '${name}'; quotas cannot cover revocable resources`;
    if (names.has(name)) return `lists '${name}' twice; list it only once`;
    names.add(name);
  }
  return undefined;
}

export function removeQuota(turn: Turn, { remove_quota: call }: master.Call): void {
  carryOut(turn, checkRemoveQuota(turn, call?.role ?? ""), (role) =>
    setQuotas(turn, new Map([[role, undefined]])),
  );
}

function checkRemoveQuota(turn: Turn, role: string): Result<string, CallError> {
  const isSet = turn.state.tables.role.get(role)?.quota !== undefined;
  if (!isSet) return err({ code: "QUOTA_NOT_SET", role });
  return authorized(turn, { type: "UPDATE_QUOTA", roles: [role] }, role);
}

/** Sets all quotas or none; `force` skips the checks against capacity and consumption. */
export function updateQuota(turn: Turn, { update_quota: call }: master.Call): void {
  carryOut(turn, checkUpdateQuota(turn, call ?? {}), (update) => setQuotas(turn, update));
}

function checkUpdateQuota(
  turn: Turn,
  call: master.CallUpdateQuota,
): Result<QuotaUpdate, CallError> {
  const parsed = parseQuotaConfigs(call.quota_configs ?? []);
  if (!parsed.ok) return parsed;
  const roles = [...parsed.value.keys()];
  const allowed = authorized(turn, { type: "UPDATE_QUOTA", roles }, parsed.value);
  if (!allowed.ok || call.force === true) return allowed;
  const problem = checkQuotaUpdate(turn.state, parsed.value);
  return problem === undefined ? parsed : err(problem);
}
