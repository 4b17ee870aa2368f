/** Reads the process table from /proc, in slices so that a large one does not block the agent. */
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { endianness } from "node:os";
import { setImmediate as nextTurn } from "node:timers/promises";
import { errnoOf, ignoreErrors } from "../../system/files.ts";

/** The environment variable that names a process's container. */
export const CONTAINER_MARK = "RIMROCK_CONTAINER_ID";

/** /proc/<pid>/stat. A tick is 1/100 s on every Linux that Node runs on. */
export interface ProcessStat {
  readonly pid: number;
  /** "Z" for a zombie. */
  readonly state: string;
  /** Of this thread. Also true for a zombie. */
  readonly isExiting: boolean;
  readonly parentPid: number;
  readonly groupId: number;
  readonly sessionId: number;
  readonly hasTerminal: boolean;
  /** Includes the time of reaped children. */
  readonly userTicks: number;
  readonly systemTicks: number;
  readonly threads: number;
  readonly startTicks: number;
  readonly residentPages: number;
}

export const TICKS_PER_SECOND = 100;
const PF_EXITING = 4;
const PROCESSES_PER_SLICE = 200;

/** `7825 (a) b) R 1 7825 ...`: the name may contain parentheses, so the last one ends it. */
export function parseStat(line: string): ProcessStat | undefined {
  const close = line.lastIndexOf(")");
  const pid = Number.parseInt(line, 10);
  if (close < 0 || Number.isNaN(pid)) return undefined;
  // proc(5) numbers `state` as field 3, so field n has index n - 3 here.
  const fields = line.slice(close + 2).split(" ", 22);
  const field = (number: number): number => Number(fields[number - 3]);
  const startTicks = field(22);
  if (!Number.isInteger(startTicks)) return undefined;
  return {
    pid,
    state: fields[0] ?? "",
    isExiting: (field(9) & PF_EXITING) !== 0,
    parentPid: field(4),
    groupId: field(5),
    sessionId: field(6),
    hasTerminal: field(7) !== 0,
    userTicks: field(14) + field(16),
    systemTicks: field(15) + field(17),
    threads: field(20),
    startTicks,
    residentPages: field(24),
  };
}

/** Undefined if there is no such process. Other failures (EMFILE) throw: it may still run. */
export function readProcess(pid: number): ProcessStat | undefined {
  try {
    return parseStat(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch (cause) {
    // The process ended before or during the read.
    if (["ENOENT", "ESRCH"].includes(errnoOf(cause))) return undefined;
    throw cause;
  }
}

/** Empty if there is no such process. Other failures throw, as in `readProcess`. */
export function threadsOf(pid: number): readonly number[] {
  try {
    return readdirSync(`/proc/${pid}/task`).map(Number);
  } catch (cause) {
    if (["ENOENT", "ESRCH"].includes(errnoOf(cause))) return [];
    throw cause;
  }
}

/** Whether a thread runs or waits for a CPU. Undefined without processes, or if reading fails. */
export function hasRunnableThread(pids: readonly number[]): boolean | undefined {
  if (pids.length === 0) return undefined;
  // A process's own state is only that of its first thread.
  const isRunnable = (id: number): boolean => readProcess(id)?.state === "R";
  return ignoreErrors(() => pids.some((pid) => threadsOf(pid).some(isRunnable)));
}

/** The process's `CONTAINER_MARK`; undefined if unset or unreadable. */
export function readMark(pid: number): string | undefined {
  try {
    const text = readFileSync(`/proc/${pid}/environ`, "latin1");
    const at = text.startsWith(`${CONTAINER_MARK}=`) ? 0 : text.indexOf(`\0${CONTAINER_MARK}=`) + 1;
    if (at === 0 && !text.startsWith(CONTAINER_MARK)) return undefined;
    const from = at + CONTAINER_MARK.length + 1;
    const to = text.indexOf("\0", from);
    return text.slice(from, to < 0 ? undefined : to);
  } catch {
    return undefined;
  }
}

let cachedBootId: string | undefined;
/** Changes with every boot. */
export function bootId(): string {
  cachedBootId ??= readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
  return cachedBootId;
}

/** Snapshots of all processes; callers that ask in the same turn share one. */
export class ProcessTable {
  #pending: Promise<readonly ProcessStat[]> | undefined;
  #sinceTicks = Number.POSITIVE_INFINITY;
  /** By name in /proc, as of the last scan. A process that reuses a PID gets another inode. */
  #births = new Map<string, { readonly inode: number; readonly startTicks: number }>();

  /** Never older than the call. It may omit the processes that started before `sinceTicks`. */
  snapshot(sinceTicks = 0): Promise<readonly ProcessStat[]> {
    this.#sinceTicks = Math.min(this.#sinceTicks, sinceTicks);
    this.#pending ??= this.#read();
    return this.#pending;
  }

  async #read(): Promise<readonly ProcessStat[]> {
    await nextTurn();
    // A later caller needs a new scan: this one could miss a process that it is looking for.
    this.#pending = undefined;
    const [sinceTicks, births] = [this.#sinceTicks, this.#births];
    this.#sinceTicks = Number.POSITIVE_INFINITY;
    this.#births = new Map();
    const processes: ProcessStat[] = [];
    let read = 0;
    const names = readdirSync("/proc");
    const skipped = kernelThreads();
    for (const name of names) {
      const first = name.charCodeAt(0);
      if (first < 48 || first > 57 || skipped.has(name)) continue;
      if (++read % PROCESSES_PER_SLICE === 0) await nextTurn();
      const inode = ignoreErrors(() => statSync(`/proc/${name}`).ino) ?? Number.NaN;
      const birth = births.get(name);
      if (birth?.inode === inode && birth.startTicks < sinceTicks) {
        this.#births.set(name, birth);
        continue;
      }
      const process = readProcess(Number(name));
      if (process === undefined) continue;
      this.#births.set(name, { inode, startTicks: process.startTicks });
      processes.push(process);
    }
    return processes;
  }
}

/** Most entries of /proc are kernel threads. All are children of kthreadd, and none is a task's. */
function kernelThreads(): ReadonlySet<string> {
  if (!seesKernelThreads()) return new Set();
  // Kernels without CONFIG_PROC_CHILDREN lack the file.
  const path = "/proc/2/task/2/children";
  return new Set(existsSync(path) ? readFileSync(path, "utf8").split(" ") : []);
}

/** In a PID namespace, process 2 is an ordinary process, with memory and usually a parent. */
function seesKernelThreads(): boolean {
  const second = readProcess(2);
  return second?.parentPid === 0 && second.residentPages === 0;
}

// The page size is 4 KiB on most hosts, and 64 KiB on some ARM kernels.

/** See getauxval(3). */
const AT_PAGESZ = 6n;
const WORD_BYTES = 8;
const USUAL_BYTES = 4_096;

let cached: number | undefined;
export function pageBytes(): number {
  cached ??= parsePageBytes(readFileSync("/proc/self/auxv"), endianness());
  return cached;
}

/** `auxv`: the kernel's auxiliary vector, pairs of words. Assumes a 64-bit Node. */
export function parsePageBytes(auxv: Buffer, order: "BE" | "LE"): number {
  const word = (at: number): bigint =>
    order === "LE" ? auxv.readBigUInt64LE(at) : auxv.readBigUInt64BE(at);
  for (let at = 0; at + 2 * WORD_BYTES <= auxv.length; at += 2 * WORD_BYTES) {
    if (word(at) === AT_PAGESZ) return Number(word(at + WORD_BYTES));
  }
  return USUAL_BYTES;
}
