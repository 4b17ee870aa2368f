/** Paths that stay beneath a folder. */

import { chownSync, lstatSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { isFolderName } from "../../worker/std/paths.ts";
import type { Account } from "../system/types.ts";

/**
 * The names of a relative path, outermost first; undefined when it is absolute, empty, or could
 * lead out of the folder that it is relative to.
 */
export function folderNames(path: string): readonly string[] | undefined {
  if (path.startsWith("/")) return undefined;
  const names = path.split("/").filter((name) => name !== "" && name !== ".");
  return names.length > 0 && names.every(isFolderName) ? names : undefined;
}

/**
 * Creates nested folders. New ones belong to `account`, or else to the agent. Refuses a symbolic
 * link on the way (EEXIST), because it could lead anywhere.
 */
export function makeFolders(
  from: string,
  names: readonly string[],
  account: Account | undefined,
): void {
  let path = from;
  for (const name of names) {
    path = join(path, name);
    if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true) continue;
    mkdirSync(path, { mode: 0o755 });
    if (account !== undefined) chownSync(path, account.userId, account.groupId);
  }
}
