/**
 * What happens to volumes apart from their instances' launches. Only `decommission` and `endStray`
 * destroy data; everything here keeps it.
 *
 * The volumes of a removed service stay with its stopped instances. Volumes without an instance are
 * detached: they have a stray row, which `attach` turns into an instance again.
 */

import {
  isResident,
  persistentVolumesOf,
  type RunSpec,
} from "../../../../protocol/services/run-spec.ts";
import type { OfferPool } from "../../../../sdk/placement/offer-pool.ts";
import type { Verdict } from "../../../../sdk/placement/reasons.ts";
import { persistenceId } from "../../../../sdk/placement/reservations.ts";
import { Spread } from "../../../../sdk/placement/spread.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import type { Author } from "../../../core/contract.ts";
import { parseTaskId } from "../../model/ids.ts";
import { needsOf } from "../../model/needs.ts";
import type { Fleet } from "../instances/fleet.ts";
import {
  abandonInstance,
  createInstance,
  decommission,
  hasVolumes,
  memberInId,
  newInstanceId,
  putInstance,
} from "../instances/instances.ts";
import type { Definition, InstanceRow } from "../rows.ts";
import { definitionAt, definitionOf, instancesOfService, ownedOf, straysOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { recordAbandoned } from "./given-up.ts";
import type { StrayRow, VolumeSize } from "./rows.ts";
import { findStandalone, putStandalone, strayTasksOn } from "./standalone.ts";
import { endStray, noteStray } from "./strays.ts";

export function volumeSizesOf(spec: RunSpec): readonly VolumeSize[] {
  return persistentVolumesOf(spec).map(({ containerPath: path, size }) => ({ path, sizeMb: size }));
}

/** Those that the instance has, with their sizes in `spec`. */
export function heldSizesOf(
  { id, reservation }: InstanceRow,
  spec: RunSpec,
): readonly VolumeSize[] {
  const sizes = [...volumeSizesOf(spec), ...(reservation?.volumes ?? [])];
  return (reservation?.volumeIds ?? []).flatMap(
    (held) => sizes.find(({ path }) => persistenceId(id, path) === held) ?? [],
  );
}

/** Its volumes may hold data, and nobody has asked to destroy them. */
export function mayHaveData(instance: InstanceRow): boolean {
  const { goal, incarnation, reservation } = instance;
  const wasCreated = incarnation > 0 || reservation?.isConfirmed === true;
  return hasVolumes(instance) && goal !== "DECOMMISSIONED" && wasCreated;
}

export function instancesWithData(state: State, serviceId: string): readonly InstanceRow[] {
  return instancesOfService(state, serviceId).filter(mayHaveData);
}

/** Whether instances of `after` can run on the volumes of `before`. It may resize and add some. */
export function takesVolumesOf(after: RunSpec, before: RunSpec): boolean {
  const kindOf = (spec: RunSpec) => [spec.role, spec.rimrock.set === undefined];
  const types = new Map(persistentVolumesOf(after).map((it) => [it.containerPath, it.type]));
  const hasAll = persistentVolumesOf(before).every((it) => types.get(it.containerPath) === it.type);
  return hasAll && isSameJson(kindOf(after), kindOf(before));
}

/** A removed service may come back with other volumes, or in another role. */
export function detachUnusable(turn: Turn, { definition, unsettled }: Fleet): void {
  for (const instance of unsettled) {
    const { goal, serviceId, version } = instance;
    if (!hasVolumes(instance)) continue;
    // The update that gave the service its first volume was rolled back.
    if (!isResident(definition.spec) && !instance.launch) {
      detach(turn, instance, { isKept: true });
      continue;
    }
    if (goal !== "STOPPED" || version >= definition.createdAt) continue;
    const { spec } = definitionAt(turn.state, serviceId, version);
    if (!takesVolumesOf(definition.spec, spec)) detach(turn, instance);
  }
}

/** Gives the instance up, and keeps its volumes. A task of it is killed, now or when it returns. */
export function detach(
  turn: Turn,
  instance: InstanceRow,
  marks: Pick<StrayRow, "isKept"> = {},
): void {
  const { state } = turn;
  const { id, serviceId, site, reservation, incarnation } = instance;
  if (!site || !reservation || !mayHaveData(instance)) {
    decommission(turn, instance, {});
    return;
  }
  const definition = definitionOf(state, instance);
  abandonInstance(turn, instance);
  noteStray(turn, {
    id,
    kind: "VOLUME",
    serviceId,
    agentId: site.agentId,
    hostname: site.hostname,
    role: reservation.role,
    owned: ownedOf(definition),
    volumes: heldSizesOf(instance, definition.spec),
    incarnation,
    ...marks,
  });
}

/** Returns the row for which an agent's next offer creates empty, detached volumes. */
export function requestVolumes(
  turn: Turn,
  service: Definition,
  request: { agentId: string; hostname: string; member: number | undefined; author: Author },
): StrayRow {
  const { state } = turn;
  const { agentId, hostname, member, author } = request;
  const { spec } = service;
  const id = newInstanceId(turn, service.id, member);
  // On the same agent, the copy inherits the other resources when it is attached.
  const replaceable = instancesWithData(state, service.id).filter((it) => it.member === member);
  const isBeside =
    replaceable.length > 0 && replaceable.every((it) => it.site?.agentId === agentId);
  // Otherwise a new instance could adopt them before they are filled.
  recordAbandoned(turn, id);
  state.session.revive(spec.role);
  return state.strays.put({
    seq: state.tables.newSeq(),
    id,
    kind: "VOLUME",
    serviceId: service.id,
    agentId,
    hostname,
    role: spec.role,
    sinceMs: turn.nowMs,
    owned: ownedOf(service),
    volumes: volumeSizesOf(spec),
    pending: {
      needs: { ...needsOf(spec), constraints: [], ...(isBeside && { parts: [] }) },
      author,
    },
  });
}

export function createRequestedVolumes({ state }: Turn, pool: OfferPool<Author>): void {
  const ids = pool.roles().flatMap((role) => [...state.index.unseenVolumesOfRole.get(role)]);
  const rows = ids.flatMap((id) => findStandalone(state, id) ?? []);
  for (const stray of rows.sort((a, b) => a.seq - b.seq)) {
    const { id: key, agentId, pending } = stray;
    if (pending === undefined) continue;
    const record = ({ misfit, site }: Verdict): void => {
      if (site.agentId === agentId && misfit?.phrase !== pending.misfit)
        putStandalone(state, { ...stray, pending: { ...pending, misfit: misfit?.phrase } });
    };
    const wish = { spread: new Spread(), instances: 1, rejections: { record } };
    const obstacle = (id: string) => (id === agentId ? undefined : "another agent");
    if (pending.room && !pool.placer({ ...wish, needs: pending.room, obstacle }).peek()) continue;
    if (stray.kind === "VOLUME" && stray.isTemporary && pending.needs.parts.length > 0)
      unreserveOldCopy(state, pool, stray, pending.author);
    const placement = pool
      .placer({ ...wish, needs: pending.needs })
      .next({ agentId, reservation: { key, volumes: "NEW" } });
    if (placement !== undefined) pool.prepare(placement, pending.author);
  }
}

/** An instance whose volumes have only disk takes the rest from the copy that it has replaced. */
export function inheritReservation(
  { state }: Turn,
  pool: OfferPool<Author>,
  instance: InstanceRow,
): void {
  const { id, serviceId, site } = instance;
  if (!site || !hasVolumes(instance) || !state.index.straysOfService.has(serviceId)) return;
  const own = pool.holdings().find(({ key }) => key === id);
  if (own && pool.reservedBesideVolumes(own).length === 0)
    unreserveOldCopy(
      state,
      pool,
      { id, serviceId, agentId: site.agentId },
      definitionOf(state, instance).author,
    );
}

/** Two copies of one volume never run at once, so they need one reservation between them. */
function unreserveOldCopy(
  state: State,
  pool: OfferPool<Author>,
  { id, serviceId, agentId }: Pick<StrayRow, "id" | "serviceId" | "agentId">,
  author: Author,
): void {
  const isSet = state.services.get(serviceId)?.spec.rimrock.set !== undefined;
  const donor = straysOf(state, serviceId)
    .filter((it) => it.agentId === agentId && !it.isTemporary && !it.pending)
    .filter((it) => !isSet || memberInId(it.id) === memberInId(id))
    .flatMap((copy) => pool.holdings().filter(({ key }) => key === copy.id))
    .findLast((it) => pool.reservedBesideVolumes(it).length > 0);
  if (donor) pool.unreserve(donor, author);
}

/** The service's instance on these volumes takes the place of `replaced`, which keeps its own. */
export function attach(
  turn: Turn,
  stray: StrayRow,
  { service, replaced }: { service: Definition; replaced: InstanceRow | undefined },
): void {
  const { state, nowMs } = turn;
  const { id, agentId, hostname = agentId, role, volumes = [] } = stray;
  let { incarnation = 0 } = stray;
  // An orphaned task on the volumes is restarted, because we do not know its definition.
  for (const task of strayTasksOn(state, agentId)) {
    const parts = parseTaskId(task.id);
    if (parts?.instanceId !== id) continue;
    incarnation = Math.max(incarnation, parts.incarnation ?? 0);
    endStray(turn, task, {});
  }
  if (replaced !== undefined) detach(turn, replaced);
  state.strays.delete(id);
  const member = service.spec.rimrock.set && memberInId(id);
  const volumeIds = volumes.map(({ path }) => persistenceId(id, path));
  const agent = state.agents.get(agentId);
  putInstance(turn, {
    ...createInstance(turn, service, { id, member }),
    goal: replaced?.goal === "RUNNING" ? "RUNNING" : "STOPPED",
    incarnation,
    site: { agentId, hostname, hostPorts: [] },
    reservation: { role, volumeIds, volumes, isConfirmed: true },
    lostSinceMs: agent === undefined || agent.isLost ? nowMs : undefined,
    // It starts on data, so it must not introduce itself as a new member.
    firstRunMs: member === undefined ? undefined : nowMs,
  });
}
