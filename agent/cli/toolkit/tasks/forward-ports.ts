import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import type * as link from "../../../../worker/protocol/link/messages.ts";
import { abortable } from "../../../../worker/sdk/transport.ts";
import { reset, splice } from "../../../port-forward/splice.ts";
import { type CommandContext, fail, failUsage } from "../command.ts";
import { errorText } from "../terminal/error-line.ts";
import { warn } from "../terminal/print.ts";
import { ForwardTarget } from "./forward-target.ts";

interface ForwardRequest {
  /** A task or service. */
  readonly word: string;
  readonly wishes: readonly Wish[];
  /** How the agent finds the port of each wish. */
  readonly selectors: readonly string[];
  readonly signal: AbortSignal;
}

export interface Forwarding {
  readonly task: string;
  readonly ports: readonly link.ForwardedPort[];
  readonly locals: readonly number[];
}

/** Forwards until `signal` aborts, and calls `onTask` for each task that it reaches. */
export async function forwardPorts(
  context: CommandContext,
  { word, wishes, selectors, signal }: ForwardRequest,
  onTask: (forwarding: Forwarding) => void,
): Promise<void> {
  const target = await abortable(ForwardTarget.open(context, word, selectors), signal).catch(
    (error) => {
      if (!signal.aborted) throw error;
    },
  );
  if (!target) return;
  const listeners = new Listeners(context, target);
  const stop = (): void => {
    listeners.resetAll();
    target.close();
  };
  signal.addEventListener("abort", stop, { once: true });
  try {
    const locals: number[] = [];
    for (const [index, wish] of wishes.entries()) locals.push(await listeners.add(index, wish));
    await target.follow((task, ports) => onTask({ task, ports, locals }));
  } finally {
    listeners.close();
    target.close();
    await Promise.all([listeners.drained(), target.closed()]);
    signal.removeEventListener("abort", stop);
  }
}

interface Wish {
  /** 0: any free port. Undefined: not given. */
  readonly local: number | undefined;
  /** A number or a name. Empty for the task's only port. */
  readonly port: string;
}

export function parsePort(text: string): Wish {
  if (/\/udp$/i.test(text)) failUsage(`cannot forward ${text}: only TCP ports can be forwarded`);
  const match = /^(?:(\d*):)?([^:/\s]*)(?:\/tcp)?$/i.exec(text);
  if (match === null) {
    failUsage(
      `invalid port "${text}": use PORT, LOCAL:PORT or :PORT, where LOCAL is a number and PORT is a number or a name`,
    );
  }
  const [, local, port = ""] = match;
  const isOutOfRange = /^\d+$/.test(port) && !(Number(port) >= 1 && Number(port) <= 65_535);
  if (isOutOfRange || Number(local) > 65_535)
    failUsage(`invalid port "${text}": a port number must be between 1 and 65535`);
  return { local: local === undefined ? undefined : Number(local), port };
}

/** A client that retries in a loop gets one warning in this time. */
const REPEAT_MS = 5_000;

class Listeners {
  readonly #context: CommandContext;
  readonly #target: ForwardTarget;
  readonly #servers: Server[] = [];
  readonly #sockets = new Map<Socket, Promise<void>>();
  #lastWarning = { text: "", atMs: 0 };

  constructor(context: CommandContext, target: ForwardTarget) {
    this.#context = context;
    this.#target = target;
  }

  /** Listens for the port at `index`, and returns the local port. */
  async add(index: number, { local, port }: Wish): Promise<number> {
    const { number = 0, is_host_port: isHostPort } = this.#target.ports[index] ?? {};
    const asked = local ?? (/^\d+$/.test(port) ? Number(port) : undefined);
    // On a local cluster, the task needs that very port of this machine.
    const isLocal = /^(127\.|localhost$|\[::1\]$)/.test(new URL(this.#context.master.url).hostname);
    const first = asked ?? (isHostPort && isLocal ? 0 : number);
    let bound = await this.#bind(index, first);
    // A port that is free on IPv4 may be taken on IPv6.
    for (let tries = 0; typeof bound === "string" && !asked && tries < 5; tries++)
      bound = await this.#bind(index, 0);
    if (typeof bound === "number") return bound;
    const why = { EADDRINUSE: "it is in use", EACCES: "permission denied" }[bound] ?? bound;
    return fail(
      `cannot listen on local port ${first}: ${why}; choose another with LOCAL:${port || number}, or any free one with :${port || number}`,
    );
  }

  close(): void {
    for (const server of this.#servers.splice(0)) server.close();
  }

  resetAll(): void {
    for (const socket of this.#sockets.keys()) reset(socket);
  }

  async drained(): Promise<void> {
    await Promise.all(this.#sockets.values());
  }

  /** Returns the port, or the error code. */
  async #bind(index: number, port: number): Promise<number | string> {
    const v4 = await this.#listen(index, "127.0.0.1", port);
    if (typeof v4 === "string") return v4;
    const address = v4.address();
    const bound = typeof address === "object" && address !== null ? address.port : port;
    const v6 = await this.#listen(index, "::1", bound);
    // Clients of `localhost` would reach that other program. Any other error means no IPv6.
    if (v6 === "EADDRINUSE") {
      v4.close();
      return v6;
    }
    this.#servers.push(v4, ...(typeof v6 === "string" ? [] : [v6]));
    return bound;
  }

  async #listen(index: number, host: string, port: number): Promise<Server | string> {
    const server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, (socket) => {
      socket.on("error", () => {});
      const served = this.#serve(socket, index).finally(() => this.#sockets.delete(socket));
      this.#sockets.set(socket, served);
    });
    return await once(server.listen({ host, port }), "listening").then(
      () => server.on("error", (cause) => this.#warn(cause.message)),
      (cause: NodeJS.ErrnoException) => cause.code ?? cause.message,
    );
  }

  async #serve(socket: Socket, index: number): Promise<void> {
    try {
      await splice(socket, await this.#target.connect(index));
    } catch (error) {
      if (!socket.destroyed) this.#warn(errorText(error));
      reset(socket);
    }
  }

  #warn(text: string): void {
    const { text: last, atMs } = this.#lastWarning;
    if (text === last && Date.now() - atMs < REPEAT_MS) return;
    this.#lastWarning = { text, atMs: Date.now() };
    warn(this.#context, text);
  }
}
