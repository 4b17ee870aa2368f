/** The agent's requests for executors' transfers, against a scripted control plane. */
import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import { PassThrough, Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { answerTransfer } from "../../../agent/api/executor-transfers.ts";
import { transfersThrough } from "../../../agent/host/link/transfers.ts";
import { Outward } from "../../../agent/http-client/outward.ts";
import { Secret } from "../../../worker/std/secret.ts";

const query = { role: "red", id: "a".repeat(32), part: "a" };

async function linkTo(listener: RequestListener) {
  const server = createServer(listener);
  await once(server.listen(0, "127.0.0.1"), "listening");
  const [outward, gone] = [new Outward({ keepAlive: true }), new AbortController()];
  onTestFinished(() => {
    outward.close();
    server.close().closeAllConnections();
  });
  const master = new URL(`http://127.0.0.1:${server.address().port}/c/blue`);
  const withFreshToken = async (_, send) => {
    const first = await send({ token: new Secret("old") });
    return first.error?.status === 401 ? await send({ token: new Secret("new") }) : first;
  };
  const passTransfer = transfersThrough(
    { master, outward, headers: new Map() },
    { withFreshToken },
  );
  const pass = (upload?: object) => passTransfer({ query, upload, signal: gone.signal });
  return { gone, pass, passTransfer };
}

test("a download is repeated with a new token, but an upload, whose body is spent, is not", async () => {
  const seen = [];
  const { pass } = await linkTo(({ method, url, headers }, response) => {
    seen.push(`${method} ${url.split("?")[0]} ${headers.authorization}`);
    response.writeHead(headers.authorization === "Bearer new" ? 200 : 401).end();
  });
  expect(await pass()).toMatchObject({ ok: true });
  const refused = await pass({ body: Readable.from(["a"]), length: "1" });
  expect(refused.error).toMatchObject({ status: 401 });
  const path = "/c/blue/agent-link/v1/transfer";
  expect(seen).toEqual([
    `GET ${path} Bearer old`,
    `GET ${path} Bearer new`,
    `PUT ${path} Bearer old`,
  ]);
});

test("an upload is read no faster than it is sent, and ends when its executor leaves", async () => {
  const { pass, gone } = await linkTo(() => {});
  let bytes = 0;
  const body = new Readable({
    read(size) {
      bytes += size;
      this.push(Buffer.alloc(size));
    },
  });
  const passed = pass({ body, length: `${2 ** 40}` });
  await sleep(300);
  // The kernel's buffers take most of this.
  expect(bytes).toBeLessThan(30_000_000);
  gone.abort();
  expect((await passed).error).toMatchObject({ code: "UNREACHABLE" });
});

test("if the connection breaks in an upload, the executor can finish it and read why", async () => {
  const { passTransfer } = await linkTo(({ socket }) => socket.destroy());
  const ids = { frameworkId: "f", executorId: "e", containerId: "c" };
  const state = {
    executor: new Map([["c", { ...ids, process: {}, stage: "RUNNING" }]]),
    run: new Map([["t", { containerId: "t", parentId: "c", stage: { state: "ENTRUSTED" } }]]),
    launchedTasks: new Map([["t", { resources: [{ allocation_info: { role: "red" } }] }]]),
  };
  const incoming = new PassThrough();
  incoming.write("a");
  const answer = await answerTransfer(
    { state, passTransfer, isTokenOptional: true },
    {
      method: "PUT",
      header: (name) => (name === "content-length" ? "2" : undefined),
      query: { framework: "f", executor: "e" },
      incoming,
    },
  );
  expect(answer).toMatchObject({ status: 503, headers: { "Rimrock-Error": "TRANSFER_FAILED" } });
  await once(incoming.end("b"), "end");
});
