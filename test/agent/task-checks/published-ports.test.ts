/** Servers on loopback stand in for a container's port and the host port that leads to it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { expect, onTestFinished, test, vi } from "vitest";
import type { RunRow } from "../../../agent/core/rows.ts";
import type { AgentState } from "../../../agent/core/state.ts";
import { probeRun } from "../../../agent/repair.ts";
import * as network from "../../../agent/task-checks/network.ts";

const IP = "127.0.0.1";
const NEVER_ACCEPTS = `const server = require("net").createServer().listen(0, "${IP}", () => {
  require("fs").writeSync(1, String(server.address().port));
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
})`;

/** A port with one connection that waits to be accepted. */
async function busyPort(): Promise<number> {
  const server = spawn(process.execPath, ["-e", NEVER_ACCEPTS]);
  onTestFinished(() => void server.kill("SIGKILL"));
  const port = Number(await once(server.stdout, "data"));
  const client = connect(port, IP).on("error", () => {});
  await once(client, "connect");
  return port;
}

/** Replaces the connections: those to a port in `failures` fail in that way. */
function connections(failures: Record<number, string> = {}) {
  const spy = vi.spyOn(network, "checkTcp").mockImplementation(async ({ port }) => {
    const why = failures[port];
    if (why === undefined) return { kind: "CONNECTION", succeeded: true };
    return { kind: "NONE", why: `${why} at ${IP}:${port}` };
  });
  onTestFinished(() => spy.mockRestore());
  return spy;
}

/** Each call of the result is one round, and returns why the task is unreachable. */
function rounds(host_port: number, container_port: number, health_check?: object) {
  const docker = { image: "a", port_mappings: [{ host_port, container_port }] };
  const ids = { name: "a", task_id: { value: "a" }, agent_id: { value: "a" } };
  const info = JSON.stringify({ ...ids, health_check, container: { type: "DOCKER", docker } });
  const state = { facts: { ip: IP }, launchedTasks: new Map() } as unknown as AgentState;
  let last: Awaited<ReturnType<typeof probeRun>> | undefined;
  return async (firewall = "", more: Partial<RunRow> = {}) => {
    const run = { info, pid: process.pid, ipAddresses: [IP], ...more } as RunRow;
    last = await probeRun(state, run, { rules: [], firewall, last });
    return last.why;
  };
}

test.each([
  ["tcp", 1],
  ["http", 3],
])("three rounds connect to the port of a %s health check %i times", async (type, count) => {
  const spy = connections();
  const round = rounds(1, 2, { [type]: { port: 2 } });
  for (let left = 3; left > 0; left--) await round();
  expect(spy).toHaveBeenCalledTimes(count);
});

test("a task that restarts in the same container is probed again", async () => {
  const round = rounds(1, 2);
  connections();
  await round();
  connections({ 1: network.REFUSED });
  expect(await round("", { pid: process.ppid })).toMatch(/refused/);
});

test("a machine that has never been allowed to connect to a container does not judge it", async () => {
  const blocked = { 1: "timed out", 2: "timed out" };
  const round = rounds(1, 2);
  connections(blocked);
  expect(await round()).toBeUndefined();
  connections();
  await round();
  connections(blocked);
  const unreachable = await round("changed");
  expect(unreachable).toMatch(/timed out/);
  expect(await round("changed")).toBe(unreachable);
  const afterAgentRestart = rounds(1, 2);
  expect(await afterAgentRestart("changed", { unreachable })).toBe(unreachable);
});

test("an unused port does not count, even if the firewall drops its packets", async () => {
  connections({ 1: "timed out", 2: network.REFUSED });
  expect(await rounds(1, 2)()).toBeUndefined();
});

test("an overloaded server is left to its health checks", async () => {
  const port = await busyPort();
  const round = rounds(1, port, { http: { port } });
  connections();
  await round();
  connections({ 1: "timed out", [port]: "timed out" });
  expect(await round()).toBeUndefined();
});

test("connections that wait at Docker's own socket count only if the probe joins them", async () => {
  const round = rounds(await busyPort(), 2);
  expect(await round()).toMatch(/nothing accepts connections/);
  connections();
  expect(await round()).toBeUndefined();
});
