import { expect, test } from "vitest";
import { addAgent } from "../../access/secret-lab.ts";
import { app, openShell } from "../api/shell.ts";

const checked = {
  portDefinitions: [{ name: "api" }],
  healthChecks: [{ protocol: "HTTP" }],
  readinessChecks: [{ portName: "api" }],
};

test("a watcher sees an instance only while it is healthy, ready and not draining", async () => {
  const { cluster, services, deploy } = await openShell();
  const watch = services.watchEndpoints({ id: ["shop"] });
  const next = async () =>
    (await cluster.until(watch.next())).value?.map(({ instances }) => instances.length);
  expect(await next()).toEqual([]);
  await deploy(app("other"));
  cluster.onLaunch = (task) => task.run();
  await deploy(app("/shop/web", { ...checked, rimrock: { drainSeconds: 60 } }));
  const task = cluster.tasks().at(-1);
  task?.setHealthy(true);
  await cluster.settle();
  expect(await next()).toEqual([0]);
  task?.setReady(true);
  expect(await next()).toEqual([1]);
  task?.setHealthy(false);
  expect(await next()).toEqual([0]);
  task?.setHealthy(true);
  expect(await next()).toEqual([1]);
  await services.scale("/shop/web", 0);
  expect(await next()).toEqual([0]);
  expect(task?.state).toBe("TASK_RUNNING");
  await services.delete("/shop/web", { force: true });
  expect(await next()).toEqual([]);
  await watch.return();
});

test("a watcher loses the instances of an unreachable agent, until that is back", async () => {
  const { cluster, services, deploy } = await openShell();
  await deploy(app("web", { ...checked, unreachableStrategy: "disabled" }));
  const watch = services.watchEndpoints();
  const next = async () => (await cluster.until(watch.next())).value?.[0]?.instances.length;
  expect(await next()).toBe(1);
  cluster.agents[0]?.disconnect();
  await cluster.advance(150_000);
  expect(await next()).toBe(0);
  cluster.agents[0]?.reconnect();
  expect(await next()).toBe(1);
  await watch.return();
});

test("an old instance's ports are matched by name while an update adds one", async () => {
  const { cluster, services, deploy } = await openShell();
  await deploy(app("web", checked));
  const addresses = async () => (await services.endpoints())[0]?.instances[0]?.addresses ?? [];
  const [api] = await addresses();
  cluster.onLaunch = () => {};
  await deploy(app("web", { ...checked, portDefinitions: [{ name: "admin" }, { name: "api" }] }));
  expect(await addresses()).toEqual([null, api]);
});

test("a set's member has its address before it is healthy", async () => {
  const { cluster, services, deploy } = await openShell();
  cluster.onLaunch = (task) => task.run();
  await deploy(app("db", { ...checked, rimrock: { set: {} } }));
  expect(await services.endpoints()).toMatchObject([
    { instances: [], members: [{ member: 0, ip: "10.0.0.1" }] },
  ]);
});

test("an agent reads endpoints and nothing else, and a name stays with its first service", async () => {
  const { cluster, deploy } = await openShell({ secure: true });
  await deploy(app("/shop/web", { labels: { NOTE: "private", HAPROXY_GROUP: "a" } }));
  await deploy(app("/web-shop"));
  const { as: agent } = await addAgent(cluster.site);
  const get = (path: string, token = agent) => cluster.request("GET", path, undefined, { token });
  const { json, text } = await get("/services/endpoints?name=web-shop");
  expect(json.services).toMatchObject([{ id: "/shop/web", labels: { HAPROXY_GROUP: "a" } }]);
  expect(text).not.toContain("private");
  for (const path of ["/services", "/services/definition?id=web-shop", "/v2/apps"])
    expect((await get(path)).status).toBe(403);
  expect((await get("/services/endpoints", "")).status).toBe(401);
  expect((await get("/services/endpoints?cursor=x")).status).toBe(400);
  const stranger = await cluster.token({ kind: "framework", principal: "x", roles: ["x"] });
  expect((await get("/services/endpoints", stranger)).json).toEqual({ services: [] });
});

test("the SDK joins the pages", async () => {
  const { cluster, services, deploy } = await openShell({ agents: 0 });
  await deploy([app("a", { instances: 1_000 }), app("b")], "--anyway");
  expect((await cluster.request("GET", "/services/endpoints")).json.services).toHaveLength(1);
  expect(await services.endpoints()).toMatchObject([{ id: "/a" }, { id: "/b" }]);
});

test("the commands print addresses and configurations, and refuse what they cannot do", async () => {
  const { run, deploy } = await openShell();
  await deploy(app("web", checked));
  expect((await run("endpoints web")).out).toMatch(
    /\/web +api\/tcp +1\d{4} +10.0.0.1:3\d{4} +agent-1/,
  );
  expect((await run("proxy --haproxy")).out).toMatch(/mode http\n {2}server \S+ 10.0.0.1:3/);
  expect(await run("endpoints we")).toMatchObject({
    code: 1,
    err: expect.stringContaining("no service 'we'"),
  });
  for (const flags of [
    "web",
    "--nginx --caddy",
    "--nginx --watch",
    "--nginx --bind x",
    "--nginx --ports 9-1",
  ])
    expect((await run(`proxy ${flags}`)).code).toBe(2);
});
