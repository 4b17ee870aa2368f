/** Decides from the sizes of files whether a backup has lost data that an earlier one had. */

import { formatBytes } from "../../../worker/std/readable.ts";

/** Of deeper files, only dumps are compared, which bounds the memory for large trees. */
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
/** Unlike a database file for each day, each of these has all of the data. */
const DATED_DUMP = /(?<!\d)20\d\d[_-]?[01]\d[_-]?[0-3]\d.*\.(sql|dump)(\.(gz|bz2|xz|zst))?$/;

/** The bytes in each volume, and in its dumps and the files near its top. */
export class Sizes {
  readonly volumes: Map<string, number>;
  readonly files = new Map<string, number>();
  readonly #newestPaths = new Map<string, string>();
  total = 0;

  constructor(volumes: readonly string[]) {
    this.volumes = new Map(volumes.map((name) => [name, 0]));
  }

  /** `path` is relative to the volume. */
  add(volume: string, path: string, bytes: number): void {
    this.total += bytes;
    this.volumes.set(volume, (this.volumes.get(volume) ?? 0) + bytes);
    if (this.files.size >= FILES_MAX) return;
    if (!DUMP.test(path) && (path.split("/").length > DEPTH_MAX || TRANSIENT.test(path))) return;
    // Dumps that are named after their day succeed each other.
    const name = `${volume}/${path.replace(DATE, "*")}`;
    if (!DATED_DUMP.test(path)) this.files.set(name, (this.files.get(name) ?? 0) + bytes);
    else if (path > (this.#newestPaths.get(name) ?? "")) {
      this.#newestPaths.set(name, path);
      this.files.set(name, bytes);
    }
  }
}

/** A clause, if a volume or a file has collapsed. Volumes that `now` omits do not count. */
export function collapseOf(before: Sizes, now: Sizes): string | undefined {
  // A single volume that takes the place of another has probably been renamed.
  const [gone, ...alsoGone] = [...before.volumes].filter(([name]) => !now.volumes.has(name));
  const isRenamed = alsoGone.length === 0 && now.volumes.size === before.volumes.size;
  for (const [name, bytes] of now.volumes) {
    const old = before.volumes.get(name) ?? (isRenamed ? gone?.[1] : undefined) ?? 0;
    if (hasHalved(old, bytes)) return shrinkText(`the volume '${name}'`, old, bytes);
  }
  if (now.files.size >= FILES_MAX) return undefined;
  // A dump's name may change each time, so missing dumps are paired with new ones by size.
  const added = largestFirst(now).filter(([name]) => isTopDump(name) && !before.files.has(name));
  for (const [name, old] of largestFirst(before)) {
    if (!now.volumes.has(name.slice(0, name.indexOf("/")))) continue;
    const bytes = now.files.get(name) ?? (isTopDump(name) ? added.shift()?.[1] : undefined);
    const hasCollapsed = isTopDump(name)
      ? hasHalved(old, bytes ?? 0)
      : old >= SMALL_FILE_BYTES && bytes !== undefined && bytes < old / 10;
    if (hasCollapsed) return shrinkText(`the file '${name.slice(-NAME_LENGTH)}'`, old, bytes ?? 0);
  }
  return undefined;
}

/** A deeper one may be an upload that its user deletes. `name` starts with the volume. */
function isTopDump(name: string): boolean {
  return DUMP.test(name) && name.split("/").length <= DEPTH_MAX + 1;
}

function largestFirst({ files }: Sizes): readonly (readonly [string, number])[] {
  return [...files].sort(([, a], [, b]) => b - a);
}

export function hasHalved(old: number, bytes: number): boolean {
  return bytes < old / 2 && (bytes === 0 || old - bytes > NOISE_BYTES);
}

export function shrinkText(what: string, old: number, bytes: number): string {
  return `${what} shrank from ${formatBytes(old)} to ${formatBytes(bytes)}`;
}
