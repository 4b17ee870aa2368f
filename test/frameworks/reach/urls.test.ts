import { expect, test } from "vitest";
import { app, openShell } from "../api/shell.ts";

const web = (id: string, hosts?: string[], more: object = {}) =>
  app(id, { cpus: 0.1, portDefinitions: [{ name: "http" }], rimrock: { hosts }, ...more });
const LOCAL = "rimrock_router:127.0.0.1:5080;rimrock_router_domain:localhost";

test("on a local cluster, the commands print the URL of a service that listens", async () => {
  const { run, deploy, services, start } = await openShell({ agents: [{ attributes: LOCAL }] });
  expect((await deploy(app("worker"))).out).not.toContain("URL");
  const url = "http://web.shop.localhost:5080";
  expect((await deploy(web("/shop/web"))).out).toContain(`\n    URL: ${url}\n`);
  expect((await start("apply -f -", { input: web("/shop/web") }).end()).out).toContain(url);
  expect((await run("show /shop/web")).out).toContain(url);
  expect((await start("describe service /shop/web").end()).out).toContain(url);
  expect((await run("list -o wide")).out).toContain(url);
  const { out } = await deploy(app("old", { cmd: "serve $PORT0" }), "--host a.example/x --json");
  const urls = ["http://old.localhost:5080", "http://a.example:5080/x"];
  expect(JSON.parse(out).plan.services[0].urls).toEqual(urls);
  expect((await services.get("old")).urls).toEqual(urls);
});

test.each([
  ["rimrock_router:0.0.0.0:80", "http://a.example"],
  ["rimrock_router:10.0.0.1:8080", "http://a.example:8080"],
  ["rimrock_router:127.0.0.1:8080", "https://a.example"],
  ["rack:1", "http://a.example"],
])("with the attribute %s, a host's URL is %s", async (attributes, url) => {
  const { services } = await openShell({ agents: [{ attributes }] });
  const { plan } = await services.deploy([web("a", ["a.example"]), web("private")], { plan: true });
  expect(plan.services.map(({ urls }) => urls)).toEqual([[url], undefined]);
  expect(plan.services.flatMap(({ warnings = [] }) => warnings)).toEqual(
    attributes === "rack:1" ? [expect.stringContaining("No agent has a router")] : [],
  );
});

test("a host that another service has is no URL, and both plans say so", async () => {
  const { cluster, deploy, services } = await openShell({
    secure: true,
    agents: [{ attributes: "rimrock_router:0.0.0.0:80" }],
  });
  await deploy([web("oldest"), web("site", ["a.example"])]);
  const lost = "Requests for a.example do not reach this service, because /site already uses it.";
  expect((await deploy(web("twin", ["a.example", "a.example/x"]))).out).toContain(lost);
  expect(await services.get("twin")).toMatchObject({
    urls: ["http://a.example/x"],
    warnings: [lost],
  });
  expect((await deploy(web("oldest", ["a.example"]), "--plan")).out).toContain(
    "a.example no longer reaches /site",
  );
  const moved = await deploy([web("site", []), web("twin", ["a.example"])], "--plan");
  expect(moved.out).not.toContain("warning");
  const token = await cluster.token({ kind: "framework", principal: "x", roles: ["x"] });
  const other = web("other", ["a.example/login"], { role: "x" });
  const { text } = await cluster.request("POST", "/services?plan=true", other, { token });
  expect(text).toContain("another service already uses it, and only services in the same team");
});

test("an older service cannot take a host from another role, also by a rollback", async () => {
  const { cluster, deploy, services } = await openShell();
  const old = (hosts: string[], more = {}) => web("old", hosts, { role: "x", ...more });
  await deploy(old(["shop.a.example"]));
  cluster.onLaunch = () => {};
  await deploy(old([], { cmd: "other" }));
  await deploy(web("site", ["shop.a.example"]));
  const running = JSON.parse((await cluster.request("GET", "/v2/deployments")).text);
  const stuck = running.find((it: { affectedApps: string[] }) => it.affectedApps[0] === "/old");
  const refusal = "shop.a.example, which a service in another team has";
  for (const taking of [
    old(["shop.a.example/login"]),
    old(["*.a.example"]),
    old([], { labels: { HAPROXY_0_VHOST: "shop.a.example" } }),
  ])
    expect((await deploy(taking, "--force")).err).toContain(refusal);
  expect((await cluster.request("DELETE", `/v2/deployments/${stuck.id}`)).text).toContain(refusal);
  expect((await services.get("site")).urls).toEqual(["http://shop.a.example"]);
  expect((await deploy([old(["shop.a.example"]), web("site", [])], "--force")).code).toBe(0);
});

const label = (HAPROXY_0_VHOST, more) => ({ labels: { HAPROXY_0_VHOST, ...more } });
test.each([
  ["a local URL", web("web"), web("new", ["web.localhost"]), "web.localhost"],
  ["a path of one", web("a/b"), web("old", ["b.a.localhost/login"]), "b.a.localhost"],
  ["one by a label", web("web"), web("new", [], label("web.localhost")), "web.localhost"],
  ["a listed local URL", web("site", ["new.localhost"]), web("new"), "new.localhost"],
  ["a DNS name", web("shop/db"), web("db-shop"), "db-shop.marathon.mesos"],
  [
    "a host below a wildcard",
    web("site", ["*.a.example"]),
    web("old", ["b.a.example"]),
    "b.a.example",
  ],
  [
    "a host in a label",
    web("site", [], label("a.example")),
    web("old", ["a.example"]),
    "a.example",
  ],
])("only its own role can share %s", async (_, owner, taker, name) => {
  const { deploy } = await openShell({ agents: [{ attributes: LOCAL }] });
  await deploy([web("old", [], { role: "x" }), owner]);
  const { err } = await deploy({ ...taker, role: "x" }, "--force");
  expect(err).toContain(name);
  expect(err).toContain("a service in another team");
  expect((await deploy({ ...taker, role: "*" }, "--force")).code).toBe(0);
});

test("proxies of different groups may each serve a host", async () => {
  const { deploy } = await openShell();
  const inGroup = (HAPROXY_GROUP) => label("a.example", { HAPROXY_GROUP });
  await deploy([web("old", [], { role: "x" }), web("site", [], inGroup("external"))]);
  for (const [group, code] of [
    ["external", 1],
    ["internal", 0],
  ])
    expect((await deploy(web("old", [], { role: "x", ...inGroup(group) }), "--force")).code).toBe(
      code,
    );
});

test("a service shows no name that leads to another one", async () => {
  const { deploy, services } = await openShell({ agents: [{ attributes: LOCAL }] });
  await deploy([web("a/b"), web("web"), web("next", ["web.localhost"])]);
  expect((await deploy(web("b.a"))).out).toContain("b-a.marathon.mesos leads to /a/b");
  for (const id of ["web", "b.a"]) expect((await services.get(id)).urls).toBeUndefined();
});

test("service endpoints takes -o", async () => {
  const { run, deploy } = await openShell();
  await deploy(web("web", ["a.example"]));
  expect((await run("endpoints -o name")).out).toMatch(/^10\.0\.0\.1:3\d{4}\n$/);
  expect((await run("endpoints -o {{.service}}@{{.ip}}")).out).toBe("/web@10.0.0.1\n");
  expect((await run("endpoints -o wide")).out).toMatch(/HOSTS\n.* a\.example\n/);
  expect((await run("endpoints -o json")).out).toBe((await run("endpoints --json")).out);
  expect((await run("endpoints -o name --json")).code).toBe(2);
});

test.each([
  [["postgres"], false],
  [["postgres", "http"], true],
  [["web"], true],
  [[6379], false],
  [[8080], true],
])("a service with the ports %j shows a local URL: %s", async (ports, isShown) => {
  const { deploy } = await openShell({ agents: [{ attributes: LOCAL }] });
  // The framework learns of the router from an offer.
  await deploy(app("worker"));
  const { out } = await deploy({ name: "s", command: "serve $PORT", ports }, "--plan");
  expect([out.includes("Create /s"), out.includes("URL")]).toEqual([true, isShown]);
});
