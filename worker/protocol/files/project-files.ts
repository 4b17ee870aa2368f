/**
 * How a Compose project's files and its images' volumes reach a container.
 *
 * A *project archive* holds one local file or folder. It is a line of JSON (`ArchiveIndex`), a NUL
 * byte, and then the content of each file in the index's order. With every digest in the index, an
 * agent finds what has changed without unpacking anything.
 */

import { isWithin } from "../../std/paths.ts";

/** In the sandbox. Mounting an archive from here gives the container a copy of its content. */
export const ARCHIVE_FOLDER = ".rimrock-project";
/** At the top of a volume: what was sent to it, and in which version to each mounted folder. */
export const SENT_RECORD = ".rimrock-sent.json";
/** A shared volume at this container path keeps every `VOLUME` that the image has. */
export const IMAGE_VOLUMES = "/.image-volumes";
/** Starts an agent's warning, which the `rimrock` command looks for. */
export const NOT_UPDATED = "The project's files were not updated";

/** A task's warning has no code, and installed agents send this wording. */
export function hasOldFiles({ warnings = [] }: { readonly warnings?: readonly string[] }): boolean {
  return warnings.some((it) => it.includes(NOT_UPDATED));
}

export interface ArchiveIndex extends History {
  /** Each folder comes before its entries. The first is the mounted file or folder itself. */
  readonly entries: readonly ArchiveEntry[];
  /**
   * Paths that were left out, which does not mean that they were deleted. The first entry is here
   * only for agents of format 14, so that they remove nothing.
   */
  readonly kept?: readonly string[];
  /**
   * The same in an archive up to format 13, which does not mark its data. Later ones list their
   * first entry here, so that an agent of those releases removes nothing.
   */
  readonly omitted: readonly string[];
}

/** What each archive of a volume hands on to the next, since format 15. */
export interface History {
  /** The files that an earlier archive had, and that stay in the volume without updates. */
  readonly earlier?: readonly EarlierFile[];
  /** Files that git tracked, and that were deleted. Only an archive with this removes any file. */
  readonly deleted?: readonly string[];
  /** The volume may have got files that `earlier` lacks, as from an earlier release. */
  readonly isPartial?: true;
  /** The local files and folders of data, if the last archive was unknown. Not handed on. */
  readonly untracked?: readonly string[];
}

/** `stamp` stands for the content. `isMissing`: a plan has said that the project lacks the file. */
export type EarlierFile = readonly [path: string, stamp: string, isMissing?: true];

export interface ArchiveEntry {
  /** Empty for the first entry, and otherwise like `/conf/app.ini`. */
  readonly path: string;
  readonly content: Content;
  readonly mode: number;
  /** Of a file. */
  readonly bytes?: number;
  /** User and group ID. Default: the container's. */
  readonly owner?: readonly [number, number] | undefined;
  /** Git tracks it, so it may be removed later. False if git only tracked an earlier content. */
  readonly isTracked?: boolean;
  /** Agents of format 14 never remove it. If it is new and the volume has another, that stays. */
  readonly isIgnored?: true;
  /** Another file in its place is a conflict, despite `isIgnored`. */
  readonly isRequired?: true;
  /**
   * Set if it only seeds the volume. Null for data. For an input that was saved from a container,
   * it is what the local folder has there.
   */
  readonly local?: Content | null;
}

/** A file's digest, or a link's target. */
export type Content = "folder" | `sha256:${string}` | `link:${string}`;

export function isProjectArchive(sandboxPath: string | undefined): boolean {
  return sandboxPath?.replace(/^\.\//, "").startsWith(`${ARCHIVE_FOLDER}/`) === true;
}

export interface MountPoint {
  readonly path: string;
  /** What is written below it lands in the mount. False if it is read-only or a project folder. */
  readonly holdsData: boolean;
}

/**
 * The image's `VOLUME`s that need a mount of their own. One inside a writable volume stays part of
 * that volume, where earlier releases left its data.
 */
export function unmountedVolumes(
  declared: readonly string[],
  mounted: readonly MountPoint[],
): readonly string[] {
  const all = mounted.map((it) => ({ ...it, path: normalPath(it.path) }));
  return [...new Set(declared.map(normalPath))].sort().filter((path) => {
    const [outer] = all
      .filter((it) => isWithin(path, it.path))
      .sort((a, b) => b.path.length - a.path.length);
    if (path === "/" || outer?.path === path || outer?.holdsData) return false;
    all.push({ path, holdsData: true });
    return true;
  });
}

/** Docker keeps a `VOLUME` across restarts, and users may not know that they rely on it. */
export function unkeptWarning(paths: readonly string[]): string | undefined {
  if (paths.length === 0) return undefined;
  return `The image keeps data in ${paths.join(", ")}; without a volume, it is lost at a restart.`;
}

function normalPath(path: string): string {
  const names: string[] = [];
  for (const name of path.split("/")) {
    if (name === "..") names.pop();
    else if (name !== "" && name !== ".") names.push(name);
  }
  return `/${names.join("/")}`;
}
