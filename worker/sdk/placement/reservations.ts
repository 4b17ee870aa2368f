/**
 * An instance's reservations and volumes. Both carry its key, so they can be found in any offer.
 * Reads and writes both forms of a reservation: a role, or a stack.
 */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { INSTANCE_LABEL } from "../../resources/conversion.ts";
import { ANY_ROLE } from "../../resources/roles.ts";

export interface Holder {
  readonly key: string;
  readonly role: string;
  readonly principal: string | undefined;
  /** Its volumes take the sizes in its needs, and what it no longer needs is unreserved. */
  readonly resizes?: boolean | undefined;
  readonly volumeIds?: readonly string[] | undefined;
}

export function persistenceId(key: string, containerPath: string): string {
  return `${key}#${containerPath}`;
}

export function reservedRoleOf(resource: mesos.Resource): string {
  return resource.reservations?.at(-1)?.role ?? resource.role ?? ANY_ROLE;
}

/** The key of the instance that a resource is reserved for, by whichever framework. */
export function labelOf(resource: mesos.Resource): string | undefined {
  return lastReservation(resource)?.labels?.labels?.find(({ key }) => key === INSTANCE_LABEL)
    ?.value;
}

/** The key of the instance that holds the resource, if `principal` made it so. */
export function keyOf(resource: mesos.Resource, principal: string | undefined): string | undefined {
  const volume = resource.disk?.persistence;
  if ((volume ?? lastReservation(resource))?.principal !== principal) return undefined;
  return labelOf(resource) ?? volume?.id.match(/^([^#]+)#/)?.[1];
}

/** Returns the resource itself if it cannot be reserved any further. */
export function reservedFor(resource: mesos.Resource, holder: Holder): mesos.Resource {
  const { key, role, principal } = holder;
  if (reservedRoleOf(resource) === role) return resource;
  const reservation = { principal, labels: { labels: [{ key: INSTANCE_LABEL, value: key }] } };
  if (resource.role === ANY_ROLE) return { ...resource, role, reservation };
  if (resource.role !== undefined) return resource;
  const last = { type: "DYNAMIC", role, ...reservation } as const;
  return { ...resource, reservations: [...(resource.reservations ?? []), last] };
}

/** Undoes `reservedFor`. */
export function unreserved({ reservation: _, ...resource }: mesos.Resource): mesos.Resource {
  return resource.reservations?.length
    ? { ...resource, reservations: resource.reservations.slice(0, -1) }
    : { ...resource, role: ANY_ROLE };
}

export function asVolume(disk: mesos.Resource, path: string, holder: Holder): mesos.Resource {
  const persistence = { id: persistenceId(holder.key, path), principal: holder.principal };
  const volume = { mode: "RW", container_path: path } as const;
  return { ...disk, disk: { ...disk.disk, persistence, volume } };
}

/** DESTROY and UNRESERVE for what an instance holds. */
export function releaseOperations(held: readonly mesos.Resource[]): mesos.OfferOperation[] {
  const volumes = held.filter(({ disk }) => disk?.persistence !== undefined);
  const resources = held
    .filter((resource) => labelOf(resource) !== undefined)
    .map(({ disk, ...rest }) => (disk?.source ? { ...rest, disk: { source: disk.source } } : rest));
  const operations: mesos.OfferOperation[] = [];
  if (volumes.length > 0) operations.push({ type: "DESTROY", destroy: { volumes } });
  if (resources.length > 0) operations.push({ type: "UNRESERVE", unreserve: { resources } });
  return operations;
}

function lastReservation(resource: mesos.Resource): mesos.ResourceReservationInfo | undefined {
  return resource.reservations?.at(-1) ?? resource.reservation;
}
