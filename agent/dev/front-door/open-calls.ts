/**
 * Scheduler calls that have no response yet. A framework may send its last calls and exit at once:
 * they must still reach the master, and do so before the news that its stream has closed.
 */
import type { IncomingMessage } from "node:http";

/** Such a call is held in memory, one for each connection. */
export const SHORT_CALL_BYTES = 16 * 1024;
const SCHEDULER_PATH = /^(?:\/c\/[a-z0-9-]+)?(?:\/master)?\/api\/v1\/scheduler$/;

export function isForScheduler({ method, url = "" }: IncomingMessage): boolean {
  return method === "POST" && SCHEDULER_PATH.test(url);
}

export function streamIdOf({ headers }: IncomingMessage): string {
  return String(headers["mesos-stream-id"] ?? "");
}

/** The length of a chunked body shows only while it is read. */
export function mayBeShortCall(request: IncomingMessage): boolean {
  return (
    streamIdOf(request) !== "" &&
    Number(request.headers["content-length"] ?? 0) <= SHORT_CALL_BYTES &&
    isForScheduler(request)
  );
}

export class OpenCalls {
  readonly #calls = new Set<{ readonly streamId: string; readonly waiting: (() => void)[] }>();

  /** Call the result once the call has its response. */
  add(streamId: string): () => void {
    const waiting: (() => void)[] = [];
    const call = { streamId, waiting };
    this.#calls.add(call);
    return () => {
      this.#calls.delete(call);
      for (const wake of waiting) wake();
    };
  }

  /** Resolves when the calls that the stream has made so far are answered. */
  async answered(streamId: string): Promise<void> {
    const own = [...this.#calls].filter((call) => call.streamId === streamId);
    await Promise.all(own.map(({ waiting }) => new Promise<void>((done) => waiting.push(done))));
  }
}

/**
 * The kernel resets a connection that is closed with unread bytes, and the Worker reads a call
 * whole before it acts. Node reports an orderly close as ECONNRESET too, but without a system call.
 */
export function wasNotRead({ syscall, code }: NodeJS.ErrnoException): boolean {
  return (
    syscall === "connect" || syscall === "write" || (syscall === "read" && code === "ECONNRESET")
  );
}
