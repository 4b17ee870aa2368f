/** The errors of resource messages, with their messages. */
import { describeError, type ErrorOf } from "../std/error-table.ts";

/** `index`: the message's position in its list. `name`: as received, possibly empty. */
export type ResourceError = { readonly index: number; readonly name: string } & ResourceFault;

export type ResourceFault = ErrorOf<typeof resourceFaults>;

/** A clause that can follow its owner: "Task's resource 'cpus' is ...". */
export function describeResourceError(error: ResourceError): string {
  const name = error.name === "" ? "" : ` '${error.name}'`;
  return `resource${name} (number ${error.index + 1} of the list) ${describeFault(error)}`;
}

/** The predicate of a sentence about the faulty resource or attribute. */
export function describeFault(fault: ResourceFault): string {
  return describeError(resourceFaults, fault);
}

const resourceFaults = {
  NAME_EMPTY: "has no name; set 'name'",
  /** "__proto__" would break objects keyed by resource name. */
  NAME_REFUSED: "has a name that is not allowed; choose another one",
  /** TEXT is a type of attributes only. */
  TYPE_NOT_FOR_RESOURCES: (e: { type: string }) => `has type ${e.type}; use SCALAR, RANGES or SET`,
  VALUE_MISSING: (e: { type: string; field: string }) =>
    `has type ${e.type} but no value; set '${e.field}'`,
  VALUE_OF_OTHER_TYPE: (e: { type: string; field: string }) =>
    `has type ${e.type}, so '${e.field}' must not be set`,
  SCALAR_NOT_FINITE: (e: { value: number }) => `has the value ${e.value}; give a finite number`,
  SCALAR_SUBNORMAL: (e: { value: number }) =>
    `has the value ${e.value}, which rounds to 0; give 0 or at least 0.001`,
  SCALAR_ROUNDS_TO_ZERO: (e: { value: number }) =>
    `has the value ${e.value}, which rounds to 0; give 0 or at least 0.001`,
  SCALAR_NEGATIVE: (e: { value: number }) => `has the value ${e.value}; it must not be negative`,
  SCALAR_TOO_LARGE: (e: { value: number; limit: number }) =>
    `has the value ${e.value}; the maximum is ${e.limit}`,
  GPUS_NOT_WHOLE: (e: { value: number }) => `has the value ${e.value}; GPUs must be a whole number`,
  RANGE_BACKWARDS: (e: { begin: bigint; end: bigint }) =>
    `has the range [${e.begin}-${e.end}]; 'begin' must not be above 'end'`,
  RANGE_BOUND_TOO_LARGE: (e: { bound: bigint; limit: number }) =>
    `has a range with the bound ${e.bound}; the maximum is ${e.limit}`,
  RANGES_OVERLAP: (e: { bound: number }) =>
    `has ranges that overlap at ${e.bound}; list each value only once`,
  ITEM_REPEATED: (e: { item: string }) =>
    `has the item '${e.item}' twice; list each item only once`,
  ROLE_INVALID: (e: { role: string; problem: string }) =>
    `is reserved to the role '${e.role}', which ${e.problem}`,
  RESERVED_TO_ANY_ROLE: "is reserved for '*', which means unreserved; specify a named role",
  RESERVATION_FORMATS_DISAGREE:
    "sets both 'reservations' and 'role' or 'reservation'; use only 'reservations'",
  RESERVATION_FIELD_NOT_ALLOWED: (e: { field: "type" | "role" }) =>
    `has 'reservation.${e.field}'; set it in 'reservations' or leave it out`,
  RESERVATION_FIELD_MISSING: (e: { field: "type" | "role" }) =>
    `has a reservation without '${e.field}'; set it in every one of 'reservations'`,
  STATIC_RESERVATION_NOT_FIRST: (e: { role: string }) =>
    `has a static reservation for '${e.role}' on top of another reservation; only the first ` +
    "may be STATIC",
  RESERVATION_NOT_REFINED: (e: { role: string; formerRole: string }) =>
    `has a reservation for '${e.role}' on top of one for '${e.formerRole}'; each role must ` +
    `be a subrole of the previous one, like '${e.formerRole}/...'`,
  DYNAMIC_RESERVATION_REVOCABLE: "is revocable, so it must not be reserved dynamically",
  DISK_INFO_MISPLACED: "has 'disk', which only a SCALAR resource named 'disk' may have",
  DISK_INFO_EMPTY: "has an empty 'disk'; leave it out, or set 'persistence' or 'source'",
  DISK_SOURCE_INVALID: (e: { type: string; field?: string }) =>
    e.field === undefined
      ? `has a disk source of type ${e.type}; use PATH, MOUNT, BLOCK or RAW`
      : `has a disk source of type ${e.type}, so 'source.${e.field}' must not be set`,
  VOLUME_WITHOUT_PERSISTENCE: "has 'disk.volume' without 'disk.persistence'; set both or none",
  PERSISTENCE_WITHOUT_VOLUME:
    "has 'disk.persistence' without 'disk.volume'; set 'disk.volume' to say where it is mounted",
  PERSISTENCE_WITHOUT_RESERVATION:
    "is a persistent volume without a reservation; reserve the disk first",
  PERSISTENCE_REVOCABLE: "is a persistent volume, so it must not be revocable",
  PERSISTENCE_ID_INVALID: (e: { id: string; problem: string }) =>
    `has the persistence id '${e.id}', which ${e.problem}`,
  VOLUME_FIELD_NOT_ALLOWED: (e: { field: "host_path" | "image" | "source" }) =>
    `is a persistent volume, so 'disk.volume.${e.field}' must not be set`,
  SHARED_NOT_PERSISTENT: "is shared, which only a persistent volume may be",
};
