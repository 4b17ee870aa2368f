/** `rimrock.restart` and `rimrock.dependsOn`. The numbers of starts are those of Docker Compose. */
import { describe, expect, test } from "vitest";
import { openProject } from "./project.ts";
import { app, WITH_VOLUME } from "./shell.ts";

const healthChecks = [{ protocol: "COMMAND", command: { value: "ok" }, maxConsecutiveFailures: 0 }];

/** Its command is its name, unless `cmd` names a version. */
const service = (id, { on = {}, restart = "on-failure", rimrock, ...fields } = {}) =>
  app(id, {
    cmd: id,
    dependencies: Object.keys(on),
    ...fields,
    rimrock: {
      restart,
      dependsOn: Object.fromEntries(
        Object.entries(on).map(([name, it]) => [name, it.condition ? it : { condition: it }]),
      ),
      ...rimrock,
    },
  });

async function open(...apps) {
  const it = await openProject();
  // No check passes until the test says so.
  it.cluster.onLaunch = (task) => {
    it.launched.push(task.info.command.value);
    task.run();
  };
  const after = async (action) => {
    action();
    await it.cluster.advance(10_000);
  };
  await it.apply(...apps);
  return {
    ...it,
    starts: (cmd) => it.launched.filter((each) => each === cmd).length,
    outcome: async (name) => (await it.get(name)).last_deployment,
    health: (cmd, isHealthy) => after(() => it.task(cmd).setHealthy(isHealthy)),
    exit: (cmd, code) =>
      after(() =>
        it
          .task(cmd)
          .end(code ? "TASK_FAILED" : "TASK_FINISHED", `Command exited with status ${code}`),
      ),
  };
}

describe("restart", () => {
  test.each([
    ["always", 0, 2],
    ["on-failure", 0, 1],
    ["on-failure", 3, 2],
    ["no", 0, 1],
    ["no", 3, 1],
  ])("%s after exit code %i makes %i starts", async (restart, code, starts) => {
    const it = await open(service("a", { restart }));
    await it.exit("a", code);
    await it.cluster.advance(600_000);
    expect(it.starts("a")).toBe(starts);
  });

  test("maxRestarts limits the restarts of the scheduler and the agent together", async () => {
    const it = await open(service("a", { rimrock: { maxRestarts: 3 } }));
    const policy = () => it.task("a").info.rimrock_terms.restart;
    expect(policy()).toMatchObject({ mode: "never", failure_mode: "always", max_restarts: 3 });
    it.task("a").report({ rimrock: { restart: { count: 1 } } });
    await it.exit("a", 3);
    expect(policy().max_restarts).toBe(1);
    await it.exit("a", 3);
    await it.exit("a", 3);
    expect([it.starts("a"), (await it.get("a")).state]).toEqual([3, "failed"]);
  });

  test("an exited service shows its code and its task, and is a problem only if it failed", async () => {
    const it = await open(service("good"), service("bad", { restart: "no" }));
    const { id } = it.task("good");
    await it.exit("good", 0);
    await it.exit("bad", 3);
    expect(await it.get("good")).toMatchObject({
      state: "completed",
      instances: [{ state: "exited", exit_code: 0, tasks: [{ id }] }],
    });
    expect((await it.run("list")).out).toMatch(
      /bad +failed .*Exited with code 3.*\n.*good +completed .*Exited with code 0/,
    );
    expect((await it.run("show /shop/bad")).out).toContain("Exited with code 3");
    const { out } = await it.cli("status");
    expect([out.includes("/shop/bad"), out.includes("/shop/good")]).toEqual([true, false]);
  });

  test("applying, starting and restarting run exited instances again, and no others", async () => {
    const apps = [service("a", { instances: 2 }), service("b")];
    const it = await open(...apps);
    await it.exit("a", 0);
    expect((await it.get("a")).state).toBe("running");
    const leave = ["/shop/a"];
    await it.cluster.until(it.services.deploy({ id: "/shop", apps }, { leave }));
    await it.cluster.advance(5_000);
    expect(it.starts("a")).toBe(2);
    expect(await it.apply(...apps)).toContain("Start /shop/a (1 instance had exited)");
    expect([it.starts("a"), it.starts("b")]).toEqual([3, 1]);
    for (const verb of ["start", "restart"]) {
      await it.exit("b", 0);
      await it.run(`${verb} /shop/b`);
    }
    expect([it.starts("b"), it.running()]).toEqual([3, ["a", "a", "b"]]);
    const unknown = it.services.deploy({ id: "/shop", apps }, { leave: ["/shop/c"] });
    await expect(it.cluster.until(unknown)).rejects.toThrow("To leave '/shop/c'");
  });

  test.each([
    ["on-failure", 2],
    ["no", 1],
  ])("%s after the loss of its machine makes %i starts", async (restart, starts) => {
    const it = await open(service("a", { restart }));
    const { agent } = it.task("a");
    agent.disconnect();
    await it.cluster.advance(200_000);
    expect((await it.cli(`agent gone ${agent.hostname} -y`)).code).toBe(0);
    await it.cluster.advance(60_000);
    expect(it.starts("a")).toBe(starts);
    expect((await it.get("a")).state).toBe(starts === 1 ? "failed" : "running");
  });

  test("a new service that exits with an error fails the deployment after the others' updates", async () => {
    const it = await open(service("web", { cmd: "v1" }));
    const bad = service("bad", { restart: "no", rimrock: { proofSeconds: 60 } });
    await it.apply(service("web", { cmd: "v2", healthChecks }), bad);
    await it.exit("bad", 3);
    expect((await it.outcome("web")).state).toBe("running");
    await it.health("v2", true);
    expect(await it.outcome("web")).toMatchObject({
      state: "failed",
      why: expect.stringContaining("/shop/bad: Exited with code 3"),
    });
    expect(it.running()).toEqual(["v2"]);
  });

  test("a service that keeps failing fails each deployment, and holds up no update", async () => {
    const bad = service("bad", { rimrock: { maxRestarts: 1, proofSeconds: 600 } });
    const it = await open(service("web", { cmd: "v0" }));
    for (const cmd of ["v1", "v2", "v3"]) {
      await it.apply(service("web", { cmd }), bad);
      await it.exit("bad", 3);
      await it.exit("bad", 3);
      expect([it.running(), (await it.outcome("web")).state]).toEqual([[cmd], "failed"]);
    }
  });

  test("a broken update is rolled back without running the old version of an exited service", async () => {
    const file = (version, fields) => [
      service("seed", { cmd: `seed${version}` }),
      service("web", { cmd: `v${version}`, restart: "no", ...fields }),
    ];
    const it = await open(...file(1));
    await it.exit("seed1", 0);
    await it.apply(...file(2, { healthChecks }));
    await it.exit("v2", 3);
    expect([it.launched.toSorted(), it.running()]).toEqual([
      ["seed1", "seed2", "v1", "v2"],
      ["v1"],
    ]);
    expect(await it.get("seed")).toMatchObject({
      state: "completed",
      last_deployment: { state: "succeeded", rolls_back: expect.any(String) },
    });
  });
});

describe("dependsOn", () => {
  test("started does not wait for health, and no service waits for an unrelated one", async () => {
    const it = await open(
      service("store", { healthChecks }),
      service("setup", { on: { store: "started" } }),
      service("other", { on: { setup: "started" } }),
      service("web", { on: { store: "healthy" } }),
    );
    expect(it.launched).toEqual(["store", "setup", "other"]);
    expect((await it.get("web")).why).toContain("/shop/store to become healthy");
    await it.health("store", true);
    expect([it.starts("web"), (await it.outcome("web")).state]).toEqual([1, "succeeded"]);
  });

  const migrated = (cmd) => [
    service("migrate", { restart: "no" }),
    service("web", { cmd, on: { migrate: "completed" } }),
  ];

  test("completed waits for exit code 0, and each apply runs the dependency again", async () => {
    const it = await open(...migrated("v1"));
    expect(it.running()).toEqual(["migrate"]);
    await it.exit("migrate", 0);
    await it.run("restart /shop/web");
    await it.apply(...migrated("v1"));
    expect((await it.outcome("migrate")).state).toBe("running");
    await it.exit("migrate", 0);
    expect(it.launched).toEqual(["migrate", "v1", "v1", "migrate"]);
  });

  test("after a failed migration the old version serves, until the file is applied again", async () => {
    const it = await open(...migrated("v1"));
    await it.exit("migrate", 0);
    await it.apply(...migrated("v2"));
    await it.exit("migrate", 1);
    expect([it.running(), (await it.outcome("web")).state]).toEqual([["v1"], "failed"]);
    await it.apply(...migrated("v2"));
    await it.exit("migrate", 0);
    expect([it.running(), it.starts("migrate")]).toEqual([["v2"], 3]);
  });

  test("an unhealthy dependency fails the deployment, and holds back only who requires it", async () => {
    const it = await open(
      service("db", { healthChecks }),
      service("needs", { on: { db: "healthy" } }),
      service("behind", { on: { needs: "started" } }),
      service("wants", { on: { db: { condition: "healthy", required: false } } }),
    );
    await it.health("db", false);
    expect([it.running(), (await it.outcome("db")).state]).toEqual([["db", "wants"], "failed"]);
    await it.health("db", true);
    expect(it.running()).toEqual(["behind", "db", "needs", "wants"]);
  });

  test("a step runs before the service that awaits it", async () => {
    const step = app("step", { cmd: "step", rimrock: { step: true } });
    const web = (cmd) => service("web", { cmd, on: { step: "completed" } });
    const it = await open(step, web("v1"));
    await it.exit("step", 0);
    await it.apply(step, web("v2"));
    await it.exit("step", 1);
    expect([it.launched, it.running()]).toEqual([["step", "v1", "step"], ["v1"]]);
  });

  test("a service does not get its turn before a dependency that has one later", async () => {
    const it = await open(
      service("web", { rimrock: { before: "migrate" } }),
      service("proxy", { on: { web: "started" } }),
    );
    await it.exit("migrate", 0);
    expect(it.launched).toEqual(["migrate", "web", "proxy"]);
  });

  test("restart follows an update directly, and a restart also through other services", async () => {
    const follows = { condition: "started", restart: true };
    const file = (V) => [
      service("db", { env: { V } }),
      service("plain", { on: { db: "started" } }),
      service("second", { on: { db: follows } }),
      service("third", { on: { second: follows } }),
    ];
    const it = await open(...file("1"));
    const starts = () => ["db", "plain", "second", "third"].map(it.starts);
    await it.apply(...file("2"));
    expect(starts()).toEqual([2, 1, 2, 1]);
    await it.run("restart /shop/db");
    expect(starts()).toEqual([3, 1, 3, 2]);
    expect(it.launched.slice(-3)).toEqual(["db", "second", "third"]);
  });
});

test.each([
  [{ rimrock: { maxRestarts: 2 } }, "needs 'restart: on-failure'"],
  [{ rimrock: { restart: "no", set: {} } }, "must be 'always' in a service with set"],
  [{ ...WITH_VOLUME, rimrock: { restart: "no" } }, "a volume of one instance"],
  [{ rimrock: { restart: "no", step: true } }, "cannot be used in a step"],
  [{ rimrock: { dependsOn: { db: { condition: "started" } } } }, "in 'dependencies'"],
])("%j is rejected", async (fields, message) => {
  const it = await openProject();
  expect((await it.deploy(app("a", fields))).err).toContain(message);
});
