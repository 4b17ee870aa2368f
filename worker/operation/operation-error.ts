/** The errors of offer operations, with their messages. */
import type * as mesos from "../protocol/v1/mesos.ts";
import { describeResourceError, type ResourceError } from "../resources/parse.ts";
import type { Resource } from "../resources/resource.ts";
import { formatResources } from "../resources/text.ts";
import { describeError, type ErrorOf } from "../std/error-table.ts";

export type OperationError = ErrorOf<typeof operationErrors>;

/** A whole sentence without its full stop. */
export function describeOperationError(error: OperationError): string {
  return describeError(operationErrors, error);
}

const operationErrors = {
  PART_MISSING: (e: { part: string }) => `The operation's '${e.part}' is missing; set it`,
  RESOURCE_INVALID: (e: { error: ResourceError }) =>
    `The operation's ${describeResourceError(e.error)}`,
  RESOURCES_EMPTY: "The operation has no resources; specify at least one with an amount above 0",
  PROVIDERS_DIFFER:
    "The resources belong to different resource providers; use one operation for each provider",
  ALLOCATED_TO_OTHER_ROLE: (e: { named: string; role: string }) =>
    `A resource's allocation_info has the role '${e.named}', but the accepted offers are for ` +
    `role '${e.role}'; set it to '${e.role}'`,
  /** Only offered resources are allocated; operators convert free ones. */
  ALLOCATION_NAMED: "Operators must not set 'allocation_info'; leave it out of every resource",
  FRAMEWORK_LACKS: (e: { capability: mesos.FrameworkInfoCapabilityType }) =>
    `This operation requires the framework capability ${e.capability}; add it when subscribing`,
  AGENT_LACKS: (e: { capability: mesos.AgentInfoCapabilityType }) =>
    `The agent does not support this operation (it lacks the capability ${e.capability}); upgrade the agent, or use another agent`,
  PRINCIPAL_DIFFERS: (e: { principal: string; named?: string }) => {
    const named = e.named === undefined ? "no principal" : `'${e.named}'`;
    const who = `The operation was requested by principal '${e.principal}'`;
    return (
      `${who}, but its reservation or volume specifies ${named}; set the principal to ` +
      `'${e.principal}'`
    );
  },
  OVER_SHARE: (e: { reason: string }) => e.reason,
  NOT_DYNAMICALLY_RESERVED: (e: { resource: Resource }) =>
    `Resource ${formatResources([e.resource])} is not dynamically reserved; its last ` +
    "reservation must be of type DYNAMIC",
  RESERVED_TO_OTHER_ROLE: (e: { reserved: string; role: string }) =>
    `Cannot reserve a resource for role '${e.reserved}', because it was offered to role ` +
    `'${e.role}'; reserve it for that role`,
  ROLE_NOT_SUBSCRIBED: (e: { role: string }) =>
    `The framework is not subscribed to role '${e.role}'`,
  SOURCE_NOT_FOR_FRAMEWORKS: "Only operators may set 'reserve.source'; leave it out",
  SOURCE_DIFFERS:
    "To change a reservation, 'source' and 'resources' must be identical except for their reservations",
  IS_VOLUME: (e: { id: string }) =>
    `Persistent volume '${e.id}' cannot be unreserved; destroy it first`,
  NOT_VOLUME: (e: { resource: Resource }) =>
    `Resource ${formatResources([e.resource])} is not a persistent volume; set ` +
    "'disk.persistence' and 'disk.volume' of a reserved disk",
  VOLUME_READ_ONLY: (e: { id: string }) =>
    `Persistent volume '${e.id}' is read-only (mode RO); use RW`,
  PERSISTENCE_ID_IN_USE: (e: { id: string; role: string }) =>
    `Persistence ID '${e.id}' is not unique: the agent has a volume of that name for ` +
    `role '${e.role}'; choose another ID`,
  AGENT_TEMPORARY: (e: { fleet: string }) =>
    `The fleet '${e.fleet}' deletes this agent's machine when it stops, so the agent takes no ` +
    "persistent volumes; use a fixed machine, or a fleet with 'machines'",
  VOLUME_NOT_FOUND: (e: { id: string }) =>
    `Persistent volumes not found: the agent has no volume '${e.id}' that matches the request`,
  VOLUME_IN_USE: (e: { id: string }) =>
    `Persistent volume '${e.id}' is in use by a task; stop the task first`,
  VOLUME_SHARED: (e: { id: string }) =>
    `Persistent volume '${e.id}' is shared, so its size cannot be changed`,
  VOLUME_ON_MOUNT: (e: { id: string }) =>
    `Persistent volume '${e.id}' is a mounted disk, whose size cannot be changed`,
  OF_PROVIDER: "The volume is managed by a resource provider, so its size cannot be changed",
  ADDITION_EMPTY: "Cannot grow the volume: 'addition' (the disk space to add) must be above 0",
  ADDITION_DIFFERS:
    "Cannot grow the volume: 'addition' must be disk space that is not itself a volume, with the same reservations and source as 'volume'",
  /** `size`: the volume's, in MB. */
  SUBTRACT_OUT_OF_RANGE: (e: { value: number; size: number }) =>
    `Cannot shrink the volume: 'subtract' is ${e.value} MB, but must be above 0 and below the ` +
    `volume's size of ${e.size} MB`,
  PROVIDER_MISSING:
    "The 'source' disk is not managed by a resource provider (storage plugin); use the disk directly, without this " +
    "operation",
  DISK_SOURCE_UNFIT: (e: { type: string; wanted: string }) =>
    `'source' is a disk of type ${e.type}; it must be ${e.wanted}`,
  TARGET_UNFIT: (e: { type: string }) => `'target_type' is ${e.type}; it must be MOUNT or BLOCK`,
  PROFILE_UNFIT: (e: { sourceHasProfile: boolean }) =>
    e.sourceHasProfile
      ? "'target_profile' must not be set, because the 'source' disk already has a storage profile"
      : "'target_profile' must be set, because the 'source' disk has no storage profile",
  PROVIDER_NOT_FOUND: (e: { providerId: string }) =>
    `Resource provider '${e.providerId}' does not exist; the agent has no resource providers (storage plugins)`,
};
