/**
 * Replaces volumes with detached ones. Rows with the same `batch` are attached in one step, and the
 * volumes that they replace become a batch, so attaching one of those undoes the change.
 */

import {
  instancesOf,
  isResident,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import type { Author } from "../../../core/contract.ts";
import { hasVolumes, memberInId, stopInstance } from "../instances/instances.ts";
import { jointNeeds } from "../placing/home.ts";
import { usedVolumes } from "../placing/ties.ts";
import type { Definition, InstanceRow } from "../rows.ts";
import { definitionOf, instancesOfService, rowsOf, straysOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { type Turn, wakeGroup } from "../turn.ts";
import type { SharedVolumeRow, StandaloneRow } from "./rows.ts";
import { requestShared, sharedSizeOf } from "./shared.ts";
import { findShared, mounts, sharedOfGroup, usersOf } from "./shared-rows.ts";
import { allStandalone, isShared } from "./standalone.ts";
import { endStray } from "./strays.ts";
import { detach } from "./volumes.ts";

export function batchOf(state: State, row: StandaloneRow): readonly StandaloneRow[] {
  return row.batch ? allStandalone(state).filter(({ batch }) => batch === row.batch) : [row];
}

/** The other rows that stand for the same shared volume, or the same service and member. */
export function rivalsOf(state: State, row: StandaloneRow): readonly StandaloneRow[] {
  const isOther = (it: StandaloneRow): boolean => it.id !== row.id && it.role === row.role;
  if (isShared(row))
    return sharedOfGroup(state, row.groupId).filter((it) => isOther(it) && it.name === row.name);
  const isSet = state.services.get(row.serviceId)?.spec.rimrock.set !== undefined;
  return straysOf(state, row.serviceId).filter(
    (it) => isOther(it) && (!isSet || memberInId(it.id) === memberInId(row.id)),
  );
}

/** The other copies of a shared volume that are not detached. */
export function attachedRivalsOf(state: State, row: SharedVolumeRow): readonly SharedVolumeRow[] {
  return rivalsOf(state, row)
    .filter(isShared)
    .filter((it) => !it.isDetached);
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
    return state.sharedVolumes.put({ ...row, owned, isOfTenant, isDetached: true });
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
  if (volume.pending) endStray(turn, volume, author);
  else state.sharedVolumes.put({ ...volume, isDetached: true });
  wakeGroup(turn, volume.groupId);
}

/** The old data may be what made the service crash. */
export function forgetFailures({ state }: Turn, serviceId: string): void {
  const target = state.targets.get(serviceId);
  if (target?.backoff) state.targets.put({ ...target, backoff: undefined });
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
