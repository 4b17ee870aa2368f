/**
 * The client's end of a port forward. It reads the agent's frames from one streamed response, and
 * sends its own in bursts. Both are repeated after a failure, so connections outlast a cut stream
 * or a restart of the control plane.
 */

import type { OfTask } from "../../protocol/http/cluster.ts";
import type * as link from "../../protocol/link/messages.ts";
import { type Clock, sleep } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import { failure } from "../master-client.ts";
import type { Routes } from "../routes.ts";
import { abortable } from "../transport.ts";
import { Bursts, bodyOf, repeating } from "./bursts.ts";
import {
  decodeFrames,
  type ForwardedConnection,
  FRAME_OVERHEAD_BYTES,
  type Frame,
  TUNNEL_HEARTBEAT_MS,
  TUNNEL_RENEW_MS,
  Tunnel,
  UNCONFIRMED_BYTES,
} from "./tunnel.ts";

const SILENCE_MS = 3 * TUNNEL_HEARTBEAT_MS;
/** How long `close` waits for the agent, which otherwise ends the forward by itself later. */
const CLOSE_MS = 3_000;
/** Keeps a proxy that cuts every stream at once from causing a busy loop. */
const RESUME_MS = 100;
/** A request gets more time for its body, as if the uplink had this speed. */
const SLOW_BYTES_PER_MS = 100;

interface OfAgentTask extends OfTask {
  readonly agent: string;
}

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
  readonly #address: OfAgentTask & { readonly id: string };
  readonly #bursts = new Bursts();
  readonly #tunnel: Tunnel;
  readonly #stopped = new AbortController();
  readonly #opening = new Map<number, () => void>();
  #end: SchedulerError | undefined;
  #resolveEnded: (error: SchedulerError) => void = () => {};
  #connections = 0;
  #unconfirmedBytes = 0;

  /** Use `operator.forwardPorts` instead. */
  constructor(routes: Routes, task: OfAgentTask, { id, ports = [] }: link.PortForward) {
    this.ports = ports;
    this.#routes = routes;
    this.#address = { ...task, id };
    this.#tunnel = new Tunnel({
      side: "CLIENT",
      send: (record) => this.#bursts.put(record),
      room: () => this.#bursts.room(),
      handle: (frame) => this.#handle(frame),
    });
    this.ended = new Promise((resolve) => {
      this.#resolveEnded = resolve;
    });
    const stop = (cause: unknown): void =>
      this.#stop(failure(cause, `agent ${task.agent}`, undefined));
    const renew = (): void => {
      this.#confirm();
      cancelRenewal = routes.timing.clock.after(TUNNEL_RENEW_MS, renew);
    };
    let cancelRenewal = routes.timing.clock.after(TUNNEL_RENEW_MS, renew);
    this.#receive().catch(stop);
    this.closed = this.#send()
      .catch(stop)
      .finally(() => {
        cancelRenewal();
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
    const cancelTimer = this.#routes.timing.clock.after(CLOSE_MS, () => this.#stopped.abort());
    await this.closed;
    cancelTimer();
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
    const stopped = this.#stopped.signal;
    for (;;) {
      const records = await this.#bursts.take();
      if (records.length === 0 || stopped.aborted) return;
      const body = bodyOf(records);
      const request = async (attempt: number): Promise<void> => {
        this.#unconfirmedBytes = 0;
        const limit = new TimeLimit(
          this.#routes.timing.clock,
          stopped,
          responseMs(attempt) + body.length / SLOW_BYTES_PER_MS,
        );
        const parameters = this.#parameters(limit);
        await this.#routes
          .open("POST /agent/:agent/port-forward/send", parameters, body)
          .then((response) => response.text().catch(() => ""))
          .finally(() => limit.release());
      };
      await repeating(this.#routes.timing, request, ({ retryable }) => retryable, stopped);
    }
  }

  async #receive(): Promise<void> {
    const { signal } = this.#stopped;
    while (!signal.aborted) {
      await repeating(
        this.#routes.timing,
        (attempt) => this.#readStream(attempt),
        ({ code }) => code === "UNAVAILABLE",
        signal,
      );
      await sleep(this.#routes.timing.clock, RESUME_MS, signal);
    }
  }

  /** Resolves when a stream that has delivered something ends, in whatever way. */
  async #readStream(attempt: number): Promise<void> {
    const limit = new TimeLimit(
      this.#routes.timing.clock,
      this.#stopped.signal,
      responseMs(attempt),
    );
    let hasDelivered = false;
    try {
      const parameters = this.#parameters(limit);
      const response = await this.#routes.open(
        "POST /agent/:agent/port-forward/receive",
        parameters,
      );
      for await (const frame of decodeFrames(chunksOf(response, limit.signal))) {
        limit.restart(SILENCE_MS);
        hasDelivered = true;
        const problem = frame.ok ? this.#take(frame.value) : frame.error;
        if (problem !== undefined)
          throw new SchedulerError("PROTOCOL", `invalid data from the agent: ${problem}`);
      }
    } finally {
      limit.expire();
    }
    if (!hasDelivered) throw limit.signal.reason;
  }

  #parameters({ signal }: TimeLimit) {
    return { ...this.#address, received: this.#tunnel.received, signal };
  }

  #take(frame: Frame): string | undefined {
    const problem = this.#tunnel.receive(frame);
    this.#unconfirmedBytes += (frame.data?.length ?? 0) + FRAME_OVERHEAD_BYTES;
    if (this.#unconfirmedBytes >= UNCONFIRMED_BYTES / 2) this.#confirm();
    return problem;
  }
}

/**
 * A call is lost if the agent's link breaks at that moment, which the relay reports only after 30
 * seconds. Repeating a request is harmless, so the client does that sooner.
 */
function responseMs(attempt: number): number {
  return Math.min(3_000 * 2 ** attempt, SILENCE_MS);
}

/** Aborts its signal when the time is up, or when the forward stops. */
class TimeLimit {
  readonly #controller = new AbortController();
  readonly #stopped: AbortSignal;
  readonly #clock: Clock;
  #cancelTimer = (): void => {};

  constructor(clock: Clock, stopped: AbortSignal, ms: number) {
    this.#clock = clock;
    this.#stopped = stopped;
    stopped.addEventListener("abort", this.expire);
    this.restart(stopped.aborted ? 0 : ms);
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  readonly expire = (): void => {
    this.release();
    const message = "the agent or the control plane has stopped responding";
    this.#controller.abort(new SchedulerError("UNAVAILABLE", message));
  };

  restart(ms: number): void {
    this.#cancelTimer();
    this.#cancelTimer = this.#clock.after(ms, this.expire);
  }

  release(): void {
    this.#cancelTimer();
    this.#stopped.removeEventListener("abort", this.expire);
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
