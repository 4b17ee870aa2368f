/**
 * Creates, mounts and replaces shared volumes. Tasks name them in their terms instead of holding
 * them as resources, so any offer of the agent will do, and a task can mount one at several paths.
 */

import { type Identity, isTenant } from "../../../../api/identity.ts";
import type { SharedVolume } from "../../../../protocol/rimrock/sharing.ts";
import { instanceName } from "../../../../protocol/services/instance-name.ts";
import {
  instancesOf,
  isResident,
  type RunSpec,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import type { Needs } from "../../../../sdk/placement/needs.ts";
import { persistenceId } from "../../../../sdk/placement/reservations.ts";
import { defined } from "../../../../std/assert.ts";
import type { Author } from "../../../core/contract.ts";
import { mayChange } from "../../../core/rights.ts";
import { parentOf } from "../../model/ids.ts";
import type { TreeChange } from "../../model/tree.ts";
import { allStandalone, isShared, ownedOfStray, standaloneOf } from "../facts/copies.ts";
import { jointNeeds, usedVolumes } from "../facts/home.ts";
import { instanceAdvice } from "../facts/restore-advice.ts";
import {
  DEFAULT_SIZE_MB,
  findShared,
  hasMounted,
  instancesOfGroup,
  isOnLostAgent,
  keyPathOf,
  mounts,
  sharedOfGroup,
  siblingsOf,
  usersOf,
} from "../facts/shared-volumes.ts";
import { newInstanceId, stopInstance } from "../lifecycle/instances.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { hasVolumes, memberInId } from "../rows/instance-facts.ts";
import {
  historyOf,
  type SharedVolumeRow,
  type StandaloneRow,
  stageOf,
  type Unstored,
} from "../rows/volumes.ts";
import type { Definition, InstanceRow, InstanceSite } from "../rows.ts";
import { definitionOf, instancesOfService, ownedOf, rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { type Turn, wakeGroup } from "../turn.ts";
import { addCopy, changeCopy, destroyCopy, noteAbsent } from "../volume-store/transitions.ts";
import { rememberUse } from "./last-use.ts";
import { detach, forgetFailures } from "./own.ts";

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
    if (known) destroyCopy(turn, known, author);
    return requestShared(turn, definition, { agentId, hostname, name, sizeMb });
  });
  rememberUse(turn, spec);
  return rows.every((it) => !it.pending && it.agentId === agentId);
}

export function sharedSizeOf(state: State, spec: RunSpec, name: string): number {
  const sizes = siblingsOf(state, spec)
    .flatMap((it) => sharedVolumesOf(it.spec))
    .map((it) => (it.name === name && it.size) || 0);
  return Math.max(0, ...sizes) || DEFAULT_SIZE_MB;
}

function requestShared(
  turn: Turn,
  definition: Definition,
  asked: Omit<InstanceSite, "hostPorts"> & {
    name: string;
    sizeMb: number;
    needs?: Partial<Needs>;
    room?: Needs;
  },
): SharedVolumeRow {
  const { state } = turn;
  const { agentId, hostname, name, sizeMb, needs, room } = asked;
  const { id, role } = definition.spec;
  const groupId = parentOf(id);
  const volumes = [{ containerPath: name, type: "root", sizeMb }] as const;
  state.session.revive(role);
  return addCopy<SharedVolumeRow>(
    turn,
    {
      ...{ groupId, name, sizeMb, agentId, hostname, role },
      id: newInstanceId(turn, keyPathOf(groupId), undefined),
      kind: "SHARED",
      owned: ownedOf(definition),
      isOfTenant: isTenant(definition.author),
      pending: { needs: { ...needs, role, parts: [], volumes }, room, author: definition.author },
    },
    "CURRENT",
  );
}

export function sharedMountsOf(
  state: State,
  { spec, lastConfigChangeAt, oneOffOf }: Definition,
): readonly SharedVolume[] {
  const { seeded } = state.targets.get(oneOffOf ?? spec.id) ?? {};
  return sharedVolumesOf(spec).map(({ name, containerPath, mode, subPath, noCopy, archive }) => {
    const { id, role } = defined(findShared(state, spec, name), "a launch waits for its volumes");
    return {
      ...{ role, id: persistenceId(id, name), path: containerPath, read_only: mode === "RO" },
      ...(subPath && { sub_path: subPath }),
      ...(noCopy && { no_copy: true }),
      // This also rises with a rollback, which so brings the old files back.
      ...(archive && { archive, archive_version: lastConfigChangeAt }),
      ...(archive && seeded?.includes(name) && { is_seeded: true }),
    };
  });
}

const FORMER_SEEDS_MAX = 50;

/**
 * A definition's seed is for the first start. The service remembers that start, because a volume
 * that was restored, deleted or replaced does not. A rollback may mount a former volume again.
 */
export function recordSeeds({ state, dirty }: Turn, { target, definition, all }: Replicas): void {
  const known = target.seeded ?? [];
  const mounted = sharedVolumesOf(definition.spec).flatMap(({ name, archive }) => {
    const hasRun = (it: InstanceRow): boolean =>
      it.launch?.tasks.some(({ startedMs }) => startedMs !== undefined) === true &&
      sharedVolumesOf(definitionOf(state, it).spec).some((own) => own.name === name);
    return known.includes(name) || (archive && all.some(hasRun)) ? name : [];
  });
  if (mounted.every((name) => known.includes(name))) return;
  const former = known.filter((name) => !mounted.includes(name)).slice(-FORMER_SEEDS_MAX);
  state.targets.put({ ...target, seeded: [...former, ...new Set(mounted)] });
  dirty.add(target.id);
}

/** The volumes of the removed groups, and those that only the removed services use. */
export function volumesLeftBy(
  state: State,
  { removedSpecs, removedGroups }: TreeChange,
): SharedVolumeRow[] {
  const groups = new Set([...removedGroups, ...removedSpecs.map(parentOf)]);
  const [services, whole] = [new Set(removedSpecs), new Set(removedGroups)];
  return [...groups].flatMap((group) => {
    // Instances of earlier versions may mount other volumes than their services do.
    const running = new Map<string, string[]>();
    for (const it of instancesOfGroup(state, group)) {
      const { spec, oneOffOf = it.serviceId } = definitionOf(state, it);
      for (const { name } of sharedVolumesOf(spec)) {
        const volume = findShared(state, spec, name);
        if (!volume || !hasMounted(state, it, volume)) continue;
        if (!running.get(volume.id)?.push(oneOffOf)) running.set(volume.id, [oneOffOf]);
      }
    }
    return sharedOfGroup(state, group).filter((volume) => {
      const users = [
        ...usersOf(state, volume).map(({ id }) => id),
        ...(running.get(volume.id) ?? []),
      ];
      return whole.has(group) || (users.length > 0 && users.every((id) => services.has(id)));
    });
  });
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
    changeCopy(turn, volume, { type: "DETACH", batch: instance.id });
    noteAbsent(turn, [volume.id]);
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
        `If the machine is permanently down, you can start the project elsewhere with empty volumes: ` +
        `rimrock service kill ${spec.id} ${instanceName(instance)} --replace`
      );
    if (!instance.launch && agentId !== (instance.site ?? volumes[0])?.agentId)
      return `${subject} is on agent ${hostname}, but other volumes tie the service to another agent. See: rimrock volume list`;
  }
  return undefined;
}

/**
 * Rows with the same `batch` are attached in one step, and the volumes that they replace become a
 * batch, so attaching one of those undoes the change.
 */
export function batchOf(state: State, row: StandaloneRow): readonly StandaloneRow[] {
  return row.batch ? allStandalone(state).filter(({ batch }) => batch === row.batch) : [row];
}

/** The other rows that stand for the same shared volume, or the same service and member. */
export function rivalsOf(state: State, row: StandaloneRow): readonly StandaloneRow[] {
  const isOther = (it: StandaloneRow): boolean => it.id !== row.id && it.role === row.role;
  if (isShared(row))
    return sharedOfGroup(state, row.groupId).filter((it) => isOther(it) && it.name === row.name);
  const isSet = state.services.get(row.serviceId)?.spec.rimrock.set !== undefined;
  return standaloneOf(state, row.serviceId).filter(
    (it) => isOther(it) && (!isSet || memberInId(it.id) === memberInId(row.id)),
  );
}

/** The other copies of a shared volume that are not detached. */
export function attachedRivalsOf(state: State, row: Unstored<SharedVolumeRow>): SharedVolumeRow[] {
  return sharedOfGroup(state, row.groupId).filter(
    (it) =>
      it.id !== row.id && it.role === row.role && it.name === row.name && stageOf(it) === "CURRENT",
  );
}

/** The service's shared volumes, and those that have to follow them to the agent. */
export function sharedToReplace(
  state: State,
  { spec }: Definition,
  agentId: string,
): SharedVolumeRow[] {
  return usedVolumes(state, spec).filter((it) => mounts(state, spec, it) || it.agentId !== agentId);
}

export function requestReplacements(
  turn: Turn,
  service: Definition,
  { author, ...site }: { agentId: string; hostname: string; author: Author },
): SharedVolumeRow[] {
  const { state } = turn;
  const { spec } = service;
  const old = sharedToReplace(state, service, site.agentId);
  // A volume is of no use on an agent that its services cannot run on.
  const users = old.flatMap((it) => usersOf(state, it));
  const { constraints = [], abilities = [] } = jointNeeds(service, users);
  // The instance with volumes of its own reserves its resources, and steps do not run again.
  const [first, ...others] = [
    ...new Set(old.flatMap((it) => (it.agentId === site.agentId ? [] : usersOf(state, it)))),
  ].filter((it) => instancesOf(it.spec) > 0 && !isResident(it.spec) && !it.spec.rimrock.step);
  const room = first && jointNeeds(first, others);
  const names = [...sharedVolumesOf(spec), ...old].map(({ name }) => name);
  return [...new Set(names)].map((name, at) => {
    const known = findShared(state, spec, name);
    const sizeMb = Math.max(sharedSizeOf(state, spec, name), known?.sizeMb ?? 0);
    const needs = { constraints, abilities };
    const row = requestShared(
      turn,
      { ...service, author },
      { ...site, name, sizeMb, needs, room: at === 0 ? room : undefined },
    );
    const { owned, isOfTenant } = known?.owned ? known : row;
    const inherited = { owned, isOfTenant, isExternal: known?.isExternal, ...historyOf(known) };
    changeCopy(turn, { ...row, ...inherited }, { type: "DETACH" });
    return defined(state.sharedVolumes.get(row.id), "it was just stored");
  });
}

/** The instances that mount a shared volume or wait to, also on a lost agent. */
export function writersOf(state: State, volume: SharedVolumeRow): readonly InstanceRow[] {
  return rowsOf(state.instances, state.index.instancesOfAgent.get(volume.agentId)).filter((it) =>
    mounts(state, definitionOf(state, it).spec, volume),
  );
}

/** A writer on a lost agent never serves again: it is killed when the agent returns. */
export function detachShared(turn: Turn, volume: SharedVolumeRow, author: Author): void {
  const { state } = turn;
  for (const it of writersOf(state, volume)) {
    // Its successor would start with empty volumes of its own.
    if (hasVolumes(it)) stopInstance(turn, it);
    else detach(turn, it);
  }
  for (const { id } of usersOf(state, volume)) forgetFailures(turn, id);
  if (volume.pending) destroyCopy(turn, volume, author);
  else changeCopy(turn, volume, { type: "DETACH" });
  wakeGroup(turn, volume.groupId);
}

/** A service with volumes of its own that would be separated from its shared ones. */
export function leftBehind(state: State, service: Definition, agentId: string): string | undefined {
  const users = sharedToReplace(state, service, agentId).flatMap((it) => usersOf(state, it));
  const stays = (it: InstanceRow): boolean =>
    hasVolumes(it) && !it.lostSinceMs && it.site?.agentId !== agentId;
  // One instance of `service` goes along.
  return users.find(
    ({ id }) => instancesOfService(state, id).filter(stays).length > Number(id === service.id),
  )?.id;
}
