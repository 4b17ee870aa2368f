/** The services and shared volumes that must be on one agent with a service. */

import { type RunSpec, sharedVolumesOf } from "../../../../protocol/services/run-spec.ts";
import { isInProject } from "../../model/project.ts";
import type { Definition } from "../rows.ts";
import type { State } from "../state.ts";
import type { SharedVolumeRow } from "../volumes/rows.ts";
import { mounts, projectVolumes, siblingsOf } from "../volumes/shared-rows.ts";
import { spreads } from "./reach.ts";

/** Whether all its instances run on one agent. */
export function isTied(state: State, spec: RunSpec): boolean {
  return sharedVolumesOf(spec).length > 0 || (isInProject(spec) && !spreads(state, spec));
}

/** The whole project, or if it spreads, the services that a chain of volumes links to this one. */
export function tiedServices(state: State, spec: RunSpec): readonly Definition[] {
  const all = siblingsOf(state, spec).filter((it) => isInProject(it.spec));
  if (!spreads(state, spec)) return all;
  const namesOf = (it: RunSpec) => sharedVolumesOf(it).map(({ name }) => name);
  const names = new Set(namesOf(spec));
  // The loop also visits the names that it adds.
  for (const name of names)
    for (const together of all.map((it) => namesOf(it.spec)))
      for (const other of together.includes(name) ? together : []) names.add(other);
  return all.filter((it) => namesOf(it.spec).some((name) => names.has(name)));
}

/** Those that tie the service to an agent, its own first. */
export function usedVolumes(state: State, spec: RunSpec): readonly SharedVolumeRow[] {
  if (!isInProject(spec)) return [];
  const [all, tied] = [projectVolumes(state, spec), tiedServices(state, spec)];
  const used = all.filter((volume) => tied.some((it) => mounts(state, it.spec, volume)));
  return [...new Set([...all.filter((it) => mounts(state, spec, it)), ...used])];
}
