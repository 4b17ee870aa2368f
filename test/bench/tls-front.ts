/** Serves a local cluster as Cloudflare serves a hosted one: over TLS, and with HTTP/2 if asked. */
import { once } from "node:events";
import { request as httpRequest, type IncomingHttpHeaders } from "node:http";
import { createSecureServer } from "node:http2";
import type { AddressInfo, Socket } from "node:net";
import { pipeline } from "node:stream";
import type { Authority } from "../support/authority.ts";

export interface TlsFront {
  /** The certificate must be for `localhost`. */
  readonly url: string;
  close(): void;
}

export async function tlsFront(target: string, { key, cert }: Authority): Promise<TlsFront> {
  const sockets = new Set<Socket>();
  const server = createSecureServer({ key, cert, allowHTTP1: true }, (request, response) => {
    const headers = {
      ...endToEnd(request.headers),
      ...(request.headers.origin && { origin: target }),
    };
    const sent = httpRequest(
      target + request.url,
      { method: request.method, headers },
      (answer) => {
        response.writeHead(answer.statusCode ?? 502, endToEnd(answer.headers));
        pipeline(answer, response, () => {});
      },
    );
    sent.on("error", () => response.destroy());
    request.pipe(sent);
  }).listen(0, "127.0.0.1");
  server.on("connection", (socket: Socket) => sockets.add(socket.setNoDelay()));
  await once(server, "listening");
  return {
    // A TCP server's address is never a path.
    url: `https://localhost:${(server.address() as AddressInfo).port}`,
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

function endToEnd(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  const ofOneHop = /^(:.*|host|connection|keep-alive|transfer-encoding)$/;
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !ofOneHop.test(name)));
}
