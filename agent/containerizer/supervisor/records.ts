/**
 * A container's files in the runtime directory. Besides the supervisor's two (see `script.ts`):
 *
 *   <id>.logger    its logger, in the format of `.started`
 *   <id>.inside    its parent, if it is nested; written before it starts
 *   <id>.group     the group whose IPC namespace it shares
 *   <id>.mounts    its table for mount(8)
 *   <id>.pid, .errors   written by its OCI runtime: see `waiter.ts`
 *   <id>.limited   the limit that ended it; written before its cgroup is removed
 *   <id>.disk, .seccomp, .processes, .users   state that its isolation recovers
 *
 * A spare supervisor keeps its two files in `.spares`, and they are renamed while it has them open.
 * PIDs are reused, so a process is always identified by boot id, PID and start time.
 */
import {
  chmodSync,
  closeSync,
  existsSync,
  openSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
} from "node:fs";
import { join } from "node:path";
import { ok, type Result } from "../../../worker/std/result.ts";
import {
  ignoreErrors,
  makeDirectory,
  readIfExists,
  tryFile,
  writePrivate,
} from "../../system/files.ts";
import { deleteFile } from "../../system/quick-delete.ts";
import type { FileError } from "../../system/types.ts";
import {
  type ContainerId,
  type ContainerTotals,
  containerId,
  type Limitation,
} from "../containerizer.ts";
import { RecordFolders } from "../record-folders.ts";
import { parseStat } from "./process-table.ts";
import { type CommandEnd, parseCpuSeconds, parseEnded } from "./script.ts";

export interface ProcessIdentity {
  readonly bootId: string;
  readonly pid: number;
  /** Clock ticks between boot and the process' start: field 22 of /proc/<pid>/stat. */
  readonly startTicks: number;
}

export interface StartedRecord {
  readonly supervisor: ProcessIdentity;
  /** Also its session and process group. Undefined until the fork. */
  readonly commandPid: number | undefined;
}

const SUFFIXES = [
  ".started",
  ".ended",
  ".logger",
  ".inside",
  ".group",
  ".mounts",
  ".pid",
  ".errors",
  ".limited",
  ".disk",
  ".gpus",
  ".seccomp",
  ".processes",
  ".users",
] as const;
type Suffix = (typeof SUFFIXES)[number];

/** The smallest allocation on most file systems. */
const BLOCK_BYTES = 4_096;

/** The setgid bit: harmless on a file that is never executed, and a shell can test it. */
const STAY = 0o2000;

const SPARES = ".spares";
/** In the order of renaming. The last rename commits the adoption. */
const SPARE_SUFFIXES = [".ended", ".started"] as const;

export class Records {
  readonly directory: string;
  readonly #folders: RecordFolders;

  constructor(directory: string) {
    this.directory = directory;
    this.#folders = new RecordFolders(directory);
  }

  /** The path that the supervisor appends its suffixes to. */
  pathOf(id: ContainerId): string {
    return join(this.#folders.of(id), id);
  }

  /** The errno that prevents writing records, if any. */
  whyUnwritable(): string | undefined {
    const path = join(this.directory, ".trial");
    const written = writePrivate(path, "x".repeat(BLOCK_BYTES));
    ignoreErrors(() => rmSync(path, { force: true }));
    return written.ok ? undefined : written.error.errno;
  }

  list(): ContainerId[] {
    return this.#folders.list(".started");
  }

  /** Claims the id before anything else is created, so that a crash always leaves a trace. */
  reserve({ containerId: id, inside }: Place): Result<void, FileError> {
    if (inside !== undefined) this.#folders.chooseForNested(id);
    const path = `${this.pathOf(id)}.started`;
    return tryFile("create", path, () => closeSync(openSync(path, "wx", 0o600)));
  }

  /** Like `pathOf`, for a spare supervisor. */
  spare(name: string): string {
    return join(this.directory, SPARES, name);
  }

  /** Removes the records of an earlier agent process's spares, which exit with it. */
  clearSpares(): void {
    const path = join(this.directory, SPARES);
    try {
      makeDirectory(path, 0o700);
      for (const name of readdirSync(path)) rmSync(join(path, name), { force: true });
    } catch {
      // Without the directory, containers start without spares.
    }
  }

  removeSpare(path: string): void {
    for (const suffix of [...SPARE_SUFFIXES, ".stdout", ".stderr"])
      ignoreErrors(() => rmSync(path + suffix, { force: true }));
  }

  /** Gives a spare's records to a container whose id is reserved. */
  adopt(id: ContainerId, spare: string): boolean {
    try {
      for (const suffix of SPARE_SUFFIXES) renameSync(spare + suffix, this.pathOf(id) + suffix);
      return true;
    } catch {
      // The spare's exit must not be read as the container's.
      ignoreErrors(() => rmSync(`${this.pathOf(id)}.ended`, { force: true }));
      return false;
    }
  }

  /** Undefined until the record is complete. */
  spareStarted(spare: string): StartedRecord | undefined {
    const started = parseStarted(readIfExists(`${spare}.started`) ?? "");
    return started?.commandPid === undefined ? undefined : started;
  }

  /** RESERVED: the supervisor has not written yet. ABSENT: there is no record. */
  started(id: ContainerId): StartedRecord | "RESERVED" | "ABSENT" {
    const text = this.#read(id, ".started");
    return text === undefined ? "ABSENT" : (parseStarted(text) ?? "RESERVED");
  }

  logger(id: ContainerId): ProcessIdentity | undefined {
    return parseStarted(this.#read(id, ".logger") ?? "")?.supervisor;
  }

  ended(id: ContainerId): CommandEnd | undefined {
    return parseEnded(this.#read(id, ".ended") ?? "");
  }

  /** Covers the command, and the descendants that their parents have waited for. */
  totals(id: ContainerId): ContainerTotals | undefined {
    const cpuSeconds = parseCpuSeconds(ignoreErrors(() => this.#read(id, ".ended")) ?? "");
    return cpuSeconds === undefined ? undefined : { cpuSeconds };
  }

  /** Makes the supervisor outlast the command until `leave`: see `script.ts`. */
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

  /** Why the command never started, if it did not. */
  refusal(id: ContainerId): string | undefined {
    return /^refused (.*)$/m.exec(this.#read(id, ".ended") ?? "")?.[1];
  }

  /** Whether the container's setup is complete. */
  isReady(id: ContainerId): boolean {
    return /^ready$/m.test(this.#read(id, ".ended") ?? "") && !this.awaitsRuntime(id);
  }

  /** Whether it has an OCI runtime that has not started the command. */
  awaitsRuntime(id: ContainerId): boolean {
    const hasRuntime = /^runtime$/m.test(this.#read(id, ".ended") ?? "");
    return hasRuntime && !existsSync(`${this.pathOf(id)}.pid`);
  }

  /** The process that its OCI runtime has started, if any. */
  runtimePid(id: ContainerId): number | undefined {
    return Number(this.#read(id, ".pid")) || undefined;
  }

  runtimeErrors(id: ContainerId): string {
    return this.#read(id, ".errors") ?? "";
  }

  place(id: ContainerId): Place {
    const [inside, groupId] = [this.#readId(id, ".inside"), this.#readId(id, ".group")];
    return { containerId: id, inside, groupId };
  }

  #readId(id: ContainerId, suffix: Suffix): ContainerId | undefined {
    const read = containerId(this.#read(id, suffix) ?? "");
    return read.ok ? read.value : undefined;
  }

  /** `record`: from `pathOf`. Returns the file's path. */
  writeMounts(record: string, table: string): Result<string, FileError> {
    const written = writePrivate(`${record}.mounts`, table);
    return written.ok ? ok(`${record}.mounts`) : written;
  }

  #read(id: ContainerId, suffix: Suffix): string | undefined {
    return readIfExists(this.pathOf(id) + suffix);
  }

  write(id: ContainerId, suffix: Suffix, text: string): Result<void, FileError> {
    return writePrivate(this.pathOf(id) + suffix, text);
  }

  limited(id: ContainerId): Limitation | undefined {
    // Most containers have none, and a failed read builds an error.
    if (!existsSync(`${this.pathOf(id)}.limited`)) return undefined;
    const text = this.#read(id, ".limited");
    if (text === undefined) return undefined;
    const [reason, message = ""] = text.split("\n");
    return { reason: reason === "DISK" ? "DISK" : "MEMORY", message };
  }

  /** If this fails (a full disk), the reason is only lost on an agent restart. */
  writeLimited(id: ContainerId, { reason, message }: Limitation): void {
    this.write(id, ".limited", `${reason}\n${message}`);
  }

  /** Removes `.started` last, so that recovery finds the rest after a crash. */
  remove(id: ContainerId): void {
    const record = this.pathOf(id);
    const paths = SUFFIXES.toReversed().map((suffix) => record + suffix);
    // Most do not exist, and deleting builds an error for each of those.
    for (const path of paths.filter(existsSync)) deleteFile(path);
    this.#folders.forget(id);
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
  // Without its newline, the number may be incomplete.
  const commandPid = third === undefined ? undefined : Number(second);
  return { supervisor, commandPid };
}

/** A container's id, and its parent's if it is nested. */
export interface Place {
  readonly containerId: ContainerId;
  readonly inside?: ContainerId;
  /** The group whose IPC namespace it shares. */
  readonly groupId?: ContainerId;
}
