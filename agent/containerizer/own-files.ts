/**
 * Keeps the agent's configuration, unit and program from containers. They are covered wherever a
 * container would see them, also inside a volume of a directory above them, so that a task that
 * mounts /etc still starts.
 */
import { realpathSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { isWithin } from "../../worker/std/paths.ts";
import { ignoreErrors } from "../system/files.ts";

export interface OwnFile {
  /** Absolute, without symlinks. */
  readonly path: string;
  readonly isFolder: boolean;
}

/** Those of `paths` that exist now, without the ones that are inside another. */
export function findOwnFiles(paths: readonly string[] = []): readonly OwnFile[] {
  const found = new Map<string, OwnFile>();
  for (const given of paths) {
    const stat = ignoreErrors(() => statSync(given, { throwIfNoEntry: false }));
    const path = stat && ignoreErrors(() => realpathSync.native(given));
    if (path && (stat.isFile() || stat.isDirectory()))
      found.set(path, { path, isFolder: stat.isDirectory() });
  }
  const all = [...found.values()];
  return all.filter((file) => !all.some((it) => it !== file && isWithin(file.path, it.path)));
}

/** A clause, if a volume's real source is one of them or inside one. */
export function ownFileProblem(own: readonly OwnFile[], source: string): string | undefined {
  const file = own.find(({ path }) => isWithin(source, path));
  return file && `${file.path} is private to the agent; put files for tasks in another directory`;
}

/** The files below a volume's real source, each with the path that it has below the target. */
export function ownFilesIn(
  own: readonly OwnFile[],
  { source, target }: { readonly source: string; readonly target: string },
): readonly (OwnFile & { readonly target: string })[] {
  return own
    .filter(({ path }) => isWithin(path, source))
    .map((file) => ({ ...file, target: join(target, file.path.slice(source.length)) }));
}

/**
 * The directories above the installed files, outermost first. Root could rename one and put other
 * files in its place, unless it is a mount point.
 */
export function foldersAbove(own: readonly OwnFile[]): readonly string[] {
  const folders = new Set<string>();
  for (const { path } of own.filter((it) => /^\/(?:etc|opt|usr)\//.test(it.path))) {
    for (let at = dirname(path); at !== "/"; at = dirname(at)) folders.add(at);
  }
  return [...folders].sort();
}
