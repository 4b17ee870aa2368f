/** Reads and writes backup files on this machine, a line at a time. */

import { randomUUID } from "node:crypto";
import * as fs from "node:fs";
import { type Header, type Link, type Part, readLine } from "../../../../worker/backup/file.ts";
import { linesOf } from "../../../../worker/backup/lines.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { Inventory } from "./inventory.ts";

export interface CheckedLine extends Link {
  readonly line: string;
  readonly part: Part;
}

export interface BackupSource {
  readonly bytes: AsyncIterable<Uint8Array>;
  /** Called for an encrypted file. */
  keyOf(salt: string): Promise<Uint8Array | undefined>;
  refuse(why: string): never;
}

/** Yields each line once it is verified, and refuses a file that lacks its end or goes on. */
export async function* checkedLines(source: BackupSource): AsyncGenerator<CheckedLine, void> {
  let link: Link = { previous: "" };
  let last: Part["type"] | undefined;
  let number = 0;
  for await (const line of linesOf(source.bytes)) {
    number++;
    if (last === "END") source.refuse("the backup has extra data after its end marker");
    if (/^\ufffd\ufffd\0?\{/.test(line))
      source.refuse("the backup was converted to UTF-16; save it as UTF-8");
    const read = await readLine(line, link);
    if (!read.ok) source.refuse(`${read.error} (line ${number})`);
    const { part, digest } = read.value;
    yield { ...link, line, part };
    const salt = part.type === "HEADER" ? part.salt : undefined;
    link = { previous: digest, key: salt === undefined ? link.key : await source.keyOf(salt) };
    last = part.type;
  }
  if (last !== "END")
    source.refuse(
      last === undefined
        ? "the backup is empty"
        : "the backup is truncated: its end marker is missing",
    );
}

export interface Summary {
  header?: Header;
  records: number;
  readonly inventory: Inventory;
  unopened: readonly string[];
}

/** Checks a whole file. */
export async function summarize(
  source: BackupSource,
  onLine: (line: string) => void = () => {},
): Promise<Summary> {
  const summary: Summary = { records: 0, unopened: [], inventory: new Inventory() };
  for await (const { line, part } of checkedLines(source)) {
    onLine(line);
    if (part.type === "HEADER") summary.header = part;
    else if (part.type === "RECORDS") {
      summary.records += part.records.length;
      for (const record of part.records) summary.inventory.add(record);
    } else summary.unopened = part.unopened ?? [];
  }
  return summary;
}

/** Only the owner can read the file. It takes the place of an older one when it is complete. */
export async function writeWhole<T>(
  context: CommandContext,
  path: string,
  fill: (write: (line: string) => void, signal: AbortSignal) => Promise<T>,
): Promise<T> {
  if (fs.lstatSync(path, { throwIfNoEntry: false })?.isFile() === false)
    fail(`${path} exists and is not a regular file`);
  const draft = `${path}.${randomUUID().slice(0, 8)}.part`;
  const descriptor = fs.openSync(draft, "wx", 0o600);
  const interrupt = new AbortController();
  const stopListening = context.onInterrupt(() => interrupt.abort());
  try {
    const result = await fill(
      (line) => fs.appendFileSync(descriptor, `${line}\n`),
      interrupt.signal,
    );
    fs.fsyncSync(descriptor);
    fs.renameSync(draft, path);
    return result;
  } finally {
    stopListening();
    fs.closeSync(descriptor);
    fs.rmSync(draft, { force: true });
  }
}
