/** Detects and interprets a container's end, from its records and the process table. */

import { type FSWatcher, watch } from "node:fs";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { KNOWN, REBOOTED_MESSAGE } from "../../../worker/protocol/known-messages.ts";
import { errnoOf } from "../../system/files.ts";
import { type ContainerId, type ContainerTermination, containerId } from "../containerizer.ts";
import type { Confined } from "./isolation.ts";
import { bootId, readProcess, threadsOf } from "./process-table.ts";
import type { ProcessIdentity, Records, StartedRecord } from "./records.ts";
import { REFUSED_STATUS, waitStatusOf } from "./script.ts";
import { runtimeFailure } from "./waiter.ts";

const NO_INSTRUCTIONS = `The agent exited ${KNOWN.notSent} to the container`;
const KILLED = {
  kind: "SIGNALED",
  signal: "SIGKILL",
  waitStatus: constants.signals.SIGKILL,
} as const;

/** The termination that the supervisor wrote; undefined if missing or incomplete. */
export function recordedEnd(
  records: Records,
  {
    containerId: id,
    isDestroyed,
  }: { readonly containerId: ContainerId; readonly isDestroyed: boolean },
): ContainerTermination | undefined {
  const end = records.ended(id);
  if (end === undefined) return undefined;
  const waitStatus = waitStatusOf(end);
  if (end.kind === "SIGNALED") {
    // Node has no names for real-time signals.
    return { kind: "SIGNALED", signal: signalName(end.signal) ?? `SIG${end.signal}`, waitStatus };
  }
  const refusal = end.code === REFUSED_STATUS ? records.refusal(id) : undefined;
  if (refusal !== undefined) return { kind: "NOT_STARTED", message: refusal };
  // A runtime reports an error if the container is killed while it starts.
  if (records.awaitsRuntime(id))
    return isDestroyed ? KILLED : runtimeFailure(records.runtimeErrors(id));
  // A shell exits with 0 at the end of its input, even if that was empty.
  if (!records.isReady(id)) return { kind: "NOT_STARTED", message: NO_INSTRUCTIONS };
  return { kind: "EXITED", code: end.code, waitStatus };
}

/**
 * Whether the command has exited, even if that is not recorded yet. Under an OCI runtime, the
 * container's other processes are killed first, and PID 1 waits for them before it is a zombie.
 */
export function hasCommandEnded(records: Records, id: ContainerId): boolean {
  if (records.ended(id) !== undefined) return true;
  const pid = records.runtimePid(id);
  if (pid === undefined) return false;
  const isExiting = (thread: number): boolean => readProcess(thread)?.isExiting ?? true;
  // A process may outlive its first thread.
  return isExiting(pid) && threadsOf(pid).every(isExiting);
}

/** The termination of a container whose supervisor died without writing one. */
export function unrecordedEnd(
  records: Records,
  { containerId: id, started }: Confined,
  why: string,
): ContainerTermination {
  // The record of the start is written before the command is forked.
  if (started !== undefined) return lost(why);
  if (records.started(id) === "ABSENT") return { kind: "LOST", message: why, isUntraced: true };
  const errno = records.whyUnwritable();
  const cause =
    errno === undefined ? "" : `: nothing can be written to ${records.directory} (${errno})`;
  return { kind: "NOT_STARTED", message: `${why}, ${KNOWN.notStarted}${cause}` };
}

export function supervisorExited(how: string): string {
  return `The container's supervisor process exited (${how}) without recording an exit status`;
}

export function lost(message: string): ContainerTermination {
  return { kind: "LOST", message };
}

/** Whether this exact process still runs. Throws if /proc cannot be read. */
export function isAlive(identity: ProcessIdentity): boolean {
  const process = readProcess(identity.pid);
  const same = process?.startTicks === identity.startTicks && identity.bootId === bootId();
  return same && process.state !== "Z" && process.state !== "X";
}

/** Why a recovered container has no supervisor. */
export function whyGone(started: StartedRecord | "RESERVED" | "ABSENT", directory: string): string {
  if (started === "ABSENT") return `The agent has no record of the container in ${directory}`;
  if (started === "RESERVED") return "The agent exited";
  if (started.supervisor.bootId !== bootId()) return REBOOTED_MESSAGE;
  return "The container's supervisor process was killed while the agent was not running";
}

/** The first name wins if a number has two (SIGABRT, SIGIOT). */
export function signalName(signal: number): string | undefined {
  return Object.entries(constants.signals).find(([, number]) => number === signal)?.[0];
}

const EXHAUSTED = ["EMFILE", "ENFILE", "ENOMEM", "EAGAIN"];
const EXHAUSTED_PAUSE_MS = 100;

/**
 * Retries for as long as descriptors or memory are exhausted; other errors are thrown. There is no
 * limit: an unreadable end must not be reported as lost, and waiting blocks nothing else.
 */
export async function retryIfExhausted<T>(look: () => T | Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await look();
    } catch (cause) {
      if (!EXHAUSTED.includes(errnoOf(cause))) throw cause;
      await sleep(EXHAUSTED_PAUSE_MS);
    }
  }
}

// `EndWatch` detects the end of containers whose supervisor is not our child. One watch on the
// runtime directory reports at once; a slow poll finds supervisors that were killed before they
// could write. Both stop when there is nothing to watch.

const POLL_MS = 5_000;
/** Used when the watch fails, for example because the user has no inotify instances left. */
const POLL_WITHOUT_WATCH_MS = 250;

export class EndWatch {
  readonly #directory: string;
  /** Called for a container that may have ended; false alarms are common. */
  readonly #inspect: (id: ContainerId) => void;
  readonly #watched = new Set<ContainerId>();
  #watcher: FSWatcher | undefined;
  #timer: NodeJS.Timeout | undefined;

  constructor(directory: string, inspect: (id: ContainerId) => void) {
    this.#directory = directory;
    this.#inspect = inspect;
  }

  add(id: ContainerId): void {
    this.#watched.add(id);
    if (this.#timer === undefined) this.#open();
  }

  delete(id: ContainerId): void {
    if (!this.#watched.delete(id) || this.#watched.size > 0) return;
    this.#watcher?.close();
    clearInterval(this.#timer);
    this.#watcher = undefined;
    this.#timer = undefined;
  }

  #open(): void {
    try {
      this.#watcher = watch(this.#directory, { persistent: false }, (_event, name) =>
        this.#changed(name),
      );
      this.#watcher.on("error", () => this.#withoutWatch());
      this.#poll(POLL_MS);
    } catch {
      this.#withoutWatch();
    }
  }

  #withoutWatch(): void {
    this.#watcher?.close();
    this.#watcher = undefined;
    this.#poll(POLL_WITHOUT_WATCH_MS);
  }

  #poll(everyMs: number): void {
    clearInterval(this.#timer);
    this.#timer = setInterval(() => {
      for (const id of [...this.#watched]) this.#inspect(id);
    }, everyMs).unref();
  }

  #changed(name: string | null): void {
    if (!name?.endsWith(".ended")) return;
    const id = containerId(name.slice(0, -".ended".length));
    if (id.ok && this.#watched.has(id.value)) this.#inspect(id.value);
  }
}

export function identityOf(pid: number | undefined): ProcessIdentity | undefined {
  const found = pid === undefined ? undefined : readProcess(pid);
  return found && { bootId: bootId(), pid: found.pid, startTicks: found.startTicks };
}
