/** The address of a deployment in the imitation of Cloudflare: the real Worker, over TLS. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { Miniflare } from "miniflare";
import { onTestFinished } from "vitest";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import { workerSettings } from "../../../agent/dev/control-plane.ts";
import { makeAuthority } from "../../support/authority.ts";
import { newFolder } from "../harness.ts";

/**
 * Serves GET requests for `host`, with the bindings at the time of the first one. Returns the
 * variables that lead a command there, and to no other host.
 */
export async function serveWorker(host: string, bindings: () => Record<string, string>) {
  const contents = readFileSync(join(await bundleIntoCache(), "worker.mjs"), "utf8");
  const { key, cert, caFile } = makeAuthority(newFolder(), host);
  let worker: Miniflare | undefined;
  const site = createTlsServer({ key, cert }, async ({ url, headers }, response) => {
    worker ??= new Miniflare({
      ...workerSettings,
      cf: false,
      modules: [{ type: "ESModule", path: "worker.mjs", contents }],
      bindings: bindings(),
    });
    const { authorization } = headers;
    const init = { headers: authorization ? { authorization } : undefined };
    const answer = await worker.dispatchFetch(`https://${host}${url}`, init);
    response.writeHead(answer.status, [...answer.headers].flat()).end(await answer.text());
  });
  const proxy = createServer().listen(0, "127.0.0.1");
  proxy.on("connect", ({ url }, socket) => {
    socket.on("error", () => {});
    if (url !== `${host}:443`) return void socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    site.emit("connection", socket);
  });
  await once(proxy, "listening");
  onTestFinished(async () => {
    proxy.close();
    await worker?.dispose();
  });
  const https_proxy = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  return { https_proxy, no_proxy: "127.0.0.1", NO_PROXY: "127.0.0.1", SSL_CERT_FILE: caFile };
}
