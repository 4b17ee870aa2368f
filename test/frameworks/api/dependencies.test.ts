/** A service's dependencies are enforced, or the plan says that they are not. */
import { expect, test } from "vitest";
import { brokenInvariant } from "../../../worker/frameworks/services/core/invariants.ts";
import type { State } from "../../../worker/frameworks/services/core/state.ts";
import { app, openShell } from "./shell.ts";

const healthChecks = [{ protocol: "COMMAND", command: { value: "up" } }];
const db = (cmd = "db") => app("/data/db", { cmd, healthChecks, rimrock: { deadlineSeconds: 20 } });
const web = (fields: object = {}) =>
  app("/shop/web", { cmd: "web", dependencies: ["/data/db"], ...fields });

async function failed(...others: object[]) {
  const shell = await openShell({
    agents: [{ resources: "cpus:8;mem:4096;disk:9000;ports:[31000-31099]" }],
    observeFramework: (name) => (state) => () => {
      if (name === "services") expect(brokenInvariant(state as State)).toBeUndefined();
    },
  });
  const { cluster } = shell;
  cluster.onLaunch = (task) => task.run();
  await cluster.request("POST", "/services", [db(), ...others]);
  await cluster.advance(60_000);
  const running = async () => {
    await cluster.advance(10_000);
    return cluster.tasks().map(({ info }) => info.command?.value);
  };
  return { ...shell, running };
}

test.each([
  ["a service", web()],
  ["a pool", web({ rimrock: { pool: { min: 1, max: 2 } } })],
  ["a set", web({ rimrock: { set: {} } })],
  ["a service on every agent", web({ rimrock: { everyAgent: true } })],
  ["a service that names a group", web({ dependencies: ["/data"] })],
  ["a group", { id: "/shop", dependencies: ["/data"], apps: [web({ dependencies: [] })] }],
])("%s waits for a dependency that has missed its deadline", async (_, dependent) => {
  const it = await failed(dependent, app("/last", { cmd: "last", dependencies: ["/shop/web"] }));
  it.cluster.restartFramework();
  expect(await it.running()).toEqual(["db"]);
  expect(await it.services.get("/shop/web")).toMatchObject({
    state: "waiting",
    why: expect.stringContaining("its dependency /data/db"),
  });
  it.cluster.tasks()[0].setHealthy(true);
  expect(await it.running()).toEqual(["db", "web", "last"]);
});

test("the wait outlasts a correction and a stop of the dependency, but not its deletion", async () => {
  const it = await failed(web());
  await it.cluster.request("POST", "/services", db("db2"));
  expect(await it.running()).toEqual(["db2"]);
  await it.run("stop /data/db --force");
  expect(await it.running()).toEqual([]);
  await it.run("delete /data/db -y");
  expect(await it.running()).toEqual(["web"]);
});

test("a service that is created apart from its failed dependency starts, with a warning", async () => {
  const it = await failed();
  const { out, err } = await it.deploy(web({ dependencies: ["/data"] }));
  expect(out + err).toContain("/data/db has not finished deploying");
  expect(await it.running()).toEqual(["db", "web"]);
});

test("both APIs warn of dependencies that are not services", async () => {
  const { deploy, cluster } = await openShell();
  const apps = [app("pg"), app("web", { dependencies: ["pg", "pgg"] })];
  const group = { id: "/shop", dependencies: ["/migrate"], apps };
  const { out, err } = await deploy(group, "--plan");
  const { headers } = await cluster.request("POST", "/marathon/v2/groups", group);
  for (const text of [out + err, headers.get("Warning")])
    expect(text).toContain("no such service or project exists: /shop/pgg, /migrate.");
});

test.each([
  ["alone", web({ instances: 2 }), 0],
  ["with its dependency", [db(), web({ instances: 2 })], 0],
  ["beyond its own deadline", web({ instances: 2 }), 3_600_000],
])("a waiting service that is deployed again %s keeps waiting", async (_, file, ms) => {
  const it = await failed(web());
  await it.cluster.request("POST", "/services", file);
  await it.cluster.advance(ms);
  expect(await it.running()).toEqual(["db"]);
  it.cluster.tasks()[0].setHealthy(true);
  expect(await it.running()).toEqual(["db", "web", "web"]);
  expect((await it.services.get("/shop/web")).state).toBe("running");
});
