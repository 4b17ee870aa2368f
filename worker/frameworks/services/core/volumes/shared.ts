/**
 * Creates, mounts and gives up shared volumes. Tasks name them in their terms instead of holding
 * them as resources, so any offer of the agent will do, and a task can mount one at several paths.
 */

import { type Identity, isTenant } from "../../../../api/identity.ts";
import type { SharedVolume } from "../../../../protocol/rimrock/sharing.ts";
import { instanceName } from "../../../../protocol/services/instance-name.ts";
import { type RunSpec, sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import type { Needs } from "../../../../sdk/placement/needs.ts";
import { persistenceId } from "../../../../sdk/placement/reservations.ts";
import { defined } from "../../../../std/assert.ts";
import { mayChange } from "../../../core/rights.ts";
import { parentOf } from "../../model/ids.ts";
import type { TreeChange } from "../../model/tree.ts";
import { instanceAdvice } from "../backups/advice.ts";
import { newInstanceId } from "../instances/instances.ts";
import { usedVolumes } from "../placing/ties.ts";
import type { Definition, InstanceRow, InstanceSite } from "../rows.ts";
import { definitionOf, instancesOfService, ownedOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { type Turn, wakeGroup } from "../turn.ts";
import type { SharedVolumeRow } from "./rows.ts";
import {
  DEFAULT_SIZE_MB,
  findShared,
  isOnLostAgent,
  keyPathOf,
  mountedBy,
  mounts,
  sharedOfGroup,
  siblingsOf,
  usersOf,
} from "./shared-rows.ts";
import { endStray, ownedOfStray } from "./strays.ts";
import { detach } from "./volumes.ts";

/** Asks for the volumes that do not exist yet. Returns whether the agent has them all. */
export function provideVolumes(
  turn: Turn,
  definition: Definition,
  { agentId, hostname }: Omit<InstanceSite, "hostPorts">,
): boolean {
  const { state } = turn;
  const { spec, author } = definition;
  const rows = sharedVolumesOf(spec).map(({ name }) => {
    const known = findShared(state, spec, name);
    if (known && !known.pending) return known;
    const sizeMb = sharedSizeOf(state, spec, name);
    if (known?.agentId === agentId && known.sizeMb === sizeMb) return known;
    // No task has used a pending volume, so it holds no data.
    if (known) endStray(turn, known, author);
    return requestShared(turn, definition, { agentId, hostname, name, sizeMb });
  });
  return rows.every((it) => !it.pending && it.agentId === agentId);
}

export function sharedSizeOf(state: State, spec: RunSpec, name: string): number {
  const sizes = siblingsOf(state, spec)
    .flatMap((it) => sharedVolumesOf(it.spec))
    .map((it) => (it.name === name && it.size) || 0);
  return Math.max(0, ...sizes) || DEFAULT_SIZE_MB;
}

export function requestShared(
  turn: Turn,
  definition: Definition,
  asked: Omit<InstanceSite, "hostPorts"> & {
    name: string;
    sizeMb: number;
    needs?: Partial<Needs>;
    room?: Needs | undefined;
  },
): SharedVolumeRow {
  const { state, nowMs: sinceMs } = turn;
  const { agentId, hostname, name, sizeMb, needs, room } = asked;
  const { id, role } = definition.spec;
  const groupId = parentOf(id);
  const volumes = [{ containerPath: name, type: "root", sizeMb }] as const;
  state.session.revive(role);
  return state.sharedVolumes.put({
    ...{ groupId, name, sizeMb, agentId, hostname, role, sinceMs },
    seq: state.tables.newSeq(),
    id: newInstanceId(turn, keyPathOf(groupId), undefined),
    kind: "SHARED",
    owned: ownedOf(definition),
    isOfTenant: isTenant(definition.author),
    pending: { needs: { ...needs, role, parts: [], volumes }, room, author: definition.author },
  });
}

export function sharedMountsOf(
  state: State,
  { spec, lastConfigChangeAt }: Definition,
): readonly SharedVolume[] {
  return sharedVolumesOf(spec).map(({ name, containerPath, mode, subPath, noCopy, archive }) => {
    const { id, role } = defined(findShared(state, spec, name), "a launch waits for its volumes");
    return {
      ...{ role, id: persistenceId(id, name), path: containerPath, read_only: mode === "RO" },
      ...(subPath && { sub_path: subPath }),
      ...(noCopy && { no_copy: true }),
      // This also rises with a rollback, which so brings the old files back.
      ...(archive && { archive, archive_version: lastConfigChangeAt }),
    };
  });
}

/** The volumes of the removed groups, and those that only the removed services use. */
export function volumesLeftBy(
  state: State,
  { removedSpecs, removedGroups }: TreeChange,
): SharedVolumeRow[] {
  const groups = new Set([...removedGroups, ...removedSpecs.map(parentOf)]);
  return [...groups].flatMap((group) =>
    sharedOfGroup(state, group).filter((volume) => {
      const running = mountedBy(state, volume).map(
        (it) => definitionOf(state, it).oneOffOf ?? it.serviceId,
      );
      const users = [...usersOf(state, volume).map(({ id }) => id), ...running];
      const isLeft = users.length > 0 && users.every((id) => removedSpecs.includes(id));
      return isLeft || removedGroups.includes(group);
    }),
  );
}

export function lostVolumes(
  state: State,
  caller: Identity,
  instance: InstanceRow,
): SharedVolumeRow[] {
  return usedVolumes(state, definitionOf(state, instance).spec).filter(
    (it) => isOnLostAgent(state, it) && mayChange(caller, ownedOfStray(state, it)),
  );
}

/** Lets the instance's project start elsewhere with empty volumes. The old ones are kept. */
export function replaceLostVolumes(turn: Turn, caller: Identity, instance: InstanceRow): void {
  const { state } = turn;
  for (const volume of lostVolumes(state, caller, instance)) {
    for (const { id } of usersOf(state, volume).filter((it) => mayChange(caller, ownedOf(it))))
      for (const it of instancesOfService(state, id)) if (it.lostSinceMs) detach(turn, it);
    state.sharedVolumes.put({ ...volume, isDetached: true, batch: instance.id });
    wakeGroup(turn, volume.groupId);
  }
}

export function whyNoVolumes(
  state: State,
  spec: RunSpec,
  instance: InstanceRow,
  nowMs: number,
): string | undefined {
  const volumes = usedVolumes(state, spec);
  for (const volume of volumes.filter((it, at) => at === 0 || mounts(state, spec, it))) {
    const { hostname, pending, agentId } = volume;
    const subject = `The shared volume '${volume.name}' of ${parentOf(spec.id)}`;
    if (pending?.misfit)
      return `${subject} cannot be created: agent ${hostname} is ${pending.misfit}.`;
    if (pending) continue;
    if (isOnLostAgent(state, volume))
      return (
        `${subject} is on agent ${hostname}, which is unreachable. ${instanceAdvice(state, spec, instance, nowMs)} ` +
        `If the machine is permanently down, you can start the group elsewhere with empty volumes: ` +
        `rimrock service kill ${spec.id} ${instanceName(instance)} --replace`
      );
    if (!instance.launch && agentId !== (instance.site ?? volumes[0])?.agentId)
      return `${subject} is on agent ${hostname}, but other volumes tie the service to another agent. See: rimrock volume list`;
  }
  return undefined;
}
