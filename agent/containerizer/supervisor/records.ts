/**
 * What is on disk about a container, in the runtime directory; see `script.ts` for who writes it.
 * Besides the supervisor's two files:
 *   <id>.inside    the container that it lives in, if any (written by the agent before it starts)
 *   <id>.group     the group whose shared memory it has, if any
 *   <id>.mounts    the table for mount(8), if it has mounts of its own
 *   <id>.disk, <id>.gpus, <id>.seccomp   what its isolation has to know of it after a restart of
 *                  the agent
 *   <id>.limited   the limit that ended it (written by the agent before it removes the cgroup)
 *
 * A supervisor that is started before it is known for whom keeps its two files in `.spares`; they
 * become a container's by rename, as a whole, while it has them open.
 *
 * A process is named by boot id, pid and start time, never by a bare pid: pids are used again.
 */
import {
  chmodSync,
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
} from "node:fs";
import { join } from "node:path";
import { ok, type Result } from "../../../worker/std/result.ts";
import {
  type ContainerId,
  containerId,
  type FileError,
  type Limitation,
} from "../containerizer.ts";
import { ignoreErrors, listRecords, readIfExists, tryFile, writePrivate } from "../host/files.ts";
import { parseStat } from "./process-table.ts";
import { type CommandEnd, parseEnded } from "./script.ts";

export interface ProcessIdentity {
  readonly bootId: string;
  readonly pid: number;
  /** Clock ticks between boot and the process' start: field 22 of /proc/<pid>/stat. */
  readonly startTicks: number;
}

export interface StartedRecord {
  readonly supervisor: ProcessIdentity;
  /** Also its session and process group; undefined in the instant before the fork. */
  readonly commandPid: number | undefined;
}

const SUFFIXES = [
  ".started",
  ".ended",
  ".inside",
  ".group",
  ".mounts",
  ".limited",
  ".disk",
  ".gpus",
  ".seccomp",
  ".processes",
  ".users",
] as const;
type Suffix = (typeof SUFFIXES)[number];

/** What a file takes at least, on most file systems. */
const BLOCK_BYTES = 4_096;

/** Set-group-id: of a file that nobody executes it means nothing, and a shell can test for it. */
const STAY = 0o2000;

const SPARES = ".spares";
/** In the order in which they become a container's: with the last one it is known whose. */
const SPARE_SUFFIXES = [".ended", ".started"] as const;

export class Records {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  /** The path that the supervisor appends its suffixes to. */
  pathOf(id: ContainerId): string {
    return join(this.directory, id);
  }

  /** The system's short name of what keeps records from being written; undefined: nothing does. */
  whyUnwritable(): string | undefined {
    const path = join(this.directory, ".trial");
    const written = writePrivate(path, "x".repeat(BLOCK_BYTES));
    rmSync(path, { force: true });
    return written.ok ? undefined : written.error.errno;
  }

  list(): ContainerId[] {
    return listRecords(this.directory, ".started");
  }

  /**
   * Takes the id, before anything else of the container exists: a crash right after leaves a trace.
   */
  reserve(id: ContainerId): Result<void, FileError> {
    const path = `${this.pathOf(id)}.started`;
    return tryFile("create", path, () => closeSync(openSync(path, "wx", 0o600)));
  }

  /** The path without suffix for the records of a supervisor that is nobody's yet. */
  spare(name: string): string {
    return join(this.directory, SPARES, name);
  }

  /**
   * Removes what an earlier agent process left of them, as far as that can be: they ended with it,
   * or are about to.
   */
  clearSpares(): void {
    const path = join(this.directory, SPARES);
    try {
      mkdirSync(path, { recursive: true, mode: 0o700 });
      for (const name of readdirSync(path)) rmSync(join(path, name), { force: true });
    } catch {
      // Without the folder there are no spares; containers are started without them.
    }
  }

  removeSpare(path: string): void {
    for (const suffix of [...SPARE_SUFFIXES, ".mounts", ".stdout", ".stderr"])
      rmSync(path + suffix, { force: true });
  }

  /** Makes a spare supervisor's records those of a container whose id is reserved. */
  adopt(id: ContainerId, spare: string): boolean {
    try {
      for (const suffix of SPARE_SUFFIXES) renameSync(spare + suffix, this.pathOf(id) + suffix);
      return true;
    } catch {
      // What a spare says of its own end is no container's.
      rmSync(`${this.pathOf(id)}.ended`, { force: true });
      return false;
    }
  }

  /** What the spare has written about itself; undefined while it is not complete. */
  spareStarted(spare: string): StartedRecord | undefined {
    const started = parseStarted(readIfExists(`${spare}.started`) ?? "");
    return started?.commandPid === undefined ? undefined : started;
  }

  /** RESERVED: no supervisor has written yet. ABSENT: nothing is known of the container. */
  started(id: ContainerId): StartedRecord | "RESERVED" | "ABSENT" {
    const text = this.#read(id, ".started");
    return text === undefined ? "ABSENT" : (parseStarted(text) ?? "RESERVED");
  }

  ended(id: ContainerId): CommandEnd | undefined {
    return parseEnded(this.#read(id, ".ended") ?? "");
  }

  /** Has its supervisor stay when the command has ended, until `leave`: see `script.ts`. */
  stay(id: ContainerId): void {
    this.#mark(id, STAY | 0o600);
  }

  leave(id: ContainerId): void {
    if (this.stays(id)) this.#mark(id, 0o600);
  }

  stays(id: ContainerId): boolean {
    const path = `${this.pathOf(id)}.ended`;
    return ((statSync(path, { throwIfNoEntry: false })?.mode ?? 0) & STAY) !== 0;
  }

  #mark(id: ContainerId, mode: number): void {
    // If the file is gone, so is the supervisor that polls it.
    ignoreErrors(() => chmodSync(`${this.pathOf(id)}.ended`, mode));
  }

  /** Why the command was never started, if that is so. */
  refusal(id: ContainerId): string | undefined {
    return /^refused (.*)$/m.exec(this.#read(id, ".ended") ?? "")?.[1];
  }

  /** Whether what is set up beside the command is done. */
  isReady(id: ContainerId): boolean {
    return /^ready$/m.test(this.#read(id, ".ended") ?? "");
  }

  place(id: ContainerId): Place {
    const [inside, groupId] = [this.#readId(id, ".inside"), this.#readId(id, ".group")];
    return { containerId: id, inside, groupId };
  }

  #readId(id: ContainerId, suffix: Suffix): ContainerId | undefined {
    const read = containerId(this.#read(id, suffix) ?? "");
    return read.ok ? read.value : undefined;
  }

  /** Of a container, or of a spare supervisor. The file's path. */
  writeMounts(record: string, table: string): Result<string, FileError> {
    const written = writePrivate(`${record}.mounts`, table);
    return written.ok ? ok(`${record}.mounts`) : written;
  }

  removeMounts(record: string): void {
    rmSync(`${record}.mounts`, { force: true });
  }

  #read(id: ContainerId, suffix: Suffix): string | undefined {
    return readIfExists(this.pathOf(id) + suffix);
  }

  write(id: ContainerId, suffix: Suffix, text: string): Result<void, FileError> {
    return writePrivate(this.pathOf(id) + suffix, text);
  }

  limited(id: ContainerId): Limitation | undefined {
    const text = this.#read(id, ".limited");
    if (text === undefined) return undefined;
    const [reason, message = ""] = text.split("\n");
    return { reason: reason === "DISK" ? "DISK" : "MEMORY", message };
  }

  /** A failure (the disk is full) costs only the agent processes after this one the reason. */
  writeLimited(id: ContainerId, { reason, message }: Limitation): void {
    this.write(id, ".limited", `${reason}\n${message}`);
  }

  /** The one by which containers are found goes last: after a crash a sweep finds the rest. */
  remove(id: ContainerId): void {
    for (const suffix of SUFFIXES.toReversed()) rmSync(this.pathOf(id) + suffix, { force: true });
  }
}

/** `<boot id> <line of /proc/pid/stat>`, then the command's pid on a line of its own. */
export function parseStarted(text: string): StartedRecord | undefined {
  const [first, second, third] = text.split("\n");
  if (first === undefined || second === undefined) return undefined;
  const space = first.indexOf(" ");
  const stat = parseStat(first.slice(space + 1));
  if (space < 1 || stat === undefined) return undefined;
  const supervisor = { bootId: first.slice(0, space), pid: stat.pid, startTicks: stat.startTicks };
  // Without the line end that follows it, the number may be half of one.
  const commandPid = third === undefined ? undefined : Number(second);
  return { supervisor, commandPid };
}

/** Which container it is, and the one that it lives in. */
export interface Place {
  readonly containerId: ContainerId;
  readonly inside?: ContainerId | undefined;
  /** The group whose shared memory it has. */
  readonly groupId?: ContainerId | undefined;
}
