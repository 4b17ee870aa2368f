/**
 * SQLite keeps its latest changes in a journal beside the database. If only the database's file is
 * mounted, that journal is in the container, which Docker keeps at a restart, and Rimrock does not.
 */

import { closeSync, openSync, readSync, statSync } from "node:fs";
import { posix } from "node:path";
import { DATABASE_FILE_NAME } from "../../worker/protocol/services/databases.ts";
import type { Volume } from "../../worker/protocol/services/task-fields.ts";
import { isWithin } from "../../worker/std/paths.ts";
import { ignoreErrors } from "../system/files.ts";
import type { Conversion, Mount } from "./model.ts";

const SQLITE_HEADER = "SQLite format 3\0";

/** `volumes`: all that the service mounts. */
export function warnOfDatabaseFiles(
  { service, warn }: Conversion,
  volumes: readonly Volume[],
): void {
  for (const mount of service.volumes) {
    const { target, source = "", read_only: isReadOnly } = mount;
    const isJournalKept = volumes.some(
      (it) => it.mode === "RW" && isWithin(posix.dirname(target), it.containerPath),
    );
    if (isReadOnly || isJournalKept || !isDatabaseFile(mount)) continue;
    const [name, inside] = [posix.basename(target), posix.join(target, "../database")];
    const outside =
      mount.origin?.base === "project" ? "./database" : posix.join(source, "../database");
    warn(
      "volumes",
      `${target} is a database that is mounted as a single file, so a restart loses the changes in its journal; ` +
        `mount a folder instead, such as ${mount.type === "volume" ? source : outside}:${inside}, and let the program use ${inside}/${name}`,
    );
  }
}

function isDatabaseFile({ type, source = "", target, origin, volume }: Mount): boolean {
  const path = type === "volume" ? volume?.subpath : type === "bind" ? source : undefined;
  if (path === undefined) return false;
  // A clone has no copy of an ignored database, and other paths are on the agent.
  const stat = origin?.base === "project" ? ignoreErrors(() => statSync(source)) : undefined;
  if (stat && !stat.isFile()) return false;
  const head = stat?.size ? ignoreErrors(() => headOf(source)) : undefined;
  if (head === SQLITE_HEADER) return true;
  // A DNS zone is text with a database's name.
  return [path, target].some((it) => DATABASE_FILE_NAME.test(it)) && (head?.includes("\0") ?? true);
}

function headOf(path: string): string {
  const [file, head] = [openSync(path, "r"), Buffer.alloc(SQLITE_HEADER.length)];
  try {
    return head.toString("latin1", 0, readSync(file, head));
  } finally {
    closeSync(file);
  }
}
