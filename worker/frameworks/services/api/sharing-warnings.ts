/** What a plan says about the shared volumes that a service mounts. */

import { type RunSpec, sharedVolumesOf } from "../../../protocol/services/run-spec.ts";
import { findShared } from "../core/volumes/shared-rows.ts";
import { parentOf } from "../model/ids.ts";
import type { ServicesVisit } from "./asking.ts";
import { volumesBelow } from "./volumes.ts";

export function sharingWarnings(visit: ServicesVisit, spec: RunSpec): readonly string[] {
  return sharedVolumesOf(spec).flatMap(({ name, size = 0 }) => {
    const [known, group] = [findShared(visit.state(), spec, name), parentOf(spec.id)];
    const other =
      !known && volumesBelow(visit, group).find((it) => it.service === group && it.path === name);
    if (other)
      return `The shared volume '${name}' starts empty. Earlier data is in ${other.name}, in the role '${other.role}'.`;
    const reserved = known?.sizeMb ?? size;
    return size > reserved
      ? `The shared volume '${name}' keeps its reservation of ${reserved} MiB: 'size' applies only to a new volume.`
      : [];
  });
}
