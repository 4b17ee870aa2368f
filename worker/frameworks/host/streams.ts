/**
 * The open streams of server-sent events. With each sign of life the master admits the reader
 * again, so a stream outlasts its credential or its access lists by one interval at most.
 */

import { hasExpired } from "../../api/identity.ts";
import type { Visitor } from "../../ports/built-in.ts";
import { accountOf, EventReader, streamHeaders } from "../../runtime/event-reader.ts";
import type { QueueAccount } from "../../runtime/queue-account.ts";
import { type CancelTimer, type Runtime, stackOf, within } from "../../runtime/runtime.ts";

/** One client of Marathon gives up after 15 s of silence. */
const SIGN_OF_LIFE_MS = 10_000;
export const STREAMS_MAX = 5_000;
export const STREAMS_PER_CREDENTIAL = 100;

export interface StreamPorts {
  readonly runtime: Runtime;
  /** Undefined if the master refuses the caller now. */
  readmit(caller: Visitor): Promise<Visitor | undefined>;
}

interface Listener<Notice> {
  readonly caller: Visitor;
  textOf(notices: readonly Notice[]): string;
  onEnd(): void;
}

interface Stream<Notice> extends Listener<Notice> {
  readonly reader: EventReader;
  cancelTimer?: CancelTimer;
}

export class Streams<Notice> {
  readonly #ports: StreamPorts;
  readonly #open = new Set<Stream<Notice>>();
  readonly #account: QueueAccount;

  constructor(ports: StreamPorts) {
    this.#account = accountOf(ports.runtime, () => [...this.#open].map(({ reader }) => reader));
    this.#ports = ports;
  }

  open(first: string, listener: Listener<Notice>): Response {
    if (this.#isFullFor(listener.caller)) {
      const message = "Too many event streams are open. Close a stream, or try again later.";
      return Response.json({ message }, { status: 429, headers: { "Retry-After": "10" } });
    }
    const reader = new EventReader({
      runtime: this.#ports.runtime,
      onDrained: () => {},
      onEnd: () => this.#forget(stream),
    });
    const stream: Stream<Notice> = { ...listener, reader };
    const body = reader.open();
    this.#open.add(stream);
    this.#watch(stream);
    this.#write(stream, first);
    return new Response(body, { headers: streamHeaders("text/event-stream") });
  }

  /** Sends each step's notices to the streams that are open now, once they are durable. */
  async publish(steps: readonly (readonly Notice[])[], sync: () => Promise<void>): Promise<void> {
    if (steps.length === 0 || this.#open.size === 0) return;
    const streams = [...this.#open];
    await sync();
    for (const stream of streams) {
      try {
        for (const notices of steps) this.#write(stream, stream.textOf(notices));
      } catch (error) {
        this.#ports.runtime.logError(
          `could not write an event to a client's stream, so the stream was closed and the client must reconnect: ${stackOf(error)}`,
        );
        this.#close(stream);
      }
    }
  }

  closeAll(): void {
    for (const stream of this.#open) this.#close(stream);
  }

  #isFullFor({ proof, value, source }: Visitor): boolean {
    const own = [...this.#open].filter(({ caller }) =>
      proof ? caller.proof?.id === proof.id && caller.value === value : caller.source === source,
    );
    return this.#open.size >= STREAMS_MAX || own.length >= STREAMS_PER_CREDENTIAL;
  }

  #watch(stream: Stream<Notice>): void {
    stream.cancelTimer = this.#ports.runtime.after(SIGN_OF_LIFE_MS, async () => {
      this.#watch(stream);
      this.#write(stream, "\n");
      if (!(await this.#hasSameRights(stream.caller))) this.#close(stream);
    });
  }

  async #hasSameRights(caller: Visitor): Promise<boolean> {
    const { runtime, readmit } = this.#ports;
    if (hasExpired(caller.proof, runtime.nowMs())) return false;
    const asked = readmit({ ...caller, acls: undefined }).catch(() => undefined);
    const now = await within(runtime, SIGN_OF_LIFE_MS, asked);
    return now !== undefined && JSON.stringify(now.acls) === JSON.stringify(caller.acls);
  }

  #write(stream: Stream<Notice>, text: string): void {
    if (text === "" || !this.#open.has(stream)) return;
    const bytes = new TextEncoder().encode(text);
    stream.reader.write(bytes);
    this.#account.added(bytes.length);
  }

  #close(stream: Stream<Notice>): void {
    if (this.#open.has(stream)) stream.reader.close();
    this.#forget(stream);
  }

  #forget(stream: Stream<Notice>): void {
    stream.cancelTimer?.();
    if (this.#open.delete(stream)) queueMicrotask(stream.onEnd);
  }
}
