/** Finds the project folders whose agent would treat their data as earlier releases did. */

import { splitFetch } from "../../../protocol/files/task-files.ts";
import { isPod, type RunSpec, sharedVolumesOf } from "../../../protocol/services/run-spec.ts";
import { decodeBase64 } from "../../../protocol/wire/base64.ts";
import type { FitCheck } from "../../fit/check.ts";
import { findShared } from "../core/facts/shared-volumes.ts";
import type { State } from "../core/state.ts";

export function seedingWarnings(state: State, check: FitCheck, spec: RunSpec): readonly string[] {
  return sharedVolumesOf(spec).flatMap(({ name, archive, containerPath: path }) => {
    const volume = archive && findShared(state, spec, name);
    if (!volume) return [];
    const agent = check.survey.machines.find(({ id }) => id === volume.agentId);
    if (!agent?.lacks?.includes("seeding")) return [];
    const effect = marksData(spec, archive)
      ? `removes no deleted files, and may seed ${path} again if its volume is emptied or restored`
      : `merges all of this version's local files at every start, which may replace or remove data in ${path}`;
    return `Agent ${agent.hostname} runs an earlier release. It ${effect}. First run: rimrock agent upgrade ${agent.hostname}`;
  });
}

/** Since format 14, an uploaded archive's name ends in a hash, and an index has `kept`. */
function marksData(spec: RunSpec, archive: string): boolean {
  const file = splitFetch(isPod(spec) ? [] : spec.fetch).files.find((it) => it.name === archive);
  if (file?.base64 === undefined) return /\.[\da-f]{12}$/.test(archive);
  const bytes = decodeBase64(file.base64);
  return bytes.ok && /^[^\0]*\],"kept":\[/.test(new TextDecoder().decode(bytes.value));
}
