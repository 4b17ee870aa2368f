/**
 * Gives a volume another name. A copy's key and its folder on the agent never change, so a rename
 * is a move on one agent: a FILLING copy gets hard links to the files, and the step that attaches
 * it destroys the source. Until then, the source is untouched.
 */

import { isTenant } from "../../../../api/identity.ts";
import { IMAGE_VOLUMES } from "../../../../protocol/project-files.ts";
import {
  instancesOf,
  isResident,
  sharedVolumesOf,
} from "../../../../protocol/services/run-spec.ts";
import { isWithin } from "../../../../std/paths.ts";
import { err, ok, type Result } from "../../../../std/result.ts";
import type { Caller } from "../../../core/contract.ts";
import { authorOf, mayChange, type Owned, saveRefusal } from "../../../core/rights.ts";
import { needsOf } from "../../model/needs.ts";
import type { Command, Reply } from "../commands.ts";
import type { CommandError } from "../errors.ts";
import { findStandalone, isShared, ownedOfStray, sizesOf, standaloneOf } from "../facts/copies.ts";
import { usedVolumes } from "../facts/home.ts";
import {
  findShared,
  keyPathOf,
  mountedBy,
  sharedOfGroup,
  siblingsOf,
  usersOf,
} from "../facts/shared-volumes.ts";
import { holdUntilMs, orphanRefusal, orphansOf } from "../facts/writers.ts";
import { decommission, newInstanceId } from "../lifecycle/instances.ts";
import { memberInId } from "../rows/instance-facts.ts";
import type { OwnVolumeRow, SharedVolumeRow, StandaloneRow, VolumeSize } from "../rows/volumes.ts";
import type { InstanceRow, ServiceRow } from "../rows.ts";
import { definitionOf, ownedOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { addCopy, changeCopy, destroyCopy, recordAbandoned } from "../volume-store/transitions.ts";
import { detach, heldSizesOf, instancesWithData } from "./own.ts";

type Rename = Extract<Command, { readonly type: "START_RENAME" }>;
type Copy = InstanceRow | StandaloneRow;

const conflict = (reason: string): Result<never, CommandError> =>
  err({ code: "VOLUME_CONFLICT", reason });

/** Checks a rename, and unless it is only planned, requests the copy with the new name. */
export function startRename(turn: Turn, caller: Caller, command: Rename): Reply {
  const { state } = turn;
  const { source: volume, name, target } = command;
  const source = findCopy(state, volume.instance_id);
  if (source === undefined) return conflict(`Volume ${volume.name} no longer exists.`);
  if (holdUntilMs(state) !== undefined)
    return conflict("The agents have yet to report which copy of each volume is current. Retry.");
  if ("isTemporary" in source && source.isTemporary)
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
  const apart = heirs
    .flatMap(({ spec }) => usedVolumes(state, spec))
    .filter((it) => it.agentId !== volume.agent_id && it.id !== holder?.id);
  const renaming = {
    replacedKey: holder?.id,
    apartKeys: [...new Set(apart.map(({ id }) => id))],
    stops: servicesToStop(state, source, { heirs, folder: command.folder }),
  };
  if (command.isPlan) return ok({ renaming });
  const owned = first ? ownedOf(first) : { ...ownerOf(state, holder ?? source), role };
  const row = requestCopy(turn, caller, command, { source, holder, first, owned });
  return ok({ renaming, volumeKeys: [row.id] });
}

function requestCopy(
  turn: Turn,
  caller: Caller,
  command: Rename,
  found: { source: Copy; holder: Copy | undefined; first: ServiceRow | undefined; owned: Owned },
): StandaloneRow {
  const { state } = turn;
  const { source: volume, name, target } = command;
  const { source, holder, first, owned } = found;
  const [{ role }, author] = [owned, authorOf(caller)];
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
  const rivals = isOwn ? standaloneOf(state, target.id) : sharedOfGroup(state, target.id);
  // What an interrupted attempt has left holds only links to files that are still in the source.
  for (const it of rivals) if (it.renames?.volumeId === volume.id) destroyCopy(turn, it, author);
  const id = newInstanceId(
    turn,
    isOwn ? target.id : keyPathOf(target.id),
    memberOf(state, command),
  );
  // Otherwise a new instance could adopt it before it is filled.
  recordAbandoned(turn, id);
  state.session.revive(role);
  const common = {
    ...{ id, role, owned, agentId: volume.agent_id, hostname: volume.hostname },
    ...{ isTemporary: true, renames: { volumeId: volume.id, replacedKey: holder?.id } },
    pending: { needs: { role, parts: [], volumes }, author },
  };
  if (isOwn) {
    const own = volumes.map(({ containerPath: path, sizeMb }) => ({ path, sizeMb }));
    return addCopy<OwnVolumeRow>(turn, {
      ...common,
      kind: "VOLUME",
      serviceId: target.id,
      volumes: own,
    });
  }
  const isOfTenant = first ? isTenant(first.author) : wasOfTenant(state, holder ?? source);
  const images = "images" in source ? source.images : undefined;
  const shared = { groupId: target.id, name, sizeMb, isOfTenant, images, isDetached: true };
  return addCopy<SharedVolumeRow>(turn, { ...common, ...shared, kind: "SHARED" });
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

/** Its files have links in `row`, so two names would otherwise change each other's data. */
export function destroySource(turn: Turn, caller: Caller, row: StandaloneRow): void {
  const source = sourceOf(turn.state, row);
  if (source && "goal" in source) decommission(turn, source, authorOf(caller));
  else if (source) destroyCopy(turn, source, authorOf(caller));
}

export function detachCopy(turn: Turn, copy: Copy): void {
  if ("goal" in copy) detach(turn, copy);
  else changeCopy(turn, copy, { type: "DETACH" });
}

/** A stopped service whose volume is gone resumes with the definition that has its new name. */
export function countBeforeRename(
  state: State,
  id: string,
  mounted: readonly string[],
): number | undefined {
  const { spec, stoppedCount } = state.services.get(id) ?? {};
  if (spec === undefined) return undefined;
  const old = sharedVolumesOf(spec).map(({ name }) => name);
  const isGone = old.some((name) => !mounted.includes(name) && !findShared(state, spec, name));
  const isFound = mounted.some((name) => !old.includes(name) && findShared(state, spec, name));
  return isGone && isFound ? stoppedCount : undefined;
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
    const kept = standaloneOf(state, target.id).filter(({ isKept }) => isKept);
    const all = [...instancesWithData(state, target.id), ...kept];
    if (replacedId !== undefined) return all.filter(({ id }) => id === replacedId);
    const member = memberOf(state, command);
    return all.filter(({ id }) => member === undefined || member === memberInId(id));
  }
  return sharedOfGroup(state, target.id).filter(
    (it) => it.role === role && it.name === name && !it.isDetached,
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

/** They would start again on an empty volume. An heir that mounts other folders is only paused. */
function servicesToStop(
  state: State,
  source: Copy,
  { heirs, folder }: { heirs: readonly ServiceRow[]; folder: string | undefined },
): readonly string[] {
  if ("goal" in source) return source.goal === "RUNNING" ? [source.serviceId] : [];
  if (!isShared(source)) return [];
  const mountsFolder = ({ spec }: ServiceRow): boolean =>
    sharedVolumesOf(spec).some(({ name, subPath, containerPath }) => {
      if (name !== source.name || (folder && containerPath === IMAGE_VOLUMES)) return false;
      return !folder || !subPath || isWithin(folder, subPath) || isWithin(subPath, folder);
    });
  return usersOf(state, source)
    .filter((it) => instancesOf(it.spec) > 0 && !it.spec.rimrock.step)
    .flatMap((it) => (!heirs.includes(it) || mountsFolder(it) ? it.id : []));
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
