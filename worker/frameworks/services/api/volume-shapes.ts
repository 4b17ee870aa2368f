/** Turns the rows of instances, strays and shared volumes into volumes. */

import { instanceName } from "../../../protocol/services/instance-name.ts";
import type { Volume, VolumeState } from "../../../protocol/services/volumes.ts";
import { persistenceId } from "../../../sdk/placement/reservations.ts";
import type { Owned } from "../../core/rights.ts";
import {
  decodeCopy,
  findStandalone,
  isShared,
  ownedOfStray,
  sizesOf,
  standaloneOf,
  type VolumeCopy,
} from "../core/facts/copies.ts";
import { moveCommand, restoreAdvice } from "../core/facts/restore-advice.ts";
import { isMounted, isOnLostAgent, sharedOfGroup, usersOf } from "../core/facts/shared-volumes.ts";
import { seriesName } from "../core/rows/backups.ts";
import { hasVolumes, memberInId, startedMsOf } from "../core/rows/instance-facts.ts";
import {
  type RenameHistory,
  type StandaloneRow,
  stageOf,
  type VolumeSize,
} from "../core/rows/volumes.ts";
import type { InstanceRow } from "../core/rows.ts";
import { definitionOf, instancesOfService, ownedOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { divergedText, isDiverged } from "../core/volumes/current-copy.ts";
import { isExternal } from "../core/volumes/last-use.ts";
import { heldSizesOf } from "../core/volumes/own.ts";
import type { ServicesVisit } from "./asking.ts";
import { timeOf } from "./shapes.ts";

export interface OwnedVolume {
  readonly volume: Volume;
  readonly owned: Owned;
}

type Common = Omit<Volume, "id" | "name" | "path" | "size_mb">;

/** Whoever asks. */
export function volumesOfService(state: State, serviceId: string): readonly OwnedVolume[] {
  return [
    ...instancesOfService(state, serviceId).flatMap((it) => ofInstance(state, it)),
    ...standaloneOf(state, serviceId).flatMap((it) => ofStandalone(state, it)),
  ].map(({ volume, owned }) => ({ volume: withLastBackup(state, volume), owned }));
}

export function volumesOfGroup(state: State, groupId: string): readonly OwnedVolume[] {
  return sharedOfGroup(state, groupId)
    .flatMap((it) => ofStandalone(state, it))
    .map(({ volume, owned }) => ({ volume: withLastBackup(state, volume), owned }));
}

/** Adds the way back to its data, if its agent is lost or the caller may be about to remove it. */
export function withRecovery(
  visit: ServicesVisit,
  volume: Volume,
  { isAtRisk = false } = {},
): Volume {
  const { service, shared_by: users = [service], path: name, member, state, why } = volume;
  const agent = visit.state().agents.get(volume.agent_id);
  const isLost = agent === undefined || agent.isLost === true;
  if (state === "creating") return volume;
  if (!isLost) return isAtRisk ? withRescue(visit.state(), volume) : volume;
  if (state === "detached" && !volume.last_backup) return volume;
  const replaced =
    state === "detached"
      ? "The service already uses another volume, which may have the data. "
      : "";
  const { backup } = visit.state().sharedVolumes.get(volume.instance_id) ?? {};
  const recovery =
    state === "kept" && !backup
      ? "No service uses it, so no backup is on record; a repository may still have some."
      : replaced +
        restoreAdvice(
          visit.state(),
          [{ name, users, member, backup, formerNames: volume.former_names }],
          visit.nowMs(),
        );
  return { ...volume, recovery, why: why && `${why} ${recovery}` };
}

/** A restore would lose the newest data, which can still be copied. */
function withRescue(state: State, volume: Volume): Volume {
  if (volume.state === "detached" && isSuperseded(state, volume)) return volume;
  const { name, service } = volume;
  const isMovable =
    (volume.state === "in-use" || volume.state === "idle") &&
    !state.services.get(service)?.spec.rimrock.everyAgent;
  const live = volume.state === "in-use" ? " --live" : "";
  const download = `rimrock volume download ${name} ${name.replaceAll("/", "-")}.tar.gz${live}`;
  const recovery = isMovable
    ? `It is the only current copy. To keep it, run "${moveCommand(name)}".`
    : `It may be the only copy of its data. To save it, run "${download}".`;
  return { ...volume, recovery };
}

/** Whether the copy in use was filled from this one, completely. A restore does not do that. */
function isSuperseded(state: State, { instance_id, service, path }: Volume): boolean {
  const row = findStandalone(state, instance_id);
  if (row === undefined || isDiverged(state, row)) return false;
  if (stageOf(row) === "FILLING") return !row.renames;
  if (decodeCopy(state, row).state !== "DETACHED") return false;
  return (isShared(row) ? volumesOfGroup : volumesOfService)(state, service).some(
    ({ volume: it }) =>
      it.path === path &&
      it.instance_id === row.movedTo &&
      it.state !== "detached" &&
      it.state !== "creating" &&
      !isOnLostAgent(state, { agentId: it.agent_id }),
  );
}

function withLastBackup(state: State, volume: Volume): Volume {
  const { id, service, member, shared_by = [service] } = volume;
  const times = shared_by.flatMap((serviceId) => {
    const last = state.backups.get(seriesName({ serviceId, member }))?.last;
    return last?.volumeIds.includes(id) ? last.atMs : [];
  });
  const earlier = state.sharedVolumes.get(volume.instance_id)?.backup;
  if (earlier) times.push(earlier.atMs);
  return times.length > 0 ? { ...volume, last_backup: timeOf(Math.max(...times)) } : volume;
}

function ofInstance(state: State, instance: InstanceRow): readonly OwnedVolume[] {
  const { id, serviceId, member, site, reservation, launch, lostSinceMs } = instance;
  const copy = decodeCopy(state, instance);
  if (!site || !reservation || !hasVolumes(instance) || copy.state === "DELETING") return [];
  const service = state.services.get(serviceId);
  // A stopped instance takes the service's sizes at its next start.
  const definition = (launch ? undefined : service) ?? definitionOf(state, instance);
  const isCreating = copy.state === "CREATING";
  const isAway = lostSinceMs !== undefined && !instance.isDrained;
  return shown(heldSizesOf(instance, definition.spec), ownedOf(definition), instance, {
    service: serviceId,
    instance_id: id,
    member,
    state: shownState(state, copy),
    since: timeOf(startedMsOf(instance)),
    role: reservation.role,
    agent_id: site.agentId,
    hostname: site.hostname,
    why: isAway ? `Agent ${site.hostname} is unreachable.` : isCreating ? WAITING : undefined,
  });
}

const WAITING = "Waiting for free resources on the volume's agent.";

function ofStandalone(state: State, stray: StandaloneRow): readonly OwnedVolume[] {
  const { id, agentId, hostname, role, sinceMs, pending } = stray;
  const serviceId = isShared(stray) ? stray.groupId : stray.serviceId;
  const isOfSet = !isShared(stray) && state.services.get(serviceId)?.spec.rimrock.set !== undefined;
  const misfit =
    pending?.misfit && `Cannot create the volume: agent ${hostname} is ${pending.misfit}.`;
  return shown(sizesOf(stray), ownedOfStray(state, stray), stray, {
    service: serviceId,
    instance_id: id,
    member: isOfSet && Number.isInteger(memberInId(id)) ? memberInId(id) : undefined,
    state: shownState(state, decodeCopy(state, stray)),
    ...(isShared(stray) && {
      shared_by: usersOf(state, stray).map((it) => it.id),
      compose_name: stray.composeName,
      images: stray.images,
      external: isExternal(state, stray) || undefined,
      why: isOnLostAgent(state, stray) ? `Agent ${hostname} is unreachable.` : undefined,
    }),
    since: timeOf(sinceMs),
    stays_detached: decodeCopy(state, stray).state === "DETACHED" || undefined,
    role,
    agent_id: agentId,
    hostname,
    ...(stageOf(stray) === "FILLING" && { why: "An incomplete copy from a move or restore." }),
    ...(isDiverged(state, stray) && { why: divergedText(stray) }),
    ...(pending && { why: misfit ?? WAITING }),
  });
}

function shownState(state: State, { state: name, row }: VolumeCopy): VolumeState {
  if (name !== "ATTACHED" && name !== "KEPT") return name === "CREATING" ? "creating" : "detached";
  if (!("goal" in row) && !isShared(row)) return "detached";
  if ("goal" in row ? row.launch : isMounted(state, row)) return "in-use";
  return name === "ATTACHED" ? "idle" : "kept";
}

function shown(
  sizes: readonly VolumeSize[],
  owned: Owned,
  { layoutMs, formerNames }: RenameHistory,
  common: Common,
): OwnedVolume[] {
  const { instance_id: id } = common;
  return sizes.map(({ path, sizeMb }) => {
    const name = `${instanceName({ id })}/${path}`;
    const former = formerNames?.flatMap(({ path: now, ...it }) => (now === path ? it : []));
    const volume = {
      ...{ id: persistenceId(id, path), name, path, size_mb: sizeMb, ...common },
      layout_since: layoutMs ? timeOf(layoutMs) : undefined,
      former_names: former?.length ? former : undefined,
    };
    return { owned, volume };
  });
}
