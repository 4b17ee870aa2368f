import { expect, test } from "vitest";
import { HostTable } from "../../../worker/protocol/services/hosts.ts";
import { app, openShell } from "../api/shell.ts";

const named = (...names: string[]) => ({ portDefinitions: names.map((name) => ({ name })) });
const web = (hosts: unknown, fields: object = named("http")) =>
  app("web", { ...fields, rimrock: { hosts } });

test("hosts and labels become routes, each to its port", async () => {
  const { services, deploy } = await openShell();
  const hosts = ["Shop.Example.", "shop.example/API/", { host: "*.shop.example", port: "admin" }];
  const labels = {
    HAPROXY_0_VHOST: "Old.example, not valid, shop.example",
    HAPROXY_0_PATH: "/ /a /b;",
    HAPROXY_1_VHOST: "off.example",
    HAPROXY_1_ENABLED: "false",
    HAPROXY_2_VHOST: "tcp.example",
    HAPROXY_2_MODE: "tcp",
  };
  const endpoints = [{ name: "dns", protocol: ["udp"] }, { name: "api" }];
  const container = { name: "c", resources: { cpus: 1, mem: 32 }, endpoints };
  const pod = {
    id: "pod",
    containers: [{ ...container, exec: { command: { shell: "serve" } } }],
    rimrock: { hosts: ["pod.example"] },
  };
  await deploy([web(hosts, { ...named("admin", "http", "db"), labels }), pod]);
  const routes = (await services.endpoints()).map((it) => it.routes?.map(Object.values).join(" "));
  expect(routes.toSorted()).toEqual([
    "pod.example,/,1",
    "shop.example,/,1 shop.example,/API/,1 *.shop.example,/,0 old.example,/,0 old.example,/a,0,true shop.example,/a,0,true",
  ]);
});

test("a mistake in hosts is refused with advice", async () => {
  const { cluster, deploy, services } = await openShell();
  const own = new URL(cluster.url).hostname;
  for (const [hosts, advice] of [
    [["https://a.example/"], "not a URL"],
    [["a.example:8080"], "must not include a port"],
    [["192.0.2.1"], "not an IP address"],
    [["[::1]"], "not an IP address"],
    [["bücher.example"], "Punycode"],
    [["a*.example.com"], "whole first label"],
    [["*.com"], "whole first label"],
    ...["", "a..b", "a-.b", "a_b", "a\nb", `${"a".repeat(64)}.b`].map((it) => [[it], "labels of"]),
    [["a.example/a?b"], "its path must start with /"],
    [[{ host: "a.example", path: "api" }], "must start with /"],
    [[{ host: "a.example", port: "htp" }], 'no TCP port "htp"; use one of: http'],
    [["a.example", { host: "A.example" }], "repeats a.example"],
    [[`${own.toUpperCase()}./app`], "the cluster's own hostname"],
    ["a.example", "must be a list"],
    [[null], "must be an object"],
    [Array.from({ length: 101 }, (_, n) => `a${n}.example`), "more than 100"],
  ])
    expect((await deploy(web(hosts))).err).toContain(advice);
  expect((await deploy(web(["a.example"], named()))).err).toContain("needs a TCP port");
  expect((await deploy(app("web", { hosts: [] }))).err).toContain("did you mean 'rimrock.hosts'?");
  expect((await cluster.request("POST", "/v2/apps", web([own]))).status).toBe(422);
  expect(await services.endpoints()).toEqual([]);
});

test("--host adds to one service's hosts, and restarts nothing", async () => {
  const { cluster, services, deploy } = await openShell();
  await deploy(web(["a.example"]));
  const { out } = await deploy(web(["a.example"]), "--host a.example --host b.example/x");
  expect(out).toContain("in place (no restarts)");
  expect(cluster.tasks()).toHaveLength(1);
  expect((await services.definition("web")).rimrock.hosts).toEqual(["a.example", "b.example/x"]);
  expect((await deploy([app("a"), app("b")], "--host a.example")).code).toBe(2);
  expect((await deploy({ id: "group", apps: [] }, "--host a.example")).code).toBe(2);
});

const fixed = (...ports: number[]) => ({
  portDefinitions: ports.map((port) => ({ port })),
  requirePorts: true,
});

test.each([
  [
    "renamed and moved",
    web(["a.example"], named("web")),
    web(["a.example"], named("x", "http")),
    [-1, 0],
  ],
  ["swapped", web([], fixed(31_001, 31_002)), web([], fixed(31_002, 31_001)), [1, 0]],
  [
    "renumbered",
    web([{ host: "a.example", port: 31_002 }], fixed(31_001, 31_002)),
    web([{ host: "a.example", port: 31_003 }], fixed(31_003, 31_001)),
    [1, 0],
  ],
])("an old instance is reached on its own port while ports are %s", async (_, from, to, places) => {
  const { cluster, services, deploy } = await openShell();
  await deploy(from);
  const addresses = async () => (await services.endpoints())[0]?.instances[0]?.addresses ?? [];
  const before = await addresses();
  cluster.onLaunch = () => {};
  expect((await deploy(to)).code).toBe(0);
  expect(await addresses()).toEqual(places.map((at) => before[at] ?? null));
});

test("the older service wins, roles share no host, and the most specific route matches", () => {
  const service = (id: string, role: string, host: string, path = "/") => ({
    id,
    role,
    routes: [{ host, path, port: 0 }],
  });
  const table = HostTable.of([
    service("early", "b", "early.example.com", "/only"),
    service("site", "a", "www.example.com"),
    service("twin", "a", "www.example.com"),
    service("api", "a", "www.example.com", "/api"),
    service("slash", "a", "www.example.com", "/api/"),
    service("login", "b", "www.example.com", "/login"),
    service("any", "a", "*.example.com"),
    service("late", "b", "late.example.com"),
  ]);
  const owners = {
    "www.example.com/": "site",
    "www.example.com/api": "api",
    "www.example.com/api/1": "slash",
    "www.example.com/login": "site",
    "late.example.com/": "any",
    "early.example.com/only": "early",
    "early.example.com/": undefined,
    "a.b.example.com/": undefined,
    "example.com/": undefined,
  };
  for (const [url, owner] of Object.entries(owners)) {
    const { hostname, pathname } = new URL(`http://${url}`);
    expect(table.find(hostname, pathname)?.service.id, url).toBe(owner);
  }
});
