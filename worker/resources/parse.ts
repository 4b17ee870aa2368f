/**
 * Parses resource messages and applies all checks below, so later code need
 * not. Ignores `allocation_info`; see `allocationRoles`.
 *
 * Mesos' rules: Scalars are finite, not negative, and counted in thousandths; a positive value must
 * not round to zero, and `gpus` are whole. Ranges do not overlap and sets do not repeat items. Each
 * reservation names a role below the previous one's, and only the first may be static. A persistent
 * volume is reserved, non-revocable disk without a `host_path`; nothing else may be shared.
 *
 * One task's resources have one allocation role, distinct volume ids, and no name that is both
 * revocable and not.
 */
import { checkIdentifier } from "../protocol/identifiers.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import { unreachable } from "../std/assert.ts";
import { err, ok, type Result } from "../std/result.ts";
import { normalize } from "./algebra.ts";
import { compareText } from "./compare.ts";
import { normalizeRanges, type Ranges } from "./ranges.ts";
import type { Reservation, Resource, Resources, ResourceValue } from "./resource.ts";
import type { ResourceError, ResourceFault } from "./resource-error.ts";
import { ANY_ROLE, checkRole, isStrictlyBelow } from "./roles.ts";

export { describeResourceError, type ResourceError } from "./resource-error.ts";

/** Stops at the first fault. Empty amounts are valid, and are dropped. */
export function parseResources(
  messages: readonly mesos.Resource[] | undefined,
): Result<Resources, ResourceError> {
  const entries: Resource[] = [];
  for (const [index, message] of (messages ?? []).entries()) {
    const entry = parseResource(message);
    if (!entry.ok) return err({ index, name: message.name, ...entry.error });
    entries.push(entry.value);
  }
  const resources = normalize(entries);
  const excess = resources.find(exceedsLimit);
  if (excess?.kind !== "SCALAR") return ok(resources);
  const { name, thousandths } = excess;
  const index = entries.findLastIndex((entry) => entry.name === name);
  const value = thousandths / 1_000;
  return err({ index, name, code: "SCALAR_TOO_LARGE", value, limit: SCALAR_LIMIT });
}

/** The allocation roles that the messages name; a task may use only one. */
export function allocationRoles(
  messages: readonly mesos.Resource[] | undefined,
): ReadonlySet<string> {
  const roles = (messages ?? []).map((message) => message.allocation_info?.role);
  return new Set(roles.filter((role) => role !== undefined));
}

function parseResource(message: mesos.Resource): Result<Resource, ResourceFault> {
  if (message.name === "") return err({ code: "NAME_EMPTY" });
  if (message.name === "__proto__") return err({ code: "NAME_REFUSED" });
  const value = parseValue(message);
  if (!value.ok) return value;
  const reservations = parseReservations(message);
  if (!reservations.ok) return reservations;
  const disk = parseDisk(message, reservations.value);
  if (!disk.ok) return disk;
  const dynamic = reservations.value.some(({ type }) => type === "DYNAMIC");
  if (dynamic && message.revocable !== undefined) {
    return err({ code: "DYNAMIC_RESERVATION_REVOCABLE" });
  }
  if (message.shared !== undefined && disk.value?.persistence === undefined) {
    return err({ code: "SHARED_NOT_PERSISTENT" });
  }
  return ok({
    name: message.name,
    reservations: reservations.value,
    ...(disk.value !== undefined && { disk: disk.value }),
    ...(message.revocable !== undefined && { revocable: true }),
    ...(message.shared !== undefined && { shared: true }),
    ...(message.provider_id !== undefined && { providerId: message.provider_id.value }),
    ...value.value,
  });
}

const VALUE_FIELDS = ["scalar", "ranges", "set"] as const;

function parseValue(message: mesos.Resource): Result<ResourceValue, ResourceFault> {
  const { type } = message;
  if (type === "TEXT") return err({ code: "TYPE_NOT_FOR_RESOURCES", type });
  const own = type === "SCALAR" ? "scalar" : type === "RANGES" ? "ranges" : "set";
  const strange = VALUE_FIELDS.find((field) => field !== own && message[field] !== undefined);
  if (strange !== undefined) return err({ code: "VALUE_OF_OTHER_TYPE", type, field: strange });
  switch (type) {
    case "SCALAR": {
      if (message.scalar === undefined) return err({ code: "VALUE_MISSING", type, field: own });
      const thousandths = parseScalar(message.name, message.scalar.value);
      return thousandths.ok ? ok({ kind: type, thousandths: thousandths.value }) : thousandths;
    }
    case "RANGES": {
      if (message.ranges === undefined) return err({ code: "VALUE_MISSING", type, field: own });
      const ranges = parseRanges(message.ranges.range ?? []);
      return ranges.ok ? ok({ kind: type, ranges: ranges.value }) : ranges;
    }
    case "SET": {
      if (message.set === undefined) return err({ code: "VALUE_MISSING", type, field: own });
      const items = parseItems(message.set.item ?? []);
      return items.ok ? ok({ kind: type, items: items.value }) : items;
    }
    default:
      return unreachable(type);
  }
}

/** Several messages within the limit may add up to more than it. */
function exceedsLimit(resource: Resource): boolean {
  return resource.kind === "SCALAR" && resource.thousandths > SCALAR_LIMIT * 1_000;
}

/** An exabyte in MB, Mesos' quota limit. Sums of thousands are still exact in thousandths. */
export const SCALAR_LIMIT = 1024 ** 4;

export const SMALLEST_NORMAL = 2 ** -1022;

/** Thousandths, rounded half away from 0 as Mesos rounds. */
export function parseScalar(name: string, value: number): Result<number, ResourceFault> {
  if (!Number.isFinite(value)) return err({ code: "SCALAR_NOT_FINITE", value });
  if (value === 0) return ok(0);
  if (Math.abs(value) < SMALLEST_NORMAL) return err({ code: "SCALAR_SUBNORMAL", value });
  if (value < 0) return err({ code: "SCALAR_NEGATIVE", value });
  if (value > SCALAR_LIMIT) return err({ code: "SCALAR_TOO_LARGE", value, limit: SCALAR_LIMIT });
  const thousandths = Math.round(value * 1_000);
  if (thousandths === 0) return err({ code: "SCALAR_ROUNDS_TO_ZERO", value });
  if (name === "gpus" && thousandths % 1_000 !== 0) return err({ code: "GPUS_NOT_WHOLE", value });
  return ok(thousandths);
}

/** Returns normal form. Overlaps are refused as likely mistakes. */
export function parseRanges(messages: readonly mesos.ValueRange[]): Result<Ranges, ResourceFault> {
  const limit = Number.MAX_SAFE_INTEGER;
  for (const { begin, end } of messages) {
    if (begin > end) return err({ code: "RANGE_BACKWARDS", begin, end });
    if (end > BigInt(limit)) return err({ code: "RANGE_BOUND_TOO_LARGE", bound: end, limit });
  }
  const ranges = messages
    .map(({ begin, end }) => [Number(begin), Number(end)] as const)
    .sort((a, b) => a[0] - b[0]);
  let last = -1;
  for (const [begin, end] of ranges) {
    if (begin <= last) return err({ code: "RANGES_OVERLAP", bound: begin });
    last = end;
  }
  return ok(normalizeRanges(ranges));
}

/** Keeps the order. */
export function parseItems(items: readonly string[]): Result<readonly string[], ResourceFault> {
  const seen = new Set<string>();
  for (const item of items) {
    if (seen.has(item)) return err({ code: "ITEM_REPEATED", item });
    seen.add(item);
  }
  return ok(items);
}

type Parsed = Result<readonly Reservation[], ResourceFault>;

/**
 * Accepts the old format (`role` and at most one `reservation`) and the new one (`reservations`,
 * outermost first). If both are present they must agree.
 */
export function parseReservations(message: mesos.Resource): Parsed {
  const old = parseOld(message);
  if (!old.ok || message.reservations === undefined) return old;
  const stack = parseStack(message.reservations);
  if (!stack.ok) return stack;
  const both = message.role !== undefined || message.reservation !== undefined;
  if (both && JSON.stringify(old.value) !== JSON.stringify(stack.value)) {
    return err({ code: "RESERVATION_FORMATS_DISAGREE" });
  }
  return stack;
}

function parseOld({ role = ANY_ROLE, reservation }: mesos.Resource): Parsed {
  const problem = checkRole(role);
  if (problem !== undefined) return err({ code: "ROLE_INVALID", role, problem });
  if (reservation?.type !== undefined) {
    return err({ code: "RESERVATION_FIELD_NOT_ALLOWED", field: "type" });
  }
  if (reservation?.role !== undefined) {
    return err({ code: "RESERVATION_FIELD_NOT_ALLOWED", field: "role" });
  }
  if (role === ANY_ROLE) {
    return reservation === undefined ? ok([]) : err({ code: "RESERVED_TO_ANY_ROLE" });
  }
  if (reservation === undefined) return ok([{ type: "STATIC", role }]);
  return ok([makeReservation("DYNAMIC", role, reservation)]);
}

function parseStack(messages: readonly mesos.ResourceReservationInfo[]): Parsed {
  const stack: Reservation[] = [];
  for (const message of messages) {
    const { type, role } = message;
    if (type === undefined || type === "UNKNOWN") {
      return err({ code: "RESERVATION_FIELD_MISSING", field: "type" });
    }
    if (role === undefined) return err({ code: "RESERVATION_FIELD_MISSING", field: "role" });
    const problem = checkRole(role);
    if (problem !== undefined) return err({ code: "ROLE_INVALID", role, problem });
    if (role === ANY_ROLE) return err({ code: "RESERVED_TO_ANY_ROLE" });
    const former = stack.at(-1);
    if (former !== undefined && type === "STATIC") {
      return err({ code: "STATIC_RESERVATION_NOT_FIRST", role });
    }
    if (former !== undefined && !isStrictlyBelow(role, former.role)) {
      return err({ code: "RESERVATION_NOT_REFINED", role, formerRole: former.role });
    }
    stack.push(makeReservation(type, role, message));
  }
  return ok(stack);
}

function makeReservation(
  type: Reservation["type"],
  role: string,
  message: mesos.ResourceReservationInfo,
): Reservation {
  const labels = labelsOf(message.labels);
  return {
    type,
    role,
    ...(message.principal !== undefined && { principal: message.principal }),
    ...(labels !== undefined && { labels }),
  };
}

/** Keeps only known fields and no bytes, so the result can be stored and compared as JSON. */
export function parseDisk(
  message: mesos.Resource,
  reservations: readonly Reservation[],
): Result<mesos.ResourceDiskInfo | undefined, ResourceFault> {
  const { disk } = message;
  if (disk === undefined) return ok(undefined);
  if (message.name !== "disk" || message.type !== "SCALAR") {
    return err({ code: "DISK_INFO_MISPLACED" });
  }
  const source = parseSource(disk.source);
  if (!source.ok) return source;
  if (disk.persistence === undefined) {
    if (disk.volume !== undefined) return err({ code: "VOLUME_WITHOUT_PERSISTENCE" });
    if (source.value === undefined) return err({ code: "DISK_INFO_EMPTY" });
    return ok({ source: source.value });
  }
  if (reservations.length === 0) return err({ code: "PERSISTENCE_WITHOUT_RESERVATION" });
  if (message.revocable !== undefined) return err({ code: "PERSISTENCE_REVOCABLE" });
  const { id, principal } = disk.persistence;
  const problem = checkIdentifier(id);
  if (problem !== undefined) return err({ code: "PERSISTENCE_ID_INVALID", id, problem });
  const volume = parseVolume(disk.volume);
  if (!volume.ok) return volume;
  return ok({
    persistence: principal === undefined ? { id } : { id, principal },
    volume: volume.value,
    ...(source.value !== undefined && { source: source.value }),
  });
}

function parseVolume(volume: mesos.Volume | undefined): Result<mesos.Volume, ResourceFault> {
  if (volume === undefined) return err({ code: "PERSISTENCE_WITHOUT_VOLUME" });
  // The volume's data comes from the disk, so it has no other origin.
  const field = (["host_path", "image", "source"] as const).find(
    (name) => volume[name] !== undefined,
  );
  if (field !== undefined) return err({ code: "VOLUME_FIELD_NOT_ALLOWED", field });
  return ok({ mode: volume.mode, container_path: volume.container_path });
}

function parseSource(
  source: mesos.ResourceDiskInfoSource | undefined,
): Result<mesos.ResourceDiskInfoSource | undefined, ResourceFault> {
  if (source === undefined) return ok(undefined);
  const { type, path, mount, id, profile, vendor } = source;
  if (type === "UNKNOWN") return err({ code: "DISK_SOURCE_INVALID", type });
  if (path !== undefined && type !== "PATH") {
    return err({ code: "DISK_SOURCE_INVALID", type, field: "path" });
  }
  if (mount !== undefined && type !== "MOUNT") {
    return err({ code: "DISK_SOURCE_INVALID", type, field: "mount" });
  }
  const metadata = labelsOf(source.metadata);
  return ok({
    type,
    ...(path !== undefined && { path: rootOf(path) }),
    ...(mount !== undefined && { mount: rootOf(mount) }),
    ...(id !== undefined && { id }),
    ...(metadata !== undefined && { metadata }),
    ...(profile !== undefined && { profile }),
    ...(vendor !== undefined && { vendor }),
  });
}

function rootOf({ root }: { readonly root?: string }): { readonly root?: string } {
  return root === undefined ? {} : { root };
}

/** Sorts labels, because their order is irrelevant; undefined if there are none. */
export function labelsOf(message: mesos.Labels | undefined): mesos.Labels | undefined {
  const labels = (message?.labels ?? []).map(({ key, value }) =>
    value === undefined ? { key } : { key, value },
  );
  if (labels.length === 0) return undefined;
  return {
    labels: labels.sort(
      (a, b) => compareText(a.key, b.key) || compareText(a.value ?? "", b.value ?? ""),
    ),
  };
}
