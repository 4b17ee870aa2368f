/** The local proxy in the strict mode, and the bundles that carry that mode. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { RequestListener } from "node:http";
import { join } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { WebSocket, WebSocketServer } from "ws";
import { bundleIntoCache } from "../../../agent/dev/bundle.mjs";
import { StrictNetwork } from "../../../agent/dev/front-door/strict.ts";
import { createUpstream } from "../../../agent/dev/front-door/upstream.ts";
import { STRICT_DEFAULTS, STRICT_PATH } from "../../../worker/protocol/cloudflare/strict.ts";
import { bodyOf, closeDoors, connect, doorTo, listen, standIn } from "../front-door/door.ts";
import { strictControl } from "./strict.ts";

afterEach(closeDoors);

async function strictDoor(listener: RequestListener = (_, response) => response.write("1")) {
  const paths: string[] = [];
  const server = standIn((request, response) => {
    if (request.url === STRICT_PATH) return void response.end("{}");
    paths.push(request.url ?? "");
    listener(request, response);
  });
  new WebSocketServer({ server });
  const upstream = createUpstream();
  upstream.moveTo(await listen(server), "key");
  const port = await doorTo(0, { upstream, strict: new StrictNetwork(upstream) });
  return { port, url: `http://127.0.0.1:${port}`, paths };
}

test("a request waits for the start of its body, and then streams", async () => {
  let received = "";
  const { port, url, paths } = await strictDoor((request, response) => {
    request.on("data", (piece) => (received += piece)).on("end", () => response.end());
  });
  await strictControl(url, { heldBodyBytes: 4 });
  const client = await connect(port);
  client.send("POST /held HTTP/1.1\r\nHost: localhost\r\nContent-Length: 6\r\n\r\nabc");
  // A request that left at once would arrive within these.
  for (let round = 0; round < 3; round++) await strictControl(url);
  expect(paths).toEqual([]);
  client.send("d");
  await expect.poll(() => received).toBe("abcd");
  client.send("ef");
  expect((await client.readHead()).status).toBe(200);
  expect(received).toBe("abcdef");
});

test("a held request whose client leaves never arrives", async () => {
  const { port, url, paths } = await strictDoor();
  const client = await connect(port);
  client.send("POST /held HTTP/1.1\r\nHost: localhost\r\nContent-Length: 6\r\n\r\nabc");
  await strictControl(url);
  client.close();
  for (let round = 0; round < 3; round++) await strictControl(url);
  expect(paths).toEqual([]);
});

test.each([0, 1_000])(
  "with %i bytes held, concurrent calls do not wait for each other",
  async (heldBodyBytes) => {
    const bodies: string[] = [];
    const { url } = await strictDoor(async (request, response) => {
      bodies.push(await bodyOf(request));
      await vi.waitUntil(() => bodies.length === 3, { timeout: 30_000, interval: 5 });
      response.writeHead(202).end();
    });
    await strictControl(url, { heldBodyBytes });
    const headers = { "Content-Type": "application/json", "Mesos-Stream-Id": "s" };
    const call = (body: string) =>
      fetch(`${url}/api/v1/scheduler`, { method: "POST", headers, body });
    await Promise.all(["a", "b", "c"].map(call));
    expect(bodies.toSorted()).toEqual(["a", "b", "c"]);
  },
);

test("streams and sockets are cut separately, and no hang-up is reported", async () => {
  let closed: Promise<unknown> | undefined;
  const { port, url, paths } = await strictDoor((_, response) => {
    response.writeHead(200, { "Mesos-Stream-Id": "s" }).write("1");
    closed = once(response, "close");
  });
  const socket = new WebSocket(`ws://127.0.0.1:${port}/agent-link/v1/relay/relay-1/socket`);
  await once(socket, "open");
  const stream = await fetch(`${url}/stream`);
  const { meter } = await strictControl(url, { cut: ["streams"] });
  expect(meter.cuts).toEqual({ streams: 1, sockets: 0 });
  await expect(stream.text()).rejects.toThrow("terminated");
  await closed;
  const [[code]] = await Promise.all([
    once(socket, "close"),
    strictControl(url, { cut: ["sockets"] }),
  ]);
  expect(code).toBe(1006);
  expect(paths).toEqual(["/stream"]);
});

test("cutAfterMs applies to open streams and to new ones", async () => {
  const { url } = await strictDoor();
  const open = await fetch(url);
  await strictControl(url, { cutAfterMs: 20 });
  await expect(open.text()).rejects.toThrow("terminated");
  await expect(fetch(url).then((stream) => stream.text())).rejects.toThrow();
  expect((await strictControl(url)).meter.cuts.streams).toBe(2);
  expect((await strictControl(url, { reset: true })).meter.cuts.streams).toBe(0);
});

test("the seed determines when streams are cut", async () => {
  const { url } = await strictDoor();
  const lifetimes = async (seed: number): Promise<number[]> => {
    await strictControl(url, { seed, cut: ["streams"], cutAfterMs: 1e8 });
    const timers = vi.spyOn(globalThis, "setTimeout");
    for (let count = 0; count < 3; count++) await fetch(url);
    const delays = timers.mock.calls.map(([, ms = 0]) => ms);
    timers.mockRestore();
    return delays.filter((ms) => ms >= 0.5e8 && ms < 1.5e8);
  };
  const first = await lifetimes(7);
  expect(new Set(first).size).toBe(3);
  expect(await lifetimes(7)).toEqual(first);
  expect(await lifetimes(8)).not.toEqual(first);
});

test.each([
  ["nonsense", "must be a JSON object"],
  ["[]", "must be a JSON object"],
  ['{"seed":2,"depth":4}', '"depth" is not a field; the fields are depthLimit, '],
  ['{"depthLimit":-1}', '"depthLimit" must be a whole number from 0'],
  ['{"cutAfterMs":1e10}', '"cutAfterMs" must be a whole number from 0 to 1000000000'],
  ['{"frozenClock":"no"}', '"frozenClock" must be true or false'],
  ['{"cut":true}', '"cut" must be a list with any of streams, sockets'],
  ['{"evict":["edge"]}', '"evict" must be a list with any of master, relay, '],
  [`{"seed":2}${" ".repeat(5_000)}`, "at most 4096"],
])("the order %# gets 400 and changes nothing", async (body, message) => {
  const { url } = await strictDoor();
  const response = await fetch(`${url}${STRICT_PATH}`, { method: "POST", body });
  expect([response.status, await response.text()]).toEqual([400, expect.stringContaining(message)]);
  expect((await strictControl(url)).settings).toEqual(STRICT_DEFAULTS);
});

test.each([
  [{ method: "GET" }, 200],
  [{ method: "DELETE" }, 405],
  [{ headers: { "X-Forwarded-For": "192.0.2.1" } }, 403],
  [{ method: "POST", body: "{}", headers: { Origin: "https://example.com" } }, 403],
])("the control endpoint answers %j with %i", async (init, status) => {
  const { url } = await strictDoor();
  expect((await fetch(`${url}${STRICT_PATH}`, init)).status).toBe(status);
});

test("the Worker that is deployed contains nothing of the strict mode", async () => {
  const bundles = await bundleIntoCache();
  // The bundler names each source in a comment.
  const sourcesOf = (name: string) =>
    readFileSync(join(bundles, name), "utf8").match(/(?<=^\/\/ )worker\/\S+/gm) ?? [];
  const isStrict = (path: string) =>
    /^worker\/(?:cloudflare-imitation\/|protocol\/strict\.ts)/.test(path);
  const { sources } = JSON.parse(readFileSync(join(bundles, "worker.mjs.map"), "utf8"));
  const deployed = sources.map((path: string) => path.replace(/^(?:\.\.\/)+/, ""));
  expect(deployed).toContain("worker/index.ts");
  expect(deployed.filter(isStrict)).toEqual([]);
  expect(sourcesOf("strict-worker.mjs")).toContain("worker/cloudflare-imitation/index.ts");
  expect(sourcesOf("strict-worker.mjs")).not.toContain("worker/index.ts");
});
