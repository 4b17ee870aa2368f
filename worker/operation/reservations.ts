/**
 * Operations on dynamic reservations.
 *
 * Mesos' rules: RESERVE pushes one dynamic reservation, for the offer's role and the framework's
 * principal; UNRESERVE pops one. CREATE turns reserved disk into a persistent volume whose id is
 * unique for its agent and role; DESTROY reverses that once no task uses the volume. Later
 * operations of the same ACCEPT may use these results, but not those of GROW_VOLUME and
 * SHRINK_VOLUME.
 */
import { equals, normalize, reservedRole } from "../resources/algebra.ts";
import { isDynamicallyReserved, withoutLastReservation } from "../resources/conversion.ts";
import type { Resource, Resources } from "../resources/resource.ts";
import { err, ok } from "../std/result.ts";
import {
  checkPrincipal,
  type OperationFacts,
  type OperationModule,
  readNamed,
} from "./operation.ts";
import type { OperationError } from "./operation-error.ts";

/**
 * RESERVE: resources get one more reservation. Source: Mesos
 * validation.cpp.
 */
export const reserve: OperationModule = {
  usableAtOnce: true,
  named: ({ reserve: part }) => part && [...(part.resources ?? []), ...(part.source ?? [])],
  convert: ({ reserve: part }, facts) => {
    const resources = readNamed(part?.resources, facts);
    if (!resources.ok) return resources;
    for (const resource of resources.value) {
      const error = checkReservation(resource, facts);
      if (error !== undefined) return err(error);
    }
    const converted = resources.value;
    if ((part?.source ?? []).length === 0) {
      return ok({ consumed: withoutLastReservation(converted), converted });
    }
    if (facts.framework !== undefined) return err({ code: "SOURCE_NOT_FOR_FRAMEWORKS" });
    const source = readNamed(part?.source, facts);
    if (!source.ok) return source;
    if (!equals(unreservedAll(source.value), unreservedAll(converted))) {
      return err({ code: "SOURCE_DIFFERS" });
    }
    return ok({ consumed: source.value, converted });
  },
};

function unreservedAll(resources: Resources): Resources {
  return normalize(resources.map((resource) => ({ ...resource, reservations: [] })));
}

function checkReservation(resource: Resource, facts: OperationFacts): OperationError | undefined {
  if (!isDynamicallyReserved(resource)) return { code: "NOT_DYNAMICALLY_RESERVED", resource };
  const id = resource.disk?.persistence?.id;
  if (id !== undefined) return { code: "IS_VOLUME", id };
  const role = reservedRole(resource) ?? "";
  const isRefined = resource.reservations.length > 1;
  return (
    checkFramework(role, isRefined, facts) ??
    checkPrincipal(resource.reservations.at(-1)?.principal, facts) ??
    checkAgent(role, isRefined, facts)
  );
}

function checkFramework(
  reserved: string,
  isRefined: boolean,
  { framework }: OperationFacts,
): OperationError | undefined {
  if (framework === undefined) return undefined;
  const { role, roles, capabilities } = framework;
  if (reserved !== role) return { code: "RESERVED_TO_OTHER_ROLE", reserved, role };
  if (!roles.includes(role)) return { code: "ROLE_NOT_SUBSCRIBED", role };
  const capability = "RESERVATION_REFINEMENT";
  if (isRefined && !capabilities.includes(capability)) {
    return { code: "FRAMEWORK_LACKS", capability };
  }
  return undefined;
}

function checkAgent(
  role: string,
  isRefined: boolean,
  { agentCapabilities: has }: OperationFacts,
): OperationError | undefined {
  if (role.includes("/") && !has.includes("HIERARCHICAL_ROLE")) {
    return { code: "AGENT_LACKS", capability: "HIERARCHICAL_ROLE" };
  }
  if (isRefined && !has.includes("RESERVATION_REFINEMENT")) {
    return { code: "AGENT_LACKS", capability: "RESERVATION_REFINEMENT" };
  }
  return undefined;
}

/** UNRESERVE removes the last reservation. The authorizer decides who may do so. */
export const unreserve: OperationModule = {
  usableAtOnce: true,
  named: ({ unreserve: part }) => part && (part.resources ?? []),
  convert: ({ unreserve: part }, facts) => {
    const resources = readNamed(part?.resources, facts);
    if (!resources.ok) return resources;
    for (const resource of resources.value) {
      if (!isDynamicallyReserved(resource)) {
        return err({ code: "NOT_DYNAMICALLY_RESERVED", resource });
      }
      const id = resource.disk?.persistence?.id;
      if (id !== undefined) return err({ code: "IS_VOLUME", id });
    }
    const consumed = resources.value;
    return ok({ consumed, converted: withoutLastReservation(consumed) });
  },
};
