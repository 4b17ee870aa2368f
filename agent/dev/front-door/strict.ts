/**
 * The local proxy's part of `rimrock start --strict`: it cuts streams as Cloudflare's network may,
 * and serves the control endpoint. It keeps the settings, which therefore outlast a crash of
 * workerd. `worker/cloudflare-imitation/` imitates the runtime.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Writable } from "node:stream";
import { text } from "node:stream/consumers";
import {
  type ConnectionKind,
  STRICT_DEFAULTS,
  STRICT_PATH,
  type StrictOrder,
  type StrictReport,
  type StrictSettings,
  type WorkerMeter,
  type WorkerOrder,
} from "../../../worker/protocol/cloudflare/strict.ts";
import { prng } from "../../../worker/std/prng.ts";
import { headOf, isLoopback } from "./head.ts";
import { parseOrder } from "./strict-order.ts";
import type { Upstream } from "./upstream.ts";

const ORDER_BYTES_MAX = 4_096;
/** A reverse proxy on this machine makes every client look local. */
const FORWARDING_HEADERS = ["forwarded", "x-forwarded-for", "x-real-ip"];

interface Connection {
  readonly kind: ConnectionKind;
  timer?: NodeJS.Timeout;
}

export class StrictNetwork {
  readonly #upstream: Upstream;
  readonly #connections = new Map<Writable, Connection>();
  #settings = STRICT_DEFAULTS;
  #random = prng(STRICT_DEFAULTS.seed);
  #cuts = { streams: 0, sockets: 0 };
  #hasRuntimeStarted = false;
  #runtimeRestarts = 0;

  constructor(upstream: Upstream) {
    this.#upstream = upstream;
  }

  get settings(): StrictSettings {
    return this.#settings;
  }

  runtimeStarted(): void {
    if (this.#hasRuntimeStarted) this.#runtimeRestarts++;
    this.#hasRuntimeStarted = true;
    // If workerd is gone again, its next start repeats this.
    void this.#orderWorker({ reset: false, evict: [] });
  }

  /** Cuts the client's side of a stream when its time is over, or on demand. */
  watch(kind: ConnectionKind, client: Writable): void {
    if (client.destroyed) return;
    const connection: Connection = { kind };
    this.#connections.set(client, connection);
    this.#schedule(client, connection);
    client.once("close", () => {
      clearTimeout(connection.timer);
      this.#connections.delete(client);
    });
  }

  /** False: the request is not for the control endpoint. */
  serve(request: IncomingMessage, response: ServerResponse): boolean {
    if (request.url?.split("?")[0] !== STRICT_PATH) return false;
    this.#respond(request).then(
      ([status, body]) => {
        const isText = typeof body === "string";
        response.setHeader("Content-Type", isText ? "text/plain" : "application/json");
        if (status === 405) response.setHeader("Allow", "GET, POST");
        response.statusCode = status;
        response.end(`${isText ? body : JSON.stringify(body, undefined, 2)}\n`);
      },
      // The client left before it had sent its order.
      () => response.destroy(),
    );
    return true;
  }

  async #respond(request: IncomingMessage): Promise<[number, string | StrictReport]> {
    const { method, headers, socket } = request;
    const isForwarded = FORWARDING_HEADERS.some((name) => name in headers);
    if (!isLoopback(socket.remoteAddress ?? "") || isForwarded || headOf(request).kind !== "HEAD")
      return [403, `${STRICT_PATH} serves only programs on this machine; connect to 127.0.0.1.`];
    if (method === "GET") return await this.#obey({});
    if (method !== "POST") return [405, `${STRICT_PATH} supports only GET and POST.`];
    if (!(Number(headers["content-length"]) <= ORDER_BYTES_MAX))
      return [400, `Send a JSON object with a Content-Length of at most ${ORDER_BYTES_MAX}.`];
    const order = parseOrder(await text(request));
    return order.ok ? await this.#obey(order.value) : [400, order.error];
  }

  async #obey(order: StrictOrder): Promise<[number, string | StrictReport]> {
    const { reset = false, cut = [], evict = [], useUp = [], ...changes } = order;
    this.#settings = { ...this.#settings, ...changes };
    if (changes.seed !== undefined) this.#random = prng(changes.seed);
    if (reset) {
      this.#cuts = { streams: 0, sockets: 0 };
      this.#runtimeRestarts = 0;
    }
    const isRescheduled = changes.seed !== undefined || changes.cutAfterMs !== undefined;
    for (const [client, connection] of this.#connections) {
      if (cut.includes(connection.kind)) this.#cut(client, connection);
      else if (isRescheduled) this.#schedule(client, connection);
    }
    const counts = await this.#orderWorker({ reset, evict, useUp });
    if (counts === undefined) return [503, "The control plane is restarting; try again."];
    const meter = { ...counts, cuts: this.#cuts, runtimeRestarts: this.#runtimeRestarts };
    return [200, { settings: this.#settings, meter }];
  }

  async #orderWorker(actions: Omit<WorkerOrder, "settings">): Promise<WorkerMeter | undefined> {
    const order: WorkerOrder = { ...actions, settings: this.#settings };
    const meter = await this.#upstream.post(STRICT_PATH, JSON.stringify(order));
    return meter === undefined ? undefined : JSON.parse(meter);
  }

  #schedule(client: Writable, connection: Connection): void {
    clearTimeout(connection.timer);
    const { cutAfterMs } = this.#settings;
    if (cutAfterMs === 0) return;
    const lifeMs = cutAfterMs * (0.5 + this.#random.next());
    connection.timer = setTimeout(() => this.#cut(client, connection), lifeMs).unref();
  }

  #cut(client: Writable, { kind, timer }: Connection): void {
    clearTimeout(timer);
    this.#connections.delete(client);
    this.#cuts[kind]++;
    client.destroy();
  }
}
