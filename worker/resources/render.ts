/** Renders resource messages in either reservation format. */
import type * as mesos from "../protocol/v1/mesos.ts";
import { assert, unreachable } from "../std/assert.ts";
import type { Reservation, Resource, Resources } from "./resource.ts";
import { ANY_ROLE } from "./roles.ts";

export interface RenderOptions {
  /** If absent, `allocation_info` is omitted. */
  readonly allocationRole?: string;
  /** True: `reservations`. False: `role` and `reservation`; apply `withoutRefinements` first. */
  readonly refinedReservations: boolean;
}

export function renderResources(resources: Resources, options: RenderOptions): mesos.Resource[] {
  const { allocationRole, refinedReservations } = options;
  return resources.map((resource) => ({
    name: resource.name,
    ...renderValue(resource),
    ...(refinedReservations ? renderStack(resource) : renderOld(resource)),
    ...(allocationRole !== undefined && { allocation_info: { role: allocationRole } }),
    ...renderFacts(resource),
  }));
}

/** Renders both reservation formats where possible, as the state documents do. */
export function renderForDocuments(resources: Resources): mesos.Resource[] {
  return resources.map((resource) => ({
    name: resource.name,
    ...renderValue(resource),
    ...(resource.reservations.length < 2 && renderOld(resource)),
    ...renderStack(resource),
    ...renderFacts(resource),
  }));
}

function renderFacts(resource: Resource): Partial<mesos.Resource> {
  const { disk, revocable, shared, providerId } = resource;
  return {
    ...(disk !== undefined && { disk }),
    ...(revocable && { revocable: {} }),
    ...(shared && { shared: {} }),
    ...(providerId !== undefined && { provider_id: { value: providerId } }),
  };
}

function renderValue(
  resource: Resource,
): Pick<mesos.Resource, "type" | "scalar" | "ranges" | "set"> {
  switch (resource.kind) {
    case "SCALAR":
      return { type: "SCALAR", scalar: { value: resource.thousandths / 1_000 } };
    case "RANGES": {
      const range = resource.ranges.map(([begin, end]) => ({
        begin: BigInt(begin),
        end: BigInt(end),
      }));
      return { type: "RANGES", ranges: { range } };
    }
    case "SET":
      return { type: "SET", set: { item: resource.items } };
    default:
      return unreachable(resource);
  }
}

function renderStack({ reservations }: Resource): Pick<mesos.Resource, "reservations"> {
  if (reservations.length === 0) return {};
  return {
    reservations: reservations.map(({ type, role, ...facts }) => ({ type, role, ...facts })),
  };
}

function renderOld(resource: Resource): Pick<mesos.Resource, "role" | "reservation"> {
  const [reservation, refinement] = resource.reservations;
  assert(refinement === undefined, `${resource.name} is reserved at most once`);
  if (reservation === undefined) return { role: ANY_ROLE };
  const { type, role, ...facts }: Reservation = reservation;
  return type === "STATIC" ? { role } : { role, reservation: facts };
}
