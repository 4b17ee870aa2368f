/** Segments of the private network, as the control plane sees them. */
import { expect, test } from "vitest";
import { networkOf } from "../../../agent/compose/network.ts";
import { endpointSource } from "../../../worker/frameworks/services/api/endpoint-source.ts";
import { placesIn } from "../../../worker/frameworks/services/api/endpoints-of.ts";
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

const withoutWireGuard = () =>
  openProject([
    machine("a", 8, { ip: "10.0.0.1" }),
    machine("b", 4, { ip: "10.0.0.2", attributes: "rimrock_router:127.0.0.1:8080" }),
    machine("c", 8, { ip: "10.0.0.3" }),
  ]);
const routed = { rimrock: { hosts: ["a.test"] } };

test("the plan warns if a service may run where a router cannot reach it", async () => {
  const { apply, deploy } = await withoutWireGuard();
  // The framework learns of agents from their offers.
  await apply({ id: "first", cmd: "first", cpus: 0.1, mem: 32 });
  const planOf = async (more: object) => {
    const apps = [service("web", {}, { ...routed, ...more })];
    const { out, err } = await deploy({ id: "/shop", apps }, "--plan");
    return (out + err).replace(/\s+/g, " ");
  };
  expect(await planOf({})).toMatch(/on b cannot reach a, c .*Install WireGuard.*ports: \["80"\]/);
  expect(await planOf({ constraints: [["hostname", "IS", "b"]] })).not.toContain("WireGuard");
  expect(await planOf({ ports: [{ port: 80, hostPort: 0 }] })).not.toContain("WireGuard");
  await apply(service("web", {}, { constraints: [["hostname", "IS", "c"]] }));
  expect(await planOf({})).toContain("The router on b cannot reach c without");
});

test("without WireGuard, a project prefers the router's machine, if it fits", async () => {
  for (const [cpus, host] of [
    [1, /^b$/],
    [6, /^[ac]$/],
  ] as const) {
    const { apply, hosts } = await withoutWireGuard();
    await apply(
      service("db", {}, { cpus }),
      service("web", {}, { ...routed, dependencies: ["db"] }),
    );
    expect(hosts().join()).toMatch(host);
  }
});

test("two teams cannot publish one port on different addresses", async () => {
  const { apply, deploy } = await openProject();
  await apply(service("db", {}, publishing("127.0.0.1")));
  const apps = [service("db", {}, { ...publishing("::1"), role: "other" })];
  expect((await deploy({ id: "/blog", apps }, "--plan")).err).toContain(
    "a service in another team",
  );
});

test("nobody can publish a port that Rimrock needs", async () => {
  const { deploy } = await openProject();
  const errorOf = async (port: number, protocol: string) => {
    const rimrock = { publish: [{ port, protocol, containerPort: 80 }] };
    const apps = [service("web", {}, { ports: [{ port: 80, protocol }], rimrock })];
    return (await deploy({ id: "/shop", apps }, "--plan")).err;
  };
  expect(await errorOf(51_837, "udp")).toContain("51837/udp, because the private network needs");
  expect(await errorOf(51_837, "tcp")).toContain("51837/tcp, because the private network needs");
  expect(await errorOf(20_246, "tcp")).toContain("20246/tcp, because Cloudflare Tunnel needs");
  expect(await errorOf(51_838, "udp")).not.toContain("cannot publish");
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

const listening = (port: number, publish: object, more = {}) =>
  service(
    "web",
    {},
    { ports: [{ port }], rimrock: { publish: [{ containerPort: port, ...publish }], ...more } },
  );

test("an update matches a port without a host port by what leads to it, not by its place", async () => {
  const { apply, state } = await openProject();
  const specOf = async (app: object) => {
    await apply(app);
    return state().services.get("/shop/web").spec;
  };
  const local = await specOf(listening(9000, { port: 9000, hostIp: "127.0.0.1" }));
  const open = await specOf(listening(80, { port: 8080 }));
  expect(placesIn(local, open)).toEqual([-1]);
  expect(placesIn(open, await specOf(listening(81, { port: 8080 })))).toEqual([0]);
});

test("other machines reach a loopback port only while a hostname leads to it", async () => {
  const { apply, state } = await openProject();
  const entryOf = async (hostIp: string, more = {}) => {
    await apply(listening(80, { port: 8080, hostIp }, more));
    return endpointSource.service(state(), "/shop/web")?.private;
  };
  const open = { local: [], shared: [{ port: 80, protocol: "tcp" }] };
  expect(await entryOf("127.0.0.1")).toMatchObject({ local: [0], shared: [] });
  expect(await entryOf("127.0.0.1", routed.rimrock)).toMatchObject(open);
  expect(await entryOf("0::1")).toMatchObject({ local: [0], shared: [] });
  expect(await entryOf("10.0.0.1")).toMatchObject(open);
});

test("a Compose service's hostnames prefer a public port, and its names serve older tasks", () => {
  const ports = [
    { target: 9000, published: "9000", host_ip: "127.0.0.1" },
    { target: 80, published: "8080" },
  ];
  const db = { ports, container_name: "main", networks: { default: { aliases: ["sql"] } } };
  const project = { name: "shop", networks: {}, services: { db, web: { links: ["db:pg"] } } };
  expect(networkOf({ project, name: "db", service: db }, { isRouted: true })).toMatchObject({
    ports: [{ port: 80 }, { port: 9000 }],
    rimrock: { aliases: ["main", "sql", "pg"] },
  });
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
  [{}, publishing("::ffff:127.0.0.1"), "must be one IP address"],
  [{}, publishing("0:0:0:0:0:FFFF:7f00:1"), "must be one IP address"],
  [{ segments: [..."abcde"].map((it) => ({ name: it.repeat(250) })) }, {}, "1024 characters"],
  [{}, publishing("localhost"), "must be one IP address"],
])("%j with %j is rejected", async (network, more, message) => {
  const { deploy } = await openProject();
  const { code, err } = await deploy({ id: "/shop", apps: [service("web", network, more)] }, "-y");
  expect([code, err]).toEqual([1, expect.stringContaining(message)]);
});
