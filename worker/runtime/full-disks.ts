/** How the edge and the master notice that an object cannot write. */

/**
 * The ids of the clusters in which this isolate has seen such an error. Only for those does
 * `/health` call the master. A self-hosted edge shares its isolate with all objects.
 */
export const clustersWithFullDisk = new Set<string>();

/** workerd passes on SQLite's message only for some failed writes, and hides it for the others. */
export function mayBeDiskFull(error: unknown): boolean {
  return /SQLITE_FULL|internal error; reference/.test(String(error));
}
