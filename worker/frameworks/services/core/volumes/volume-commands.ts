/** Checks the commands that create, attach and resize volumes. */

import { isAuthorized } from "../../../../api/authorizer.ts";
import type { Identity } from "../../../../api/identity.ts";
import { instanceName } from "../../../../protocol/services/instance-name.ts";
import { instancesOf, isResident, type RunSpec } from "../../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { err, ok } from "../../../../std/result.ts";
import type { Caller } from "../../../core/contract.ts";
import { authorOf, mayChange, saveRefusal } from "../../../core/rights.ts";
import type { Command, Reply } from "../commands.ts";
import { memberInId } from "../instances/instances.ts";
import type { VolumeSize } from "../rows.ts";
import {
  definitionOf,
  findService,
  instancesOfService,
  lockOf,
  ownedOf,
  straysOf,
} from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { isShared } from "./shared-rows.ts";
import { ownedOfStray } from "./strays.ts";
import { attach, instancesWithData, requestVolumes, volumeSizesOf } from "./volumes.ts";

type Of<Type> = Extract<Command, { readonly type: Type }>;

const forbidden = (reason: string): Reply => err({ code: "FORBIDDEN", reason });
const conflict = (reason: string): Reply => err({ code: "VOLUME_CONFLICT", reason });

/** A message, if the caller may not give the existing volumes of this id to `spec`. */
export function volumeRefusal(state: State, caller: Identity, spec: RunSpec): string | undefined {
  const { id, role } = spec;
  const [instance] = instancesWithData(state, id);
  if (instance === undefined) return undefined;
  const before = state.services.get(id) ?? definitionOf(state, instance);
  if (!mayChange(caller, ownedOf(before)))
    return (
      `Not authorized to use the service ID '${id}': ` +
      `volumes are still kept for a deleted service with that ID, which belonged to another principal or role.`
    );
  const isResized = !isSameJson(volumeSizesOf(before.spec), volumeSizesOf(spec));
  return isResized && !isAuthorized(caller, { type: "RESIZE_VOLUME", role })
    ? `Not authorized to resize volumes in the role '${role}'.`
    : undefined;
}

export function createVolumes(turn: Turn, caller: Caller, command: Of<"CREATE_VOLUMES">): Reply {
  const { serviceId: id, agentId, hostname, member } = command;
  const service = findService(turn.state, caller, id);
  if (service === undefined) return err({ code: "SERVICE_NOT_FOUND", id });
  const { spec } = service;
  const refusal = mayChange(caller, ownedOf(service))
    ? saveRefusal(caller, { role: spec.role, users: [], hasPersistentVolumes: true })
    : `Not authorized to change service '${id}'.`;
  if (refusal !== undefined) return forbidden(refusal);
  if (!isResident(spec)) return conflict(`Service '${id}' defines no persistent volume.`);
  if (spec.rimrock.everyAgent)
    return conflict(
      `Service '${id}' runs on every agent, so its volumes are created automatically.`,
    );
  if (spec.rimrock.set === undefined && member !== undefined)
    return conflict(
      `Service '${id}' has no numbered members (the field 'set'), so it has no member ${member}. Omit --member.`,
    );
  const members = Math.max(instancesOf(spec), service.stoppedCount ?? 0);
  if (spec.rimrock.set !== undefined && (member ?? Infinity) >= members)
    return conflict(
      `Service '${id}' is a set of ${members}. Specify the volume's member with --member N, counting from 0.`,
    );
  const waiting = straysOf(turn.state, id).find(({ pending }) => pending);
  if (waiting !== undefined)
    return conflict(
      `Service '${id}' already has a pending volume on ${waiting.hostname}. See: rimrock volume list --service ${id}`,
    );
  const author = authorOf(caller);
  return ok({ volumeKey: requestVolumes(turn, service, { agentId, hostname, member, author }) });
}

export function attachVolumes(turn: Turn, caller: Caller, command: Of<"ATTACH_VOLUMES">): Reply {
  const { state } = turn;
  const stray = state.strays.get(command.key);
  if (stray?.kind !== "VOLUME")
    return conflict(
      "The volume is already attached to an instance. Only detached volumes can be attached.",
    );
  if (isShared(stray))
    return conflict(
      "A shared volume cannot be attached. Copy its data with 'rimrock volume download' and 'upload'.",
    );
  const { serviceId: id, role, volumes = [] } = stray;
  const service = findService(state, caller, id);
  if (service === undefined) return err({ code: "SERVICE_NOT_FOUND", id });
  if (![ownedOf(service), ownedOfStray(state, stray)].every((it) => mayChange(caller, it)))
    return forbidden(`Not authorized to change both the volume and service '${id}'.`);
  const lock = lockOf(state, id);
  if (lock !== undefined)
    return conflict(
      `Deployment ${lock.id} of '${id}' is in progress. Run: rimrock service wait ${id}`,
    );
  if (stray.pending) return conflict(`The volume has not been created yet on ${stray.hostname}.`);
  const { spec } = service;
  const pathsOf = (sizes: readonly VolumeSize[]) => sizes.map(({ path }) => path).sort();
  if (spec.role !== role || !isSameJson(pathsOf(volumes), pathsOf(volumeSizesOf(spec))))
    return conflict(
      `Service '${id}' does not define the volumes ${pathsOf(volumes).join(", ")} in role '${role}'. ` +
        `Copy the data with 'rimrock volume download' and 'upload'.`,
    );
  const member = spec.rimrock.set && memberInId(stray.id);
  if (member !== undefined && !(member < Math.max(instancesOf(spec), service.stoppedCount ?? 0)))
    return conflict(`The volume does not belong to any current member of the set '${id}'.`);
  const [replaced, other] = instancesOfService(state, id).filter(
    (it) => it.member === member && it.id === (command.replacedId ?? it.id),
  );
  if (replaced === undefined && command.replacedId !== undefined)
    return conflict(
      `The volume belongs to member ${member} and cannot be attached to another member.`,
    );
  if (other !== undefined)
    return conflict(
      `Service '${id}' has several instances. Choose the instance to replace with --instance.`,
    );
  if (replaced?.launch && replaced.lostSinceMs === undefined)
    return conflict(
      `Instance ${instanceName(replaced)} of '${id}' is running. Stop the service first: rimrock service stop ${id} --wait`,
    );
  attach(turn, stray, { service, replaced });
  return ok({});
}
