/** The links of all paper agents in a process, made of the real agent's transports. */

import { createDialer, socketRuntime } from "../../../agent/host/link/dialer.ts";
import { pollTransport } from "../../../agent/host/link/poll.ts";
import { createPoster } from "../../../agent/host/link/poster.ts";
import { REQUEST_TIMEOUT_MS } from "../../../agent/host/link/session.ts";
import type { Wire } from "../../../agent/host/link/socket.ts";
import {
  type Dialer,
  type LinkMode,
  SocketTransport,
} from "../../../agent/host/link/socket-transport.ts";
import type { LinkAnswer, LinkRequest, Transport, Verb } from "../../../agent/host/ports.ts";
import { Outward } from "../../../agent/http-client/outward.ts";
import { PING } from "../../../worker/protocol/link/frames.ts";
import { ok } from "../../../worker/std/result.ts";

export interface LinkOptions {
  readonly link?: LinkMode;
  /** How many agents of one relay share a socket. */
  readonly agentsPerLink?: number;
}

export class LinkClient {
  failures = 0;
  lastFailure = "";
  readonly http: Transport;
  readonly #dialer: Dialer;
  readonly #transports: Transport[] = [];
  /** By relay: the latest link, and how many more agents it takes. */
  readonly #latest = new Map<string, { readonly transport: Transport; seats: number }>();
  readonly #polling = new Set<Wire>();
  readonly #logged = new Set<string>();
  readonly #runtime = socketRuntime((line) => {
    if (!this.#logged.has(line)) console.error(line);
    this.#logged.add(line);
  });

  constructor(address: string) {
    const master = new URL(address);
    const outward = new Outward({ keepAlive: true });
    outward.agentFor(master).maxFreeSockets = Number.POSITIVE_INFINITY;
    const poster = createPoster(master, outward);
    // Thousands of requests on one abort signal would cost quadratic time.
    this.http = pollTransport(master, {
      ...poster,
      post: (path, body, { timeoutMs }) => poster.post(path, body, { timeoutMs }),
    });
    const dialer = createDialer(
      { master, outward, headers: new Map() },
      { ...poster, withFreshToken: (timeoutMs, send) => send({ timeoutMs }) },
    );
    this.#dialer = { ...dialer, dial: (path) => this.#counted(dialer.dial(path)) };
  }

  /** Whether every link has a socket, and has sent a poll over it. */
  get isLinked(): boolean {
    return this.#polling.size >= this.#transports.length;
  }

  async #counted(dialled: ReturnType<Dialer["dial"]>): ReturnType<Dialer["dial"]> {
    const opened = await dialled;
    if (!opened.ok) return opened;
    const wire = opened.value;
    return ok({
      ...wire,
      send: (frame) => {
        if (frame !== PING) this.#polling.add(wire);
        wire.send(frame);
      },
      close: () => {
        this.#polling.delete(wire);
        wire.close();
      },
    });
  }

  /** Whether a request has failed, or a link has fallen back to polls. */
  get hasTrouble(): boolean {
    return this.failures > 0 || this.#logged.size > 0;
  }

  linkTo(relayId: string, { link: mode = "auto", agentsPerLink = 1 }: LinkOptions): Transport {
    const latest = this.#latest.get(relayId);
    if (latest !== undefined && latest.seats-- > 0) return latest.transport;
    const transport = new SocketTransport({
      mode,
      http: this.http,
      dialer: this.#dialer,
      runtime: this.#runtime,
    });
    this.#latest.set(relayId, { transport, seats: agentsPerLink - 1 });
    this.#transports.push(transport);
    return transport;
  }

  /** Counts the failures. */
  send<V extends Verb>(
    transport: Transport,
    request: Omit<LinkRequest<V>, "timeoutMs">,
  ): Promise<LinkAnswer<V>> {
    return new Promise((resolve) => {
      transport.send({ ...request, timeoutMs: REQUEST_TIMEOUT_MS }, (answer) => {
        if (!answer.ok) {
          this.failures++;
          this.lastFailure = "why" in answer.error ? answer.error.why : answer.error.code;
        }
        resolve(answer);
      });
    });
  }

  close(): void {
    for (const transport of [this.http, ...this.#transports]) transport.close();
  }
}
