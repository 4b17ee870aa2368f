/** Rollbacks spare data and backups, and plans say what they would hide. */
import { expect, test } from "vitest";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const OWN = { volumes: [{ name: "data", size: 10 }] };
const shared = (...names) => ({ volumes: names.map((name) => ({ shared: name, path: name })) });
const SHARED = shared("data");
const BACKUP = { schedule: "0 0 29 2 *", repository: "/a", secrets: { RESTIC_PASSWORD: "key" } };
const backup = (more) => ({ rimrock: { backup: { ...BACKUP, ...more } } });
/** "db 2" is version 2 of the service db. */
const version = (cmd, ...fields) => app(cmd.split(" ")[0], Object.assign({ cmd }, ...fields));

async function open() {
  const project = await openProject([machine("a", 16)]);
  const { cluster, operator } = project;
  await cluster.until(operator.secrets.set("key", { value: Buffer.from("x") }));
  const { onLaunch } = cluster;
  cluster.onLaunch = (task) => task.info.command.value.endsWith("hangs") || onLaunch(task);
  return {
    ...project,
    missDeadline: () => cluster.advance(700_000),
    backupOf: async (name) => (await project.get(name)).definition.rimrock.backup,
  };
}

test.each([OWN, SHARED])("a healthy writer stays when another service fails: %j", async (data) => {
  const { apply, missDeadline, running, services, run, cluster } = await open();
  await apply(version("db 1", data), version("web 1"), version("api 1"));
  await apply(version("db 2", data), version("web hangs"), version("api 2"));
  await missDeadline();
  expect(running()).toEqual(["api 1", "db 2", "web 1"]);
  const [{ why }] = (await services.history("/shop/db")).deployments;
  expect(why).toMatch(/\/shop\/db was not rolled back, because .* volume 'data'/);
  await apply(version("db 3", data));
  expect((await run("rollback /shop/db")).out).toContain("old version will start on data");
  await cluster.advance(10_000);
  expect(running()).toEqual(["db 2"]);
});

/** Another service fails while the first of two instances is starting. */
async function interruptUpdate() {
  const project = await open();
  const { apply, cluster, missDeadline, running, task } = project;
  await apply(version("db 1", OWN, { instances: 2 }), version("web 1"));
  const { onLaunch } = cluster;
  cluster.onLaunch = (it) => it.info.command.value === "db 2" || onLaunch(it);
  const web = version("web hangs", { rimrock: { deadlineSeconds: 60 } });
  await apply(version("db 2", OWN, { instances: 2 }), web);
  await cluster.advance(100_000);
  cluster.onLaunch = onLaunch;
  task("db 2").run();
  await missDeadline();
  expect(running()).toEqual(["db 1", "db 2", "web 1"]);
  return project;
}

test("status names a writer that is left half updated, and its advice works", async () => {
  const { cli, running } = await interruptUpdate();
  expect((await cli("status")).out).toContain("rimrock service restart /shop/db");
  await cli("service restart /shop/db --wait");
  expect(running()).toEqual(["db 2", "db 2", "web 1"]);
  expect((await cli("status")).out).toContain("Nothing needs attention");
});

test("the next failed deployment does not downgrade a half updated writer", async () => {
  const { apply, missDeadline, running } = await interruptUpdate();
  const db = version("db 3", OWN, { instances: 2, dependencies: ["/shop/web"] });
  await apply(db, version("web hangs"));
  await missDeadline();
  expect(running()).toEqual(["db 1", "db 2", "web 1"]);
});

test("a renamed writer and the readers of its volume stay too", async () => {
  const { apply, missDeadline, running } = await open();
  const volumes = [{ containerPath: "data", mode: "RO", shared: { name: "data" } }];
  const reads = { container: { type: "MESOS", volumes } };
  await apply(version("db 1", SHARED), version("report 1", reads), version("web 1"));
  await apply(version("pg 2", SHARED), version("report 2", reads), version("web hangs"));
  await missDeadline();
  expect(running()).toEqual(["pg 2", "report 2", "web 1"]);
});

test("writers that fail return to their last healthy version, also that of a superseded deployment", async () => {
  const { apply, deploy, missDeadline, running } = await open();
  await apply(version("db 1", OWN), version("web 1", OWN));
  await apply(version("db 2", OWN), version("web hangs", OWN));
  const apps = [version("db hangs", OWN), version("web still hangs", OWN)];
  await deploy({ id: "/shop", apps }, "--force");
  await missDeadline();
  expect(running()).toEqual(["db 2", "web 1"]);
});

test.each(["rollback", "cancel", "deadline"])("a %s keeps the current backups", async (how) => {
  const { apply, run, missDeadline, running, backupOf } = await open();
  await apply(version("db 1", SHARED));
  const fields = [shared("data", "logs"), backup({ keep: 30, volumes: ["data", "logs"] })];
  await apply(version(how === "rollback" ? "db 2" : "db hangs", ...fields));
  if (how !== "deadline") {
    const { out, err } = await run(`${how} /shop/db`);
    expect(out + err).toContain("'logs' will no longer be mounted");
  }
  await missDeadline();
  expect(running()).toEqual(["db 1"]);
  expect(await backupOf("db")).toMatchObject({ keep: 30, volumes: ["data"] });
});

test.each([
  ["keep from 7 to 2", backup(), backup({ keep: 2 })],
  ["backups stay in /a", backup(), backup({ repository: "/b" })],
  ["'logs' will no longer be backed up", backup(), backup({ volumes: ["data"] })],
  ["not find its data at data", {}, { volumes: [{ shared: "data", path: "other" }] }],
  ["'rows' starts empty", {}, shared("rows", "logs")],
  ["'data' starts empty", OWN, { ...OWN, id: "pg" }],
  ["volumes of 2 instances are kept", { ...OWN, instances: 3 }, { ...OWN, instances: 1 }],
])("a plan warns: %s", async (warning, before, after) => {
  const { apply } = await open();
  expect(await apply(version("db 1", shared("data", "logs"), before))).not.toContain(warning);
  expect(await apply(version("db 1", shared("data", "logs"), after))).toContain(warning);
});

test("a plan remembers the volumes and backups of a deleted group", async () => {
  const { apply, deploy, run } = await open();
  await apply(version("db 1", SHARED, backup()));
  await run("delete /shop -y --wait");
  const renamed = await deploy({ id: "/store", apps: [version("db 1", SHARED)] }, "--plan");
  expect(renamed.out).toMatch(/starts empty.*data of \/shop/);
  const again = await apply(version("db 1", SHARED, backup({ keep: 1 })));
  expect(again).toContain("keep from 7 to 1");
  expect(again).not.toContain("starts empty");
});

test("a plan reattaches the volume that a rollback has detached", async () => {
  const { apply, run } = await open();
  await apply(version("db 1"));
  await apply(version("db 2", OWN));
  await run("rollback /shop/db --wait");
  expect(await apply(version("db 3", OWN))).toContain("Reattaches 1 persistent volume");
});
