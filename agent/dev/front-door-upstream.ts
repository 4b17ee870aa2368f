/**
 * The way to workerd: where it listens, and the connections that are kept for reuse.
 *
 * workerd closes a connection 5 s after its last response; one that was idle for 2 s is closed from
 * this side, so that no request is ever written into a connection that is just being closed.
 */
import { Agent, type ClientRequest, request } from "node:http";

/** Below workerd's 5 s by more than a long pause of either process. */
const IDLE_MS = 2_000;
const SLOW_MS = 1_000;
const IDLE_CONNECTIONS = 256;

export interface UpstreamRequest {
  readonly method: string;
  readonly path: string;
  /** Alternating names and values, as in `IncomingMessage.rawHeaders`. */
  readonly rawHeaders: readonly string[];
}

export interface Upstream {
  readonly port: number | undefined;
  /** Starts a request without its body. Undefined until workerd's port is known. */
  open(head: UpstreamRequest): ClientRequest | undefined;
  /** Reports that a stream's client has left. Best effort: workerd notices later anyway. */
  hungUp(name: StreamName): void;
  /** `key` authenticates `hungUp`, which sends nothing without it. */
  moveTo(port: number, key?: string): void;
  close(): void;
}

/** The response header, and its value, that identify a stream to the Worker. */
export interface StreamName {
  readonly header: "Mesos-Stream-Id" | "Rimrock-Call-Name";
  readonly value: string;
  /** The Host and the path of its request, which choose the cluster. */
  readonly host: string;
  readonly path: string;
}

/** What the Worker serves for its front door only: `worker/http/routes/front-door.ts`. */
const HANG_UP_PATH = "/front-door/v1/hang-up";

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
  return {
    get port() {
      return current;
    },
    open: ({ method, path, rawHeaders }) => {
      if (current === undefined) return undefined;
      // Node takes the raw list as well, which keeps spelling, order and duplicates.
      const headers = rawHeaders as unknown as Record<string, string>;
      const outgoing = request({ agent, host: "127.0.0.1", port: current, method, path, headers });
      // Polls are slow on purpose.
      if (!path.includes("/agent-link/")) closeIfSlow(outgoing, agent);
      return outgoing;
    },
    hungUp: ({ header, value, host, path }) => {
      if (current === undefined || currentKey === undefined) return;
      const prefix = /^\/c\/[^/?#]+/.exec(path)?.[0] ?? "";
      const headers = { Host: host, "Rimrock-Front-Door": currentKey, [header]: value };
      const options = {
        host: "127.0.0.1",
        port: current,
        method: "POST",
        path: `${prefix}${HANG_UP_PATH}`,
      };
      const notice = request({ agent, ...options, headers: { ...headers, "Content-Length": 0 } });
      notice.on("error", () => {});
      notice.on("response", (answer) => answer.resume());
      notice.end();
    },
    moveTo: (next, key) => {
      current = next;
      currentKey = key;
    },
    close: () => {
      // Streams that end with the front door must not be reported as hang-ups.
      currentKey = undefined;
      agent.destroy();
    },
  };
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
