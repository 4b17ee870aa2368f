import dns from "node:dns";
import { once } from "node:events";
import { mkdtempSync, readFileSync } from "node:fs";
import { createServer } from "node:https";
import { type AddressInfo, connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { DirectHttpsAgent } from "../../../agent/http-client/direct-https.ts";
import { Outward } from "../../../agent/http-client/outward.ts";
import { sendRequest } from "../../../agent/http-client/send.ts";
import { makeAuthority } from "../../support/authority.ts";
import { startProxy } from "../../support/http-proxy.ts";
import {
  endEverything,
  newFolder,
  rimrock,
  startAgent,
  type TestProcess,
  until,
} from "../harness.ts";
import { createCluster } from "../shared-cluster.ts";

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0)) await end();
  await endEverything();
});

/** An unresolvable name, reachable only through the proxy. */
const HOST = "control-plane.invalid";
const textOf = ({ out, err }: TestProcess): string => [...out, ...err].join("\n");

/** Starts an HTTPS gateway in front of `url`, as a company would, and returns its port. */
async function serveSecurely(url: string, authority: { key: string; cert: string }) {
  const { port } = new URL(url);
  const server = createServer({ key: authority.key, cert: authority.cert });
  // The bytes inside the TLS connections, as they are.
  server.on("secureConnection", (client) => {
    const onward = connect(Number(port), "127.0.0.1");
    client.pipe(onward).pipe(client);
    client.on("error", () => onward.destroy());
    onward.on("error", () => client.destroy());
  });
  server.removeAllListeners("request");
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  ends.push(() => {
    server.closeAllConnections();
    server.close();
  });
  // `listen` on TCP gives an address with a port.
  return (server.address() as AddressInfo).port;
}

test("agent and command work behind a proxy, with a private certificate authority", async () => {
  const cluster = await createCluster();
  const authority = makeAuthority(mkdtempSync(join(tmpdir(), "rimrock-ca-")), HOST);
  const port = await serveSecurely(cluster.url, authority);
  const proxy = await startProxy();
  ends.push(() => proxy.close());
  const master = `https://${HOST}:${port}${new URL(cluster.url).pathname}`;
  const env = { HTTPS_PROXY: proxy.url, NO_PROXY: "" };

  const lost = rimrock(["agent", "list", "--master", master], { env });
  expect(await lost.ended).toBe(1);
  expect(textOf(lost)).toMatch(/certificate.*RIMROCK_CA/);
  const untrusting = startAgent(master, newFolder(), [], env);
  await expect.poll(() => textOf(untrusting)).toMatch(/cannot connect.*RIMROCK_CA/);
  untrusting.child.kill();

  const given = ["--ca", authority.caFile];
  const agent = startAgent(master, newFolder(), [...given, "--resources", "cpus:1;mem:256"], env);
  await until(() => /registered as/.test(textOf(agent)), {
    what: () => `the agent joins through the proxy:\n${textOf(agent)}`,
    unless: () => agent.child.exitCode !== null,
  });
  const run = rimrock(
    [
      "run",
      "--master",
      master,
      ...given,
      "--cpus",
      "0.1",
      "--",
      "sh",
      "-c",
      "echo through; exit 4",
    ],
    { env },
  );
  expect(await run.ended, textOf(run)).toBe(4);
  expect(run.out).toContain("through");
  expect(textOf(agent)).not.toContain("cannot open a WebSocket");
  expect(new Set(proxy.asked)).toEqual(new Set([`CONNECT ${HOST}:${port}`]));
});

test.each(["direct", "tunnel", "HTTPS proxy"])(
  "unread bytes of a TLS handshake do not fail a request: %s",
  async (route) => {
    const authority = makeAuthority(mkdtempSync(join(tmpdir(), "rimrock-ca-")), HOST);
    const server = createServer(authority, (_, response) => response.end());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const proxy = await startProxy();
    const { port } = server.address();
    const certificates = readFileSync(authority.caFile, "utf8");
    const outward = new Outward({ certificates, keepAlive: false });
    // Real bytes arrive between two steps of one tick only by chance. Node 20 lacks the method.
    const tcp = Object.getPrototypeOf(server._handle);
    const spy = tcp.hasPendingRead && vi.spyOn(tcp, "hasPendingRead").mockReturnValue(true);
    const lookup = vi.spyOn(dns, "lookup").mockImplementation((_, { all }, done) => {
      const found = { address: "127.0.0.1", family: 4 };
      setImmediate(() => (all ? done(null, [found]) : done(null, found.address, found.family)));
    });
    ends.push(() => [spy, lookup].map((it) => it?.mockRestore()), vi.unstubAllEnvs);
    ends.push(
      () => proxy.close(),
      () => server.close().closeAllConnections(),
    );
    vi.stubEnv("https_proxy", proxy.url).stubEnv("http_proxy", `https://${HOST}:${port}`);
    vi.stubEnv("no_proxy", "other.invalid");
    const url = new URL(`${route === "HTTPS proxy" ? "http" : "https"}://${HOST}:${port}/`);
    const agent = route === "direct" ? new DirectHttpsAgent(certificates) : outward.agentFor(url);
    expect((await sendRequest(url, { agent, isRepeatable: false })).statusCode).toBe(200);
  },
);
