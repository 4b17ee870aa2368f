/**
 * Passes the agents' WebSockets through the local proxy. After a restart of workerd all agents come
 * at once. They wait here in line, so that they neither retry nor hold up other requests.
 */
import { once } from "node:events";
import { IncomingMessage } from "node:http";
import { connect, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { Batcher } from "../../../worker/std/batcher.ts";
import { refuseUpgrade } from "./errors.ts";
import { headOf, withoutHeader } from "./head.ts";
import type { UpstreamOptions } from "./upstream.ts";

const SOCKET_PATH = /\/agent-link\/v1\/relay\/[^/]+\/socket$/;
const UPGRADES_AT_ONCE = 32;
/** One that takes longer no longer counts, so that a stalled object cannot block the line. */
const SLOW_UPGRADE_MS = 1_000;
const RETRY_MS = 50;

/**
 * Once a server listens for upgrades, Node hands it every request with that header, such as the
 * offers of h2c from curl and Java. Node reads this property to decide, and has an option for it
 * only from version 22.21.
 */
export class DoorRequest extends IncomingMessage {
  get upgrade(): boolean {
    if (this.method !== "GET") return this.method === "CONNECT";
    return SOCKET_PATH.test(this.url ?? "") && this.headers.upgrade?.toLowerCase() === "websocket";
  }

  set upgrade(_byParser: boolean) {}
}

interface Upgrade {
  readonly client: Duplex;
  /** Without its closing blank line. Nothing else reaches workerd before it has agreed. */
  readonly head: string;
  /** Until then it waits for a workerd that is away. */
  readonly deadlineMs: number;
}

export class Tunnels {
  readonly #options: UpstreamOptions;
  readonly #queue = new Batcher<Upgrade>({
    inFlightMax: UPGRADES_AT_ONCE,
    itemsMax: 1,
    send: (upgrades, done) => void Promise.all(upgrades.map((one) => this.#pass(one))).then(done),
  });

  constructor(options: UpstreamOptions) {
    this.#options = options;
  }

  open(request: IncomingMessage, client: Duplex): void {
    client.on("error", ignore);
    const checked = headOf(request, this.#options.trustedProxies);
    if (checked.kind === "REFUSED") {
      refuseUpgrade(client, checked.refusal);
      return;
    }
    // No body follows, and an upgrade that waited for one would hold up the line.
    const own = withoutHeader(checked.headers, "content-length");
    const headers = [...own, "Connection", "Upgrade", "Upgrade", "websocket"];
    const head = `GET ${checked.path} HTTP/1.1\r\n${headerLines(headers)}`;
    const deadlineMs = performance.now() + this.#options.unavailableWaitMs;
    this.#queue.add([{ client, head, deadlineMs }]);
  }

  /** Resolves when the next upgrade may begin. */
  async #pass({ client, head, deadlineMs }: Upgrade): Promise<void> {
    // An agent that has given up leaves a half-open connection.
    const hasLeft = (): boolean => client.destroyed || client.readableEnded;
    let workerd = hasLeft() ? undefined : await this.#connect();
    while (workerd === undefined && !hasLeft() && performance.now() + RETRY_MS < deadlineMs)
      workerd = await sleep(RETRY_MS).then(() => this.#connect());
    if (workerd === undefined || hasLeft()) {
      workerd?.destroy();
      refuseUpgrade(client, "CONTROL_PLANE_AWAY");
      return;
    }
    workerd.write(`${head}${headerLines(this.#options.upstream.proof())}\r\n`, "latin1");
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, SLOW_UPGRADE_MS);
      join(client, workerd, () => resolve(clearTimeout(timer)));
    });
  }

  async #connect(): Promise<Socket | undefined> {
    const { port } = this.#options.upstream;
    if (port === undefined) return undefined;
    const workerd = connect({ host: "127.0.0.1", port, noDelay: true }).on("error", ignore);
    return await once(workerd, "connect").then(
      () => workerd,
      () => undefined,
    );
  }
}

function headerLines(headers: readonly string[]): string {
  return headers.map((text, at) => (at % 2 === 0 ? `${text}: ` : `${text}\r\n`)).join("");
}

function join(client: Duplex, workerd: Socket, onAnswer: () => void): void {
  client.on("close", () => workerd.destroy());
  workerd.on("close", () => {
    onAnswer();
    if (workerd.bytesRead === 0) refuseUpgrade(client, "CONTROL_PLANE_AWAY");
    else client.end(() => client.destroy());
  });
  // workerd writes the head of its answer in one piece.
  workerd.once("data", (piece: Buffer) => {
    onAnswer();
    const text = piece.toString("latin1");
    const isAgreed = text.startsWith("HTTP/1.1 101 ");
    client.write(isAgreed ? text : text.replace("\r\n", "\r\nConnection: close\r\n"), "latin1");
    workerd.pipe(client, { end: false });
    if (isAgreed) client.pipe(workerd);
    else client.resume();
    // workerd would keep its half open for as long as the relay does.
    client.once("end", () => workerd.destroySoon());
  });
}

/** A failed connection also closes, which is handled. */
function ignore(): void {}
