/** A server that closes a kept connection as the next request arrives has not failed. */
import { once } from "node:events";
import { open } from "node:fs/promises";
import { createServer } from "node:http";
import { setImmediate } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { download } from "../../../agent/host/fetcher/download.ts";
import { putSigned } from "../../../agent/host/output/put.ts";
import { Outward } from "../../../agent/http-client/outward.ts";
import { sendPlain } from "../../../agent/http-client/send-plain.ts";
import { outwardTransport } from "../../../agent/http-client/transport.ts";

const { signal } = new AbortController();
const read = async (response) => ({ ok: (await response.text()) === "ok" });

function bySdk(url, method) {
  const transport = outwardTransport();
  return transport
    .send(transport.newRequest(url, { method, redirect: "manual" }), signal)
    .then(read);
}

async function closingServer() {
  const used = new Set();
  const server = createServer(({ socket }, response) => {
    if (used.has(socket)) return socket.destroy(void scene.dropped++);
    used.add(socket);
    response.end("ok");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const scene = { url: `http://127.0.0.1:${server.address().port}/`, dropped: 0 };
  return scene;
}

const clients = {
  "a read of the CLI": (url) => bySdk(url, "GET"),
  "a read over TLS or a proxy": (url, outward) =>
    sendPlain(new Request(url), signal, outward.agentFor(new URL(url))).then(read),
  "an upload of output": (url, outward) => putSigned(outward, { url }, new Uint8Array(1)),
  "a download": async (url, outward) => {
    const file = await open("/dev/null", "w");
    const limits = { stallMs: 30_000, redirectsMax: 0, bytesMax: 100 };
    return download(new URL(url), file, { limits, signal, outward }).finally(() => file.close());
  },
};

test.each(Object.entries(clients))("%s is sent again", async (_, send) => {
  const scene = await closingServer();
  const outward = new Outward({ keepAlive: true });
  expect(await send(scene.url, outward)).toMatchObject({ ok: true });
  await setImmediate();
  expect(await send(scene.url, outward)).toMatchObject({ ok: true });
  expect(scene.dropped).toBe(1);
});

test("a POST is not sent again, because it may have had its effect", async () => {
  const { url } = await closingServer();
  await bySdk(url, "POST");
  await setImmediate();
  await expect(bySdk(url, "POST")).rejects.toMatchObject({ code: "ECONNRESET" });
});
