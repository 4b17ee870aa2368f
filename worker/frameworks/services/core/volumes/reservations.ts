/** Compares the reservations in a batch of offers with our rows. */

import {
  isResident,
  persistentVolumesOf,
  type RunSpec,
} from "../../../../protocol/services/run-spec.ts";
import type { Holding, OfferPool } from "../../../../sdk/placement/offer-pool.ts";
import { persistenceId } from "../../../../sdk/placement/reservations.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import type { Author } from "../../../core/contract.ts";
import { parseTaskId, ROOT } from "../../model/ids.ts";
import { findStandalone, isAbandoned, isTask, nextIncarnation, sizesOf } from "../facts/copies.ts";
import { groupInKey, hasStoppingUsers } from "../facts/shared-volumes.ts";
import { holdUntilMs, orphansInTheWay, orphansOf } from "../facts/writers.ts";
import { createInstance, putInstance, removeInstance } from "../lifecycle/instances.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { isWaiting, memberInId } from "../rows/instance-facts.ts";
import {
  type OwnVolumeRow,
  type SharedVolumeRow,
  stageOf,
  type VolumeSize,
} from "../rows/volumes.ts";
import type { InstanceRow, InstanceSite, Reservation } from "../rows.ts";
import { definitionOf, instancesOfService, recordOf, rowsOf, straysOf } from "../selectors.ts";
import { type Turn, wakeGroup } from "../turn.ts";
import { askForRecords } from "../volume-store/agent-sync.ts";
import { killOrphanedTask } from "../volume-store/orphaned-tasks.ts";
import {
  addCopy,
  changeCopy,
  finishRelease,
  noteReleaseSent,
} from "../volume-store/transitions.ts";
import { addUnattached, volumeSizesOf } from "./own.ts";
import { attachedRivalsOf } from "./shared.ts";

type Found = Omit<Holding, "site"> & { readonly site: Omit<InstanceSite, "hostPorts"> };

export function newReservation(spec: RunSpec, instanceId: string): Reservation {
  const paths = persistentVolumesOf(spec).map(({ containerPath }) => containerPath);
  const volumeIds = paths.map((path) => persistenceId(instanceId, path));
  return { role: spec.role, volumeIds, isConfirmed: false };
}

export function reviewHoldings(turn: Turn, pool: OfferPool<Author>): void {
  const { state } = turn;
  const holdings = pool.holdings();
  for (const holding of holdings) {
    const instance = state.instances.get(holding.key);
    if (instance === undefined) reviewOrphan(turn, pool, holding);
    else if (instance.launch === undefined)
      confirm(turn, withAdded(turn, pool, instance, holding), holding);
  }
  for (const { key } of holdings) turn.offeredKeys.add(key);
  for (const role of pool.roles()) {
    const ids = pool
      .sites(role)
      .flatMap(({ agentId }) => [...state.index.releasesOfAgent.get(agentId)]);
    for (const release of rowsOf(state.releases, ids)) {
      const isGone = release.isSent && release.role === role && !turn.offeredKeys.has(release.id);
      if (!isGone) continue;
      // The master reports nothing by itself about a task whose launch it never received.
      if (release.taskIds?.length) for (const id of release.taskIds) state.session.ledger.ask(id);
      // The rescinded offer may be the one on which the release was sent.
      else if (turn.hasRescind) state.session.revive(role);
      else finishRelease(state, release.id);
    }
  }
}

/** An added volume counts from the offer that shows it. No launch precedes that. */
function withAdded(
  turn: Turn,
  pool: OfferPool<Author>,
  instance: InstanceRow,
  holding: Holding,
): InstanceRow {
  const { reservation } = instance;
  if (!reservation || !holdsAll(holding, reservation)) return instance;
  if (holding.volumeIds.length === reservation.volumeIds.length) return instance;
  const added = { volumeIds: holding.volumeIds, volumes: sizesIn(pool, holding) };
  return putInstance(turn, { ...instance, reservation: { ...reservation, ...added } });
}

function sizesIn(pool: OfferPool<Author>, holding: Holding): readonly VolumeSize[] {
  return pool.volumesOf(holding).map(({ disk, scalar }) => ({
    path: disk?.volume?.container_path ?? "",
    sizeMb: scalar?.value ?? 0,
  }));
}

/** An instance follows its data, also to an agent that has returned under a new id. */
function confirm(turn: Turn, instance: InstanceRow, holding: Found): void {
  const { agentId, hostname } = holding.site;
  const { spec } = definitionOf(turn.state, instance);
  const { reservation = newReservation(spec, instance.id), site, lostSinceMs } = instance;
  if (reservation.isConfirmed && (site?.agentId === agentId || lostSinceMs === undefined)) return;
  if (!holdsAll(holding, reservation)) return;
  putInstance(turn, {
    ...instance,
    site: { agentId, hostname, hostPorts: site?.hostPorts ?? [] },
    reservation: { ...reservation, isConfirmed: true },
    lostSinceMs: undefined,
  });
}

function reviewOrphan(turn: Turn, pool: OfferPool<Author>, holding: Holding): void {
  const { state } = turn;
  const { key: id, role, site } = holding;
  const { agentId, hostname } = site;
  const serviceId = parseTaskId(id)?.specId ?? ROOT;
  const wiper = state.cold.wiped.get(id);
  const known = findStandalone(state, id);
  const groupId = groupInKey(id);
  // The volumes of a known row may be in another offer, or yet to be created.
  if (known && holding.volumeIds.length < sizesOf(known).length) return;
  if (wiper !== undefined || holding.volumeIds.length === 0) {
    // The master does not know that the tasks of a deleted service still have it mounted.
    if (groupId && hasStoppingUsers(state, groupId, agentId)) return;
    if (pool.release(holding, wiper ?? {})) noteReleaseSent(state, id, agentId);
    return;
  }
  if (known === undefined) askForRecords(turn, agentId);
  if (adopt(turn, serviceId, holding)) return;
  const volumes = sizesIn(pool, holding);
  const seen = { agentId, hostname, ...(!groupId && { volumes }) };
  if (isSameJson(known, { ...known, ...seen, pending: undefined })) return;
  if (groupId) wakeGroup(turn, groupId);
  if (known) changeCopy(turn, known, { type: "CONFIRM", ...seen });
  else noteVolumes(turn, { id, role, agentId, hostname, volumes });
}

/** Adds the row of unknown volumes. A shared one is attached, unless its group has another copy. */
export function noteVolumes(
  turn: Turn,
  found: Pick<OwnVolumeRow, "id" | "role" | "agentId" | "hostname" | "volumes" | "owned">,
): void {
  const { state } = turn;
  const { volumes: [first] = [], ...fields } = found;
  const groupId = groupInKey(found.id);
  if (groupId === undefined || first === undefined) {
    addUnattached(turn, "UNUSED", { ...found, serviceId: parseTaskId(found.id)?.specId ?? ROOT });
    return;
  }
  const { path: name, sizeMb } = first;
  const row = { ...fields, kind: "SHARED", groupId, name, sizeMb } as const;
  const isUnused = isAbandoned(state, row.id) || attachedRivalsOf(state, row).length > 0;
  addCopy<SharedVolumeRow>(turn, row, isUnused ? "UNUSED" : "CURRENT");
}

/** A stray task gives way, so that a waiting instance can start on its volumes. */
export function adoptFromStrayTasks(turn: Turn, { definition, active }: Replicas): void {
  const { state } = turn;
  const waiting = state.index.straysOfService.has(definition.id) && active.find(isWaiting);
  if (!waiting || holdUntilMs(state) !== undefined) return;
  for (const orphan of orphansInTheWay(state, waiting, turn.nowMs)) killOrphanedTask(turn, orphan);
  if (!isResident(definition.spec)) return;
  // Such a task was found while its instance was stopped, and holds the instance's reservation.
  for (const orphan of orphansOf(state, definition.id)) {
    const owner = state.instances.get(parseTaskId(orphan.id)?.instanceId ?? "");
    if (owner && isWaiting(owner) && owner.site?.agentId === orphan.agentId) {
      putInstance(turn, { ...owner, incarnation: nextIncarnation(state, owner) - 1 });
      killOrphanedTask(turn, orphan);
    }
  }
  for (const stray of straysOf(state, definition.id).filter(isTask)) {
    const { instanceId: id, incarnation } = parseTaskId(stray.id) ?? {};
    if (id === undefined || incarnation === undefined || state.instances.has(id)) continue;
    if (state.cold.wiped.get(id) !== undefined) continue;
    const { agentId } = stray;
    const site = { agentId, hostname: state.agents.get(agentId)?.hostname ?? agentId };
    const heir = adopt(turn, definition.id, {
      ...newReservation(definition.spec, id),
      key: id,
      site,
    });
    if (heir === undefined) {
      // No offer shows volumes that are in use, but a person has to be able to attach these.
      const { spec } = definition;
      if (recordOf(state, waiting.id)?.isUnverified && !stray.isGivenUp)
        noteVolumes(turn, { ...site, id, role: spec.role, volumes: volumeSizesOf(spec) });
      continue;
    }
    putInstance(turn, { ...heir, incarnation });
    killOrphanedTask(turn, stray);
  }
}

/** An instance that would start on empty volumes takes its service's forgotten ones instead. */
function adopt(turn: Turn, serviceId: string, found: Found): InstanceRow | undefined {
  const { state } = turn;
  const { key: id } = found;
  const known = findStandalone(state, id);
  if (
    holdUntilMs(state) !== undefined ||
    (known?.kind === "VOLUME" && stageOf(known) === "CURRENT")
  )
    return undefined;
  const blank = instancesOfService(state, serviceId).find(
    (it) => isWaiting(it) && !it.site && (it.member === undefined || it.member === memberInId(id)),
  );
  if (blank === undefined || isAbandoned(state, id)) return undefined;
  const definition = definitionOf(state, blank);
  const { spec } = definition;
  if (!isResident(spec) || !holdsAll(found, newReservation(spec, id))) return undefined;
  removeInstance(turn, blank);
  const own = { id, member: blank.member, hasOlderData: true };
  confirm(turn, createInstance(turn, definition, own), found);
  if (known?.kind === "VOLUME") changeCopy(turn, known, { type: "ATTACH" });
  return state.instances.get(id);
}

function holdsAll(holding: Found, { role, volumeIds }: Reservation): boolean {
  return holding.role === role && volumeIds.every((id) => holding.volumeIds.includes(id));
}
