/** Decides from the sizes of files whether a backup has lost data that an earlier one had. */

import { formatBytes } from "../../../worker/std/readable.ts";

/** Deeper files count only toward their volume, which bounds the memory for large trees. */
const DEPTH_MAX = 2;
const FILES_MAX = 100_000;
/** A counter or a process ID may halve in length. */
const NOISE_BYTES = 64;
const SMALL_FILE_BYTES = 1_024;
const NAME_LENGTH = 60;
const DUMP = /\.(sql|dump|db|sqlite3?|rdb)(\.(gz|bz2|xz|zst))?$/;
/** Programs truncate these in normal operation. */
const TRANSIENT = /(\b|_)(logs?|wal|shm|journal|aof|te?mp|cache)(\b|_)/i;
const DATE = /\d{4}[\d_:T-]{4,}/g;

/** The bytes in each volume, and in the files near its top. */
export class Sizes {
  readonly volumes: Map<string, number>;
  readonly files = new Map<string, number>();
  total = 0;

  constructor(volumes: readonly string[]) {
    this.volumes = new Map(volumes.map((name) => [name, 0]));
  }

  /** `path` is relative to the volume. */
  add(volume: string, path: string, bytes: number): void {
    this.total += bytes;
    this.volumes.set(volume, (this.volumes.get(volume) ?? 0) + bytes);
    if (path.split("/").length > DEPTH_MAX) return;
    if (!DUMP.test(path) && TRANSIENT.test(path)) return;
    // Dumps that are named after their day succeed each other.
    const name = `${volume}/${path.replace(DATE, "*")}`;
    if (this.files.size < FILES_MAX) this.files.set(name, (this.files.get(name) ?? 0) + bytes);
  }
}

/** A clause, if a volume or a file has collapsed. Volumes that `now` omits do not count. */
export function collapseOf(before: Sizes, now: Sizes): string | undefined {
  for (const [name, bytes] of now.volumes) {
    const old = before.volumes.get(name) ?? 0;
    if (hasHalved(old, bytes)) return shrinkText(`the volume '${name}'`, old, bytes);
  }
  if (now.files.size >= FILES_MAX) return undefined;
  for (const [name, old] of before.files) {
    if (!now.volumes.has(name.slice(0, name.indexOf("/")))) continue;
    const bytes = now.files.get(name);
    const hasCollapsed = DUMP.test(name)
      ? hasHalved(old, bytes ?? 0)
      : old >= SMALL_FILE_BYTES && bytes !== undefined && bytes < old / 10;
    if (hasCollapsed) return shrinkText(`the file '${name.slice(-NAME_LENGTH)}'`, old, bytes ?? 0);
  }
  return undefined;
}

export function hasHalved(old: number, bytes: number): boolean {
  return bytes < old / 2 && (bytes === 0 || old - bytes > NOISE_BYTES);
}

export function shrinkText(what: string, old: number, bytes: number): string {
  return `${what} shrank from ${formatBytes(old)} to ${formatBytes(bytes)}`;
}
