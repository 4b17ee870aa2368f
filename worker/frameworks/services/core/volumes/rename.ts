/**
 * Gives a volume another name. A copy's key and its folder on the agent never change, so a rename
 * is a move on one agent: a FILLING copy gets hard links to the files, and the step that attaches
 * it destroys the source. Until then, the source is untouched.
 */

import { isTenant } from "../../../../api/identity.ts";
import { timeOf } from "../../../../protocol/records/records.ts";
import { instanceName } from "../../../../protocol/services/instance-name.ts";
import {
  instancesOf,
  isResident,
  type RunSpec,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import { renameCommand, type VolumeRename } from "../../../../protocol/services/volume-rename.ts";
import { err, ok, type Result } from "../../../../std/result.ts";
import type { Caller } from "../../../core/contract.ts";
import { authorOf, mayChange, type Owned, saveRefusal } from "../../../core/rights.ts";
import { needsOf } from "../../model/needs.ts";
import type { Command, Reply } from "../commands.ts";
import type { CommandError } from "../errors.ts";
import {
  allStandalone,
  findStandalone,
  groupOf,
  isShared,
  ownedOfStray,
  sizesOf,
  standaloneOf,
} from "../facts/copies.ts";
import { usedVolumes } from "../facts/home.ts";
import { needsRename, renamesBack, unfinishedOf, unfinishedText } from "../facts/renames.ts";
import {
  findShared,
  keyPathOf,
  mountedBy,
  sharedOfGroup,
  siblingsOf,
  usersOf,
} from "../facts/shared-volumes.ts";
import { holdUntilMs, orphanRefusal, orphansOf } from "../facts/writers.ts";
import { decommission, newInstanceId, putInstance } from "../lifecycle/instances.ts";
import { memberInId } from "../rows/instance-facts.ts";
import {
  type OwnVolumeRow,
  type RenameHistory,
  type RenameRecord,
  type SharedVolumeRow,
  type StandaloneRow,
  stageOf,
  type VolumeSize,
} from "../rows/volumes.ts";
import type { InstanceRow, ServiceRow } from "../rows.ts";
import { definitionOf, ownedOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { type Turn, wakeGroup } from "../turn.ts";
import { addCopy, changeCopy, destroyCopy, recordAbandoned } from "../volume-store/transitions.ts";
import { detach, heldSizesOf, instancesWithData } from "./own.ts";
import {
  changeRenamedAway,
  follower,
  forgetRenamedAway,
  isSamePlace,
  noteRenamedAway,
} from "./renamed-away.ts";

const FORMER_NAMES_MAX = 10;

type Rename = Extract<Command, { readonly type: "START_RENAME" }>;
type Copy = InstanceRow | StandaloneRow;

const conflict = (reason: string): Result<never, CommandError> =>
  err({ code: "VOLUME_CONFLICT", reason });

/** Checks a rename, and unless it is only planned, requests the copy with the new name. */
export function startRename(turn: Turn, caller: Caller, command: Rename): Reply {
  const { state } = turn;
  const { source: volume, name, target } = command;
  const stored = findCopy(state, volume.instance_id);
  if (stored === undefined) return conflict(`Volume ${volume.name} no longer exists.`);
  // If the new volume was deleted, the source has the only links, so that rename counts as undone.
  const undone = unfinishedOf(stored).filter((it) => !allCopies(state).some(isCopyOf(state, it)));
  const source = { ...stored, taken: stored.taken?.filter((it) => !undone.includes(it)) };
  if (holdUntilMs(state) !== undefined)
    return conflict("The agents have yet to report which copy of each volume is current. Retry.");
  if (!("goal" in source) && stageOf(source) === "FILLING")
    return conflict(`Volume ${volume.name} is an incomplete copy from a move or restore.`);
  const users = usersOfTarget(state, command);
  const role = command.role ?? users[0]?.spec.role ?? volume.role;
  const heirs = users.filter(({ spec }) => spec.role === role);
  const [holder, other] = holdersOf(state, command, role);
  if (other)
    return conflict(`Service '${target.id}' has several instances. Choose one with --instance.`);
  const isSame = holder?.id === source.id;
  if (isSame && volume.path === name)
    return conflict(`Volume ${volume.name} already has that name.`);
  if (isSame && heirs.length > 0)
    return conflict(
      `A service cannot drop a volume of its own. First run: rimrock service delete ${target.id} --keep-volumes`,
    );
  if (isSame && command.folder) return conflict("Omit --from-folder, or choose another service.");
  const [first] = heirs;
  const named = state.services.get(target.id);
  const neighbors =
    target.kind === "GROUP"
      ? siblingsOf(state, { id: keyPathOf(target.id), role })
      : named
        ? [named]
        : [];
  const scopes = [source, ...(holder ? [holder] : [])].map((it) => ownerOf(state, it));
  const isAllowed = [...scopes, ...heirs.map(ownedOf)].every((it) => mayChange(caller, it));
  // Otherwise a tenant could occupy a name that another's next definition needs.
  const isIntruder = !first && neighbors.some((it) => !mayChange(caller, ownedOf(it)));
  const refusal =
    isAllowed && !isIntruder
      ? saveRefusal(caller, { role, users: [], hasPersistentVolumes: true })
      : `Not authorized to change both volume ${volume.name} and the services and volumes of '${target.id}'.`;
  if (refusal !== undefined) return err({ code: "FORBIDDEN", reason: refusal });
  const repeated = repeatRename(turn, command, { source, holder });
  if (repeated) return repeated;
  const apart = heirs
    .flatMap(({ spec }) => usedVolumes(state, spec))
    .filter((it) => it.agentId !== volume.agent_id && it.id !== holder?.id);
  const services = servicesToStop(state, command, { source, heirs, undone });
  const renaming = {
    ...services,
    replacedKey: holder?.id,
    apartKeys: [...new Set(apart.map(({ id }) => id))],
    has_siblings: pathsWithData(state, source).some((it) => it !== volume.path),
  };
  if (command.isPlan) return ok({ renaming });
  if (undone.length > 0) noteTaken(turn, source, source.taken);
  for (const { back } of undone) forgetRenamedAway(state, back, ownerOf(state, source).role);
  const owned = first ? ownedOf(first) : { ...ownerOf(state, holder ?? source), role };
  const row = requestCopy(turn, caller, command, { source, holder, first, owned, services });
  return ok({ renaming, volumeKeys: [row.id] });
}

/** A source that was kept no longer has the data, so a repeat must only finish the cleanup. */
function repeatRename(
  turn: Turn,
  command: Rename,
  { source, holder }: { source: Copy; holder: Copy | undefined },
): Reply | undefined {
  const { source: volume, folder, isUnlinked, isPlan } = command;
  const { taken = [] } = source;
  const same = taken.find((it) => renameCommand(it.forward) === renameCommand(forwardOf(command)));
  if (same && (holder || same.isLinked)) {
    const marked = taken.map((it) => (it === same ? { ...it, isLinked: false } : it));
    if (isUnlinked && !isPlan) noteTaken(turn, source, marked);
    const progress = same.isLinked ? "linked" : "finished";
    const resumes = same.isLinked ? same.resumes : [];
    return ok({
      renaming: { replacedKey: holder?.id, apartKeys: [], stops: [], resumes, progress },
    });
  }
  if (isUnlinked) return conflict(`No rename of volume ${volume.name} is unfinished.`);
  const copies = holder ? [source, holder] : [source];
  // Files that are still linked to an earlier source must stay where its record looks for them.
  const incoming = allCopies(turn.state)
    .flatMap(unfinishedOf)
    .filter((it) => copies.some(isCopyOf(turn.state, it)));
  const [unfinished] = [...copies.flatMap(unfinishedOf), ...incoming];
  if (unfinished) return conflict(unfinishedText(unfinished));
  const gone = emptiedOf(source).find(
    ({ back }) => back.name === volume.path && (!back.to_folder || back.to_folder === folder),
  );
  return gone
    ? conflict(`That data of ${volume.name} is now in ${gone.back.id}. Rename that volume instead.`)
    : undefined;
}

function allCopies(state: State): readonly Copy[] {
  return [...state.instances.values(), ...allStandalone(state)];
}

function isCopyOf({ cold }: State, { back }: RenameRecord): (copy: Copy) => boolean {
  return ({ id }) => back.id.startsWith(`${instanceName({ id })}/`) && !cold.wiped.get(id);
}

function forwardOf({ source, name, target, folder, toFolder }: Rename): VolumeRename {
  const place = target.kind === "GROUP" ? { group: target.id } : { service: target.id };
  return { id: source.name, name, ...place, from_folder: folder, to_folder: toFolder };
}

/** `id`: the volume with the new name. */
function backOf({ source, folder, toFolder }: Rename, id = ""): VolumeRename {
  const place = source.shared_by ? { group: source.service } : { service: source.service };
  return { id, name: source.path, ...place, from_folder: toFolder, to_folder: folder };
}

interface Found {
  readonly source: Copy;
  readonly holder: Copy | undefined;
  readonly first: ServiceRow | undefined;
  readonly owned: Owned;
  readonly services: Pick<RenameRecord, "stops" | "resumes">;
}

function requestCopy(turn: Turn, caller: Caller, command: Rename, found: Found): StandaloneRow {
  const { state } = turn;
  const { source: volume, name, target } = command;
  const { source, holder, first, owned, services } = found;
  const { role } = owned;
  const author = authorOf(caller);
  const isOwn = target.kind === "SERVICE";
  const held = (holder ? sizesOfCopy(state, holder) : []).filter(
    ({ path }) => holder?.id !== source.id || path !== volume.path,
  );
  const sizeMb = Math.max(volume.size_mb, held.find(({ path }) => path === name)?.sizeMb ?? 0);
  const sizes = [...held, { path: name, sizeMb }].map(
    ({ path, sizeMb }) => ({ containerPath: path, type: "root", sizeMb }) as const,
  );
  const defined = (isOwn && first && needsOf(first.spec).volumes) || [];
  const volumes = [...new Map([...sizes, ...defined].map((it) => [it.containerPath, it])).values()];
  // What an interrupted attempt has left holds only links to files that are still in the source.
  for (const it of attemptsOf(state, command)) destroyCopy(turn, it, author);
  const id = newInstanceId(
    turn,
    isOwn ? target.id : keyPathOf(target.id),
    memberOf(state, command),
  );
  // Otherwise a new instance could adopt it before it is filled.
  recordAbandoned(turn, id);
  state.session.revive(role);
  const back = backOf(command, `${instanceName({ id })}/${name}`);
  const record = { ...services, forward: forwardOf(command), back };
  const common = {
    id,
    role,
    owned,
    agentId: volume.agent_id,
    hostname: volume.hostname,
    layoutMs: command.folder === command.toFolder ? source.layoutMs : turn.nowMs,
    formerNames: namesAfter(turn, command, found),
    renames: { ...record, volumeId: volume.id, replacedKey: holder?.id },
    pending: { needs: { role, parts: [], volumes }, author },
  };
  if (isOwn) {
    const own = volumes.map(({ containerPath: path, sizeMb }) => ({ path, sizeMb }));
    return addCopy<OwnVolumeRow>(
      turn,
      {
        ...common,
        kind: "VOLUME",
        serviceId: target.id,
        volumes: own,
      },
      "FILLING",
    );
  }
  const isOfTenant = first ? isTenant(first.author) : wasOfTenant(state, holder ?? source);
  const { images, isExternal, backup: earlier } = "groupId" in source ? source : {};
  const backup = earlier && { name: volume.path, ...earlier };
  const shared = { groupId: target.id, name, sizeMb, isOfTenant, isExternal, images, backup };
  return addCopy<SharedVolumeRow>(turn, { ...common, ...shared, kind: "SHARED" }, "FILLING");
}

/** The other volumes of the holder come along, and keep their former names. */
function namesAfter(
  { nowMs }: Turn,
  command: Rename,
  { source, holder }: Found,
): RenameHistory["formerNames"] {
  const { source: volume, name: path, folder: from_folder, toFolder: to_folder } = command;
  const isRenamed = (it: { path: string }): boolean => it.path === volume.path;
  const others = holder?.formerNames?.filter(
    (it) => it.path !== path && !(holder.id === source.id && isRenamed(it)),
  );
  const own = [
    ...(source.formerNames?.filter(isRenamed) ?? []),
    { name: volume.path, until: timeOf(nowMs), from_folder, to_folder },
  ];
  return [...(others ?? []), ...own.slice(-FORMER_NAMES_MAX).map((it) => ({ ...it, path }))];
}

/** A message, unless the source of the FILLING copy `row` is still there, and will stay unused. */
export function sourceRefusal(
  state: State,
  caller: Caller,
  row: StandaloneRow,
): string | undefined {
  const source = sourceOf(state, row);
  if (source === undefined || !mayChange(caller, ownerOf(state, source)))
    return "The volume that is being renamed no longer exists. See: rimrock volume list";
  const isOwn = "goal" in source || !isShared(source);
  const [running] = "goal" in source ? [source] : isOwn ? [] : mountedBy(state, source);
  if (running?.launch)
    return `Service '${running.serviceId}' is using the volume that is being renamed. Repeat the command.`;
  if (!isOwn) return orphanRefusal(state, source);
  return orphansOf(state, source.serviceId).some(({ id }) => id.startsWith(source.id))
    ? "An orphaned task is using the volume that is being renamed. See: rimrock service orphans"
    : undefined;
}

/** The source's files have links in `row`, so it is destroyed, or barred until they are removed. */
export function finishRename(
  turn: Turn,
  caller: Caller,
  row: StandaloneRow,
  { keepsSource }: { keepsSource: boolean },
): void {
  const { state } = turn;
  const source = sourceOf(state, row);
  if (!source || !row.renames) return;
  const { volumeId, replacedKey, ...record } = row.renames;
  const { role } = ownerOf(state, source);
  noteRenamedAway(state, record, { role, newRole: row.role, keepsSource });
  // Stopping the source's services may have recorded their images since the copy was requested.
  const attached = state.sharedVolumes.get(row.id);
  if (attached && "groupId" in source && source.images)
    changeCopy(turn, attached, { type: "REMEMBER", images: source.images });
  // The client starts them, but may die first. A source that stays has its own record of them.
  for (const it of keepsSource ? [] : record.resumes.flatMap((id) => state.services.get(id) ?? []))
    if (instancesOf(it.spec) === 0) state.services.put({ ...it, awaitsStart: true });
  const others = source.taken?.filter((it) => !isSamePlace(it.back, record.back)) ?? [];
  if (keepsSource) noteTaken(turn, source, [...others, { ...record, isLinked: true }]);
  else if ("goal" in source) decommission(turn, source, authorOf(caller));
  else destroyCopy(turn, source, authorOf(caller));
}

/** The volumes of `rows` continue those of the same name in the copies `oldKeys`. */
export function noteReplaced(
  turn: Turn,
  oldKeys: readonly string[],
  rows: readonly StandaloneRow[],
): void {
  const follow = follower(oldKeys, rows);
  changeRenamedAway(turn.state, (it) => [follow(it)]);
  for (const copy of allCopies(turn.state)) {
    const { taken = [] } = copy;
    const followed = taken.map((it) => ({ ...it, back: follow(it.back) }));
    if (taken.some(({ back }) => follow(back) !== back)) noteTaken(turn, copy, followed);
  }
}

/** A launch may write new data where a rename has taken the old, so those places count again. */
export function noteReuse(turn: Turn, instance: InstanceRow, spec: RunSpec): void {
  const shared = sharedVolumesOf(spec).flatMap((it) => findShared(turn.state, spec, it.name) ?? []);
  for (const copy of new Set([instance, ...shared])) {
    const reused = emptiedOf(copy).filter((it) => !it.isLinked && needsRename(spec, it.back));
    const taken = copy.taken?.map((it) => (reused.includes(it) ? { ...it, isReused: true } : it));
    if (reused.length > 0) noteTaken(turn, copy, taken);
  }
}

function emptiedOf({ taken = [] }: RenameHistory) {
  return taken.filter(({ isReused }) => !isReused);
}

/**
 * A message, if a rename has emptied the volume or has yet to. Only a launch makes it count as
 * filled again, so what an upload put there could be deleted with it.
 */
export function uploadRefusal(state: State, key: string, path: string): string | undefined {
  const taken = emptiedOf(findCopy(state, key) ?? {}).find(
    ({ back, isLinked }) => back.name === path && (isLinked || !back.to_folder),
  );
  if (!taken || taken.isLinked) return taken && unfinishedText(taken);
  const { forward, back } = taken;
  return `Volume ${forward.id} was renamed to ${back.id}. Upload there, or start its service first.`;
}

function noteTaken(turn: Turn, copy: Copy, taken: RenameHistory["taken"]): void {
  if ("goal" in copy) putInstance(turn, { ...copy, taken });
  else changeCopy(turn, copy, { type: "NOTE_TAKEN", taken });
  if (!("goal" in copy)) wakeGroup(turn, groupOf(copy));
}

function attemptsOf(state: State, { source, target }: Rename): readonly StandaloneRow[] {
  const rows = (target.kind === "SERVICE" ? standaloneOf : sharedOfGroup)(state, target.id);
  return rows.filter((it) => it.renames?.volumeId === source.id);
}

export function detachCopy(turn: Turn, copy: Copy): void {
  if ("goal" in copy) detach(turn, copy);
  else changeCopy(turn, copy, { type: "DETACH" });
}

export function volumeWithData(state: State, id: string, path: string): string | undefined {
  const holder = instancesWithData(state, id).find((it) => pathsWithData(state, it).includes(path));
  return holder && `${instanceName(holder)}/${path}`;
}

export function pathsWithData(state: State, copy: Copy): readonly string[] {
  const emptied = emptiedOf(copy).flatMap(({ back }) => (back.to_folder ? [] : back.name));
  return sizesOfCopy(state, copy).flatMap(({ path }) => (emptied.includes(path) ? [] : path));
}

/** A member's volume goes to the member with the same number, unless another is chosen. */
function memberOf(state: State, { source, target, replacedId }: Rename): number | undefined {
  const spec = state.services.get(target.id)?.spec;
  if (target.kind === "GROUP" || (spec && !spec.rimrock.set)) return undefined;
  return state.instances.get(replacedId ?? "")?.member ?? source.member ?? (spec && 0);
}

/** The copies that have the new name. */
function holdersOf(state: State, command: Rename, role: string): readonly Copy[] {
  const { name, target, replacedId } = command;
  if (target.kind === "SERVICE") {
    const kept = standaloneOf(state, target.id).filter((it) => stageOf(it) === "CURRENT");
    const all = [...instancesWithData(state, target.id), ...kept];
    if (replacedId !== undefined) return all.filter(({ id }) => id === replacedId);
    const member = memberOf(state, command);
    return all.filter(({ id }) => member === undefined || member === memberInId(id));
  }
  return sharedOfGroup(state, target.id).filter(
    (it) => it.role === role && it.name === name && stageOf(it) === "CURRENT",
  );
}

/** The services that will run on the new copy without a further change. */
function usersOfTarget(state: State, { name, target }: Rename): readonly ServiceRow[] {
  const ids = target.kind === "GROUP" ? state.index.servicesOfGroup.get(target.id) : [target.id];
  return [...ids]
    .flatMap((id) => state.services.get(id) ?? [])
    .filter(({ spec }) =>
      target.kind === "GROUP"
        ? sharedVolumesOf(spec).some((it) => it.name === name)
        : isResident(spec),
    );
}

/** The source's users are stopped. An heir that mounts other folders of it is only paused. */
function servicesToStop(
  state: State,
  command: Rename,
  found: { source: Copy; heirs: readonly ServiceRow[]; undone: readonly RenameRecord[] },
): Pick<RenameRecord, "stops" | "resumes"> {
  const { source, heirs, undone } = found;
  const attempts = attemptsOf(state, command).flatMap((it) => it.renames ?? []);
  const stoppedEarlier = [...attempts, ...undone].flatMap(({ stops }) => stops);
  const losesData = ({ spec }: ServiceRow): boolean => needsRename(spec, backOf(command));
  const users = "groupId" in source ? usersOf(state, source) : [];
  const owner =
    "goal" in source && source.goal === "RUNNING" && state.services.get(source.serviceId);
  const running = (owner ? [owner] : users)
    .filter((it) => instancesOf(it.spec) > 0 && !it.spec.rimrock.step)
    .filter((it) => !heirs.includes(it) || losesData(it));
  const stopped = [
    ...new Set([...running, ...stoppedEarlier.flatMap((id) => state.services.get(id) ?? [])]),
  ];
  // A rename back returns their data, unless they lack more.
  const restored = heirs.filter((it) => {
    const missing = renamesBack(state, it);
    return missing.length > 0 && missing.every((each) => isSamePlace(each, forwardOf(command)));
  });
  const resumed = [...stopped, ...restored].filter((it) => !users.includes(it) || !losesData(it));
  return {
    stops: stopped.map(({ id }) => id),
    resumes: resumed.flatMap(({ id }) => ("goal" in source && id === source.serviceId ? [] : id)),
  };
}

function sourceOf(state: State, { renames }: StandaloneRow): Copy | undefined {
  return findCopy(state, renames?.volumeId.replace(/#.*/s, ""));
}

export function findCopy(state: State, key = ""): Copy | undefined {
  return state.instances.get(key) ?? findStandalone(state, key);
}

export function ownerOf(state: State, copy: Copy): Owned {
  return "goal" in copy ? ownedOf(definitionOf(state, copy)) : ownedOfStray(state, copy);
}

function sizesOfCopy(state: State, copy: Copy): readonly VolumeSize[] {
  return "goal" in copy ? heldSizesOf(copy, definitionOf(state, copy).spec) : sizesOf(copy);
}

function wasOfTenant(state: State, copy: Copy): boolean | undefined {
  if ("goal" in copy) return isTenant(definitionOf(state, copy).author);
  return isShared(copy) ? copy.isOfTenant : undefined;
}
