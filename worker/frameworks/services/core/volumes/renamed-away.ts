/** Keeps each service's record of where renames have taken its data (`renamedAway`) up to date. */

import { instanceName } from "../../../../protocol/services/instance-name.ts";
import type { VolumeRename } from "../../../../protocol/services/volume-rename.ts";
import { isWithin } from "../../../../std/paths.ts";
import { sizesOf } from "../facts/copies.ts";
import { needsRename } from "../facts/renames.ts";
import { keyPathOf, siblingsOf } from "../facts/shared-volumes.ts";
import type { RenameRecord, StandaloneRow } from "../rows/volumes.ts";
import { rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import { possibleSpecs } from "./sharing-rules.ts";

/** `role`: of the source. `newRole`: of the volume with the new name. */
export function noteRenamedAway(
  state: State,
  { forward, back }: RenameRecord,
  { role, newRole, keepsSource }: { role: string; newRole: string; keepsSource: boolean },
): void {
  changeRenamedAway(state, (it) => {
    if (it.id !== forward.id) return [it];
    const moved = afterRename(it, forward);
    if (!moved) return [it];
    const next = { ...moved, id: back.id, role: it.role ?? (role === newRole ? undefined : role) };
    // Only a part of the data has gone on if its destination is narrower now.
    return keepsSource && moved.to_folder !== it.to_folder ? [it, next] : [next];
  });
  for (const it of servicesAt(state, back, role))
    if (possibleSpecs(state, it).some((spec) => needsRename(spec, back))) {
      const renamedAway = [...(it.renamedAway ?? []), role === newRole ? back : { ...back, role }];
      state.services.put({ ...it, renamedAway });
    }
  forgetRenamedAway(state, forward, newRole);
}

/** The rename `back` with the folders that it needs after `rename`, if that takes its files. */
function afterRename(back: VolumeRename, rename: VolumeRename): VolumeRename | undefined {
  const [mine, taken] = [`/${back.from_folder ?? ""}`, `/${rename.from_folder ?? ""}`];
  const below = (folder: string | undefined, rest: string): string | undefined =>
    `${folder ?? ""}/${rest}`.split("/").filter(Boolean).join("/") || undefined;
  if (isWithin(mine, taken))
    return { ...back, from_folder: below(rename.to_folder, mine.slice(taken.length)) };
  if (!isWithin(taken, mine)) return undefined;
  const to_folder = below(back.to_folder, taken.slice(mine.length));
  return { ...back, from_folder: rename.to_folder, to_folder };
}

/** Redirects a rename from a volume of the copies `oldKeys` to the one of `rows` with its name. */
export function follower(
  oldKeys: readonly string[],
  rows: readonly StandaloneRow[],
): (back: VolumeRename) => VolumeRename {
  const names = new Map<string, string>();
  for (const row of rows)
    for (const { path } of sizesOf(row)) {
      const { name, to_folder } = row.renames?.forward ?? {};
      // What a rename replaces as a whole stays in the detached copy.
      if (path === name && !to_folder) continue;
      for (const id of oldKeys)
        names.set(`${instanceName({ id })}/${path}`, `${instanceName({ id: row.id })}/${path}`);
    }
  return (back) => {
    const id = names.get(back.id);
    return id ? { ...back, id } : back;
  };
}

/** The data is back where `rename` puts it. */
export function forgetRenamedAway(state: State, rename: VolumeRename, role: string): void {
  for (const it of servicesAt(state, rename, role))
    if (it.renamedAway) {
      const renamedAway = it.renamedAway.filter((each) => !isSamePlace(each, rename));
      state.services.put({ ...it, renamedAway });
    }
}

export function isSamePlace(a: VolumeRename, b: VolumeRename): boolean {
  return a.name === b.name && a.service === b.service && a.to_folder === b.to_folder;
}

export function changeRenamedAway(
  state: State,
  change: (back: VolumeRename) => readonly VolumeRename[],
): void {
  for (const it of state.services.rows().filter(({ renamedAway }) => renamedAway)) {
    const renamedAway = it.renamedAway?.flatMap(change);
    if (renamedAway?.some((each, at) => each !== it.renamedAway?.[at]))
      state.services.put({ ...it, renamedAway });
  }
}

/** The services that can mount what `rename` puts in place. */
function servicesAt(state: State, { service, group = "" }: VolumeRename, role: string) {
  if (service) return rowsOf(state.services, state.services.has(service) ? [service] : []);
  return siblingsOf(state, { id: keyPathOf(group), role });
}
