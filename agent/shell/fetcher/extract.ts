/**
 * Unpacks an archive into the sandbox with the machine's tar, unzip or gunzip, as the task's user.
 *
 * 1. An archive with a member that would leave the sandbox, by its name or through a link, with
 * one that the list does not tell what it is, or with more than the bound, is refused before
 * anything of it is unpacked. Its links themselves stay as they are, wherever they lead: they reach
 * nothing that the task could not link to itself. 2. tar and unzip work in a new folder that no
 * task can reach, so that links which other archives left in the sandbox lead nothing astray.
 */
import {
  chmodSync,
  closeSync,
  constants,
  fchmodSync,
  lstatSync,
  openSync,
  readdirSync,
  readlinkSync,
  renameSync,
} from "node:fs";
import { chmod, type FileHandle, mkdir, open } from "node:fs/promises";
import { basename } from "node:path";
import { createInterface } from "node:readline";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { withFile } from "../../containerizer/host/files.ts";
import { type ProgramOptions, removeTree, runProgram } from "../../containerizer/host/programs.ts";
import { errnoOf } from "../errno.ts";
import { writeBounded } from "./download.ts";
import type { ArchiveKind } from "./plan.ts";

export interface Extraction {
  /** Of the archive. */
  readonly name: string;
  /** Open for reading. */
  readonly archive: FileHandle;
  /** Does not exist yet, and no task can reach it; on the sandbox's file system. */
  readonly stage: string;
  /** Of all that it unpacks to. */
  readonly bytesMax: number;
  /** How to make a file for what a `.gz` holds. */
  readonly create: (name: string) => Promise<FileHandle>;
}

type Extract = (from: Extraction, options: ProgramOptions) => Promise<Result<void, string>>;

/** How the programs name the archive, which is their stdin: it can be sought in. */
const ARCHIVE = "/proc/self/fd/0";

const untar: Extract = (from, options) =>
  unpack(from, options, {
    // Names of owners may have blanks in them.
    list: ["tar", "--numeric-owner", "-tvf", ARCHIVE],
    parse: tarMember,
    // What root unpacks would belong to whom the archive says.
    unpack: ["tar", "--no-same-owner", "-xf", ARCHIVE],
  });

/** The error is a clause. */
export const extract: { readonly [K in ArchiveKind]: Extract } = {
  TAR: untar,
  TAR_ZSTD: untar,
  ZIP: (from, options) =>
    unpack(from, zipWarns(options), {
      list: ["unzip", "-Zs", ARCHIVE],
      parse: zipMember,
      unpack: ["unzip", "-o", "-q", ARCHIVE],
      // Some archivers give folders no rights at all, not even to go in.
      finish: ["chmod", "-R", "u+X", "."],
    }),
  GZIP: ({ name, archive, bytesMax, create }, options) => {
    // Status 2 warns of trailing data, usually the zeros that pad a tape block.
    const gunzip = { ...options, stdin: archive.fd, warning: { status: 2 } };
    return withFile(create(basename(name, ".gz")), (file) =>
      runProgram(["gunzip", "-c"], gunzip, (stdout) => writeBounded(stdout, file, { bytesMax })),
    );
  },
};

/** It warns of backslashes in names, and of what stands before the archive; both it gets right. */
const zipWarns = (options: ProgramOptions): ProgramOptions => ({
  ...options,
  warning: { status: 1, unless: /^ *skipping:/m },
});

interface Unpacker {
  readonly list: readonly [string, ...string[]];
  readonly parse: (line: string) => ListLine;
  readonly unpack: readonly [string, ...string[]];
  readonly finish?: readonly [string, ...string[]];
}

async function unpack(
  { name, archive, stage, bytesMax }: Extraction,
  options: ProgramOptions,
  program: Unpacker,
): Promise<Result<void, string>> {
  const { directory: sandbox, account } = options;
  const named = (result: Result<void, string>): Result<void, string> =>
    result.ok ? result : err(result.error.replaceAll(ARCHIVE, name));
  await mkdir(stage, { mode: 0o700 });
  try {
    if (account !== undefined) {
      await withFile(open(stage, "r"), (folder) => folder.chown(account.userId, account.groupId));
    }
    const inside = { ...options, directory: stage, stdin: archive.fd };
    const look = inspector(program.parse, bytesMax);
    const listed = await runProgram(program.list, inside, async (stdout) => {
      for await (const line of createInterface({ input: stdout })) {
        const objection = look.objection(line);
        if (objection !== undefined) return err(objection);
      }
      return ok(undefined);
    });
    if (!listed.ok) return named(listed);
    const unclear = look.unclear();
    if (unclear !== undefined) return err(unclear);
    const unpacked = await runProgram(program.unpack, inside);
    if (!unpacked.ok) return named(unpacked);
    const finished = program.finish && (await runProgram(program.finish, inside));
    if (finished?.ok === false) return finished;
    // An archive may have its own folder in it (`./`), with rights that are not the sandbox's.
    await chmod(stage, 0o700);
    return moveTree(stage, sandbox);
  } finally {
    await removeTree(stage);
  }
}

/** Looks at one line of the list after the other, and adds up. */
function inspector(parse: (line: string) => ListLine, bytesMax: number) {
  const links = new ArchiveLinks();
  let bytes = 0;
  /** A program that fails says why in such lines. */
  let unclear: string | undefined;
  const objection = (line: string): string | undefined => {
    const said = parse(line);
    if (said.kind === "REST") return undefined;
    if (said.kind === "UNCLEAR") {
      unclear ??= `the list of what is in it has a line that says no member's kind: '${line}'`;
      return undefined;
    }
    bytes += said.bytes;
    if (bytes > bytesMax) return `it unpacks to more than ${bytesMax} bytes`;
    return memberObjection(said, links);
  };
  return { objection, unclear: () => unclear };
}

/**
 * What an archive holds, as the machine's programs list it, and why it may not be unpacked. Pure.
 */
interface Member {
  readonly kind: "FILE" | "FOLDER" | "LINK" | "HARD_LINK" | "OTHER";
  /** Of a link: with an arrow in a name a line can be read in several ways, and all are here. */
  readonly readings?: readonly { readonly name: string; readonly target: string }[];
  /** Of a link the first reading's. */
  readonly name: string;
  readonly bytes: number;
}

/** REST: what is said before and behind the members. UNCLEAR: perhaps a member of an odd kind. */
type ListLine = Member | { readonly kind: "REST" } | { readonly kind: "UNCLEAR" };

/** Type and rights, owner, size (of a device: its numbers), date, time, name. */
const TAR_LINE =
  /^([-dlhbcpsC])\S*\s+\S+\s+(\d+)(?:,\d+)?\s+\d{4}-\d\d-\d\d\s\d\d:\d\d(?::\d\d)?\s(.*)$/;

/** A line of `tar -tv`. */
export function tarMember(line: string): ListLine {
  const [, type = "", size, rest = ""] = TAR_LINE.exec(line) ?? [];
  if (size === undefined) return { kind: "UNCLEAR" };
  const bytes = Number(size);
  if (type === "l") return { kind: "LINK", bytes, ...linkOf(rest, " -> ") };
  if (type === "h") return { kind: "HARD_LINK", bytes, ...linkOf(rest, " link to ") };
  if (type === "d") return { kind: "FOLDER", bytes, name: rest };
  // A contiguous file is a file.
  return { kind: type === "-" || type === "C" ? "FILE" : "OTHER", bytes, name: rest };
}

/** Rights, version, system, size, two words, date, time, name. */
const ZIP_LINE =
  /^([-dlbcps?])\S*\s+\S+\s+\S+\s+(\d+)\s+\S+\s+\S+\s+\d\d-\w{3}-\d\d\s\d\d:\d\d\s(.*)$/;

const ZIP_REST =
  /^(?:Archive: |Zip file size: |Empty zipfile|\d+ files?, |warning \[| {2}\(attempting to process)/;

/** A line of `unzip -Zs`. Where a link points is in the link's content. */
export function zipMember(line: string): ListLine {
  const [, type = "", size, name = ""] = ZIP_LINE.exec(line) ?? [];
  if (size === undefined) {
    return { kind: ZIP_REST.test(line) ? "REST" : "UNCLEAR" };
  }
  const kind =
    type === "l" ? "LINK" : type === "d" ? "FOLDER" : /[-?]/.test(type) ? "FILE" : "OTHER";
  return { kind, bytes: Number(size), name };
}

/**
 * The clause for a member that may not be unpacked into a sandbox. `links`: those of the members
 * before it; this one is added. A link may lead anywhere, but nothing gets outside by one.
 */
export function memberObjection(member: Member, links: ArchiveLinks): string | undefined {
  const { kind, name, readings = [] } = member;
  if (leaves(name)) return `its member '${name}' would leave the sandbox`;
  if (kind === "OTHER") return `its member '${name}' is a device or a pipe`;
  const names = kind === "LINK" || kind === "HARD_LINK" ? readings.map((link) => link.name) : [];
  const outside = [name, ...names].find((each) => links.placeOf(each) === undefined);
  if (outside !== undefined) {
    return `its member '${outside}' would leave the sandbox through a link of the same archive`;
  }
  if (kind === "LINK") addLink(member, links);
  if (kind !== "HARD_LINK") return undefined;
  for (const link of readings) {
    if (leaves(link.target) || links.placeOf(link.target) === undefined) {
      return `its hard link '${link.name}' to '${link.target}' would leave the sandbox`;
    }
    links.addAlias(link.name, link.target);
  }
  return undefined;
}

function addLink({ name, readings = [] }: Member, links: ArchiveLinks): void {
  const [only, ...others] = readings;
  if (only !== undefined && others.length === 0) links.add(name, only.target);
  // Which name is the link's, and where it leads, is anybody's guess.
  else for (const each of [name, ...readings.map((link) => link.name)]) links.add(each, undefined);
}

function leaves(path: string): boolean {
  return path.startsWith("/") || path.split(/[/\\]/).includes("..");
}

function linkOf(text: string, arrow: string): Pick<Member, "name" | "readings"> {
  const readings: { name: string; target: string }[] = [];
  for (let at = text.indexOf(arrow); at >= 0; at = text.indexOf(arrow, at + 1)) {
    readings.push({ name: text.slice(0, at), target: text.slice(at + arrow.length) });
  }
  return { name: readings[0]?.name ?? text, readings };
}

const { O_DIRECTORY, O_NOFOLLOW, O_RDONLY } = constants;

type Path = string | Buffer;

/**
 * Moves what is in a folder into another one of the same file system: folders that are in both
 * become one, a file takes the place of a file or a link. On the side that tasks may change,
 * everything is reached through the descriptor of the folder before; no link is followed. Names
 * are bytes: in archives from elsewhere they are not always UTF-8.
 *
 * `from`: nobody else changes it meanwhile. The error is a clause; part may have been moved.
 */
function moveTree(from: Path, to: Path): Result<void, string> {
  let into: number;
  try {
    into = openSync(to, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
  } catch (cause) {
    return err(`${to}: ${errnoOf(cause)}`);
  }
  try {
    for (const entry of readdirSync(from, { withFileTypes: true, encoding: "buffer" })) {
      const { name } = entry;
      const moved = moveEntry(below(from, name), into, { name, isFolder: entry.isDirectory() });
      if (!moved.ok) return moved;
    }
    return ok(undefined);
  } finally {
    closeSync(into);
  }
}

function moveEntry(
  source: Buffer,
  into: number,
  { name, isFolder }: { readonly name: Buffer; readonly isFolder: boolean },
): Result<void, string> {
  const target = below(`/proc/self/fd/${into}`, name);
  try {
    const there = lstatSync(target, { throwIfNoEntry: false });
    if (!isFolder || there === undefined) {
      rename(source, target, isFolder);
      return ok(undefined);
    }
    if (there.isDirectory()) return moveTree(source, target);
  } catch (cause) {
    return err(`${shown(into, name)}: ${errnoOf(cause)}`);
  }
  return err(`${shown(into, name)} is there already and is no folder`);
}

/** Only root may move a folder that nobody may write to. */
function rename(source: Buffer, target: Buffer, isFolder: boolean): void {
  const { mode } = lstatSync(source);
  const isLocked = isFolder && (mode & 0o700) !== 0o700 && process.geteuid?.() !== 0;
  if (!isLocked) {
    renameSync(source, target);
    return;
  }
  chmodSync(source, (mode & 0o7777) | 0o700);
  const folder = openSync(source, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
  try {
    renameSync(source, target);
    fchmodSync(folder, mode & 0o7777);
  } finally {
    closeSync(folder);
  }
}

function below(folder: Path, name: Buffer): Buffer {
  return Buffer.concat([Buffer.from(folder), Buffer.from("/"), name]);
}

/** As whoever reads it knows the place. */
function shown(folder: number, name: Buffer): string {
  return `${readlinkSync(`/proc/self/fd/${folder}`)}/${name}`;
}

// The symbolic links of an archive, by its list, and where paths through them lead. A link may lead
// wherever it likes; this is for what would be written or linked through one. Pure.

/** As many as the kernel follows on one way. */
const FOLLOWED_MAX = 40;

export class ArchiveLinks {
  /** By the link's place. Undefined: nobody knows where it leads. */
  readonly #targets = new Map<string, string | undefined>();

  /** `target`: undefined: the list does not say it, or not clearly. */
  add(name: string, target: string | undefined): void {
    const place = this.placeOf(name);
    if (place === undefined) return;
    const isOther = this.#targets.has(place) && this.#targets.get(place) !== target;
    this.#targets.set(place, isOther ? undefined : target);
  }

  /** Another name for what is there, which may be a link. */
  addAlias(name: string, existing: string): void {
    const place = this.placeOf(existing);
    if (place !== undefined && this.#targets.has(place)) this.add(name, this.#targets.get(place));
  }

  /**
   * A path without links in its folders, relative to where the archive is unpacked; undefined: it
   * leaves that place, or may. What is at the path itself is not followed.
   */
  placeOf(path: string): string | undefined {
    const place: string[] = [];
    // The next name is the last one.
    const left = namesOf(path);
    for (let followed = 0; left.length > 0; ) {
      const name = left.pop() ?? "";
      if (name === "..") {
        if (place.pop() === undefined) return undefined;
        continue;
      }
      place.push(name);
      const at = left.length === 0 || this.#targets.size === 0 ? undefined : place.join("/");
      if (at === undefined || !this.#targets.has(at)) continue;
      const target = this.#targets.get(at);
      followed++;
      if (target === undefined || target.startsWith("/") || followed > FOLLOWED_MAX) {
        return undefined;
      }
      place.pop();
      left.push(...namesOf(target));
    }
    return place.join("/");
  }
}

/** The last one first. */
function namesOf(path: string): string[] {
  return path
    .split("/")
    .filter((name) => name !== "" && name !== ".")
    .reverse();
}
