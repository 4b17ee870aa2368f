/** A reverse proxy with the faults that a zone or a load balancer in front of Rimrock may have. */
import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { pipeline } from "node:stream";
import { buffer } from "node:stream/consumers";
import { onTestFinished } from "vitest";

export interface Faults {
  /** Rejects these user agents with error 1010. */
  readonly bans?: RegExp;
  readonly hasFirewall?: true;
  readonly buffersBodies?: true;
  readonly buffersResponses?: true;
  readonly refusesSockets?: true;
  /** Appends to the responses for these paths. */
  readonly changes?: RegExp;
  /** Fails these paths, and quotes the request's headers. */
  readonly echoes?: RegExp;
  /** Ends event streams at their first heartbeat, and sockets this long after a pong. */
  readonly cutsAfterMs?: number;
  /** Keeps reading a response after its client has left. */
  readonly hidesHangUps?: true;
}

/** Returns its address. */
export async function startFaultyProxy(origin: string, faults: Faults): Promise<string> {
  const cleanUps: (() => void)[] = [];
  async function serve(asked: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const { url = "", method, headers } = asked;
    if (faults.bans?.test(headers["user-agent"] ?? ""))
      return response.writeHead(403).end("error code: 1010");
    if (faults.echoes?.test(url)) return response.writeHead(502).end(JSON.stringify(headers));
    const isStreamed = headers["content-type"] === "application/recordio" && !faults.buffersBodies;
    const body = isStreamed ? undefined : await buffer(asked);
    if (faults.hasFirewall && body?.includes("/etc/passwd"))
      return response.writeHead(403).end("<html>Sorry, you have been blocked</html>");
    const plain = { ...headers, "accept-encoding": "identity" };
    const sent = request(origin + url, { method, headers: plain, agent: false });
    sent.on("error", () => response.destroy());
    cleanUps.push(() => sent.destroy());
    if (!faults.hidesHangUps) response.once("close", () => sent.destroy());
    if (body) sent.end(body);
    else asked.pipe(sent);
    const [got] = (await once(sent, "response")) as [IncomingMessage];
    const { "content-length": _, ...head } = got.headers;
    const suffix = faults.changes?.test(url) ? "<script></script>" : "";
    if (faults.buffersResponses || suffix) {
      const whole = Buffer.concat([await buffer(got), Buffer.from(suffix)]);
      return response.writeHead(got.statusCode ?? 502, head).end(whole);
    }
    response.writeHead(got.statusCode ?? 502, head);
    for await (const piece of got) {
      response.write(piece);
      if (faults.cutsAfterMs !== undefined && piece.includes("HEARTBEAT")) break;
    }
    return response.end();
  }
  const server = createServer((asked, response) => {
    serve(asked, response).catch(() => response.destroy());
  });
  server.on("upgrade", ({ url, headers }, socket) => {
    socket.on("error", () => {});
    if (faults.refusesSockets)
      return void socket.end("HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n");
    const { hostname, port } = new URL(origin);
    const upstream = connect(Number(port), hostname);
    const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    upstream.write(`GET ${url} HTTP/1.1\r\n${lines.join("")}\r\n`);
    pipeline(socket, upstream, socket, () => {});
    cleanUps.push(() => socket.destroy());
    const { cutsAfterMs } = faults;
    upstream.on("data", (piece) => {
      if (cutsAfterMs !== undefined && piece.includes("pong"))
        setTimeout(() => socket.destroy(), cutsAfterMs);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    for (const cleanUp of cleanUps) cleanUp();
    server.close().closeAllConnections();
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
