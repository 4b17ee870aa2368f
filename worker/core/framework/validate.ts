/**
 * Validates SUBSCRIBE and UPDATE_FRAMEWORK (framework/subscribe.ts). An error is one sentence,
 * sent as an ERROR event or as the reply to the update.
 */

import { builtInOfPrincipal } from "../../api/built-ins.ts";
import { Holdings } from "../../api/totals.ts";
import { checkIdentifier } from "../../protocol/identifiers.ts";
import { ROLES_PER_FRAMEWORK } from "../../protocol/limits.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { checkRole } from "../../resources/roles.ts";
import {
  capabilitiesOf,
  constraintsText,
  type FrameworkRequest,
  frameworkFacts,
  frameworkInfo,
  idOf,
  parseOfferFilters,
  rolesOf,
} from "../facts/framework.ts";
import { checkConstraints, describeConstraintsError } from "../facts/offer-constraints.ts";
import { FAILOVER_TIMEOUT_MAX_MS } from "../state/constants.ts";
import type { FrameworkRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { usageOfFramework } from "../state/usage.ts";

export function validateSubscribe(
  state: MasterState,
  subscribe: scheduler.CallSubscribe,
  known: FrameworkRow | undefined,
): string | undefined {
  return (
    validateRequest(state, subscribe, known) ??
    (known === undefined ? undefined : validatePrincipal(subscribe.framework_info, known))
  );
}

/** Also refuses the changes that SUBSCRIBE silently ignores. */
export function validateUpdate(
  state: MasterState,
  update: scheduler.CallUpdateFramework,
  known: FrameworkRow,
): string | undefined {
  return validateRequest(state, update, known) ?? validateFixed(update.framework_info, known);
}

function validateRequest(
  state: MasterState,
  request: FrameworkRequest,
  known: FrameworkRow | undefined,
): string | undefined {
  const info = request.framework_info;
  return (
    validateId(info) ??
    validateRoles(info) ??
    validateTimeout(info) ??
    validateFilters(info) ??
    validateSuppressed(request) ??
    validateConstraints(request) ??
    validateRoom(state, request, known)
  );
}

function validateId(info: mesos.FrameworkInfo): string | undefined {
  const id = idOf(info);
  if (id === undefined) return undefined;
  const problem = checkIdentifier(id);
  return problem === undefined ? undefined : `framework_info.id '${id}' ${problem}`;
}

function validateRoles(info: mesos.FrameworkInfo): string | undefined {
  const multiRole = capabilitiesOf(info).includes("MULTI_ROLE");
  if (multiRole && info.role !== undefined) {
    return "framework_info.role must not be set by a framework with the MULTI_ROLE capability; use roles";
  }
  if (!multiRole && (info.roles ?? []).length > 0) {
    return "framework_info.roles needs the MULTI_ROLE capability; add it or use role";
  }
  const roles = rolesOf(info);
  if (roles.length > ROLES_PER_FRAMEWORK) {
    return `framework_info.roles has ${roles.length} roles; at most ${ROLES_PER_FRAMEWORK} are accepted`;
  }
  const seen = new Set<string>();
  const repeated = roles.find((role) => seen.size === seen.add(role).size);
  if (repeated !== undefined) return `framework_info.roles lists '${repeated}' twice`;
  for (const role of roles) {
    const problem = checkRole(role);
    if (problem !== undefined) return `Role '${role}' is invalid: ${problem}`;
  }
  return undefined;
}

function validateTimeout(info: mesos.FrameworkInfo): string | undefined {
  const seconds = info.failover_timeout ?? 0;
  if (Math.abs(seconds) * 1_000 < FAILOVER_TIMEOUT_MAX_MS) return undefined;
  return `framework_info.failover_timeout ${seconds} is out of range: at most 2^63 ns (about 292 years)`;
}

function validateFilters(info: mesos.FrameworkInfo): string | undefined {
  const parsed = parseOfferFilters(info);
  if (parsed.ok) return undefined;
  const { role, code, name, value } = parsed.error;
  const filter = `framework_info.offer_filters of role '${role}'`;
  if (code === "SET_EMPTY") {
    return (
      `${filter}: an entry of min_allocatable_resources has no quantities; add one, or remove ` +
      "the entry"
    );
  }
  return `${filter}: the quantity of '${name}' is ${value}; it must be 0 or more`;
}

function validateSuppressed(request: FrameworkRequest): string | undefined {
  const roles = new Set(rolesOf(request.framework_info));
  const unsubscribed = (request.suppressed_roles ?? []).find((role) => !roles.has(role));
  if (unsubscribed === undefined) return undefined;
  return `suppressed_roles names '${unsubscribed}', which is not among the framework's roles`;
}

function validateConstraints(request: FrameworkRequest): string | undefined {
  const constraints = request.offer_constraints;
  if (constraints === undefined) return undefined;
  const roles = new Set(rolesOf(request.framework_info));
  const named = Object.keys(constraints.role_constraints ?? {});
  const unsubscribed = named.find((role) => !roles.has(role));
  if (unsubscribed !== undefined) {
    return `offer_constraints.role_constraints names '${unsubscribed}', which is not among the framework's roles`;
  }
  const error = checkConstraints(constraints, constraintsText(constraints) ?? "");
  return error && describeConstraintsError(error);
}

/** The built-in frameworks must always subscribe. Their roles have totals of their own. */
function validateRoom(
  { index }: MasterState,
  request: FrameworkRequest,
  known: FrameworkRow | undefined,
): string | undefined {
  const { principal } = request.framework_info;
  if (builtInOfPrincipal(principal)) return undefined;
  const growth = new Holdings();
  growth.add(principal, usageOfFramework(frameworkFacts(request.framework_info, request)), 1);
  if (known) growth.add(principal, usageOfFramework(known), -1);
  return index.usage.holdings.refusalOf(growth);
}

function validatePrincipal(info: mesos.FrameworkInfo, known: FrameworkRow): string | undefined {
  if (info.principal === known.principal) return undefined;
  return changed("principal", known.principal ?? "", info.principal ?? "");
}

/** Launched tasks and stored state depend on these. */
function validateFixed(info: mesos.FrameworkInfo, known: FrameworkRow): string | undefined {
  const before = frameworkInfo(known);
  if (info.user !== before.user) return changed("user", before.user, info.user);
  const [was, is] = [before.checkpoint ?? false, info.checkpoint ?? false];
  if (was !== is) return changed("checkpoint", String(was), String(is));
  return validatePrincipal(info, known);
}

function changed(field: string, from: string, to: string): string {
  return (
    `Changing framework_info.${field} from '${from}' to '${to}' is not allowed; ` +
    "subscribe as a new framework"
  );
}
