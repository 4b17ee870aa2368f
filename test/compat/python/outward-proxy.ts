/** A company's HTTP proxy, for a server on this machine that Python programs know as far.test. */
import { once } from "node:events";
import { createServer, type IncomingMessage, request } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { onTestFinished } from "vitest";

/** Put it on PYTHONPATH to make the name resolve. */
export const FAR_SITE = join(import.meta.dirname, "site");

export async function startOutwardProxy(port: number) {
  /** The method, target and login of each request. */
  const seen = new Set<string>();
  const record = ({ method, url, headers }: IncomingMessage) =>
    seen.add(`${method} ${url} ${atob(headers["proxy-authorization"]?.slice(6) ?? "")}`);
  const server = createServer((asked, answer) => {
    record(asked);
    const { method, headers, url = "" } = asked;
    const path = new URL(url).pathname;
    const sent = request({ host: "127.0.0.1", port, path, method, headers, agent: false }, (got) =>
      pipeline(got, answer.writeHead(got.statusCode ?? 502, got.headers), () => {}),
    );
    pipeline(asked, sent, () => {});
  });
  server.on("connect", (asked, client) => {
    record(asked);
    client.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(client, connect(port, "127.0.0.1"), client, () => {});
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, seen };
}
