/**
 * Unpacks an archive into the sandbox with the host's tar, unzip or gunzip, as the task's user.
 *
 * 1. The archive is refused before unpacking if it is too large, a member's type is unclear, or a
 *    member would escape by its name or through a link. Symlinks may point anywhere, since the task
 *    could create them itself.
 * 2. tar and unzip run in a fresh private directory, where earlier symlinks cannot redirect them.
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
import { errnoOf, withFile } from "../../system/files.ts";
import { type ProgramOptions, removeTree, runProgram } from "../../system/programs.ts";
import { writeBounded } from "./download.ts";
import type { ArchiveKind } from "./plan.ts";

export interface Extraction {
  /** The archive's name. */
  readonly name: string;
  /** Open for reading. */
  readonly archive: FileHandle;
  /** An unused path on the sandbox's file system that no task can reach. */
  readonly stage: string;
  /** Limit on the unpacked size. */
  readonly bytesMax: number;
  /** A tar archive's files get the current time instead of the stored one. */
  readonly touch?: boolean;
  /** Creates the output file for a `.gz`. */
  readonly create: (name: string) => Promise<FileHandle>;
}

type Extract = (from: Extraction, options: ProgramOptions) => Promise<Result<void, string>>;

/** The programs get the archive as stdin. Opened by this path, it is seekable. */
const ARCHIVE = "/proc/self/fd/0";

const untar: Extract = (from, options) =>
  unpack(from, options, {
    // Owner names may contain spaces.
    list: ["tar", "--numeric-owner", "-tvf", ARCHIVE],
    parse: tarMember,
    // As root, tar would otherwise restore the archive's owners.
    unpack: ["tar", "--no-same-owner", from.touch ? "-xmf" : "-xf", ARCHIVE],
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
      // Some archivers store directories without any permissions.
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

/** unzip warns of backslashes in names and of leading bytes, but handles both correctly. */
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
    // A `./` member may have changed the staging directory's mode.
    await chmod(stage, 0o700);
    return moveTree(stage, sandbox);
  } finally {
    await removeTree(stage);
  }
}

/** Checks a listing line by line, and sums the sizes. */
function inspector(parse: (line: string) => ListLine, bytesMax: number) {
  const links = new ArchiveLinks();
  let bytes = 0;
  /** Reported last: an unparsable line may be a failing program's message. */
  let unclear: string | undefined;
  const objection = (line: string): string | undefined => {
    const parsed = parse(line);
    if (parsed.kind === "REST") return undefined;
    if (parsed.kind === "UNCLEAR") {
      unclear ??= `cannot determine the type of an archive entry from this listing line: '${line}'`;
      return undefined;
    }
    bytes += parsed.bytes;
    if (bytes > bytesMax)
      return `the extracted archive is larger than the limit of ${bytesMax} bytes`;
    return memberObjection(parsed, links);
  };
  return { objection, unclear: () => unclear };
}

/** An archive member, as tar or unzip lists it. */
interface Member {
  readonly kind: "FILE" | "FOLDER" | "LINK" | "HARD_LINK" | "OTHER";
  /** Every way to parse a link's line, which is ambiguous if a name contains the arrow. */
  readonly readings?: readonly { readonly name: string; readonly target: string }[];
  /** For a link, the name in the first reading. */
  readonly name: string;
  readonly bytes: number;
}

/** REST: a header or trailer line. UNCLEAR: possibly a member of an unknown type. */
type ListLine = Member | { readonly kind: "REST" } | { readonly kind: "UNCLEAR" };

/** Type and mode, owner, size (or device numbers), date, time, name. */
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

/** Mode, version, system, size, two more fields, date, time, name. */
const ZIP_LINE =
  /^([-dlbcps?])\S*\s+\S+\s+\S+\s+(\d+)\s+\S+\s+\S+\s+\d\d-\w{3}-\d\d\s\d\d:\d\d\s(.*)$/;

const ZIP_REST =
  /^(?:Archive: |Zip file size: |Empty zipfile|\d+ files?, |warning \[| {2}\(attempting to process)/;

/** A line of `unzip -Zs`, which does not show symlink targets. */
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
 * Why a member must not be unpacked, as a clause. Adds it to `links` if it is a link. A symlink may
 * point anywhere, but no member may be written outside through one.
 */
export function memberObjection(member: Member, links: ArchiveLinks): string | undefined {
  const { kind, name, readings = [] } = member;
  if (leaves(name)) return `the archive entry '${name}' points outside the sandbox`;
  if (kind === "OTHER") return `the archive entry '${name}' is a device or a pipe`;
  const names = kind === "LINK" || kind === "HARD_LINK" ? readings.map((link) => link.name) : [];
  const outside = [name, ...names].find((each) => links.placeOf(each) === undefined);
  if (outside !== undefined) {
    return `the archive entry '${outside}' points outside the sandbox through a link in the same archive`;
  }
  if (kind === "LINK") addLink(member, links);
  if (kind !== "HARD_LINK") return undefined;
  for (const link of readings) {
    if (leaves(link.target) || links.placeOf(link.target) === undefined) {
      return `the archive's hard link '${link.name}' to '${link.target}' points outside the sandbox`;
    }
    links.addAlias(link.name, link.target);
  }
  return undefined;
}

function addLink({ name, readings = [] }: Member, links: ArchiveLinks): void {
  const [only, ...others] = readings;
  if (only !== undefined && others.length === 0) links.add(name, only.target);
  // The line is ambiguous, so treat each possible name as a link to an unknown target.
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
 * Moves the content of the private directory `from` into `to`, on the same file system. Directories
 * merge; a file replaces a file or symlink. A task may change `to`, so it is walked by descriptor
 * without following symlinks. Names are bytes, since they may not be UTF-8. The error is a clause,
 * and the move may then be partial.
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
  return err(`${shown(into, name)} already exists and is not a directory`);
}

/** Only root can move a read-only directory, so other users make it writable first. */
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

/** The real path, for messages. */
function shown(folder: number, name: Buffer): string {
  return `${readlinkSync(`/proc/self/fd/${folder}`)}/${name}`;
}

// `ArchiveLinks` tracks an archive's symlinks, to find where a path through them would lead.

/** The kernel's limit for one path. */
const FOLLOWED_MAX = 40;

export class ArchiveLinks {
  /** Targets by the link's resolved path; undefined if unknown. */
  readonly #targets = new Map<string, string | undefined>();

  /** `target` is undefined if the listing omits it or is ambiguous. */
  add(name: string, target: string | undefined): void {
    const place = this.placeOf(name);
    if (place === undefined) return;
    const isOther = this.#targets.has(place) && this.#targets.get(place) !== target;
    this.#targets.set(place, isOther ? undefined : target);
  }

  /** Records a hard link, whose target may itself be a symlink. */
  addAlias(name: string, existing: string): void {
    const place = this.placeOf(existing);
    if (place !== undefined && this.#targets.has(place)) this.add(name, this.#targets.get(place));
  }

  /** Resolves all but the last component. Undefined if the path might leave the archive's root. */
  placeOf(path: string): string | undefined {
    const place: string[] = [];
    // A stack: the next component is last.
    const left = namesOf(path);
    for (let followed = 0; left.length > 0;) {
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

/** The components in reverse order. */
function namesOf(path: string): string[] {
  return path
    .split("/")
    .filter((name) => name !== "" && name !== ".")
    .reverse();
}
