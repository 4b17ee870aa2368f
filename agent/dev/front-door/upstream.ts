/**
 * The way to workerd: where it listens, and the connections that are kept for reuse.
 *
 * workerd closes a connection 5 s after its last response, so this side closes it after 2 s. That
 * is not enough if workerd is busy until the 5 s are over: it then reads the waiting request, and
 * closes without serving it. A crash after serving it looks the same. So every request has a
 * ticket, and the Worker says whether it has seen a lost one.
 */
import { randomBytes } from "node:crypto";
import { Agent, type ClientRequest, type RequestOptions, request } from "node:http";
import type { BlockList } from "node:net";
import { text } from "node:stream/consumers";
import {
  DOOR_KEY_HEADER,
  HANG_UP_PATH,
  PROXIED_HEADER,
  TICKET_HEADER,
  UNSEEN_PATH,
} from "../../../worker/protocol/front-door.ts";

const HOST = "127.0.0.1";

/** Below workerd's 5 s by more than a long pause of either process. */
const IDLE_MS = 2_000;
const SLOW_MS = 1_000;
const IDLE_CONNECTIONS = 256;

export interface UpstreamRequest {
  readonly method: string;
  readonly path: string;
  /** Alternating names and values, as in `IncomingMessage.rawHeaders`. */
  readonly rawHeaders: readonly string[];
  /** A retry gets a new connection, which workerd cannot take for idle. */
  readonly isRetry: boolean;
}

export interface Attempt {
  readonly outgoing: ClientRequest;
  /** For a request that was lost. True only if it has certainly had no effect. Never rejects. */
  wasUnseen(): Promise<boolean>;
}

export interface Upstream {
  readonly port: number | undefined;
  /** The name and value that mark a request as checked by this proxy. Empty without a key. */
  proof(): readonly string[];
  /** Starts a request without its body. Undefined until workerd's port is known. */
  open(head: UpstreamRequest): Attempt | undefined;
  /** Reports that a stream's client has left. Best effort: workerd notices later anyway. */
  hungUp(name: StreamName): void;
  /** Posts to the Worker with the key. Undefined if no whole response comes. */
  post(path: string, body: string): Promise<string | undefined>;
  /** `key` authenticates `hungUp`, `post` and `wasUnseen`, which send nothing without it. */
  moveTo(port: number, key?: string): void;
  close(): void;
}

export interface UpstreamOptions {
  /** The peers whose X-Forwarded-For and X-Forwarded-Proto count. */
  readonly trustedProxies?: BlockList;
  readonly upstream: Upstream;
  /** How long a request waits for a workerd that does not accept connections: ms. */
  readonly unavailableWaitMs: number;
}

/** The response header, and its value, that identify a stream to the Worker. */
export interface StreamName {
  readonly header: "Mesos-Stream-Id" | "Rimrock-Call-Name";
  readonly value: string;
  /** The Host and the path of its request, which choose the cluster. */
  readonly host: string;
  readonly path: string;
}

/** `port`: on the loopback interface; undefined until `moveTo`. */
export function createUpstream(port?: number): Upstream {
  // `timeout` closes only idle connections; on a busy one it emits an event that we ignore.
  const agent = new Agent({
    keepAlive: true,
    maxFreeSockets: IDLE_CONNECTIONS,
    scheduling: "lifo",
    timeout: IDLE_MS,
  });
  let current = port;
  let currentKey: string | undefined;
  // The Worker may remember the tickets of an earlier local proxy.
  const life = randomBytes(9).toString("base64url");
  let lastSent = 0;
  let lastAnswered = 0;
  const askWorker = async (options: RequestOptions, body?: string): Promise<string | undefined> => {
    if (current === undefined || currentKey === undefined) return undefined;
    const headers = { ...options.headers, [DOOR_KEY_HEADER]: currentKey };
    return await answerText({ ...options, agent: false, host: HOST, port: current, headers }, body);
  };
  const proof = () => (currentKey === undefined ? [] : [PROXIED_HEADER, currentKey]);
  return {
    proof,
    get port() {
      return current;
    },
    open: ({ method, path, rawHeaders, isRetry }) => {
      if (current === undefined) return undefined;
      const number = ++lastSent;
      const question = `${UNSEEN_PATH}?lost=${life}${number}&witness=${life}${lastAnswered}`;
      const ticket = currentKey === undefined ? [] : [TICKET_HEADER, `${life}${number}`];
      // Node takes the raw list as well, which keeps spelling, order and duplicates.
      const headers = rawHeaders.concat(ticket, proof()) as unknown as Record<string, string>;
      const outgoing = request({
        agent: !isRetry && agent,
        host: HOST,
        port: current,
        method,
        path,
        headers,
      });
      outgoing.on("response", () => {
        lastAnswered = Math.max(lastAnswered, number);
      });
      // Polls are slow on purpose.
      if (!path.includes("/agent-link/")) closeIfSlow(outgoing, agent);
      return { outgoing, wasUnseen: async () => (await askWorker({ path: question })) === "true" };
    },
    hungUp: ({ header, value, host, path }) => {
      const prefix = /^\/c\/[^/?#]+/.exec(path)?.[0] ?? "";
      const headers = { Host: host, [header]: value, "Content-Length": 0 };
      void askWorker({ method: "POST", path: `${prefix}${HANG_UP_PATH}`, headers });
    },
    post: (path, body) => askWorker({ method: "POST", path }, body),
    moveTo: (next, key) => {
      current = next;
      currentKey = key;
    },
    close: () => {
      // Streams that end with the local proxy must not be reported as hang-ups.
      currentKey = undefined;
      agent.destroy();
    },
  };
}

/** Undefined if no whole answer comes. */
function answerText(options: RequestOptions, body?: string): Promise<string | undefined> {
  return new Promise<string>((resolve, reject) => {
    request(options, (answer) => resolve(text(answer)))
      .on("error", reject)
      .end(body);
  }).catch(() => undefined);
}

/** workerd's clock stands still during a long turn, so its 5 s may be over when it answers. */
function closeIfSlow(outgoing: ClientRequest, agent: Agent): void {
  const startMs = performance.now();
  outgoing.once("response", () => {
    if (performance.now() - startMs < SLOW_MS) return;
    outgoing.shouldKeepAlive = false;
    for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();
  });
}
