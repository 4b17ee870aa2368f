/** A relay's hibernating WebSockets, in memory. They survive its sleep, and no other end. */
import { serialize } from "node:v8";
import { PING, PONG } from "../../../worker/protocol/link/frames.ts";
import type { Attachment, PlatformSocket } from "../../../worker/relay/agent-socket.ts";
import type { RelayHost } from "../../../worker/relay/relay-host.ts";
import type { SocketPorts } from "../../../worker/relay/sockets.ts";
import type { Wire } from "../../host/link/socket.ts";
import type { Clock } from "./clock.ts";
import type { Instance, MemoryObject } from "./object.ts";

/** Node makes no response with status 101, so this header names the socket. */
const SOCKET_NUMBER = "Test-Socket";
const ATTACHMENT_BYTES = 16_384;
const unclaimed = new Map<string, Wire>();
let accepted = 0;

/** The client's end, if the response has accepted a socket. */
export function wireIn(response: Response): Wire | undefined {
  const number = response.headers.get(SOCKET_NUMBER) ?? "";
  const wire = unclaimed.get(number);
  unclaimed.delete(number);
  return wire;
}

export class MemorySockets {
  version = "first";
  /** What has arrived from clients. */
  readonly received = { pings: 0, events: 0 };
  readonly open = new Set<Connection>();
  readonly clock: Clock;
  readonly relay: () => MemoryObject<RelayHost>;

  constructor(clock: Clock, relay: () => MemoryObject<RelayHost>) {
    this.clock = clock;
    this.relay = relay;
  }

  portsOf(instance: Instance): SocketPorts {
    instance.onReset = () => {
      for (const connection of this.open) connection.close(1_006, "ECONNRESET");
    };
    return {
      version: this.version,
      all: () => [...this.open],
      pingedMs: (socket: Connection) => socket.pingedMs,
      accept: () => {
        const socket = new Connection(this);
        this.open.add(socket);
        if (instance.status !== "CURRENT") socket.close(1_006, "ECONNRESET");
        unclaimed.set(String(++accepted), socket.client);
        return {
          socket,
          response: new Response(null, { headers: { [SOCKET_NUMBER]: String(accepted) } }),
        };
      },
    };
  }
}

class Connection implements PlatformSocket {
  pingedMs: number | undefined;
  readonly #sockets: MemorySockets;
  #attachment: Attachment | null = null;
  #listen: (listeners: Parameters<Wire["listen"]>) => void = () => {};
  readonly #listeners = new Promise<Parameters<Wire["listen"]>>((resolve) => {
    this.#listen = resolve;
  });

  readonly client: Wire = {
    listen: (...listeners) => this.#listen(listeners),
    send: (frame) => {
      if (!this.#sockets.open.has(this)) return;
      if (frame === PING) this.#answerPing();
      else this.#wake((host) => host.socketMessage(this, frame));
    },
    close: () => {
      if (this.#sockets.open.has(this)) this.#wake((host) => host.socketClosed(this));
    },
  };

  constructor(sockets: MemorySockets) {
    this.#sockets = sockets;
  }

  send(frame: string): void {
    if (this.#sockets.open.has(this)) this.#toClient(([onFrame]) => onFrame(frame));
  }

  close(_code: number, reason: string): void {
    if (this.#sockets.open.delete(this)) this.#toClient(([, onEnd]) => onEnd(reason));
  }

  serializeAttachment(value: Attachment | null): void {
    if (serialize(value).length > ATTACHMENT_BYTES) this.#sockets.clock.fail("a long attachment");
    this.#attachment = value;
  }

  deserializeAttachment(): Attachment | null {
    return structuredClone(this.#attachment);
  }

  #answerPing(): void {
    this.#sockets.received.pings++;
    this.pingedMs = this.#sockets.clock.nowMs;
    this.send(PONG);
  }

  #toClient(deliver: (listeners: Parameters<Wire["listen"]>) => void): void {
    this.#listeners.then(deliver).catch((thrown) => this.#sockets.clock.fail(thrown));
  }

  #wake(use: (host: RelayHost) => void): void {
    this.#sockets.received.events++;
    // If the relay ends meanwhile, it takes this socket with it.
    this.#sockets
      .relay()
      .call(use)
      .catch(() => {});
  }
}
