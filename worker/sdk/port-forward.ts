/**
 * The client's end of a port forward. It reads the agent's frames from one streamed response, and
 * sends its own in bursts. Both are repeated after a failure, so connections outlast a cut stream
 * or a restart of the control plane.
 */

import type * as link from "../protocol/link/messages.ts";
import {
  decodeFrames,
  type ForwardedConnection,
  FRAME_OVERHEAD_BYTES,
  type Frame,
  TUNNEL_HEARTBEAT_MS,
  TUNNEL_RENEW_MS,
  Tunnel,
  UNCONFIRMED_BYTES,
} from "../protocol/tunnel.ts";
import { pause } from "./back-off.ts";
import { Bursts, bodyOf, repeating } from "./bursts.ts";
import { SchedulerError } from "./error.ts";
import { failure } from "./master-client.ts";
import type { Routes } from "./routes.ts";
import { abortable } from "./transport.ts";

const SILENCE_MS = 3 * TUNNEL_HEARTBEAT_MS;
/** How long `close` waits for the agent, which otherwise ends the forward by itself later. */
const CLOSE_MS = 3_000;
/** Keeps a proxy that cuts every stream at once from causing a busy loop. */
const RESUME_MS = 100;

/** Opens TCP connections to the ports of one task. Create it with `operator.forwardPorts`. */
export class PortForward {
  /** The task's ports, in the order in which they were requested. */
  readonly ports: readonly link.ForwardedPort[];
  /**
   * Resolves with the reason once `connect` no longer works: the task is stopping, the forward was
   * lost, or `close` was called. Connections to a stopping task stay open until it closes them.
   */
  readonly ended: Promise<SchedulerError>;
  /** Resolves when the forward has ended, and has no connections or requests left. */
  readonly closed: Promise<void>;
  readonly #routes: Routes;
  readonly #address: { readonly agent: string; readonly id: string };
  readonly #bursts = new Bursts();
  readonly #tunnel: Tunnel;
  readonly #stopped = new AbortController();
  readonly #opening = new Map<number, () => void>();
  #end: SchedulerError | undefined;
  #resolveEnded: (error: SchedulerError) => void = () => {};
  #connections = 0;
  #unconfirmedBytes = 0;

  /** Use `operator.forwardPorts` instead. */
  constructor(routes: Routes, agent: string, { id, ports = [] }: link.PortForward) {
    this.ports = ports;
    this.#routes = routes;
    this.#address = { agent, id };
    this.#tunnel = new Tunnel({
      side: "CLIENT",
      send: (record) => this.#bursts.put(record),
      room: () => this.#bursts.room(),
      handle: (frame) => this.#handle(frame),
    });
    this.ended = new Promise((resolve) => {
      this.#resolveEnded = resolve;
    });
    const stop = (cause: unknown): void => this.#stop(failure(cause, `agent ${agent}`, undefined));
    const renewal = setInterval(() => this.#confirm(), TUNNEL_RENEW_MS);
    this.#receive().catch(stop);
    this.closed = this.#send()
      .catch(stop)
      .finally(() => {
        clearInterval(renewal);
        this.#stopped.abort();
      });
  }

  /** Connects to one of `ports`, by its number. Rejects if the task does not accept. */
  async connect(port: number): Promise<ForwardedConnection> {
    if (this.#end !== undefined) throw this.#end;
    const id = ++this.#connections;
    const connection = this.#tunnel.add(id);
    void connection.closed.then(() => this.#closeIfDrained());
    this.#tunnel.send({ type: "OPEN", connection: id, port });
    const opened = new Promise<undefined>((resolve) => {
      this.#opening.set(id, () => resolve(undefined));
    });
    const error = await Promise.race([opened, connection.closed]);
    this.#opening.delete(id);
    if (error === undefined) return connection;
    throw this.#end ?? new SchedulerError("UNAVAILABLE", error.message);
  }

  /** Ends the forward, and resets the connections that are still open. */
  async close(): Promise<void> {
    const error = new SchedulerError("ABORTED", "the port forward was closed");
    this.#tunnel.send({ type: "CLOSE" });
    this.#refuse(error);
    this.#tunnel.fail(error);
    this.#bursts.end();
    const timer = setTimeout(() => this.#stopped.abort(), CLOSE_MS);
    await this.closed;
    clearTimeout(timer);
  }

  #handle({ type, connection = 0, message }: Frame): void {
    if (type === "OPENED") this.#opening.get(connection)?.();
    if (type !== "CLOSE") return;
    this.#refuse(new SchedulerError("NOT_FOUND", message ?? "the task has stopped"));
    this.#closeIfDrained();
  }

  #closeIfDrained(): void {
    const isDrained = this.#end !== undefined && this.#tunnel.size === 0;
    if (isDrained && !this.#bursts.hasEnded) void this.close();
  }

  #refuse(error: SchedulerError): void {
    this.#end ??= error;
    this.#resolveEnded(this.#end);
  }

  #stop(error: SchedulerError): void {
    this.#refuse(error);
    this.#tunnel.fail(error);
    this.#bursts.end();
    this.#stopped.abort();
  }

  /** Causes a request, even an empty one: each reports which frames have arrived. */
  #confirm(): void {
    this.#unconfirmedBytes = 0;
    this.#bursts.put(new Uint8Array());
  }

  async #send(): Promise<void> {
    const { signal } = this.#stopped;
    for (;;) {
      const records = await this.#bursts.take();
      if (records.length === 0 || signal.aborted) return;
      const body = bodyOf(records);
      const request = (): Promise<unknown> => {
        this.#unconfirmedBytes = 0;
        const parameters = { ...this.#address, received: this.#tunnel.received, signal };
        return this.#routes.bytes("POST /agent/:agent/port-forward/send", parameters, body);
      };
      await repeating(request, ({ retryable }) => retryable, signal);
    }
  }

  async #receive(): Promise<void> {
    const { signal } = this.#stopped;
    while (!signal.aborted) {
      await repeating(
        () => this.#readStream(),
        ({ code }) => code === "UNAVAILABLE",
        signal,
      );
      await pause(RESUME_MS, signal);
    }
  }

  /** Resolves when a stream that has delivered something ends, in whatever way. */
  async #readStream(): Promise<void> {
    const cut = new AbortController();
    const abort = (): void =>
      cut.abort(new SchedulerError("UNAVAILABLE", "the agent's response stream was interrupted"));
    const { signal } = cut;
    this.#stopped.signal.throwIfAborted();
    this.#stopped.signal.addEventListener("abort", abort, { once: true });
    let silence = setTimeout(abort, SILENCE_MS);
    let hasDelivered = false;
    try {
      const parameters = { ...this.#address, received: this.#tunnel.received, signal };
      const response = await this.#routes.open(
        "POST /agent/:agent/port-forward/receive",
        parameters,
      );
      for await (const frame of decodeFrames(chunksOf(response, signal))) {
        clearTimeout(silence);
        silence = setTimeout(abort, SILENCE_MS);
        hasDelivered = true;
        const problem = frame.ok ? this.#take(frame.value) : frame.error;
        if (problem !== undefined)
          throw new SchedulerError("PROTOCOL", `invalid data from the agent: ${problem}`);
      }
    } finally {
      clearTimeout(silence);
      this.#stopped.signal.removeEventListener("abort", abort);
      abort();
    }
    if (!hasDelivered) throw signal.reason;
  }

  #take(frame: Frame): string | undefined {
    const problem = this.#tunnel.receive(frame);
    this.#unconfirmedBytes += (frame.data?.length ?? 0) + FRAME_OVERHEAD_BYTES;
    if (this.#unconfirmedBytes >= UNCONFIRMED_BYTES / 2) this.#confirm();
    return problem;
  }
}

/** Ends without an error if the response is cut. */
async function* chunksOf({ body }: Response, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const reader = body?.getReader();
  while (reader !== undefined) {
    const next = await abortable(reader.read(), signal).catch(() => undefined);
    if (next === undefined || next.done) return;
    yield next.value;
  }
}
