/** One-off tasks, commands for a whole group, and short names. */
import { execSync } from "node:child_process";
import { describe, expect, test } from "vitest";
import { machine, openProject } from "./project.ts";
import { app, WITH_VOLUME } from "./shell.ts";

const volumes = [{ shared: "data", path: "data" }];
const db = (cmd = "db") => app("db", { cmd, role: "shop", volumes, env: { A: "1", B: "2" } });
const web = app("web", { cmd: "web", instances: 2, dependencies: ["db"] });

describe("a one-off task", () => {
  test("gets the service's variables and volumes, holds up no update, and leaves nothing", async () => {
    const it = await openProject();
    await it.apply(db());
    await it.services.run("/shop/db", { command: ["dump"], env: { B: "3" } });
    await it.cluster.advance(1_000);
    const { info } = it.task("dump");
    expect(info.rimrock_terms.shared_volumes).toEqual(
      it.task("db").info.rimrock_terms.shared_volumes,
    );
    expect(info.command.environment.variables).toEqual(
      expect.arrayContaining([
        { name: "A", type: "VALUE", value: "1" },
        { name: "B", type: "VALUE", value: "3" },
      ]),
    );
    await it.apply(db("db2"));
    await it.cluster.advance(120_000);
    expect(it.running()).toEqual(["db2", "dump"]);
    expect((await it.services.list()).services.map(({ id }) => id)).toEqual(["/shop/db"]);
    await it.end("dump", "TASK_FAILED");
    await it.cluster.advance(120_000);
    expect(it.launched).toEqual(["db", "dump", "db2"]);
  });

  const compose = { dockerDefaults: true, rimrock: { plainEnvironment: true } };
  test.each([
    ["keeps Compose's entrypoint", compose, { command: ["x"] }, ["sh", "-c", "x"]],
    ["keeps the command by default", compose, {}, ["sh", "-c", "serve"]],
    ["drops the command with the entrypoint", compose, { entrypoint: ["a", "b"] }, ["a", "b"]],
    ["drops both with the image", compose, { image: "other", command: ["x"] }, ["x"]],
    ["replaces another service's whole command", {}, { command: ["x", "y"] }, ["x", "y"]],
  ])("%s", async (_what, fields, asked, words) => {
    const it = await openProject([machine("a")]);
    const parameters = [
      { key: "entrypoint", value: "sh" },
      { key: "label", value: "rimrock.entrypoint-arguments=1" },
      { key: "hostname", value: "db" },
    ];
    const container = { type: "DOCKER", docker: { image: "box", parameters } };
    const stopped = { cmd: undefined, args: ["-c", "serve"], instances: 0 };
    await it.apply(app("db", { ...stopped, container, ...fields }));
    await it.services.run("/shop/db", asked);
    await it.cluster.advance(1_000);
    const [{ info }] = it.cluster.tasks();
    const entrypoint = info.container.docker.parameters.find(({ key }) => key === "entrypoint");
    expect([entrypoint?.value ?? [], info.command.arguments].flat()).toEqual(words);
    expect(info.container.hostname).toBeUndefined();
  });

  test("gets its words exactly, also through the shell of a MESOS container", async () => {
    const it = await openProject();
    const container = { type: "MESOS", docker: { image: "box" } };
    await it.apply(app("db", { instances: 0, container }));
    await it.services.run("/shop/db", { command: ["printf", "one\n\t'two'\x1b"] });
    await it.cluster.advance(1_000);
    const [{ info }] = it.cluster.tasks();
    expect(execSync(info.command.value, { encoding: "utf8" })).toBe("one\n\t'two'\x1b");
  });

  test("that finds no room within a minute never runs", async () => {
    const it = await openProject([machine("a", 1)]);
    await it.apply(db());
    expect((await it.services.run("/shop/db", { command: ["dump"] })).misfit).toBeDefined();
    await it.cluster.advance(61_000);
    await it.run("stop db");
    await it.services.run("/shop/db", { command: ["later"] });
    await it.cluster.advance(10_000);
    expect(it.launched).toEqual(["db", "later"]);
  });

  test("does not start a second database on the volume of a running one", async () => {
    const it = await openProject();
    const upgradeStrategy = { minimumHealthCapacity: 0, maximumOverCapacity: 0 };
    await it.apply({ ...db(), upgradeStrategy });
    await expect(it.services.run("/shop/db", { command: [] })).rejects.toThrow(
      "rimrock exec /shop/db",
    );
    await it.services.run("/shop/db", { command: ["dump"] });
    await it.run("stop db --wait");
    await it.services.run("/shop/db", {});
    await it.cluster.advance(1_000);
    expect(it.running()).toEqual(["db", "dump"]);
  });

  test("does not keep a volume that is deleted with its service", async () => {
    const it = await openProject();
    await it.apply(db(), app("other"));
    await it.services.run("/shop/db", { command: ["dump"] });
    await it.cluster.advance(1_000);
    expect((await it.run("delete /shop/db --volumes -y")).code).toBe(0);
    await it.cluster.advance(60_000);
    await it.end("dump");
    await it.cluster.advance(60_000);
    expect(await it.volumes()).toEqual([]);
  });

  test("is rejected for an instance's own volume, on older agents, and without a service", async () => {
    const it = await openProject([machine("a", 8, { lacks: ["projects"] })]);
    await it.apply(app("own", { ...WITH_VOLUME, role: "shop" }), app("plain"));
    expect((await it.cli("service run own")).err).toContain("use a shared volume");
    expect((await it.cli("service run plain")).err).toContain("Cannot run a one-off task");
    expect((await it.cli("run -e A=1 --service=plain")).err).toContain("task of '/shop/plain'");
    expect((await it.cli("service run -- plain")).code).toBe(2);
  });
});

test("a group stops in reverse order, and starts in order with its counts", async () => {
  const it = await openProject();
  await it.apply(db(), web, app("unused", { cmd: "unused", instances: 0 }));
  const { plan } = await it.services.stop("shop", { plan: true });
  expect(plan.services.flatMap(({ id, action }) => (action === "none" ? [] : id))).toEqual([
    "/shop/web",
    "/shop/db",
  ]);
  await it.run("stop shop --wait");
  expect(it.running()).toEqual([]);
  await it.run("start /shop --wait");
  await it.run("restart web db --wait");
  expect(it.launched.slice(3)).toEqual(["db", "web", "web", "db", "web", "web"]);
  expect((await it.run("stop /")).err).toContain("There is no service");
  expect((await it.run("stop web nothing")).code).toBe(1);
  expect(it.running()).toEqual(["db", "web", "web"]);
});

test("a short name counts if one service has it, but never for a deletion", async () => {
  const it = await openProject();
  await it.apply(db(), web);
  expect((await it.run("show db")).out).toContain("/shop/db");
  expect((await it.cli("task show db")).out).toContain("shop_db.instance");
  expect((await it.run("delete db -y")).err).toContain("Did you mean '/shop/db'?");
  await it.deploy(app("/blog/db", { instances: 0 }));
  for (const line of ["service stop db", "exec db -- true"])
    expect((await it.cli(line)).err).toContain("specify one of: /blog/db, /shop/db");
  await it.deploy(app("/db", { cmd: "exact" }));
  await it.run("stop db");
  expect(it.running()).toEqual(["db", "web", "web"]);
});

test("a group wins over its service of the same name only in commands for groups", async () => {
  const it = await openProject();
  const site = app("shop", { cmd: "site", instances: 0 });
  await it.apply(site);
  for (const line of ["logs shop", "service logs shop"])
    expect((await it.cli(line)).err).toMatch(/using the project \/shop.*: \/shop\/shop/);
  await it.apply(db(), site);
  for (const line of ["task show shop", "exec shop -- true", "cp shop:/a -"])
    expect((await it.cli(line)).err).toContain('there is no task "/shop/shop"');
  expect((await it.run("scale shop 1 --wait")).err).toContain("using /shop/shop");
  expect((await it.run("stop shop --wait")).err).toContain("using the project /shop");
  expect(it.running()).toEqual([]);
});

test("the name of a deleted service does not pass to another service", async () => {
  const it = await openProject();
  await it.apply(db());
  expect((await it.run("restart db --wait")).err).toContain("using /shop/db");
  await it.deploy(app("/db"));
  await it.run("delete db -y --wait");
  expect((await it.run("wait db --json")).out).not.toContain("/shop/db");
  expect((await it.run("stop db --wait")).code).toBe(1);
  expect(it.running()).toEqual(["db"]);
});
