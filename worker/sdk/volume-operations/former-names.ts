/** Finds a service's volumes in a backup that was made before they were renamed. */

import type { VolumeBackup } from "../../protocol/services/backups.ts";
import type { FormerName, Volume } from "../../protocol/services/volumes.ts";

/** A volume that a backup has. */
export interface Match {
  readonly volume: Volume;
  /** Its name in the backup. */
  readonly name: string;
  /** The renames that have given it another name since, oldest first. */
  readonly renames: readonly FormerName[];
}

export function matchVolumes(volumes: readonly Volume[], backup: VolumeBackup): readonly Match[] {
  const matches = volumes.flatMap((volume) => matchOf(volume, backup) ?? []);
  // A new volume may have the name that another had, and does not get that one's data.
  const renamedAway = matches.flatMap(({ name, renames: [first] }) =>
    first && !first.from_folder ? name : [],
  );
  return matches.filter(({ name, renames }) => renames.length > 0 || !renamedAway.includes(name));
}

function matchOf(volume: Volume, backup: VolumeBackup): Match | undefined {
  const { path, former_names: former = [] } = volume;
  const all = [...former, { name: path }].map(({ name }, at) => ({
    volume,
    name,
    renames: name === path ? [] : former.slice(at),
  }));
  const earlier = former.filter(({ until }) => Date.parse(until) <= Date.parse(backup.time)).length;
  // A rename into a folder keeps the rest of a volume that already had the new name.
  const kept = former.slice(earlier).some((it) => it.to_folder) ? all.slice(-1) : [];
  // The agent's clock dates a backup, so the names from before that time are tried too.
  return [...kept, ...all.slice(earlier), ...all.slice(0, earlier).reverse()].find(({ name }) =>
    backup.volumes.includes(name),
  );
}
