import { once } from "node:events";
import { get } from "node:http";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { afterEach, expect, test } from "vitest";
import { WebSocket, WebSocketServer } from "ws";
import { closeDoors, doorBefore, doorTo, listen, standIn, unusedPort } from "./door.ts";

afterEach(closeDoors);

const PATH = "/c/blue/agent-link/v1/relay/relay-1/socket";

async function upgrade(port: number, path: string, more: Record<string, string> = {}) {
  const headers = { Connection: "Upgrade", Upgrade: "websocket", ...more };
  const [answer] = await once(
    get({ host: "127.0.0.1", port, path, headers, agent: false }),
    "response",
  );
  return `${answer.statusCode} ${await text(answer)}`;
}

test.each([0, 1])(
  "a socket passes with the client's true address, and ends with side %i",
  async (side) => {
    const server = standIn(() => {});
    const accepted = once(new WebSocketServer({ server }), "connection");
    const port = await doorTo(await listen(server));
    const client = new WebSocket(`ws://127.0.0.1:${port}${PATH}`, {
      headers: { "CF-Connecting-IP": "forged" },
    });
    const [[peer, request]] = await Promise.all([accepted, once(client, "open")]);
    expect(request.headers["cf-connecting-ip"]).toBe("127.0.0.1");
    client.ping("hello");
    expect(String(await once(client, "pong"))).toBe("hello");
    [client, peer][side].terminate();
    await once([peer, client][side], "close");
  },
);

test("a refused upgrade gets its answer, and other upgrades are plain requests", async () => {
  const port = await doorBefore(({ headers }, response) =>
    response.writeHead(401).end(headers.upgrade ?? "plain"),
  );
  expect(await upgrade(port, PATH)).toBe("401 websocket");
  expect(await upgrade(port, "/state", { Upgrade: "h2c" })).toBe("401 plain");
  expect(await upgrade(port, PATH, { Origin: "https://page.example" })).toMatch(/^403 /);
  expect(await upgrade(await doorTo(await unusedPort()), PATH)).toMatch(/^503 /);
});

test("an upgrade announces no body", async () => {
  const port = await doorBefore(({ headers }, response) =>
    response.writeHead(401).end(headers["content-length"] ?? "none"),
  );
  expect(await upgrade(port, PATH, { "Content-Length": "5" })).toBe("401 none");
});

test("upgrades wait for a workerd that is away", async () => {
  const upstreamPort = await unusedPort();
  const port = await doorTo(upstreamPort, { unavailableWaitMs: 60_000 });
  const answers = Array.from({ length: 100 }, () => upgrade(port, PATH));
  await upgrade(port, PATH, { Origin: "https://page.example" });
  await listen(
    standIn((_, response) => response.writeHead(401).end("back")),
    upstreamPort,
  );
  expect(new Set(await Promise.all(answers))).toEqual(new Set(["401 back"]));
});

test("plain requests overtake the upgrades in line, and stalled ones do not block it", async () => {
  const held = [];
  let heldAtPlain = 70;
  const port = await doorBefore(({ headers }, response) => {
    if (headers.upgrade === undefined) {
      heldAtPlain = held.length;
      response.end();
    } else if (held.push(response) === 1) get({ host: "127.0.0.1", port, agent: false });
    else if (held.length === 70) for (const each of held) each.writeHead(401).end();
  });
  await Promise.all(Array.from({ length: 70 }, () => upgrade(port, PATH)));
  expect(heldAtPlain).toBeLessThan(70);
});

test("an upgrade whose client has left the line is not passed on", async () => {
  const upstreamPort = await unusedPort();
  const port = await doorTo(upstreamPort, { unavailableWaitMs: 60_000 });
  const left = connect(port, "127.0.0.1").resume();
  const fields = "Host: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nWho: left";
  left.end(`GET ${PATH} HTTP/1.1\r\n${fields}\r\n\r\n`);
  const closed = once(left, "close");
  await upgrade(port, PATH, { Origin: "https://page.example" });
  const seen = [];
  const workerd = standIn(({ headers }, response) => {
    seen.push(headers.who);
    response.writeHead(401).end();
  });
  await listen(workerd, upstreamPort);
  await Promise.all([closed, upgrade(port, PATH, { Who: "stayed" })]);
  expect(seen).toEqual(["stayed"]);
});
