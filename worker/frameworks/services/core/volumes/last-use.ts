/** A shared volume outlives its Compose services, so it remembers what the next `apply` needs. */

import { isPod, type RunSpec, sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import {
  EXTERNAL_LABEL,
  IMAGE_LABEL,
  VOLUME_LABEL,
} from "../../../../protocol/services/volumes.ts";
import { findShared, usersOf, writtenNames } from "../facts/shared-volumes.ts";
import { type SharedVolumeRow, stageOf } from "../rows/volumes.ts";
import { rowsOf } from "../selectors.ts";
import type { State } from "../state.ts";
import type { Turn } from "../turn.ts";
import { changeCopy } from "../volume-store/transitions.ts";

const IMAGES_KEPT = 8;

export function rememberUse(turn: Turn, spec: RunSpec | undefined): void {
  if (spec === undefined || isPod(spec)) return;
  const image = (spec.labels[IMAGE_LABEL] && spec.container?.docker?.image) || "";
  /** Like `postgres:latest@`. Empty unless a registry has the image under this digest. */
  const tag = image.slice(0, image.indexOf("@") + 1);
  for (const { name } of sharedVolumesOf(spec)) {
    const row = findShared(turn.state, spec, name);
    if (row === undefined) continue;
    const composeName = spec.labels[VOLUME_LABEL + name] ?? row.composeName;
    const isNew = tag && writtenNames(spec).includes(name) && !row.images?.includes(image);
    const others = row.images?.filter((it) => !it.startsWith(tag)) ?? [];
    const images = isNew ? [image, ...others].slice(0, IMAGES_KEPT) : row.images;
    const isMarked = marksExternal(spec, name) || row.isExternal;
    if (isNew || composeName !== row.composeName || isMarked !== row.isExternal)
      changeCopy(turn, row, { type: "REMEMBER", composeName, images, isExternal: isMarked });
  }
}

/** Call it once the definition is stored. An older client sends no label, and clears nothing. */
export function forgetExternal(turn: Turn, spec: RunSpec): void {
  const { state } = turn;
  for (const { name } of sharedVolumesOf(spec)) {
    const row = findShared(state, spec, name);
    if (!row?.isExternal || spec.labels[EXTERNAL_LABEL + name] !== "false") continue;
    if (!usersOf(state, row).some((it) => marksExternal(it.spec, name)))
      changeCopy(turn, row, { type: "REMEMBER", isExternal: undefined });
  }
}

/** The mark of the current copy also protects the copies that a move or a restore has left. */
export function isExternal(state: State, volume: SharedVolumeRow): boolean {
  const ids = state.index.copiesOfName.get(`${volume.groupId} ${volume.name}`);
  const copies = rowsOf(state.sharedVolumes, ids).filter(({ role }) => role === volume.role);
  const current = copies.find((it) => stageOf(it) === "CURRENT") ?? volume;
  return (
    current.isExternal === true ||
    usersOf(state, current).some(({ spec }) => marksExternal(spec, volume.name))
  );
}

function marksExternal(spec: RunSpec, name: string): boolean {
  return spec.labels[EXTERNAL_LABEL + name] === "true";
}
