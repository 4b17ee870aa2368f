/** What a plan says about the shared volumes that a service mounts. */

import { type RunSpec, sharedVolumesOf } from "../../../protocol/services/run-spec.ts";
import {
  exclusiveNames,
  findShared,
  siblingsOf,
  usersOf,
  writtenNames,
} from "../core/facts/shared-volumes.ts";
import { isAtMostOne, rollingBounds } from "../core/rows/bounds.ts";
import { addedNames, isSibling } from "../core/volumes/sharing-rules.ts";
import { parentOf } from "../model/ids.ts";
import { mostInstancesOf } from "../model/pool.ts";
import type { TreeChange } from "../model/tree.ts";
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

/** Whose data a changed service gets, and who else writes to it. */
export function writerWarnings(
  visit: ServicesVisit,
  spec: RunSpec,
  change: TreeChange,
): readonly string[] {
  const state = visit.state();
  if (sharedVolumesOf(spec).length === 0 || spec.rimrock.step) return [];
  const together = change.specs.filter((it) => isSibling(it, spec));
  const changed = new Set([...change.specs.map(({ id }) => id), ...change.removedSpecs]);
  const outside = siblingsOf(state, spec).flatMap((it) => (changed.has(it.id) ? [] : it.spec));
  const writersAmong = (specs: readonly RunSpec[], name: string): readonly string[] =>
    specs.flatMap((it) => (writtenNames(it).includes(name) && !it.rimrock.step ? it.id : []));
  const stored = state.services.get(spec.id)?.spec;
  const newlyExclusive = exclusiveNames(spec).filter(
    (it) => stored && !exclusiveNames(stored).includes(it),
  );
  const warnings = [...new Set([...addedNames(state, spec), ...newlyExclusive])].flatMap((name) => {
    const rivals = exclusiveNames(spec).includes(name) ? together.filter(isAtMostOne) : [];
    const writers = writersAmong([...outside, ...rivals], name);
    // The services of a Compose file that name the same folder mean to share it.
    const isFolder = sharedVolumesOf(spec).some((it) => it.name === name && it.noCopy);
    if (writers.length > 0 && !isFolder && writtenNames(spec).includes(name))
      return `The shared volume '${name}' is also written by ${writers.join(", ")}. For a separate volume, use another name.`;
    const volume = findShared(state, spec, name);
    return volume && !volume.pending && usersOf(state, volume).length === 0
      ? `The shared volume '${name}' already exists on ${volume.hostname}, with the data of an earlier service.`
      : [];
  });
  const [own] = writtenNames(spec).filter(
    (it) => writersAmong([...outside, ...together], it).length === 0,
  );
  if (own && mostInstancesOf(spec) === 1 && rollingBounds(spec, { count: 1 }).maxCapacity > 1)
    warnings.push(
      `During an update or restart, two instances write to the shared volume '${own}' at once, which damages a database. ` +
        "To stop the old one first, set upgradeStrategy: {minimumHealthCapacity: 0, maximumOverCapacity: 0}.",
    );
  return warnings;
}
