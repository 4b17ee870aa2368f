/** How the CLI and the UI describe the backups of volumes. */

import type { Service } from "../../protocol/services/answers.ts";
import type { VolumeBackup } from "../../protocol/services/backups.ts";
import { formatBytes } from "../../std/readable.ts";
import type { Columns } from "./view.ts";

export const backupColumns = {
  ID: ({ id }) => id,
  TIME: ({ time }) => time,
  VOLUMES: ({ volumes }) => volumes.join(),
  SIZE: ({ bytes }) => (bytes === undefined ? "unknown" : formatBytes(bytes)),
  NOTE: ({ suspect, manual }) => (suspect ? `suspect: ${suspect}` : manual ? "manual" : ""),
} satisfies Columns<VolumeBackup>;

/** Says what would be lost with the service's machine, if it has volumes and no backup. */
export function missingBackupText({ id, definition, volumes = [] }: Service): string | undefined {
  const current = volumes.filter(({ state }) => state !== "detached");
  // Another service may back up a shared volume.
  const paths = [...new Set(current.filter((it) => !it.last_backup).map((it) => `'${it.path}'`))];
  if (paths.length === 0) return undefined;
  if (!definition.rimrock.backup)
    return `No backup is configured, so the data in ${paths.join(", ")} is lost if its machine fails. Add rimrock.backup to the definition.`;
  if (current.some((it) => it.last_backup)) return undefined;
  return `The current volumes have no backup yet. To make one now, run 'rimrock volume backup ${id}'.`;
}
