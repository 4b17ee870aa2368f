/** Webhooks from a real workerd, over TLS, to receivers that the test runs. */
import { once } from "node:events";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { Webhook } from "standardwebhooks";
import { afterEach, expect, onTestFinished, test } from "vitest";
import { Operator } from "../../../worker/sdk/operator.ts";
import { type Authority, makeAuthority } from "../../support/authority.ts";
import { requirement } from "../../support/require.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  says,
  startCluster,
  startProcess,
  until,
} from "../harness.ts";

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

/** Speaks HTTP/1.0, and closes each connection only after its work. */
const PYTHON_RECEIVER = `
import http.server, time
class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\nContent-Length: 0\\r\\n\\r\\n")
        time.sleep(0.05)
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
print("port", server.server_port, flush=True)
server.serve_forever()`;
const python = requirement("python");

test.skipIf(python.missing)(python.title("a closing connection is not a failure"), async () => {
  const [, port] = await says(startProcess("python3", ["-c", PYTHON_RECEIVER]), /port (\d+)/);
  const env = { RIMROCK_HOOK_ALLOW: "http,loopback" };
  const { url: master } = await startCluster({ agents: 0, env });
  const { hooks } = new Operator({ master });
  for (const name of "abc")
    await hooks.add({ name, url: `http://127.0.0.1:${port}`, types: ["weight"] });
  const body = JSON.stringify([..."abcdefghij"].map((role) => ({ role, weight: 2 })));
  await fetch(`${master}/weights`, { method: "PUT", body });
  await expect
    .poll(async () => (await fetch(`${master}/metrics/snapshot?prefix=rimrock/hooks/`)).json())
    .toMatchObject({ "rimrock/hooks/delivered": 30, "rimrock/hooks/failures": 0 });
});
