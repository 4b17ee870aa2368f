/** Conversions for reservations and persistent volumes. They change metadata, never amounts. */
import { assert } from "../std/assert.ts";
import { normalize } from "./algebra.ts";
import type { Resource, Resources } from "./resource.ts";

/** An operation's input and output: in normal form, with equal amounts per name. */
export interface Conversion {
  readonly consumed: Resources;
  readonly converted: Resources;
}

/** Reserved by an operation, not by the agent's configuration: only this can be unreserved. */
export function isDynamicallyReserved(resource: Resource): boolean {
  return resource.reservations.at(-1)?.type === "DYNAMIC";
}

/** Labels a reservation with the key of the only instance that may use it. */
export const INSTANCE_LABEL = "rimrock_instance";

export function isReservedForInstance({ reservations }: Resource): boolean {
  return reservations.at(-1)?.labels?.labels?.some(({ key }) => key === INSTANCE_LABEL) === true;
}

export function isPersistentVolume(resource: Resource): boolean {
  return resource.disk?.persistence !== undefined;
}

/** Removes the most refined reservation. Asserts that there is one. */
export function withoutLastReservation(resources: Resources): Resources {
  return normalize(
    resources.map((resource) => {
      assert(resource.reservations.length > 0, `${resource.name} is reserved`);
      return { ...resource, reservations: resource.reservations.slice(0, -1) };
    }),
  );
}

/** Removes dynamic reservations and volumes, leaving the agent's configured resources. */
export function asConfigured(resources: Resources): Resources {
  return normalize(
    resources.map((resource) => {
      const { reservations } = resource;
      return {
        ...withoutVolume(resource),
        reservations: reservations.filter(({ type }) => type === "STATIC"),
      };
    }),
  );
}

/** The plain disk under a volume; `source` is kept. */
export function withoutVolume(resource: Resource): Resource {
  const { disk, shared: _, ...facts } = resource;
  if (disk?.persistence === undefined) return resource;
  return disk.source === undefined ? facts : { ...facts, disk: { source: disk.source } };
}

export function withoutVolumes(resources: Resources): Resources {
  return normalize(resources.map(withoutVolume));
}
