/** Passes the agents' WebSockets through the front door. */
import { IncomingMessage } from "node:http";
import { connect, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { headOf } from "./front-door-head.ts";
import { refuseUpgrade } from "./front-door-refusal.ts";

const SOCKET_PATH = /\/agent-link\/v1\/relay\/[^/]+\/socket$/;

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

/** `port`: workerd's. Nothing but the checked head reaches it before it has agreed. */
export function openTunnel(
  request: IncomingMessage,
  client: Duplex,
  port: number | undefined,
): void {
  client.on("error", ignore);
  const head = headOf(request);
  if (head.kind === "REFUSED" || port === undefined) {
    refuseUpgrade(client, head.kind === "REFUSED" ? head.refusal : "CONTROL_PLANE_AWAY");
    return;
  }
  const headers = [...head.headers, "Connection", "Upgrade", "Upgrade", "websocket"];
  const fields = headers.map((text, at) => (at % 2 === 0 ? `${text}: ` : `${text}\r\n`));
  const workerd = connect({ host: "127.0.0.1", port, noDelay: true });
  workerd.write(`GET ${head.path} HTTP/1.1\r\n${fields.join("")}\r\n`, "latin1");
  join(client, workerd);
}

function join(client: Duplex, workerd: Socket): void {
  workerd.on("error", ignore);
  client.on("close", () => workerd.destroy());
  workerd.on("close", () => {
    if (workerd.bytesRead === 0) refuseUpgrade(client, "CONTROL_PLANE_AWAY");
    else client.end(() => client.destroy());
  });
  // workerd writes the head of its answer in one piece.
  workerd.once("data", (piece: Buffer) => {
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
