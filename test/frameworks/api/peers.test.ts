/** Who stays on the private network, and what becomes of work on an agent that is cut off. */
import { expect, test } from "vitest";
import { apartText, REPORT_PATH } from "../../../worker/protocol/link/peers.ts";
import { Machine } from "../../access/machine.ts";
import { machine, openProject } from "./project.ts";
import { app, openShell } from "./shell.ts";

const REPORT = {
  hostname: "a",
  machine: "a",
  range: "10.238.0.0/15",
  subnet: "10.238.0.0/24",
  publicKey: `${"A".repeat(43)}=`,
  endpoint: "10.0.0.1:51837",
  isRouter: false,
  heard: [],
  silent: [],
  members: [],
};

async function withPeer() {
  let peers = [];
  const { cluster, start } = await openShell({
    observeFramework: (name) => (state) => () => {
      if (name === "services") peers = state.peers.rows();
    },
  });
  await cluster.request("POST", "/services", app("/web"));
  const join = () => cluster.until(Machine.joined(cluster.site, {}, { hostname: "a" }));
  const report = ({ token }) => cluster.request("POST", REPORT_PATH, REPORT, { token });
  const own = await join();
  expect((await report(own)).text).toBe(REPORT.subnet);
  const registerAnew = async () => {
    own.agentId = undefined;
    own.restart();
    expect(await cluster.until(own.register())).toBe("ok");
    await cluster.advance(1_000);
  };
  return {
    cluster,
    start,
    own,
    join,
    report,
    registerAnew,
    ids: () => peers.map((it) => it.agentId),
  };
}

test.each(["connected", "unreachable", "replaced"])(
  "revoking a key removes the peer of its %s agent",
  async (state) => {
    const { cluster, start, own, ids, registerAnew } = await withPeer();
    if (state === "unreachable") await cluster.advance(200_000);
    if (state === "replaced") await registerAnew();
    expect(ids()).toHaveLength(1);
    const { code, err } = await start(`token revoke ${own.keyId}`).end();
    expect(code, err).toBe(0);
    await cluster.advance(1_000);
    expect(ids()).toEqual([]);
  },
);

test("an agent that the master forgets is no longer a peer", async () => {
  const { ids, registerAnew } = await withPeer();
  await registerAnew();
  expect(ids()).toHaveLength(1);
  await registerAnew();
  expect(ids()).toEqual([]);
});

test("only the same machine takes over an unreachable peer's WireGuard key", async () => {
  const { cluster, own, join, report, ids, registerAnew } = await withPeer();
  await cluster.advance(200_000);
  expect((await report(await join())).status).toBe(403);
  expect(ids()).toEqual([own.agentId]);
  await registerAnew();
  expect((await report(own)).text).toBe(REPORT.subnet);
  expect(ids()).toEqual([own.agentId]);
});

test.each([
  ["job", 1, ["/jobs", { name: "dump", cmd: "x" }]],
  ["run", 1, ["/runs", { command: "x" }]],
  ["gang", 2, ["/runs", { command: "x", instances: 2, gang: { perAgent: 1 } }]],
])(
  "a %s leaves an agent without WireGuard, and needs no retry",
  async (kind, size, [path, more]) => {
    const it = await openProject(["a", "b", "c"].map((name) => machine(name)));
    const { cluster } = it;
    cluster.onLaunch = () => {};
    const work = { retries: 0, networks: [{ name: "rimrock-private" }], ...more };
    const { status, text } = await cluster.request("POST", path, work);
    expect(status, text).toBeLessThan(300);
    if (kind === "job") await it.cli("job run dump");
    await cluster.advance(5_000);
    // In a gang, a member that has WireGuard may be the first to fail.
    const { hostname } = cluster.tasks().at(-1).agent;
    const why = apartText(REPORT, { ...REPORT, hostname, machine: "x", publicKey: undefined }, []);
    cluster.tasks()[0].end("TASK_FAILED", `Failed to launch container: ${why}`);
    await cluster.advance(10_000);
    expect(it.hosts()).toHaveLength(size);
    expect(it.hosts()).not.toContain(hostname);
  },
);
