/**
 * Moves an instance's own volumes between its row and a standalone one, and keeps their data.
 *
 * The volumes of a removed service stay with its stopped instances. Volumes without an instance are
 * detached: they have a stray row, which `attach` turns into an instance again.
 */

import { isTenant } from "../../../../api/identity.ts";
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
import { decodeCopy, findStandalone, standaloneOf, strayTasksOn } from "../facts/copies.ts";
import { isOnLostAgent } from "../facts/shared-volumes.ts";
import { holdUntilMs } from "../facts/writers.ts";
import {
  abandonInstance,
  createInstance,
  decommission,
  newInstanceId,
  putInstance,
} from "../lifecycle/instances.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { hasVolumes, isWaiting, mayHaveData, memberInId } from "../rows/instance-facts.ts";
import {
  historyOf,
  type OwnVolumeRow,
  type Stage,
  stageOf,
  type Unstored,
  type VolumeSize,
} from "../rows/volumes.ts";
import type { Definition, InstanceRow } from "../rows.ts";
import { definitionAt, definitionOf, instancesOfService, ownedOf } from "../selectors.ts";
import { RECOVERY_KEY, type State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { announceOrphan, killOrphanedTask } from "../volume-store/orphaned-tasks.ts";
import { addCopy, changeCopy, recordAbandoned } from "../volume-store/transitions.ts";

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
export function detachUnusable(turn: Turn, { definition, unsettled }: Replicas): void {
  for (const instance of unsettled) {
    const { goal, serviceId, version } = instance;
    if (!hasVolumes(instance)) continue;
    // The update that gave the service its first volume was rolled back.
    if (!isResident(definition.spec) && !instance.launch) {
      detach(turn, instance, "CURRENT");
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
  stage: Exclude<Stage, "FILLING"> = "UNUSED",
): void {
  const { state } = turn;
  const { id, serviceId, site, reservation, incarnation } = instance;
  if (!site || !reservation || !mayHaveData(instance)) {
    decommission(turn, instance, {});
    return;
  }
  const definition = definitionOf(state, instance);
  abandonInstance(turn, instance);
  addUnattached(turn, stage, {
    id,
    serviceId,
    agentId: site.agentId,
    hostname: site.hostname,
    role: reservation.role,
    owned: ownedOf(definition),
    volumes: heldSizesOf(instance, definition.spec),
    incarnation,
    taken: instance.taken,
    ...historyOf(instance),
  });
}

export function addUnattached(
  turn: Turn,
  stage: Stage,
  copy: Omit<Unstored<OwnVolumeRow>, "kind">,
): void {
  if (turn.state.strays.has(copy.id)) return;
  const message = `Found orphaned volumes of the unknown instance ${copy.id}. The volumes are kept. See: rimrock service orphans`;
  announceOrphan(turn, addCopy<OwnVolumeRow>(turn, { ...copy, kind: "VOLUME" }, stage), message);
}

/** Returns the row for which an agent's next offer creates empty, detached volumes. */
export function requestVolumes(
  turn: Turn,
  service: Definition,
  request: { agentId: string; hostname: string; member: number | undefined; author: Author },
): OwnVolumeRow {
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
  return addCopy<OwnVolumeRow>(
    turn,
    {
      id,
      kind: "VOLUME",
      serviceId: service.id,
      agentId,
      hostname,
      role: spec.role,
      owned: ownedOf(service),
      volumes: volumeSizesOf(spec),
      ...historyOf(replaceable[0]),
      pending: {
        needs: { ...needsOf(spec), constraints: [], ...(isBeside && { parts: [] }) },
        author,
      },
    },
    "UNUSED",
  );
}

export function createRequestedVolumes(turn: Turn, pool: OfferPool<Author>): void {
  const { state } = turn;
  const ids = pool.roles().flatMap((role) => [...state.index.unseenVolumesOfRole.get(role)]);
  const rows = ids.flatMap((id) => findStandalone(state, id) ?? []);
  for (const stray of rows.sort((a, b) => a.seq - b.seq)) {
    const { id: key, agentId, pending } = stray;
    if (pending === undefined) continue;
    const record = ({ misfit, site }: Verdict): void => {
      const postponed = { ...pending, misfit: misfit?.phrase };
      if (site.agentId === agentId && postponed.misfit !== pending.misfit)
        changeCopy(turn, stray, { type: "POSTPONE", pending: postponed });
    };
    const wish = { spread: new Spread(), instances: 1, rejections: { record } };
    const obstacle = (id: string) => (id === agentId ? undefined : "another agent");
    if (pending.room && !pool.placer({ ...wish, needs: pending.room, obstacle }).peek()) continue;
    if (stray.kind === "VOLUME" && stageOf(stray) === "FILLING" && pending.needs.parts.length > 0)
      unreserveOldCopy(state, pool, stray, pending.author);
    const isBound =
      stray.kind === "SHARED" &&
      state.sharedVolumes
        .rows()
        .some((it) => !it.pending && it.groupId === stray.groupId && it.agentId === agentId);
    const placement = pool
      .placer({ ...wish, needs: pending.needs })
      .next({ agentId, isBound, reservation: { key, volumes: "NEW" } });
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
    unreserveOldCopy(state, pool, { ...site, id, serviceId }, definitionOf(state, instance).author);
}

/** Two copies of one volume never run at once, so they need one reservation between them. */
function unreserveOldCopy(
  state: State,
  pool: OfferPool<Author>,
  { id, serviceId, agentId }: Pick<OwnVolumeRow, "id" | "serviceId" | "agentId">,
  author: Author,
): void {
  const isSet = state.services.get(serviceId)?.spec.rimrock.set !== undefined;
  const donor = standaloneOf(state, serviceId)
    .filter((it) => it.agentId === agentId && stageOf(it) !== "FILLING" && !it.pending)
    .filter((it) => !isSet || memberInId(it.id) === memberInId(id))
    .flatMap((copy) => pool.holdings().filter(({ key }) => key === copy.id))
    .findLast((it) => pool.reservedBesideVolumes(it).length > 0);
  if (donor) pool.unreserve(donor, author);
}

/** The service's instance on these volumes takes the place of `replaced`, which keeps its own. */
export function attach(
  turn: Turn,
  stray: OwnVolumeRow,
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
    killOrphanedTask(turn, task);
  }
  if (replaced !== undefined) detach(turn, replaced);
  changeCopy(turn, stray, { type: "ATTACH" });
  const member = service.spec.rimrock.set && memberInId(id);
  const volumeIds = volumes.map(({ path }) => persistenceId(id, path));
  const agent = state.agents.get(agentId);
  putInstance(turn, {
    ...createInstance(turn, service, { id, member, hasOlderData: true }),
    goal: replaced?.goal === "RUNNING" ? "RUNNING" : "STOPPED",
    incarnation,
    taken: stray.taken,
    ...historyOf(stray),
    site: { agentId, hostname, hostPorts: [] },
    reservation: { role, volumeIds, volumes, isConfirmed: true },
    lostSinceMs: agent === undefined || agent.isLost ? nowMs : undefined,
    // It starts on data, so it must not introduce itself as a new member.
    firstRunMs: member === undefined ? undefined : nowMs,
  });
  forgetFailures(turn, stray.serviceId);
}

/** The old data may be what made the service crash. */
export function forgetFailures({ state }: Turn, serviceId: string): void {
  const target = state.targets.get(serviceId);
  if (target?.backoff) state.targets.put({ ...target, backoff: undefined });
}

/** The detached volumes that new instances of the definition start on. */
export function keptVolumesOf(
  state: State,
  { spec, author, owner }: Pick<Definition, "spec" | "author" | "owner">,
): readonly OwnVolumeRow[] {
  const paths = volumeSizesOf(spec).map(({ path }) => path);
  return standaloneOf(state, spec.id).filter(
    (it) =>
      stageOf(it) === "CURRENT" &&
      it.role === spec.role &&
      it.volumes?.some(({ path }) => paths.includes(path)) &&
      (!isTenant(author) || it.owned?.owner === owner),
  );
}

/** Whether an orphaned volume can be attached before an offer shows it again. */
export function isAvailable(state: State, row: OwnVolumeRow): boolean {
  // One that only the export knows may have been deleted since.
  const importedMs = state.recovery.get(RECOVERY_KEY)?.lostTime?.toMs ?? 0;
  return row.sinceMs >= importedMs && !isOnLostAgent(state, row);
}

/** Orphaned volumes without a record, which new instances adopt. */
export function adoptableVolumesOf(state: State, spec: RunSpec): readonly OwnVolumeRow[] {
  if (!isResident(spec)) return [];
  return standaloneOf(state, spec.id).filter(
    (row) =>
      decodeCopy(state, row).state === "ORPHANED" &&
      row.role === spec.role &&
      volumeSizesOf(spec).every(({ path }) => row.volumes?.some((it) => it.path === path)),
  );
}

/** Gives a service back the volumes that it lost through a rollback or an import. */
export function reuseKeptVolumes(turn: Turn, replicas: Replicas): void {
  attachToBlanks(turn, replicas, () => keptVolumesOf(turn.state, replicas.definition));
}

/** The plan has promised these volumes, and another agent's offer could come before theirs. */
export function adoptKnownVolumes(turn: Turn, replicas: Replicas): void {
  attachToBlanks(turn, replicas, () =>
    adoptableVolumesOf(turn.state, replicas.definition.spec).filter((it) =>
      isAvailable(turn.state, it),
    ),
  );
}

function attachToBlanks(
  turn: Turn,
  { definition, pending }: Replicas,
  candidates: () => readonly OwnVolumeRow[],
): void {
  const { state } = turn;
  const { spec, id, version } = definition;
  if (!state.index.straysOfService.has(id) || holdUntilMs(state) !== undefined) return;
  const blanks = pending.filter((it) => isWaiting(it) && !hasVolumes(it) && it.version === version);
  for (const blank of blanks) {
    const found = candidates().find(
      (it) =>
        (blank.member === undefined || blank.member === memberInId(it.id)) &&
        (!spec.rimrock.everyAgent || blank.site?.agentId === it.agentId),
    );
    if (found) attach(turn, found, { service: definitionOf(state, blank), replaced: blank });
  }
}
