/** Reads what renames have recorded on their sources, and on those copies' services. */

import { IMAGE_VOLUMES } from "../../../../protocol/files/project-files.ts";
import { instanceName } from "../../../../protocol/services/instance-name.ts";
import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { renameCommand, type VolumeRename } from "../../../../protocol/services/volume-rename.ts";
import { isWithin } from "../../../../std/paths.ts";
import { mountsOf, type Place } from "../../model/mounts.ts";
import type { RenameHistory, RenameRecord } from "../rows/volumes.ts";
import type { Definition } from "../rows.ts";
import type { State } from "../state.ts";
import { allStandalone } from "./copies.ts";

/** Whether the mount shows files that `rename` would put in place. Its group is not compared. */
export function isFilledBy({ name, service, to_folder: folder }: VolumeRename, at: Place): boolean {
  if (at.name !== name || at.kind !== (service ? "volume" : "shared volume")) return false;
  if (!folder) return true;
  if (!at.subPath) return at.path !== IMAGE_VOLUMES;
  return isWithin(folder, at.subPath) || isWithin(at.subPath, folder);
}

export function needsRename(spec: RunSpec, rename: VolumeRename): boolean {
  return mountsOf(spec).some((it) => isFilledBy(rename, it));
}

/** The renames that would give `spec` back the data that was taken from the service. */
export function renamesBack(
  state: State,
  service: Definition,
  spec = service.spec,
): readonly VolumeRename[] {
  return service.renamedAway?.filter((it) => needsRename(spec, it) && canRename(state, it)) ?? [];
}

/** False once the volume that got the data has been deleted or lost. */
export function canRename(state: State, { id: name }: VolumeRename): boolean {
  return [...state.instances.values(), ...allStandalone(state)].some(
    ({ id }) => name.startsWith(`${instanceName({ id })}/`) && !state.cold.wiped.get(id),
  );
}

/** Whether a rename has taken away data that the service mounts. */
export function lostToRename({ spec, renamedAway = [] }: Definition): boolean {
  return renamedAway.some((it) => needsRename(spec, it));
}

export function resumedCount(
  service: Definition | undefined,
  mounts: readonly Place[],
): number | undefined {
  if (!service || !lostToRename(service)) return undefined;
  const lacksData = service.renamedAway?.some((back) => mounts.some((it) => isFilledBy(back, it)));
  return lacksData ? undefined : service.stoppedCount;
}

export function renamedText(back: VolumeRename): string {
  return (
    `The data of the volume '${back.name}' is now in ${back.id}. ` +
    `Apply the definition with the new name, or rename it back: ${renameCommand(back)}`
  );
}

/** The renames whose files are still linked in both copies. */
export function unfinishedOf(copy: RenameHistory | undefined): readonly RenameRecord[] {
  return copy?.taken?.filter(({ isLinked }) => isLinked) ?? [];
}

export function unfinishedText({ forward }: RenameRecord): string {
  return `The rename of volume ${forward.id} is unfinished. Repeat it: ${renameCommand(forward)}`;
}
