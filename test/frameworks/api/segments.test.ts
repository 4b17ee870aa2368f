/** Segments of the private network, as the control plane sees them. */
import { expect, test } from "vitest";
import { machine, openProject } from "./project.ts";

const service = (id: string, network = {}, more = {}) => ({
  ...{ id, cmd: id, cpus: 0.1, mem: 32, ports: [{ port: 80 }] },
  networks: [{ name: "rimrock-private", segments: [{ name: "a", aliases: ["www"] }], ...network }],
  ...more,
});
const publishing = (hostIp?: string) => ({
  rimrock: { publish: [{ port: 80, containerPort: 80, hostIp }] },
});

test("a service in segments takes no host port, and restarts when they change", async () => {
  const { apply, task, launched } = await openProject();
  const more = { rimrock: { hosts: ["a.test"], ...publishing().rimrock } };
  await apply(service("web", {}, more));
  expect(task("web").info.resources.map(({ name }) => name)).not.toContain("ports");
  await apply(service("web", {}, more));
  expect(launched).toEqual(["web"]);
  await apply(service("web", { segments: [{ name: "b" }] }, more));
  expect(launched).toEqual(["web", "web"]);
});

test("a service without ports gets none, and keeps running when it is applied again", async () => {
  const { apply, get, launched } = await openProject();
  await apply(service("web", {}, { ports: [], container: { type: "MESOS" } }));
  expect((await get("web")).definition.container.portMappings).toEqual([]);
  await apply(service("web", {}, { ports: [], container: { type: "MESOS" } }));
  expect(launched).toEqual(["web"]);
});

test("an agent that would not separate segments gets no such task", async () => {
  const { deploy } = await openProject([machine("old", 8, { lacks: ["projects"] })]);
  const { out, err } = await deploy({ id: "/shop", apps: [service("web")] }, "--plan");
  expect(out + err).toContain("to separate networks");
});

test("a router that cannot reach the service gets a warning", async () => {
  const { apply, cli } = await openProject([
    machine("a", 8, { ip: "10.0.0.1", attributes: "rimrock_router:127.0.0.1:8080" }),
    machine("b", 8, { ip: "10.0.0.2" }),
  ]);
  const constraints = [["hostname", "IS", "b"]];
  await apply(service("web", {}, { constraints, rimrock: { hosts: ["a.test"] } }));
  const { out, err } = await cli("service show /shop/web");
  expect(out + err).toContain("The router on a cannot reach b without WireGuard");
});

test("a port can be published once for each address", async () => {
  const { deploy } = await openProject();
  const errorOf = async (...ips: (string | undefined)[]) => {
    const apps = ips.map((ip, at) => service(`web${at}`, {}, publishing(ip)));
    return (await deploy({ id: "/shop", apps }, "--plan")).err;
  };
  expect(await errorOf("127.0.0.1", "::1", "10.0.0.1")).not.toContain("cannot publish");
  expect(await errorOf("127.0.0.1", "127.0.0.1")).toContain("cannot publish port 127.0.0.1:80/tcp");
  expect(await errorOf("::1", undefined)).toContain("cannot publish port 80/tcp");
});

test.each([
  [{ name: "lan" }, {}, "segments only on rimrock-private"],
  [{ segments: undefined, internal: true }, {}, "needs 'segments' for 'internal'"],
  [{ segments: [{ name: "a b" }] }, {}, "must be a name of letters"],
  [{ segments: [{ name: "a", aliases: ["*.a"] }] }, {}, "must be a name of letters"],
  [{ links: { "a b": "db" } }, {}, "is not a hostname"],
  [{ internal: true }, publishing(), "is internal"],
  [{ segments: undefined }, publishing("127.0.0.1"), "hostIp: needs 'segments'"],
  [{}, publishing("0.0.0.0"), "must be one IP address"],
  [{}, publishing("localhost"), "must be one IP address"],
])("%j with %j is rejected", async (network, more, message) => {
  const { deploy } = await openProject();
  const { code, err } = await deploy({ id: "/shop", apps: [service("web", network, more)] }, "-y");
  expect([code, err]).toEqual([1, expect.stringContaining(message)]);
});
