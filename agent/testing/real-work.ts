/**
 * Notices that the test's own code waits for something real, so that virtual time does not run
 * ahead of it. Node lists what is active in the whole process, but not whose it is, so whatever
 * lasts too long is taken for someone else's.
 */
import * as timers from "node:timers";

// Fake timers replace the globals, and the module's exports as well.
const { clearInterval, setImmediate, setInterval, setTimeout } = timers;
const { nextTick } = process;

/** How long virtual time stands still for each kind of work, in real time. */
const PATIENCE_MS = { request: 5_000, process: 5_000, timer: 250, socket: 0 } as const;
type Kind = keyof typeof PATIENCE_MS;
const KINDS: readonly Kind[] = ["request", "process", "timer", "socket"];

/** Those of all clusters in this process. */
let ownTimers = 0;

/** Fake timers leave `uptime` alone. */
export function realMs(): number {
  return process.uptime() * 1_000;
}

/** Resolves once no promise can make progress, before any I/O. Call it from a microtask. */
export function afterPromises(): Promise<void> {
  return new Promise((resolve) => nextTick(resolve));
}

/** Resolves after the I/O that is ready now. */
export function afterIo(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

export function realPause(ms = 1): Promise<void> {
  ownTimers++;
  return new Promise<void>((resolve) => setTimeout(resolve, ms)).then(() => void ownTimers--);
}

/** A timer that does not hold virtual time up. Call the result once to end it. */
export function realInterval(ms: number, action: () => void): () => void {
  ownTimers++;
  const timer = setInterval(action, ms);
  return () => {
    ownTimers--;
    clearInterval(timer);
  };
}

export class RealWork {
  /** What was there before the cluster, and has not ended since. */
  readonly #before = { ...activeWork(), request: 0 };
  readonly #ignored = new Set<Kind>(["socket"]);
  #sinceMs: number | undefined;
  #awaitsTimer = false;

  /** The test's code has gone on. */
  progressed(): void {
    this.#awaitsTimer = false;
  }

  /** Whether virtual time should stand still a little longer. */
  holdsTime(): boolean {
    let pending = this.#pending();
    if (this.#awaitsTimer && !pending.includes("timer") && this.#before.timer > 0) {
      // A timer has ended without effect, so it was an older one, such as the test runner's.
      this.#before.timer--;
      pending = this.#pending();
    }
    const kinds = pending.filter((kind) => !this.#ignored.has(kind));
    this.#awaitsTimer = kinds.includes("timer");
    if (kinds.length === 0) {
      this.#sinceMs = undefined;
      return false;
    }
    this.#sinceMs ??= realMs();
    const waitedMs = realMs() - this.#sinceMs;
    for (const kind of kinds) if (waitedMs > PATIENCE_MS[kind]) this.#ignored.add(kind);
    return true;
  }

  /** Whether something real could still make a condition true. */
  get isPossible(): boolean {
    return this.#pending().length > 0;
  }

  #pending(): Kind[] {
    const active = activeWork();
    for (const kind of KINDS) this.#before[kind] = Math.min(this.#before[kind], active[kind]);
    // A connection may well be older than the cluster.
    return KINDS.filter((kind) => active[kind] > (kind === "socket" ? 0 : this.#before[kind]));
  }
}

function activeWork(): Record<Kind, number> {
  const counts = { request: 0, process: 0, timer: -ownTimers, socket: 0 };
  for (const name of process.getActiveResourcesInfo()) {
    if (name === "Timeout") counts.timer++;
    else if (name === "ProcessWrap") counts.process++;
    else if (name === "TCPSocketWrap") counts.socket++;
    else if (name.includes("Req") || name === "ConnectWrap") counts.request++;
  }
  return counts;
}
