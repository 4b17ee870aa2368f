/** What a plan says about the shared volumes that a service mounts. */

import { isPod, type RunSpec, sharedVolumesOf } from "../../../protocol/services/run-spec.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { maySee } from "../../core/rights.ts";
import { ownedOfStray, volumeNameOf } from "../core/facts/copies.ts";
import {
  exclusiveNames,
  findShared,
  keyOfMount,
  usersOf,
  writtenNames,
} from "../core/facts/shared-volumes.ts";
import { isAtMostOne, isDatabase, rollingBounds } from "../core/rows/bounds.ts";
import { rowsOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { addedNames } from "../core/volumes/sharing-rules.ts";
import { parentOf } from "../model/ids.ts";
import { mostInstancesOf } from "../model/pool.ts";
import type { TreeChange } from "../model/tree.ts";
import type { ServicesVisit } from "./asking.ts";

export function sharingWarnings(visit: ServicesVisit, spec: RunSpec): readonly string[] {
  const state = visit.state();
  return sharedVolumesOf(spec).flatMap(({ name, size = 0 }) => {
    const [known, group] = [findShared(state, spec, name), parentOf(spec.id)];
    const other =
      !known &&
      rowsOf(state.sharedVolumes, state.index.copiesOfName.get(`${group} ${name}`)).find((it) =>
        maySee(visit.caller, ownedOfStray(state, it)),
      );
    if (other)
      return `The shared volume '${name}' starts empty. Earlier data is in ${volumeNameOf(other)}, in the team '${other.role}'.`;
    const reserved = known?.sizeMb ?? size;
    return size > reserved
      ? `The shared volume '${name}' keeps its reservation of ${reserved} MiB: 'size' applies only to a new volume.`
      : [];
  });
}

/** Different programs of one file, such as an app and its cron job, share a volume on purpose. */
function arePartners(a: RunSpec, b: RunSpec): boolean {
  const [one, other] = [a, b].map((it) =>
    isPod(it) || isDatabase(it) || !it.container?.docker
      ? undefined
      : [it.container.docker.image, it.container.docker.parameters, it.cmd, it.args],
  );
  return one !== undefined && other !== undefined && !isSameJson(one, other);
}

/** By `sharedKeyOf`: the definitions that mount a volume, within a change and outside it. */
type Mounting = (key: string) => Record<"together" | "outside", readonly RunSpec[]>;

export function mountingAfter(state: State, { specs, removedSpecs }: TreeChange): Mounting {
  const changed = new Set([...specs.map(({ id }) => id), ...removedSpecs]);
  const together = new Map<string, RunSpec[]>();
  for (const spec of specs)
    for (const key of new Set(sharedVolumesOf(spec).map(({ name }) => keyOfMount(spec, name))))
      if (!together.get(key)?.push(spec)) together.set(key, [spec]);
  return (key) => ({
    together: together.get(key) ?? [],
    outside: rowsOf(state.services, state.index.servicesOfShared.get(key)).flatMap((it) =>
      changed.has(it.id) ? [] : it.spec,
    ),
  });
}

/** Whose data a changed service gets, and who else writes to it. */
export function writerWarnings(
  visit: ServicesVisit,
  spec: RunSpec,
  mounting: Mounting,
): readonly string[] {
  const state = visit.state();
  if (sharedVolumesOf(spec).length === 0 || spec.rimrock.step) return [];
  const writersAmong = (specs: readonly RunSpec[], name: string): readonly string[] =>
    specs.flatMap((it) =>
      it.id !== spec.id && writtenNames(it).includes(name) && !it.rimrock.step ? it.id : [],
    );
  const stored = state.services.get(spec.id)?.spec;
  const newlyExclusive = exclusiveNames(spec).filter(
    (it) => stored && !exclusiveNames(stored).includes(it),
  );
  const warnings = [...new Set([...addedNames(state, spec), ...newlyExclusive])].flatMap((name) => {
    const { together, outside } = mounting(keyOfMount(spec, name));
    const rivals = exclusiveNames(spec).includes(name)
      ? together.filter((it) => isAtMostOne(it) && !arePartners(it, spec))
      : [];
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
  const [own] = writtenNames(spec).filter((name) => {
    const { together, outside } = mounting(keyOfMount(spec, name));
    return [...outside, ...together].every((it) => writersAmong([it], name).length === 0);
  });
  if (own && mostInstancesOf(spec) === 1 && rollingBounds(spec, { count: 1 }).maxCapacity > 1)
    warnings.push(
      `During an update or restart, two instances write to the shared volume '${own}' at once, which damages a database. ` +
        "To stop the old one first, set upgradeStrategy: {minimumHealthCapacity: 0, maximumOverCapacity: 0}.",
    );
  return warnings;
}
