/** A well-known database has one writer on its volume, by whichever route its count changes. */
import { expect, test, vi } from "vitest";
import { DATABASE_IMAGE } from "../../../worker/protocol/services/databases.ts";
import { IMAGE_LABEL } from "../../../worker/protocol/services/volumes.ts";
import { openProject } from "./project.ts";
import { app } from "./shell.ts";

const upgradeStrategy = { minimumHealthCapacity: 0, maximumOverCapacity: 0 };
const DATA = { containerPath: "/data", mode: "RW", shared: { name: "data" } };
const service = (image, more = {}, volume = DATA) =>
  app("/shop/db", { container: { type: "MESOS", docker: { image }, volumes: [volume] }, ...more });
const REJECTED = "instances of it would write to the";
const said = ({ out, err }) => out + err;

test("no route starts a second database on a volume", async () => {
  const it = await openProject();
  await it.deploy(service("redis", { instances: 2 }));
  const { version } = await it.get("db");
  expect((await it.deploy(service("postgres:17", { instances: 2 }))).err).toContain(REJECTED);
  await it.deploy(service("postgres:17", { instances: 1 }), "--wait");
  const pool = { rimrock: { pool: { min: 1, max: 3 } } };
  const marathon = (method, path, body) => it.cluster.request(method, `/marathon/v2${path}`, body);
  for (const text of [
    (await it.run("scale /shop/db 2")).err,
    (await it.deploy(service("postgres:17", { instances: 2 }))).err,
    (await it.deploy(service("postgres:17", pool))).err,
    (await marathon("PUT", "/apps/shop/db", { instances: 2 })).text,
    (await marathon("PUT", "/groups/shop", { scaleBy: 2 })).text,
  ])
    expect(text).toContain(REJECTED);
  expect(it.running()).toHaveLength(1);
  expect(said(await it.run(`rollback /shop/db --to ${version} --plan`))).toContain(
    "2 instances will write",
  );
});

test.each([
  [REJECTED, { containerPath: "/data", mode: "RW", hostPath: "/srv/pg" }, {}],
  [
    "Create",
    { containerPath: "/data", mode: "RW", hostPath: "/srv/pg" },
    { constraints: [["hostname", "UNIQUE"]] },
  ],
  ["Create", { ...DATA, mode: "RO" }, {}],
  ["Create", { ...DATA, containerPath: "/docker-entrypoint-initdb.d" }, {}],
  ["Create", { containerPath: "data", mode: "RW", persistent: { size: 10 } }, {}],
])("two instances of a database get '%s' with %j %j", async (text, volume, more) => {
  const it = await openProject();
  expect(
    said(await it.deploy(service("mysql", { instances: 2, ...more }, volume), "--plan")),
  ).toContain(text);
});

test("a stored database with several writers can be updated and scaled down, but not up", async () => {
  const it = await openProject();
  await it.deploy(service("redis", { instances: 3 }));
  const { services } = it.state();
  const row = services.get("/shop/db");
  const container = {
    ...row.spec.container,
    docker: { ...row.spec.container.docker, image: "mongo" },
  };
  services.put({ ...row, spec: { ...row.spec, container } });
  expect((await it.run("scale /shop/db 4")).err).toContain(REJECTED);
  expect(await it.run("restart /shop/db --wait")).toMatchObject({ code: 0 });
  expect(await it.run("scale /shop/db 2 --wait")).toMatchObject({ code: 0 });
  expect((await it.run("scale /shop/db 3")).err).toContain(REJECTED);
  expect(it.running()).toHaveLength(2);
});

test("an uploaded image is recognized by the name that it had", async () => {
  const it = await openProject();
  const labels = { [IMAGE_LABEL]: JSON.stringify({ name: "postgres:17" }) };
  expect((await it.deploy(service("stored", { labels, instances: 2 }))).err).toContain(REJECTED);
});

test("replicas share their uploads, with a warning when one writer becomes several", async () => {
  const it = await openProject();
  await it.deploy(service("web"));
  expect(said(await it.run("scale /shop/db 2"))).toContain("2 instances will write to the shared");
  expect(said(await it.run("scale /shop/db 3"))).not.toContain("will write");
  expect(it.running()).toHaveLength(3);
});

test.each([
  [false, "nextcloud", "/cron.sh"],
  [true, "nextcloud", "serve"],
  [true, "postgres", "other"],
])("a warning about a file's two writers is %s for %s and '%s'", async (warns, image, cmd) => {
  const it = await openProject();
  const apps = [
    service(image, { upgradeStrategy }),
    { ...service(image, { upgradeStrategy, cmd }), id: "cron" },
  ];
  expect(said(await it.deploy({ id: "/shop", apps }, "--plan")).includes("also written")).toBe(
    warns,
  );
});

const PG = { ...DATA, containerPath: "/var/lib/postgresql/data" };

test.each([
  "timescale/timescaledb-ha:pg16",
  "mysql/mysql-server",
  "percona:8",
  "mongodb/mongodb-community-server",
  "tensorchord/pgvecto-rs",
  "influxdb:2",
])("%s is a database", async (image) => {
  const it = await openProject();
  expect((await it.deploy(service(image, { instances: 2 }))).err).toContain(REJECTED);
});

test("an image of any name is a database if it writes to PostgreSQL's directory", async () => {
  const it = await openProject();
  expect((await it.deploy(service("built", { instances: 2 }, PG))).err).toContain(REJECTED);
  const env = { PGDATA: "/data/pg" };
  expect((await it.deploy(service("built", { instances: 2, env }))).err).toContain(REJECTED);
});

test.each([
  [REJECTED, "/var/lib/postgresql/data"],
  [REJECTED, "/var/lib"],
  ["Create", "/dumps"],
])("a database with a volume of its own gets '%s' for sharing %s", async (text, containerPath) => {
  const it = await openProject();
  const two = service("postgres", { instances: 2 }, { ...DATA, containerPath });
  two.container.volumes.push({ containerPath: "own", mode: "RW", persistent: { size: 10 } });
  expect(said(await it.deploy(two, "--plan"))).toContain(text);
});

test("a database on a host path stops before its successor starts", async () => {
  const it = await openProject();
  const volume = { containerPath: "/data", mode: "RW", hostPath: "/srv/pg" };
  await it.deploy(service("postgres", {}, volume), "--wait");
  const counts = [];
  const { onLaunch } = it.cluster;
  it.cluster.onLaunch = (task) => {
    onLaunch(task);
    counts.push(it.cluster.tasks().length);
  };
  await it.run("restart /shop/db --wait");
  expect(counts).toEqual([1]);
});

async function storedWithThreeWriters() {
  const it = await openProject();
  // An earlier release did not have the rule.
  const rule = vi.spyOn(DATABASE_IMAGE, "test").mockReturnValue(false);
  await it.deploy(service("mongo", { instances: 3 }), "--wait");
  rule.mockRestore();
  return it;
}

test("a stored database with several writers starts again after a stop", async () => {
  const it = await storedWithThreeWriters();
  await it.run("stop /shop/db --wait");
  expect((await it.run("scale /shop/db 4")).err).toContain(REJECTED);
  expect(await it.run("start /shop/db --wait")).toMatchObject({ code: 0 });
  expect(it.running()).toHaveLength(3);
});

test("neither a cancellation nor a rollback brings several writers back", async () => {
  const it = await storedWithThreeWriters();
  const { version } = await it.get("db");
  await it.deploy(service("mongo:8", { instances: 1, rimrock: { proofSeconds: 300 } }), "-y");
  expect((await it.run("cancel /shop/db -y")).err).toContain(REJECTED);
  await it.cluster.advance(400_000);
  expect((await it.run(`rollback /shop/db --to ${version}`)).err).toContain(REJECTED);
  expect(it.running()).toHaveLength(1);
});

test.each([
  ["a volume", service("postgres", {}, { ...DATA, mode: "RO" })],
  ["an image", service("redis")],
])("%s that a stopped service gains does not start several writers", async (_, before) => {
  const it = await openProject();
  await it.deploy({ ...before, instances: 3 }, "--wait");
  const stopped = service("postgres", { instances: 0 });
  expect((await it.deploy(stopped, "-y")).err).toContain(REJECTED);
  await it.run("stop /shop/db --wait");
  expect((await it.deploy(stopped, "-y")).err).toContain(REJECTED);
  await it.deploy(service("postgres", { instances: 1 }), "--wait");
  expect(it.running()).toHaveLength(1);
});

test("a client that only has the database's variables can be scaled", async () => {
  const it = await openProject();
  const env = { PGDATA: "/var/lib/postgresql/data" };
  await it.deploy(service("web", { instances: 2, env }), "--wait");
  expect(it.running()).toHaveLength(2);
});
