/** Webhooks from a real workerd, over TLS, to receivers that the test runs. */
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { Webhook } from "standardwebhooks";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { Operator } from "../../worker/sdk/operator.ts";
import { type Authority, makeAuthority } from "../support/authority.ts";
import { endEverything, newFolder, rimrock, startCluster, until } from "./harness.ts";

afterEach(endEverything);

/** Redirects its first request to itself, and takes the others. */
async function listen(host: string, { key, cert }: Authority) {
  const requests: { url?: string; headers: Record<string, string>; body: string }[] = [];
  const server = createServer({ key, cert }, async (request, response) => {
    const headers = request.headers as Record<string, string>;
    requests.push({ url: request.url, headers, body: await text(request) });
    response.writeHead(requests.length === 1 ? 307 : 204, { Location: "/moved" }).end();
  });
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, host), "listening");
  const receiver = { port: (server.address() as AddressInfo).port, requests, connections: 0 };
  server.on("connection", () => receiver.connections++);
  return receiver;
}

test("a failed task reaches an allowed address; a name for another gets no connection", async () => {
  const authority = makeAuthority(newFolder(), "localhost,IP:127.0.0.2");
  const allowed = await listen("127.0.0.2", authority);
  const barred = await listen("127.0.0.1", authority);
  const env = { RIMROCK_HOOK_ALLOW: "127.0.0.2", NODE_EXTRA_CA_CERTS: authority.caFile };
  const { url: master } = await startCluster({ env });
  const { hooks } = new Operator({ master });
  const types = ["task.failed"];
  const { secret } = await hooks.add({ url: `https://127.0.0.2:${allowed.port}/in`, types });
  const { name } = await hooks.add({ url: `https://localhost:${barred.port}/in`, types });
  await rimrock(["run", "--master", master, "--", "false"]).ended;
  await until(async () => allowed.requests.length >= 2 && (await hooks.get(name)).failure, {
    what: () => "both hooks have tried",
    withinMs: 60_000,
  });
  for (const { url, body, headers } of allowed.requests) {
    expect(url).toBe("/in");
    expect(new Webhook(secret).verify(body, headers)).toMatchObject({
      task: { status: { exit_code: 1 } },
    });
  }
  expect(await hooks.test(name)).toMatchObject({ delivered: false });
  expect(barred.connections).toBe(0);
});
