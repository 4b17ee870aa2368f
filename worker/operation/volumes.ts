/** Operations on persistent volumes. */
import type * as mesos from "../protocol/v1/mesos.ts";
import { contains, equals, normalize, reservedRole } from "../resources/algebra.ts";
import { isIndivisible } from "../resources/compare.ts";
import { isPersistentVolume, withoutVolume, withoutVolumes } from "../resources/conversion.ts";
import type { Resource } from "../resources/resource.ts";
import { err, ok, type Result } from "../std/result.ts";
import {
  checkPrincipal,
  type OperationFacts,
  type OperationModule,
  readNamed,
  thousandthsOf,
} from "./operation.ts";
import type { OperationError } from "./operation-error.ts";

/** CREATE: reserved disk becomes persistent volumes. */
export const create: OperationModule = {
  usableAtOnce: true,
  named: ({ create: part }) => part && (part.volumes ?? []),
  convert: ({ create: part }, facts) => {
    const volumes = readNamed(part?.volumes, facts);
    if (!volumes.ok) return volumes;
    if (facts.temporaryIn) return err({ code: "AGENT_TEMPORARY", fleet: facts.temporaryIn });
    const names = new Set(facts.total.filter(isPersistentVolume).map(nameOf));
    for (const volume of volumes.value) {
      const error = checkVolume(volume, facts);
      if (error !== undefined) return err(error);
      const id = volume.disk?.persistence?.id ?? "";
      if (names.has(nameOf(volume))) {
        return err({ code: "PERSISTENCE_ID_IN_USE", id, role: reservedRole(volume) ?? "" });
      }
      names.add(nameOf(volume));
    }
    const converted = volumes.value;
    return ok({ consumed: withoutVolumes(converted), converted });
  },
};

/** Role and persistence id identify a volume; neither may contain a NUL. */
function nameOf(volume: Resource): string {
  return `${reservedRole(volume)}\0${volume.disk?.persistence?.id}`;
}

function checkVolume(resource: Resource, facts: OperationFacts): OperationError | undefined {
  const { persistence, volume } = resource.disk ?? {};
  if (persistence === undefined) return { code: "NOT_VOLUME", resource };
  if (volume?.mode === "RO") return { code: "VOLUME_READ_ONLY", id: persistence.id };
  const capability = "SHARED_RESOURCES";
  const lacks = facts.framework?.capabilities.includes(capability) === false;
  if (resource.shared && lacks) return { code: "FRAMEWORK_LACKS", capability };
  return checkPrincipal(persistence.principal, facts);
}

/** DESTROY: persistent volumes become plain reserved disk again, and their data is gone. */
export const destroy: OperationModule = {
  usableAtOnce: true,
  named: ({ destroy: part }) => part && (part.volumes ?? []),
  convert: ({ destroy: part }, facts) => {
    const volumes = readNamed(part?.volumes, facts);
    if (!volumes.ok) return volumes;
    for (const resource of volumes.value) {
      const id = resource.disk?.persistence?.id;
      if (id === undefined) return err({ code: "NOT_VOLUME", resource });
      if (!contains(facts.total, [resource])) return err({ code: "VOLUME_NOT_FOUND", id });
      if (contains(facts.used, [resource])) return err({ code: "VOLUME_IN_USE", id });
    }
    const consumed = volumes.value;
    return ok({ consumed, converted: withoutVolumes(consumed) });
  },
};

/** GROW_VOLUME: a volume and disk of the same kind become a bigger volume. */
export const growVolume: OperationModule = {
  usableAtOnce: false,
  named: ({ grow_volume: part }) => part && [part.volume, part.addition],
  convert: ({ grow_volume: part }, facts) => {
    const volume = readResized(part?.volume, facts);
    if (!volume.ok) return volume;
    const addition = readNamed(part && [part.addition], facts);
    if (!addition.ok) {
      const isEmpty = addition.error.code === "RESOURCES_EMPTY";
      return isEmpty ? err({ code: "ADDITION_EMPTY" }) : addition;
    }
    const amount = addition.value.reduce((sum, entry) => sum + thousandthsOf(entry), 0);
    const wanted = resized(withoutVolume(volume.value), amount);
    if (!equals(normalize([wanted]), addition.value)) return err({ code: "ADDITION_DIFFERS" });
    const grown = resized(volume.value, thousandthsOf(volume.value) + amount);
    return ok({
      consumed: normalize([volume.value, ...addition.value]),
      converted: normalize([grown]),
    });
  },
};

/** SHRINK_VOLUME: a volume becomes a smaller one and plain reserved disk. */
export const shrinkVolume: OperationModule = {
  usableAtOnce: false,
  named: ({ shrink_volume: part }) => part && [part.volume],
  convert: ({ shrink_volume: part }, facts) => {
    const volume = readResized(part?.volume, facts);
    if (!volume.ok) return volume;
    const value = part?.subtract.value ?? 0;
    const size = thousandthsOf(volume.value);
    const freed = Math.round(value * 1_000);
    if (!(freed > 0 && freed < size)) {
      return err({ code: "SUBTRACT_OUT_OF_RANGE", value, size: size / 1_000 });
    }
    const smaller = resized(volume.value, size - freed);
    const disk = resized(withoutVolume(volume.value), freed);
    return ok({ consumed: [volume.value], converted: normalize([smaller, disk]) });
  },
};

/** Parses and validates the volume of GROW_VOLUME or SHRINK_VOLUME. */
export function readResized(
  message: mesos.Resource | undefined,
  facts: OperationFacts,
): Result<Resource, OperationError> {
  const named = readNamed(message && [message], facts);
  if (!named.ok) return named;
  const [volume] = named.value;
  if (volume === undefined) return err({ code: "RESOURCES_EMPTY" });
  const id = volume.disk?.persistence?.id;
  if (id === undefined) return err({ code: "NOT_VOLUME", resource: volume });
  const capability = "RESIZE_VOLUME";
  if (!facts.agentCapabilities.includes(capability))
    return err({ code: "AGENT_LACKS", capability });
  if (volume.providerId !== undefined) return err({ code: "OF_PROVIDER" });
  if (volume.shared) return err({ code: "VOLUME_SHARED", id });
  if (isIndivisible(withoutVolume(volume))) return err({ code: "VOLUME_ON_MOUNT", id });
  return ok(volume);
}

export function resized(resource: Resource, thousandths: number): Resource {
  return resource.kind === "SCALAR" ? { ...resource, thousandths } : resource;
}
