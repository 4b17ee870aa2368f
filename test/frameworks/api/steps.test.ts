/** Steps run once, before the services that await them. */
import { describe, expect, test } from "vitest";
import { sample } from "../../support/repetitions.ts";
import { machine, openProject } from "./project.ts";
import { app, WITH_VOLUME } from "./shell.ts";

const db = app("db", { cmd: "db" });
const migrate = (rimrock) =>
  app("migrate", { cmd: "migrate", dependencies: ["db"], rimrock: { step: true, ...rimrock } });
const withStep = (cmd, rimrock) => [
  db,
  migrate(rimrock),
  app("web", { cmd, dependencies: ["migrate"] }),
];
const withBefore = (cmd, rimrock) => [
  db,
  app("web", { cmd, dependencies: ["db"], rimrock: { before: "migrate", ...rimrock } }),
];
const runs = (it) => it.launched.filter((cmd) => cmd === "migrate").length;

async function deployed(file) {
  const it = await openProject();
  await it.apply(...file("v1"));
  expect(it.launched).toEqual(["db", "migrate"]);
  expect(it.task("migrate").info.rimrock_terms.restart.mode).toBe("never");
  await it.end("migrate");
  expect(it.running()).toEqual(["db", "v1"]);
  return it;
}

describe.each([
  ["migrate", withStep],
  ["web.before", withBefore],
])("the step %s", (name, file) => {
  test("runs for a new version, but not for the same file, scaling, restarts or rollbacks", async () => {
    const it = await deployed(file);
    expect(await it.get(name)).toMatchObject({
      state: "completed",
      step_task_id: expect.any(String),
    });
    expect(await it.cli(`why /shop/${name}`)).toMatchObject({
      code: 0,
      out: expect.stringContaining("completed"),
    });
    expect((await it.cli("status")).out).not.toContain(name);
    expect(await it.apply(...file("v1"))).toMatch(/^(= No changes.*\n)+$/);
    expect(await it.apply(...file("v2"))).toContain(`Run the step /shop/${name} once`);
    expect(it.running()).toEqual(["db", "migrate", "v1"]);
    await it.end("migrate");
    expect(it.running()).toEqual(["db", "v2"]);
    for (const line of ["scale % 2", "restart %", "stop %", "start %", "rollback %"])
      expect((await it.run(line.replace("%", "/shop/web"))).code).toBe(0);
    await it.cluster.advance(10_000);
    expect([runs(it), it.running()]).toEqual([2, ["db", "v1", "v1"]]);
    await it.run(`restart /shop/${name}`);
    expect(runs(it)).toBe(3);
  });

  test.each(sample(1, [true, false]))(
    "that fails leaves the old version serving (rollBack: %s)",
    async (rollBack) => {
      const it = await deployed(file);
      const old = it.task("v1");
      await it.apply(...file("v2", { rollBack }));
      const waiting = it.start("service wait /shop/web");
      await waiting.says("ready");
      await it.end("migrate", "TASK_FAILED");
      await it.cluster.advance(100_000);
      expect(await waiting.end()).toMatchObject({
        code: 1,
        err: expect.stringContaining("The step failed on"),
      });
      expect([old.isLive, it.running(), runs(it)]).toEqual([true, ["db", "v1"], 2]);
      expect((await it.get(name)).state).toBe("failed");
      await it.apply(...file("v2", { rollBack }));
      expect(it.running()).toEqual(["db", "migrate", "v1"]);
      await it.end("migrate");
      expect(it.running()).toEqual(["db", "v2"]);
    },
    20_000,
  );

  test("that fails in the first deployment holds its service back until the next", async () => {
    const it = await openProject();
    await it.apply(...file("v1"));
    await it.end("migrate", "TASK_FAILED");
    expect([(await it.get(name)).state, it.running()]).toEqual(["failed", ["db"]]);
    await it.run("scale /shop/web 1");
    expect(runs(it)).toBe(1);
    await it.apply(...file("v1"));
    await it.end("migrate");
    expect(it.running()).toEqual(["db", "v1"]);
  });

  test("is not overtaken by a forced change, and stops with a cancellation", async () => {
    const it = await deployed(file);
    await it.apply(...file("v2"));
    await it.run("scale /shop/web 2 --force");
    expect(it.running()).toEqual(["db", "migrate", "v1"]);
    await it.end("migrate");
    expect(it.running()).toEqual(["db", "v2", "v2"]);
    await it.apply(...file("v3"));
    await it.run("cancel /shop/web");
    expect([runs(it), it.running()]).toEqual([3, ["db", "v2", "v2"]]);
  });
});

test("a step whose machine is lost fails the deployment, and is not repeated", async () => {
  const it = await openProject();
  await it.apply(...withStep("v1"));
  const { agent } = it.task("migrate");
  agent.disconnect();
  await it.cluster.advance(200_000);
  expect(await it.get("migrate")).toMatchObject({
    why: expect.stringContaining("lost its agent"),
    last_deployment: { state: "failed" },
  });
  agent.reconnect();
  await it.cluster.advance(60_000);
  expect([runs(it), it.running()]).toEqual([1, ["db"]]);
});

test("a step is stopped at its deadline", async () => {
  const it = await deployed(withStep);
  await it.apply(...withStep("v2", { deadlineSeconds: 30 }));
  await it.cluster.advance(60_000);
  expect(it.running()).toEqual(["db", "v1"]);
});

test("a new service does not start on the rollback of its failed step", async () => {
  const it = await deployed(withStep);
  const apps = [...withStep("v1"), app("new", { cmd: "new", dependencies: ["migrate"] })];
  await it.apply(...apps);
  await it.end("migrate", "TASK_FAILED");
  expect(it.running()).toEqual(["db", "v1"]);
  await it.apply(...apps);
  await it.end("migrate");
  expect(it.running()).toEqual(["db", "new", "v1"]);
});

test("a new service does not start on the rollback of a step that found no room", async () => {
  const it = await deployed(withStep);
  const constraints = [["hostname", "IS", it.task("db").agent.hostname]];
  const step = { ...migrate({ deadlineSeconds: 30 }), cpus: 8, constraints };
  const fresh = app("new", { cmd: "new", dependencies: ["migrate"] });
  await it.apply(db, step, withStep("v1")[2], fresh);
  await it.cluster.advance(60_000);
  expect([runs(it), it.running()]).toEqual([1, ["db", "v1"]]);
  await it.apply(...withStep("v1"), fresh);
  await it.end("migrate");
  expect(it.running()).toEqual(["db", "new", "v1"]);
});

test("a step that is rolled back stays completed beside a new service that ignores it", async () => {
  const it = await deployed(withStep);
  const constraints = [["hostname", "IS", it.task("db").agent.hostname]];
  const step = { ...migrate({ deadlineSeconds: 30 }), cpus: 8, constraints };
  await it.apply(db, step, withStep("v2")[2], app("new", { cmd: "new" }));
  await it.cluster.advance(60_000);
  expect((await it.get("migrate")).state).toBe("completed");
});

test("the step of `before` goes with the field, or with its service", async () => {
  for (const remove of [
    (it) => it.deploy(app("/shop/web")),
    (it) => it.run("delete /shop/web -y"),
  ]) {
    const it = await deployed(withBefore);
    await remove(it);
    await expect(it.get("web.before")).rejects.toThrow(/web.before/);
  }
});

test.each([
  [[{ ...migrate(), instances: 2 }], "must be 1 for a step"],
  [[{ ...migrate(), ...WITH_VOLUME }], "write {shared"],
  [[migrate({ offline: "always" })], "must be 'never'"],
  [[migrate({ everyAgent: true })], "cannot be used in a step"],
  [[...withBefore("v1"), app("web.before")], "that ID is in use"],
])("a definition that could not run once is rejected (%#)", async (apps, message) => {
  const it = await openProject();
  expect((await it.deploy({ id: "/shop", apps })).err).toContain(message);
});

test("a failure that was rolled back does not hold up a later step", async () => {
  const file = (cmd, first = "first") => [
    app("db", { cmd: first, rimrock: { step: true } }),
    ...withStep(cmd).slice(1),
  ];
  const it = await openProject();
  await it.apply(...file("v1"));
  for (const cmd of ["first", "migrate"]) await it.end(cmd);
  await it.apply(...file("v1", "broken"));
  await it.end("broken", "TASK_FAILED");
  await it.apply(...file("v2"));
  expect(it.running()).toEqual(["migrate", "v1"]);
});

test("a cancellation does not start the version whose step had failed before", async () => {
  const it = await openProject();
  await it.apply(...withStep("v1"));
  await it.end("migrate", "TASK_FAILED");
  await it.apply(...withStep("v2"));
  await it.run("cancel /shop/web");
  expect([(await it.get("migrate")).state, it.running()]).toEqual(["failed", ["db"]]);
});

test("after a failure, the old version can be scaled, and the step can be skipped", async () => {
  const it = await deployed(withStep);
  const [, step, web] = withStep("v2", { rollBack: false });
  await it.apply(db, step, web);
  await it.end("migrate", "TASK_FAILED");
  for (const line of ["rollback /shop/web", "scale /shop/web 2"]) await it.run(line);
  expect(it.running()).toEqual(["db", "v1", "v1"]);
  await it.apply(db, step, web);
  await it.end("migrate", "TASK_FAILED");
  await it.apply(db, { ...step, instances: 0 }, web);
  expect(it.running()).toEqual(["db", "v2", "v2"]);
});

test("a restart of the old version does not wait for a step that has failed", async () => {
  const it = await deployed(withStep);
  await it.apply(...withStep("v2", { rollBack: false }));
  await it.end("migrate", "TASK_FAILED");
  await it.run("rollback /shop/web");
  await it.run("restart /shop/web");
  await it.cluster.advance(10_000);
  expect(it.launched.filter((cmd) => cmd === "v1")).toHaveLength(2);
});

test("instances spread, although the end of their step brings only its agent's offer", async () => {
  const networks = [{ name: "rimrock-private", maps_ports: true, tunnels: true }];
  const it = await openProject(["a", "b"].map((name) => machine(name, 8, { networks })));
  // Its wish keeps offers coming, and the idle agents filtered.
  const large = app("/large", { cmd: "large", constraints: [["hostname", "IS", "none"]] });
  await it.deploy(large, "--anyway");
  for (const cmd of ["v1", "v2"]) {
    await it.apply(db, migrate(), app("web", { cmd, instances: 2, dependencies: ["migrate"] }));
    await it.end("migrate");
    await it.cluster.advance(60_000);
    const { instances } = await it.get("web");
    expect(instances.map(({ hostname }) => hostname).sort()).toEqual(["a", "b"]);
  }
});
