/**
 * The agent's end of one port forward. It keeps each frame until the client confirms it, so that a
 * new stream can continue where a cut one ended.
 */

import type * as link from "../../worker/protocol/link/messages.ts";
import {
  decodeFrames,
  encodeFrame,
  FRAME_OVERHEAD_BYTES,
  type Frame,
  TUNNEL_HEARTBEAT_MS,
  TUNNEL_RENEW_MS,
  Tunnel,
  UNCONFIRMED_BYTES,
} from "../../worker/sdk/task-io/tunnel.ts";
import type { Dialer } from "./dialer.ts";
import { reset, splice } from "./splice.ts";

/** Each forward needs two of the 64 calls that a relay allows an agent. */
export const FORWARDS_PER_AGENT = 16;
export const FORWARDED_CONNECTIONS_PER_AGENT = 128;
/** Longer than the minute for which a client tries to resume. */
const DETACHED_MS = 75_000;
const SILENT_MS = TUNNEL_RENEW_MS + DETACHED_MS;
const WATCH_MS = 250;
/** Only a client that never confirms anything gets this far. */
const UNCONFIRMED_BYTES_MAX = 4 * UNCONFIRMED_BYTES;
const HEARTBEAT = encodeFrame({ type: "HEARTBEAT" });

/** All of an agent's forwards. */
export class PortForwards {
  /** By ID. */
  readonly started = new Map<string, StartedForward>();
  readonly connections = { count: 0 };
}

interface StartedForward {
  readonly forward: Forward;
  readonly principal: string | undefined;
  readonly run: { readonly frameworkId: string; readonly taskId: string };
}

export interface ForwardOptions {
  readonly ports: readonly link.ForwardedPort[];
  readonly dialer: Dialer;
  /** Shared by all forwards of the agent. */
  readonly connections: { count: number };
  isTaskRunning(): boolean;
  onClosed(): void;
}

export class Forward {
  readonly #options: ForwardOptions;
  readonly #tunnel: Tunnel;
  readonly #watch: NodeJS.Timeout;
  /** The frames after number `#confirmed`. */
  readonly #log: Uint8Array[] = [];
  #confirmed = 0;
  #logBytes = 0;
  /** Only the newest stream gets frames. */
  #streams = 0;
  #deadlineMs = performance.now() + DETACHED_MS;
  #state: "OPEN" | "TASK_STOPPED" | "CLOSED" = "OPEN";
  #waiting: (() => void)[] = [];

  constructor(options: ForwardOptions) {
    this.#options = options;
    this.#tunnel = new Tunnel({
      side: "AGENT",
      send: (record) => {
        this.#log.push(record);
        this.#logBytes += record.length + FRAME_OVERHEAD_BYTES;
        this.#wake();
      },
      room: async () => {
        while (this.#logBytes >= UNCONFIRMED_BYTES && !this.#isClosed) await this.#change();
      },
      handle: (frame) => {
        if (frame.type === "OPEN") void this.#connect(frame);
        else if (frame.type === "CLOSE") this.close();
      },
    });
    this.#watch = setInterval(() => {
      this.#checkTask();
      if (performance.now() > this.#deadlineMs) this.close();
    }, WATCH_MS).unref();
  }

  get #isClosed(): boolean {
    return this.#state === "CLOSED";
  }

  /** Notes a request from the client, which has the frames up to `received`. */
  confirm(received: number): string | undefined {
    if (received > this.#confirmed + this.#log.length) return `frame ${received} was never sent`;
    this.#deadlineMs = performance.now() + SILENT_MS;
    for (const record of this.#log.splice(0, Math.max(0, received - this.#confirmed))) {
      this.#logBytes -= record.length + FRAME_OVERHEAD_BYTES;
      this.#confirmed++;
    }
    this.#wake();
    return undefined;
  }

  /** Takes a request's frames. Returns the problem if the client has violated the protocol. */
  async feed(body: AsyncIterable<Uint8Array>): Promise<string | undefined> {
    for await (const frame of decodeFrames(body)) {
      if (this.#isClosed) continue;
      if (this.#logBytes > UNCONFIRMED_BYTES_MAX) return "too many frames are unconfirmed";
      const problem = frame.ok ? this.#tunnel.receive(frame.value) : frame.error;
      if (problem !== undefined) return problem;
    }
    return undefined;
  }

  /** Yields the unconfirmed frames, then new ones. Replaces the previous stream. */
  async *stream(signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
    const stream = ++this.#streams;
    let isHeartbeatDue = true;
    const heartbeats = setInterval(() => {
      isHeartbeatDue = true;
      this.#wake();
    }, TUNNEL_HEARTBEAT_MS);
    signal.addEventListener("abort", () => this.#wake(), { once: true });
    this.#wake();
    try {
      for (let sent = 0; stream === this.#streams && !signal.aborted && !this.#isClosed;) {
        sent = Math.max(sent, this.#confirmed);
        const record = this.#log[sent - this.#confirmed];
        if (record !== undefined) sent++;
        if (record === undefined && !isHeartbeatDue) await this.#change();
        else {
          isHeartbeatDue = false;
          yield record ?? HEARTBEAT;
        }
      }
    } finally {
      clearInterval(heartbeats);
      if (stream === this.#streams)
        this.#deadlineMs = Math.min(this.#deadlineMs, performance.now() + DETACHED_MS);
    }
  }

  close(): void {
    if (this.#isClosed) return;
    this.#state = "CLOSED";
    clearInterval(this.#watch);
    this.#tunnel.fail(new Error("the port forward has ended"));
    this.#options.dialer.close();
    this.#options.onClosed();
    this.#wake();
  }

  /** Once the task has stopped, its ports may be allocated to another. */
  #checkTask(): boolean {
    if (this.#state === "OPEN" && !this.#options.isTaskRunning()) {
      this.#state = "TASK_STOPPED";
      this.#tunnel.send({ type: "CLOSE" });
    }
    return this.#state === "OPEN";
  }

  async #connect({ connection: id = 0, port = 0 }: Frame): Promise<void> {
    const { connections, dialer } = this.#options;
    const refuse = (why: string): void => {
      const message = `cannot connect to port ${port}: ${why}`;
      connection.reset(message);
    };
    const connection = this.#tunnel.add(id);
    const refusal = this.#refusal(port);
    if (refusal !== undefined) return refuse(refusal);
    connections.count++;
    try {
      const dialed = await dialer.dial(port);
      if (!this.#checkTask()) {
        if (dialed.ok) reset(dialed.value);
        return refuse("the task has stopped");
      }
      if (!dialed.ok) return refuse(dialed.error);
      this.#tunnel.send({ type: "OPENED", connection: id });
      await splice(dialed.value, connection);
    } finally {
      connections.count--;
    }
  }

  #refusal(port: number): string | undefined {
    const { connections, ports } = this.#options;
    if (!ports.some(({ number }) => number === port)) return "it is not part of this port forward";
    if (!this.#checkTask()) return "the task has stopped";
    if (connections.count < FORWARDED_CONNECTIONS_PER_AGENT) return undefined;
    return `the agent has reached its limit of ${FORWARDED_CONNECTIONS_PER_AGENT} forwarded connections; close some`;
  }

  #change(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }
}
