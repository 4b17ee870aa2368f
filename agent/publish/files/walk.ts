/** Lists what a local folder sends to a task, without reading any file's content. */

import { existsSync, lstatSync, readdirSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { dirname, isAbsolute, join, posix, relative, resolve, sep } from "node:path";
import { isWithin } from "../../../worker/std/paths.ts";
import { type Ignoring, ignores, ignoringAt, ignoringBelow } from "./git-ignore.ts";

export interface Place {
  readonly local: string;
  /** Relative to the sandbox. */
  readonly name: string;
}

export type Entry = Place &
  (
    | { readonly kind: "FILE"; readonly bytes: number; readonly executable: boolean }
    | { readonly kind: "LINK"; readonly target: string }
    | { readonly kind: "EMPTY_FOLDER" }
  );

export interface Walk {
  /** The real path of the definition's folder, or of the current one. */
  readonly project: string;
  /** Whether the user has also named this path by itself. Its folder then leaves it out. */
  readonly isNamed: (place: Place) => boolean;
  /** Whether git's rules apply in every folder, or only in one that is a repository's root. */
  readonly alwaysIgnores: boolean;
  /** Gets the target of a link that leaves its folder. False if the link must not be followed. */
  readonly follows: (real: string) => boolean;
  readonly refuse: (reason: string) => never;
}

interface Position {
  /** The real paths of the named folder and of the linked folders that led here. */
  readonly roots: readonly string[];
  /** Undefined where git's rules do not apply. */
  readonly ignoring: Ignoring | undefined;
}

/** Follows `place` if it is a link. The order is always the same. File errors are thrown. */
export function* entriesAt(
  place: Place,
  walk: Walk,
  above: readonly string[] = [],
): Iterable<Entry> {
  if (!statSync(place.local).isDirectory()) {
    yield fileAt(place, walk);
    return;
  }
  const local = realpathSync(place.local);
  if (above.includes(local)) walk.refuse(`${place.local} is a symbolic link that forms a loop`);
  const position = { roots: [...above, local], ignoring: firstIgnoring(local, walk) };
  yield* entriesIn({ ...place, local }, position, walk);
}

function firstIgnoring(folder: string, { alwaysIgnores, project }: Walk): Ignoring | undefined {
  const applies = alwaysIgnores || existsSync(join(folder, ".git"));
  return applies ? ignoringAt(folder, project) : undefined;
}

function* entriesIn(folder: Place, { roots, ignoring }: Position, walk: Walk): Iterable<Entry> {
  const children = readdirSync(folder.local, { withFileTypes: true });
  // A folder with only ignored files, such as a cache, is left out, so it causes no rollout.
  if (children.length === 0 && folder.name !== ".") yield { ...folder, kind: "EMPTY_FOLDER" };
  for (const child of children.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const [{ name }, isFolder] = [child, child.isDirectory()];
    const place = { local: join(folder.local, name), name: posix.join(folder.name, name) };
    if ((ignoring && ignores(ignoring, { name, isFolder })) || walk.isNamed(place)) continue;
    if (name.includes("\ufffd") && !lstatSync(place.local, { throwIfNoEntry: false }))
      walk.refuse(`the name of ${place.local} is not valid UTF-8; rename it`);
    if (isFolder) {
      const inner = ignoring
        ? ignoringBelow(ignoring, place.local, name)
        : firstIgnoring(place.local, walk);
      yield* entriesIn(place, { roots, ignoring: inner }, walk);
    } else if (child.isSymbolicLink()) yield* linkAt(place, roots, walk);
    else yield fileAt(place, walk);
  }
}

function fileAt(place: Place, { refuse }: Walk): Entry {
  const facts = statSync(place.local);
  if (!facts.isFile()) {
    const kind = facts.isSocket() ? "a socket" : facts.isFIFO() ? "a pipe" : "a device";
    refuse(`${place.local} is not a regular file but ${kind}; leave it out`);
  }
  return { ...place, kind: "FILE", bytes: facts.size, executable: (facts.mode & 0o111) !== 0 };
}

/** A link that leaves the folder would dangle in the sandbox, so its content is sent. */
function linkAt(place: Place, roots: readonly string[], walk: Walk): Iterable<Entry> {
  const [root = "", folder] = [roots.at(-1), dirname(place.local)];
  const written = readlinkSync(place.local);
  const exists = existsSync(place.local);
  const real = exists ? realpathSync.native(place.local) : resolve(folder, written);
  if (isWithin(real, root, sep)) {
    // The folder has another path in the sandbox, so the link must not depend on this one.
    const path = join(relative(root, folder), written);
    const isPortable = !isAbsolute(written) && path.split(sep)[0] !== "..";
    return [
      { ...place, kind: "LINK", target: isPortable ? written : relative(folder, real) || "." },
    ];
  }
  if (!exists) walk.refuse(`${place.local} is a symbolic link to ${real}, which does not exist`);
  if (walk.follows(real)) return entriesAt(place, walk, roots);
  return walk.refuse(
    `${place.local} is a symbolic link to ${real}, which is outside the folder; ` +
      `to send its content, also name it as ${place.local}:${place.name}, or list it in .gitignore`,
  );
}
