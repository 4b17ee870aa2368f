/** Finds a service's volumes in a backup that was made before they were renamed. */

import type { VolumeBackup } from "../../protocol/services/backups.ts";
import type { FormerName, Volume } from "../../protocol/services/volumes.ts";

/** An agent's clock dates a backup, and the control plane's a rename. */
const CLOCK_ERROR_MS = 600_000;

/** A volume that a backup has. */
export interface Match {
  readonly volume: Volume;
  /** Its name in the backup. */
  readonly name: string;
  /** The renames that have given it another name since, oldest first. */
  readonly renames: readonly FormerName[];
}

export function matchVolumes(volumes: readonly Volume[], backup: VolumeBackup): readonly Match[] {
  const present = volumes.map(({ path }) => path);
  const matches = volumes.flatMap((volume) => matchOf(volume, backup, present) ?? []);
  // A new volume may have the name that another had, and does not get that one's data.
  const renamedAway = matches.flatMap(({ name, renames: [first] }) =>
    first && !first.from_folder ? name : [],
  );
  return matches.filter(({ name, renames }) => renames.length > 0 || !renamedAway.includes(name));
}

/** `present`: the names of all the service's volumes. */
function matchOf(
  volume: Volume,
  backup: VolumeBackup,
  present: readonly string[],
): Match | undefined {
  const { path, former_names: former = [] } = volume;
  const all = [...former, { name: path }].map(({ name }, at) => ({
    volume,
    name,
    renames: name === path ? [] : former.slice(at),
  }));
  const countUntil = (ms: number): number =>
    former.filter(({ until }) => Date.parse(until) <= ms).length;
  const [earlier, surelyEarlier] = [0, CLOCK_ERROR_MS].map((ms) =>
    countUntil(Date.parse(backup.time) - ms),
  );
  // A rename into a folder keeps the rest of a volume that already had the new name.
  const kept = former.slice(earlier).some((it) => it.to_folder) ? all.slice(-1) : [];
  const doubtful = all.slice(surelyEarlier, earlier).filter(({ name }) => !present.includes(name));
  return [...kept, ...all.slice(earlier), ...doubtful.reverse()].find(({ name }) =>
    backup.volumes.includes(name),
  );
}
