/** Checks the commands that create, attach and resize volumes. */

import { isAuthorized } from "../../../../api/authorizer.ts";
import type { Identity } from "../../../../api/identity.ts";
import { instanceName } from "../../../../protocol/services/instance-name.ts";
import {
  instancesOf,
  isResident,
  type RunSpec,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../../std/plain-json.ts";
import { err, ok, type Result } from "../../../../std/result.ts";
import type { Caller } from "../../../core/contract.ts";
import { authorOf, mayChange, saveRefusal } from "../../../core/rights.ts";
import { parentOf } from "../../model/ids.ts";
import type { Command, Reply } from "../commands.ts";
import type { CommandError } from "../errors.ts";
import {
  findStandalone,
  groupOf,
  isShared,
  ownedOfStray,
  standaloneOf,
  volumeNameOf,
} from "../facts/copies.ts";
import { obstacleOf } from "../facts/reach.ts";
import { sharedOfGroup, siblingsOf, usersOf } from "../facts/shared-volumes.ts";
import { HOLD_TEXT, holdUntilMs, orphanRefusal, PAUSE_MS } from "../facts/writers.ts";
import { stopInstance } from "../lifecycle/instances.ts";
import { memberInId } from "../rows/instance-facts.ts";
import {
  type OwnVolumeRow,
  type SharedVolumeRow,
  type StandaloneRow,
  stageOf,
  type VolumeSize,
} from "../rows/volumes.ts";
import type { InstanceRow, ServiceRow } from "../rows.ts";
import { definitionOf, findService, instancesOfService, lockOf, ownedOf } from "../selectors.ts";
import { RECOVERY_KEY, type State } from "../state.ts";
import { type Turn, wakeGroup } from "../turn.ts";
import { changeCopy, destroyCopy, noteAbsent } from "../volume-store/transitions.ts";
import { attach, instancesWithData, requestVolumes, volumeSizesOf } from "./own.ts";
import { recordAttached } from "./records.ts";
import {
  detachCopy,
  findCopy,
  finishRename,
  noteReplaced,
  ownerOf,
  sourceRefusal,
} from "./rename.ts";
import {
  attachedRivalsOf,
  batchOf,
  detachShared,
  leftBehind,
  requestReplacements,
  rivalsOf,
  sharedToReplace,
  writersOf,
} from "./shared.ts";

type Of<Type> = Extract<Command, { readonly type: Type }>;

const forbidden = (reason: string): Result<never, CommandError> =>
  err({ code: "FORBIDDEN", reason });
const conflict = (reason: string): Result<never, CommandError> =>
  err({ code: "VOLUME_CONFLICT", reason });
const NOT_ALL_USERS = forbidden("Not authorized to change all services that share these volumes.");
export const IS_HELD = conflict(`${HOLD_TEXT} That takes up to 90 s; retry then.`);

/** A message, if the caller may not give the existing volumes of this id to `spec`. */
export function volumeRefusal(state: State, caller: Identity, spec: RunSpec): string | undefined {
  const { id, role } = spec;
  const [instance] = instancesWithData(state, id);
  if (instance === undefined) return undefined;
  const before = state.services.get(id) ?? definitionOf(state, instance);
  if (!mayChange(caller, ownedOf(before)))
    return (
      `Not authorized to use the service ID '${id}': ` +
      `volumes are still kept for a deleted service with that ID, which belonged to another user or team.`
    );
  const isResized = !isSameJson(volumeSizesOf(before.spec), volumeSizesOf(spec));
  return isResized && !isAuthorized(caller, { type: "RESIZE_VOLUME", role })
    ? `Not authorized to resize volumes in the team '${role}'.`
    : undefined;
}

export function createVolumes(turn: Turn, caller: Caller, command: Of<"CREATE_VOLUMES">): Reply {
  const { serviceId: id, agentId, hostname, member, isForFilling } = command;
  const { state } = turn;
  const service = findService(state, caller, id);
  if (service === undefined) return err({ code: "SERVICE_NOT_FOUND", id });
  const { spec } = service;
  const refusal = mayChange(caller, ownedOf(service))
    ? saveRefusal(caller, { role: spec.role, users: [], hasPersistentVolumes: true })
    : `Not authorized to change service '${id}'.`;
  if (refusal !== undefined) return forbidden(refusal);
  if (holdUntilMs(state) !== undefined) return IS_HELD;
  if (!mayReplace(state, caller, sharedToReplace(state, service, agentId))) return NOT_ALL_USERS;
  if (!isResident(spec) && sharedVolumesOf(spec).length === 0)
    return conflict(`Service '${id}' defines no persistent volume.`);
  if (spec.rimrock.everyAgent)
    return conflict(
      `Service '${id}' runs on every agent, so its volumes are created automatically.`,
    );
  if (spec.rimrock.set === undefined && member !== undefined)
    return conflict(
      `Service '${id}' has no numbered members (the field 'set'), so it has no member ${member}. Omit --member.`,
    );
  const members = Math.max(instancesOf(spec), service.stoppedCount ?? 0);
  if (isResident(spec) && spec.rimrock.set !== undefined && (member ?? Infinity) >= members)
    return conflict(
      `Service '${id}' is a set of ${members}. Specify the volume's member with --member N, counting from 0.`,
    );
  const shared = isResident(spec) ? [] : sharedOfGroup(state, parentOf(id));
  const waiting = [
    ...standaloneOf(state, id),
    ...shared.filter((it) => it.role === spec.role),
  ].find((it) => it.pending && stageOf(it) === "UNUSED");
  if (waiting !== undefined)
    return conflict(
      `Service '${id}' already has a pending volume on ${waiting.hostname}. See: rimrock volume list --service ${isShared(waiting) ? parentOf(id) : id}`,
    );
  const hopeless = isForFilling && moveRefusal(turn, service, command);
  if (hopeless) return hopeless;
  const request = { agentId, hostname, member, author: authorOf(caller) };
  const own = isResident(spec) ? [requestVolumes(turn, service, request)] : [];
  const rows = [...own, ...requestReplacements(turn, service, request)];
  // A copy that was incomplete at an export may have been attached since.
  const importedMs = state.recovery.get(RECOVERY_KEY)?.lostTime?.toMs ?? -Infinity;
  for (const row of rows) {
    const leftovers = rivalsOf(state, row).filter(
      (it) => isForFilling && stageOf(it) === "FILLING" && it.sinceMs > importedMs,
    );
    for (const it of leftovers.flatMap((each) => batchOf(state, each)))
      if (mayChange(caller, ownedOfStray(state, it))) destroyCopy(turn, it, request.author);
    changeCopy(turn, row, { type: isForFilling ? "FILL" : "BATCH", batch: rows[1]?.id });
  }
  return ok({ volumeKeys: rows.map((it) => it.id) });
}

/** What would make a move or restore fail only after all data has been copied. */
function moveRefusal(
  { state, nowMs }: Turn,
  service: ServiceRow,
  { agentId, hostname }: Of<"CREATE_VOLUMES">,
): Reply | undefined {
  const { id, spec } = service;
  // A repeat takes over from an earlier attempt, but that one may be about another instance.
  const isAmbiguous = !spec.rimrock.set && instancesWithData(state, id).length > 1;
  if (isAmbiguous && standaloneOf(state, id).some(({ pause }) => pause && nowMs < pause.untilMs))
    return conflict(
      `Another volume of '${id}' is being moved or restored. If that was interrupted, retry in a minute.`,
    );
  const left = leftBehind(state, service, agentId);
  if (left)
    return conflict(
      `Service '${left}' mounts these shared volumes, and has volumes of its own that would stay behind. ` +
        `Move each with 'rimrock volume create', 'upload' and 'attach'.`,
    );
  const obstacle = siblingsOf(state, spec).length > 1 && obstacleOf(state, spec)(agentId);
  if (obstacle) return conflict(`Agent ${hostname} is ${obstacle}. Choose another agent.`);
  return isResident(spec) ? lockRefusal(state, id) : undefined;
}

function mayReplace(state: State, caller: Caller, volumes: readonly SharedVolumeRow[]): boolean {
  return volumes
    .flatMap((it) => [ownedOfStray(state, it), ...usersOf(state, it).map(ownedOf)])
    .every((owned) => mayChange(caller, owned));
}

export function attachVolumes(turn: Turn, caller: Caller, command: Of<"ATTACH_VOLUMES">): Reply {
  const { state } = turn;
  const named = findStandalone(state, command.key);
  const rows = named ? batchOf(state, named) : [];
  const shared = rows.filter(isShared);
  const old = shared.flatMap((it) => attachedRivalsOf(state, it));
  if (!named || (isShared(named) && stageOf(named) === "CURRENT" && old.length === 0))
    return conflict(
      "The volume is already attached to an instance. Only detached volumes can be attached.",
    );
  if (!mayReplace(state, caller, [...shared, ...old])) return NOT_ALL_USERS;
  if (holdUntilMs(state) !== undefined && !named.pause) return IS_HELD;
  const stray = rows.find((it) => it.kind !== "SHARED");
  const { renames } = named;
  // A volume may be renamed before the service that will have it is deployed.
  const heir = stray && state.services.get(stray.serviceId)?.spec;
  const isEarly = stray && renames && !(heir && isResident(heir));
  const former = stray && findCopy(state, renames?.replacedKey);
  const replacedId = former && "goal" in former ? former.id : command.replacedId;
  const own = stray && !isEarly ? findReplaced(state, caller, stray, replacedId) : undefined;
  if (isEarly && ![stray, former ?? stray].every((it) => mayChange(caller, ownerOf(state, it))))
    return forbidden(`Not authorized to change the volumes of '${stray.serviceId}'.`);
  if (own && !own.ok) return own;
  if (rows.some(({ pending }) => pending))
    return conflict(`The volume has not been created yet on ${named.hostname}.`);
  if (isAbandonedFilling(named, command, turn.nowMs))
    return conflict(
      "The move, restore or rename that created this volume did not finish, so its data may be outdated or incomplete. Repeat that command.",
    );
  const orphaned = old.map((it) => orphanRefusal(state, it)).find(Boolean);
  if (orphaned) return conflict(orphaned);
  const replaced = own?.value.replaced ? [own.value.replaced] : [];
  const oldKeys = [...replaced, ...old].map(({ id }) => id);
  const running = [...new Set([...replaced, ...old.flatMap((it) => writersOf(state, it))])].filter(
    (it) => it.launch && it.lostSinceMs === undefined,
  );
  if (command.onlyPauses) {
    const killed = pauseWriters(turn, rows, { running, instanceId: replaced[0]?.id });
    return killed.ok ? ok({ volumeKeys: oldKeys, killed: killed.value }) : killed;
  }
  if (running[0]) return stillRunning(running[0]);
  const inUse = renames && sourceRefusal(state, caller, named);
  if (inUse) return conflict(inUse);
  if (former && !replaced.some(({ id }) => id === former.id)) detachCopy(turn, former);
  if (isEarly) changeCopy(turn, stray, { type: "KEEP" });
  if (stray && own) attach(turn, stray, own.value);
  for (const volume of old) detachShared(turn, volume, authorOf(caller));
  for (const row of shared) changeCopy(turn, row, { type: "ATTACH" });
  for (const row of oldKeys.flatMap((id) => findStandalone(state, id) ?? []))
    changeCopy(turn, row, { type: "BATCH", batch: oldKeys[1] });
  noteAbsent(turn, oldKeys);
  if (isMove(state, named, command)) noteMoves(turn, oldKeys, rows);
  for (const { id } of rows) recordAttached(turn, id);
  noteReplaced(turn, former ? [...oldKeys, former.id] : oldKeys, rows);
  finishRename(turn, caller, named, { keepsSource: command.source !== "delete" });
  wakeGroup(turn, groupOf(named));
  return ok({ volumeKeys: rows.map(({ id }) => id) });
}

function isAbandonedFilling(
  row: StandaloneRow,
  command: Of<"ATTACH_VOLUMES">,
  nowMs: number,
): boolean {
  const isPaused = row.pause ? nowMs < row.pause.untilMs : command.onlyPauses;
  // Only the client that has linked the files knows that the copy is complete.
  const isUnfinished = row.renames !== undefined && !command.source && !command.onlyPauses;
  return stageOf(row) === "FILLING" && (!isPaused || isUnfinished);
}

function isMove(state: State, row: StandaloneRow, command: Of<"ATTACH_VOLUMES">): boolean {
  if (stageOf(row) !== "FILLING" || row.renames) return false;
  // A client of 0.2.0 does not say so, and fills new volumes only by a move or a restore.
  const isOfGroup = (id: string): boolean => parentOf(id) === groupOf(row);
  return (
    command.isMove ??
    !(
      state.backupTasks.rows().some((it) => it.action === "restore" && isOfGroup(it.serviceId)) ||
      state.backups
        .rows()
        .some((it) => (it.restored?.atMs ?? 0) >= row.sinceMs && isOfGroup(it.serviceId))
    )
  );
}

/** The copies that the old ones had superseded are now superseded by the new ones too. */
function noteMoves(turn: Turn, oldKeys: readonly string[], rows: readonly StandaloneRow[]): void {
  for (const target of rows)
    for (const row of rivalsOf(turn.state, target))
      if (oldKeys.some((key) => key === row.id || key === row.movedTo))
        changeCopy(turn, row, { type: "NOTE_MOVE", movedTo: target.id });
}

function stillRunning(writer: InstanceRow): Reply {
  return conflict(
    `Instance ${instanceName(writer)} of '${writer.serviceId}' is running. Stop the service first: rimrock service stop ${writer.serviceId} --wait`,
  );
}

/** Returns the instances that it stops. */
function pauseWriters(
  turn: Turn,
  rows: readonly StandaloneRow[],
  { running, instanceId }: { running: readonly InstanceRow[]; instanceId: string | undefined },
): Result<readonly InstanceRow[], CommandError> {
  const killed = running.filter(({ launch }) => !launch?.stop);
  // Stopping a migration halfway could damage the data.
  const deploying = killed.map((it) => lockRefusal(turn.state, it.serviceId)).find(Boolean);
  if (deploying) return deploying;
  const pause = { untilMs: turn.nowMs + PAUSE_MS, instanceId };
  for (const row of rows) changeCopy(turn, row, { type: "PAUSE_WRITERS", pause });
  for (const it of killed) stopInstance(turn, it);
  for (const group of new Set(rows.map(groupOf))) wakeGroup(turn, group);
  return ok(killed);
}

function lockRefusal(state: State, id: string): Result<never, CommandError> | undefined {
  const lock = lockOf(state, id);
  return (
    lock &&
    conflict(
      `Deployment ${lock.id} of '${id}' is in progress. Run: rimrock service wait ${id}; or end it: rimrock service cancel ${id} --keep`,
    )
  );
}

/** The instance whose place the volumes of `stray` would take. */
function findReplaced(
  state: State,
  caller: Caller,
  stray: OwnVolumeRow,
  replacedId: string | undefined,
): Result<{ service: ServiceRow; replaced: InstanceRow | undefined }, CommandError> {
  const { serviceId: id, role, volumes = [] } = stray;
  const service = findService(state, caller, id);
  if (service === undefined) return err({ code: "SERVICE_NOT_FOUND", id });
  if (![ownedOf(service), ownedOfStray(state, stray)].every((it) => mayChange(caller, it)))
    return forbidden(`Not authorized to change both the volume and service '${id}'.`);
  const deploying = lockRefusal(state, id);
  if (deploying) return deploying;
  const { spec } = service;
  const pathsOf = (sizes: readonly VolumeSize[]) => sizes.map(({ path }) => path).sort();
  // The service may have gained volumes since, or lost them in a rollback.
  const [held, named] = [pathsOf(volumes), pathsOf(volumeSizesOf(spec))];
  const { length } = held.filter((path) => named.includes(path));
  const isUsable = length > 0 && length === Math.min(held.length, named.length);
  if (spec.role !== role || !isUsable)
    return conflict(
      `Service '${id}' does not define the volumes ${pathsOf(volumes).join(", ")} in team '${role}'. ` +
        `Give it a name that the service defines: rimrock volume rename ${volumeNameOf(stray)} NAME --service ${id}`,
    );
  const member = spec.rimrock.set && memberInId(stray.id);
  if (member !== undefined && !(member < Math.max(instancesOf(spec), service.stoppedCount ?? 0)))
    return conflict(`The volume does not belong to any current member of the set '${id}'.`);
  const [replaced, other] = instancesOfService(state, id).filter(
    (it) => it.member === member && it.id === (replacedId ?? it.id),
  );
  if (replaced === undefined && replacedId !== undefined)
    return conflict(
      `The volume belongs to member ${member} and cannot be attached to another member.`,
    );
  if (other !== undefined)
    return conflict(
      `Service '${id}' has several instances. Choose the instance to replace with --instance.`,
    );
  return ok({ service, replaced });
}
