/** Conversions between FrameworkInfo and a framework's row. */
import { builtInPrincipal } from "../../protocol/access/built-in-principal.ts";
import { JOBS_FRAMEWORK } from "../../protocol/jobs/framework.ts";
import { RUNS_FRAMEWORK } from "../../protocol/runs/run-tasks.ts";
import { SERVICES_FRAMEWORK } from "../../protocol/services/framework.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { SMALLEST_NORMAL } from "../../resources/parse.ts";
import type { Quantities } from "../../resources/resource.ts";
import { err, ok, type Result } from "../../std/result.ts";
import type { AnyFramework, FrameworkRow, OfferMinimum } from "../state/rows.ts";
import { decodeStored } from "../state/stored.ts";

const decoded = new WeakMap<object, mesos.FrameworkInfo>();

/** The framework's FrameworkInfo, id included. Decoded once per row. */
export function frameworkInfo(row: AnyFramework): mesos.FrameworkInfo {
  let info = decoded.get(row);
  if (info === undefined) {
    info = decodeStored("mesos.v1.FrameworkInfo", row.info);
    decoded.set(row, info);
  }
  return info;
}

/** An empty id counts as absent, as in Mesos. */
export function idOf({ id }: mesos.FrameworkInfo): string | undefined {
  return id?.value === "" ? undefined : id?.value;
}

/** Unknown capabilities are kept, as UNKNOWN. */
export function capabilitiesOf(info: mesos.FrameworkInfo): mesos.FrameworkInfoCapabilityType[] {
  return (info.capabilities ?? []).map(({ type }) => type ?? "UNKNOWN");
}

/** The roles a framework subscribes to: `roles` with MULTI_ROLE, else the one `role`. */
export function rolesOf(info: mesos.FrameworkInfo): readonly string[] {
  return capabilitiesOf(info).includes("MULTI_ROLE") ? (info.roles ?? []) : [info.role ?? "*"];
}

/** The stored form of offer constraints; undefined if they name no role. */
export function constraintsText(
  constraints: scheduler.OfferConstraints | undefined,
): string | undefined {
  if (Object.keys(constraints?.role_constraints ?? {}).length === 0) return undefined;
  return constraints && encodeJson("mesos.v1.scheduler.OfferConstraints", constraints);
}

/** Empty for a removed framework, whose constraints are not kept. */
export function offerConstraintsOf(row: AnyFramework): scheduler.OfferConstraints {
  const text = "offerConstraints" in row ? row.offerConstraints : undefined;
  return text === undefined ? {} : decodeStored("mesos.v1.scheduler.OfferConstraints", text);
}

export function hasCapability(
  framework: FrameworkRow,
  capability: mesos.FrameworkInfoCapabilityType,
): boolean {
  return framework.capabilities.includes(capability);
}

type FrameworkFacts = Omit<
  FrameworkRow,
  "seq" | "id" | "registeredMs" | "reregisteredMs" | "connection"
>;

export function frameworkFacts(
  info: mesos.FrameworkInfo,
  request: Omit<FrameworkRequest, "framework_info">,
): FrameworkFacts {
  // A FrameworkInfo from an agent has not been validated; ignore invalid filters.
  const minimums = parseOfferFilters(info);
  return {
    info: encodeJson("mesos.v1.FrameworkInfo", info),
    roles: rolesOf(info),
    suppressedRoles: [...new Set(request.suppressed_roles)],
    capabilities: capabilitiesOf(info),
    principal: info.principal,
    failoverTimeoutMs: Math.max(0, (info.failover_timeout ?? 0) * 1_000),
    offerConstraints: constraintsText(request.offer_constraints),
    offerMinimums: minimums.ok && minimums.value.length > 0 ? minimums.value : undefined,
  };
}

export interface OfferFilterError {
  readonly role: string;
  readonly code: "SET_EMPTY" | "QUANTITY_INVALID";
  /** The invalid quantity. */
  readonly name?: string;
  readonly value?: number;
}

/** A filter may name a role that the framework has not subscribed to yet. */
export function parseOfferFilters(
  info: mesos.FrameworkInfo,
): Result<readonly OfferMinimum[], OfferFilterError> {
  const minimums: OfferMinimum[] = [];
  for (const [role, filters] of Object.entries(info.offer_filters ?? {})) {
    const anyOf: Quantities[] = [];
    for (const { quantities = {} } of filters.min_allocatable_resources?.quantities ?? []) {
      const entries = Object.entries(quantities);
      if (entries.length === 0) return err({ role, code: "SET_EMPTY" });
      const wrong = entries.find(([, { value }]) => !isQuantity(value));
      if (wrong !== undefined) {
        const [name, { value }] = wrong;
        return err({ role, code: "QUANTITY_INVALID", name, value });
      }
      anyOf.push(
        Object.fromEntries(entries.map(([name, { value }]) => [name, thousandths(value)])),
      );
    }
    minimums.push({ role, anyOf });
  }
  return ok(minimums);
}

/** Finite, not negative, not subnormal. */
function isQuantity(value: number): boolean {
  return Number.isFinite(value) && (value === 0 || value >= SMALLEST_NORMAL);
}

/** The cap is still more than any cluster has. */
function thousandths(value: number): number {
  return Math.min(Math.round(value * 1_000), Number.MAX_SAFE_INTEGER);
}

/** Both calls describe a framework and the offers that it wants. */
export type FrameworkRequest = scheduler.CallSubscribe | scheduler.CallUpdateFramework;

/** Whether it gets inverse offers before a drain or a preemption kills its tasks. */
export function wantsNotice(framework: FrameworkRow | undefined): boolean {
  return framework?.wantsNotice === true || runsServices(framework);
}

export function runsServices(framework: FrameworkRow | undefined): boolean {
  return framework?.principal === builtInPrincipal(SERVICES_FRAMEWORK);
}

export function runsBatchWork(framework: FrameworkRow | undefined): boolean {
  return [JOBS_FRAMEWORK, RUNS_FRAMEWORK].some(
    (it) => framework?.principal === builtInPrincipal(it),
  );
}
