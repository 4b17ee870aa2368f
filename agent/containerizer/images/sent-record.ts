/** A volume's record of the project files that were last sent to it. See `update-files.ts`. */

import { closeSync, fstatSync, lstatSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ArchiveEntry, SENT_RECORD } from "../../../worker/protocol/files/project-files.ts";
import { namesOf, openBeneath } from "../cgroups/space/beneath.ts";
import { objectOf, parseJson } from "../docker/json.ts";
import { INDEX_BYTES_MAX, PATH_MAX } from "./project-archive.ts";

/** Records up to format 13 lack `kind`, and up to format 14 `isTracked`. */
export type Sent = Pick<ArchiveEntry, "content" | "mode" | "isIgnored" | "isTracked"> & {
  kind?: "INPUT" | "DATA";
};

/** Both are by path in the volume. A folder that has a version gets no seed. */
export interface SentRecord {
  readonly sent: Map<string, Sent>;
  readonly versions: Map<string, string>;
}

/** A service that mounts the whole volume could have written anything here. */
export function readRecord(volume: string): SentRecord {
  let text = "{}";
  if (lstatSync(join(volume, SENT_RECORD), { throwIfNoEntry: false })) {
    const file = openBeneath(volume, [SENT_RECORD]);
    const stat = fstatSync(file);
    try {
      if (stat.isFile() && stat.size <= INDEX_BYTES_MAX) text = readFileSync(file, "utf8");
    } finally {
      closeSync(file);
    }
  }
  const entriesOf = <Value>(object: unknown): [string, Value][] =>
    // The values are only compared, so a wrong shape is at worst a conflict.
    Object.entries(objectOf(object) as Record<string, Value>).filter(
      ([path, value]) =>
        value !== null &&
        path !== "" &&
        path.length <= PATH_MAX &&
        namesOf(path)?.join("/") === path,
    );
  const { sent, versions } = parseJson(text) ?? {};
  return { sent: new Map(entriesOf(sent)), versions: new Map(entriesOf(versions)) };
}

/** `scratch`: a private folder on the volume's file system. */
export function writeRecord(volume: string, scratch: string, { sent, versions }: SentRecord): void {
  const record = { sent: Object.fromEntries(sent), versions: Object.fromEntries(versions) };
  writeFileSync(join(scratch, SENT_RECORD), JSON.stringify(record), { mode: 0o600, flush: true });
  renameSync(join(scratch, SENT_RECORD), join(volume, SENT_RECORD));
}
