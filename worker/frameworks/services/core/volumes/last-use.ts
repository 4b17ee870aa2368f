/** A shared volume outlives its Compose services, so it remembers what the next `apply` needs. */

import { isPod, type RunSpec, sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { IMAGE_LABEL, VOLUME_LABEL } from "../../../../protocol/services/volumes.ts";
import { findShared, writtenNames } from "../facts/shared-volumes.ts";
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
    if (isNew || composeName !== row.composeName)
      changeCopy(turn, row, { type: "REMEMBER", composeName, images });
  }
}
