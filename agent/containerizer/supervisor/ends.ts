/** What can be known of a container's end from its records and the process table. */
import { type FSWatcher, watch } from "node:fs";
import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { type ContainerId, type ContainerTermination, containerId } from "../containerizer.ts";
import { errnoOf } from "../host/files.ts";
import type { Confined } from "./isolation.ts";
import { bootId, readProcess } from "./process-table.ts";
import type { ProcessIdentity, Records, StartedRecord } from "./records.ts";
import { REFUSED_STATUS, waitStatusOf } from "./script.ts";

const UNTOLD = "The agent ended before it had said what to run";

/** The end that the supervisor wrote; undefined: it has not, or not wholly. */
export function recordedEnd(records: Records, id: ContainerId): ContainerTermination | undefined {
  const end = records.ended(id);
  if (end === undefined) return undefined;
  const waitStatus = waitStatusOf(end);
  if (end.kind === "SIGNALED") {
    // Node has no names for real-time signals.
    return { kind: "SIGNALED", signal: signalName(end.signal) ?? `SIG${end.signal}`, waitStatus };
  }
  const refusal = end.code === REFUSED_STATUS ? records.refusal(id) : undefined;
  if (refusal !== undefined) return { kind: "NOT_STARTED", message: refusal };
  // A shell that comes to the end of what it is told ends well, also when that was nothing.
  if (!records.isReady(id)) return { kind: "NOT_STARTED", message: UNTOLD };
  return { kind: "EXITED", code: end.code, waitStatus };
}

/**
 * The end of a container whose supervisor is gone without writing one. `started`: what it wrote
 * before.
 */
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
  return { kind: "NOT_STARTED", message: `${why}, before it started the command${cause}` };
}

export function lost(message: string): ContainerTermination {
  return { kind: "LOST", message };
}

/** Whether the very process still runs. Throws when the agent cannot look. */
export function isAlive(identity: ProcessIdentity): boolean {
  const process = readProcess(identity.pid);
  const same = process?.startTicks === identity.startTicks && identity.bootId === bootId();
  return same && process.state !== "Z" && process.state !== "X";
}

/** Why no supervisor answers for a container that an earlier agent process started. */
export function whyGone(started: StartedRecord | "RESERVED" | "ABSENT", directory: string): string {
  if (started === "ABSENT") return `There is no record of it in ${directory}`;
  if (started === "RESERVED") return "The agent ended";
  if (started.supervisor.bootId !== bootId()) return "The machine was restarted while it ran";
  return "Its supervisor was killed while no agent ran";
}

/** The first name wins if a number has two (SIGABRT, SIGIOT). */
export function signalName(signal: number): string | undefined {
  return Object.entries(constants.signals).find(([, number]) => number === signal)?.[0];
}

const EXHAUSTED = ["EMFILE", "ENFILE", "ENOMEM", "EAGAIN"];
const EXHAUSTED_PAUSE_MS = 100;

/**
 * Looks again while the agent or the machine is out of descriptors or memory, without a bound: an
 * end that cannot be seen must not be told as lost, and nothing else waits for it. Other failures
 * pass.
 */
export async function patiently<T>(look: () => T | Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await look();
    } catch (cause) {
      if (!EXHAUSTED.includes(errnoOf(cause))) throw cause;
      await sleep(EXHAUSTED_PAUSE_MS);
    }
  }
}

// Notices the end of containers whose supervisor is no child of this agent process. One watch on
// the runtime directory serves them all and tells at once; a slow poll finds supervisors that were
// killed and so wrote nothing. Neither exists while there is nothing to watch.

const POLL_MS = 5_000;
/** Without a watch (the user's inotify instances are used up) the poll is all there is. */
const POLL_WITHOUT_WATCH_MS = 250;

export class EndWatch {
  readonly #directory: string;
  /** Called with a container that may have ended; often without cause. */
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
