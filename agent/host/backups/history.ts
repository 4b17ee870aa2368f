/**
 * Decides which backups of a service are good, and which may be deleted. The repository holds all
 * that this needs, so an import or a new cluster changes nothing.
 *
 * 1. A backup is compared with the newest good one, never with a suspect one.
 * 2. Only a good backup deletes others, and only those of the same copy of the volumes.
 * 3. Manual and scheduled backups are counted separately.
 */

import { newestGood, type VolumeBackup } from "../../../worker/protocol/services/backups.ts";
import { collapseOf, hasHalved, type Sizes, shrinkText } from "./sizes.ts";

const MEASURED_FOR_LIST = 14;

export type Measure = (backup: VolumeBackup) => Promise<Sizes>;

/**
 * Measures and checks the backups that earlier releases made since the last checked, good one.
 * Each takes a run of restic, so older ones are left as they are, except at the end of a list.
 */
export async function checkedHistory(
  backups: readonly VolumeBackup[],
  measure: Measure,
  action: "backup" | "list",
): Promise<readonly VolumeBackup[]> {
  const recent = action === "list" ? MEASURED_FOR_LIST : 0;
  const checked = backups.findLastIndex((it) => it.bytes !== undefined && !it.suspect);
  const history: VolumeBackup[] = [];
  for (const [at, backup] of backups.entries()) {
    if (backup.bytes !== undefined || at < Math.min(checked, backups.length - recent)) {
      history.push(backup);
      continue;
    }
    const good = newestGood(history);
    try {
      const before = good && (await measure(good));
      const sizes = await measure(backup);
      history.push({ ...backup, bytes: sizes.total, suspect: before && collapseOf(before, sizes) });
    } catch (cause) {
      // Every restore needs the list, so one damaged backup must not fail it.
      if (action !== "list" || !(cause instanceof Error)) throw cause;
      history.push({ ...backup, suspect: cause.message });
    }
  }
  return history;
}

export interface Candidate {
  /** Identifies the copy of the volumes. */
  readonly tag: string;
  readonly sizes: Sizes;
  /** The names of the volumes that were never restored, copied or in a good backup. */
  readonly startedEmpty: readonly string[];
}

/** A clause, if the candidate must not take the place of the newest good backup. */
export async function suspicionOf(
  history: readonly VolumeBackup[],
  { tag, sizes, startedEmpty }: Candidate,
  measure: Measure,
): Promise<string | undefined> {
  const good = newestGood(history);
  if (good === undefined) return undefined;
  const before = await measure(good);
  const collapse = collapseOf(before, sizes);
  if (collapse) return collapse;
  const own = history.filter((it) => it.tag === tag && !it.suspect);
  // A newly initialized database can be as large as a real one.
  const replaced = own.length === 0 && startedEmpty.find((name) => before.volumes.get(name));
  if (replaced) return `the volume '${replaced}' started empty instead of being restored`;
  // Data may also drain away in steps, none of which is a collapse.
  const most = own.reduce((max, it) => Math.max(it.accepted ? 0 : max, it.bytes ?? 0), 0);
  return hasHalved(most, sizes.total) ? shrinkText("the data", most, sizes.total) : undefined;
}

/** The backups of `history` that are no longer needed once `made` has been added. */
export function expiredBy(
  made: VolumeBackup,
  history: readonly VolumeBackup[],
  keep: number,
): readonly VolumeBackup[] {
  if (made.suspect) return [];
  const own = [...history, made].filter((it) => it.tag === made.tag);
  const alike = own.filter((it) => it.manual === made.manual);
  const oldestKept = alike.filter((it) => !it.suspect).at(-keep);
  const expired = oldestKept ? alike.slice(0, alike.indexOf(oldestKept)) : [];
  // Without it, the larger backups before it would make the next one suspect again.
  const accepted = own.findLast((it) => it.accepted);
  const isNeeded =
    accepted && own.slice(0, own.indexOf(accepted)).some((it) => !expired.includes(it));
  return expired.filter((it) => !isNeeded || it !== accepted);
}
