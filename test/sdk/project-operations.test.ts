/** What a project's page reads and changes, through the SDK. */
import { expect, test, vi } from "vitest";
import { inProcessTransport, Operator, systemClock } from "../../worker/sdk/index.ts";
import { currentFailure, lastOutput } from "../../worker/sdk/service-failure.ts";
import { replaceSecret, setVariables } from "../../worker/sdk/service-settings.ts";
import { backUpGroup, planGroupBackup } from "../../worker/sdk/volume-operations/group-backup.ts";
import { applyNote } from "../../worker/ui/text/project.ts";
import { openProject } from "../frameworks/api/project.ts";
import { app, WITH_VOLUME } from "../frameworks/api/shell.ts";
import { FakeFiles } from "./fake-files.ts";

const bytes = (text) => new TextEncoder().encode(text);

test("restarts count the launches after a failure, until the instances are replaced", async () => {
  const shop = await openProject();
  await shop.apply(app("db", { cmd: "db", backoffSeconds: 20, ...WITH_VOLUME }));
  const restarts = async () => (await shop.services.list()).services[0].restarts;
  for (const before of [undefined, 1]) {
    await shop.end("db", "TASK_FAILED");
    expect(await restarts()).toBe(before);
    await shop.cluster.advance(60_000);
  }
  expect(await restarts()).toBe(2);
  await shop.services.kill("/shop/db", [(await shop.get("db")).instances[0].id]);
  await shop.cluster.advance(60_000);
  expect(await restarts()).toBe(2);
  await shop.services.restart("/shop/db");
  await shop.cluster.advance(60_000);
  expect(await restarts()).toBeUndefined();
});

/** The emulated agents have no files of their own. */
function serveFiles({ cluster }) {
  const [files, { edge }] = [new FakeFiles(), cluster.site];
  const serve = edge.fetch.bind(edge);
  vi.spyOn(edge, "fetch").mockImplementation((request) =>
    new URL(request.url).pathname.startsWith("/agent/") ? files.answer(request) : serve(request),
  );
  return files;
}

async function sandboxOf({ operator }, id) {
  const [{ framework, container_id = "latest" }] = (await operator.records.search("tasks", { id }))
    .tasks;
  return `/frameworks/${framework.id}/executors/${id}/runs/${container_id}`;
}

test("service show begins with the restarts and last lines of a task that its agent restarted", async () => {
  const shop = await openProject();
  await shop.apply(app("web", { cmd: "web" }));
  const [files, task] = [serveFiles(shop), shop.task("web")];
  const sandbox = await sandboxOf(shop, task.id);
  files.write(`${sandbox}/stdout`, `first\n${"busy\n".repeat(10)}`);
  files.write(`${sandbox}/stderr.1`, "no data");
  files.write(`${sandbox}/stderr`, "base\n");
  task.report({ rimrock: { restart: { count: 2, last_end: "Command exited with status 3" } } });
  await shop.cluster.advance(5_000);
  const service = await shop.get("web");
  expect(service).toMatchObject({ state: "running", restarts: 2 });
  expect(currentFailure(service, shop.cluster.nowMs())?.task_id).toBe(task.id);
  expect(currentFailure(service, shop.cluster.nowMs() + 600_000)).toBeUndefined();
  vi.spyOn(Date, "now").mockImplementation(() => shop.cluster.nowMs());
  const { out } = await shop.cli("service show /shop/web").finally(() => vi.restoreAllMocks());
  expect(out).toMatch(
    /running\n +restarts +2\n +last failure .*status 3.*\n +last output( +\| busy\n){10} +\| no database\n/,
  );
  await shop.end("web", "TASK_FAILED");
  await shop.cluster.advance(60_000);
  expect((await shop.get("web")).restarts).toBe(3);
});

test("output that cannot be read has a reason", async () => {
  const shop = await openProject();
  await shop.apply(app("web", { cmd: "web" }));
  const files = serveFiles(shop);
  const { id } = shop.task("web");
  await shop.end("web", "TASK_FAILED");
  const why = async (task) => (await shop.cluster.until(lastOutput(shop.operator, task))).why;
  expect(await why(id)).toContain("no longer has its files");
  expect(await why("other")).toContain("no longer has a record");
  vi.spyOn(files, "answer").mockReturnValue(new Promise(() => {}));
  const clock = { ...systemClock, after: (ms, run) => systemClock.after(ms / 100, run) };
  const transport = inProcessTransport(shop.cluster.fetch);
  const hurried = new Operator({ master: shop.cluster.url, transport, clock });
  expect((await lastOutput(hurried, id)).why).toContain("did not respond in time");
});

test("a variable is not set over a change or a deletion that came after the read", async () => {
  const shop = await openProject();
  await shop.apply(app("web", { env: { A: "1" } }));
  const read = await shop.get("web");
  await shop.services.scale("/shop/web", 2);
  await shop.cluster.advance(5_000);
  const set = (options) => setVariables(shop.operator, read, { A: "2" }, options);
  for (const options of [{ plan: true }, { force: true }])
    await expect(set(options)).rejects.toMatchObject({ serverCode: "SERVICE_CHANGED" });
  expect((await shop.get("web")).definition).toMatchObject({ instances: 2, env: { A: "1" } });
  await shop.services.delete("/shop/web");
  await expect(set({})).rejects.toThrow("was deleted after you read it");
  await expect(shop.services.deploy(app("web"), { unchanged_since: "3" })).rejects.toThrow(
    "a version, such as",
  );
});

test("a variable of a pod changes alone, and a group's file undoes what it sets", async () => {
  const shop = await openProject();
  const container = {
    name: "a",
    resources: { cpus: 0.1, mem: 32 },
    exec: { command: { shell: "a" } },
  };
  await shop.services.deploy({ id: "/pod", containers: [container], environment: { A: "1" } });
  await shop.apply(app("web"));
  await shop.cluster.advance(60_000);
  const [pod, web] = [await shop.services.get("/pod"), await shop.get("web")];
  for (const service of [pod, web]) await setVariables(shop.operator, service, { B: "2" });
  await shop.cluster.advance(60_000);
  const environment = { A: "1", B: "2" };
  expect(await shop.services.definition("/pod")).toEqual({ ...pod.definition, environment });
  await shop.services.scale("/shop/web", 3);
  await shop.cluster.advance(60_000);
  expect(applyNote(web, "instances")).toMatch(/sets instances.* undoes this.*without.* keeps/);
  await shop.apply(app("web"));
  expect((await shop.get("web")).definition).toEqual({ ...web.definition, instances: 3 });
  await shop.apply(app("web", { instances: 1 }));
  expect((await shop.get("web")).definition).toEqual(web.definition);
});

test("a secret is replaced only if its services can restart", async () => {
  const shop = await openProject();
  const { operator, cluster } = shop;
  await operator.secrets.set("key", { value: bytes("old") });
  const env = { KEY: { secret: "key" } };
  await shop.apply(app("web", { cmd: "web", env }), app("other", { cmd: "other" }));
  await shop.services.deploy(app("/outside", { cmd: "outside", env }));
  const secret = { name: "key", value: bytes("new"), group: "/shop" };
  const isNew = async () =>
    (await operator.secrets.compare({ name: "key", value: secret.value })).same;
  const { plan } = await replaceSecret(operator, secret, { plan: true });
  expect(plan.services.map(({ id }) => id)).toEqual(["/shop/web"]);
  await expect(replaceSecret(operator, { ...secret, group: "/none" })).rejects.toThrow(
    "no service",
  );
  cluster.onLaunch = () => {};
  await shop.services.restart("/shop/web");
  await expect(replaceSecret(operator, secret)).rejects.toThrow("pass 'force'");
  expect(await isNew()).toBe(false);
  const { deployment } = await replaceSecret(operator, secret, { force: true });
  expect([await isNew(), deployment.services]).toMatchObject([true, [{ id: "/shop/web" }]]);
});

test("a group's deployments are those of its services, newest first", async () => {
  const shop = await openProject();
  await shop.apply(app("a"), app("b"));
  await shop.services.deploy(app("/shop-2/a"));
  await shop.services.scale("/shop/b", 0);
  await shop.cluster.advance(5_000);
  shop.cluster.onLaunch = () => {};
  for (const id of ["/shop/a", "/shop-2/a"]) await shop.services.restart(id);
  const first = await shop.services.deployments({ group: "/shop", limit: 2 });
  const rest = await shop.services.deployments({ group: "/shop", cursor: first.next });
  const ids = [first, rest].map((it) => it.deployments.map((d) => d.services.map(({ id }) => id)));
  expect(ids).toEqual([[["/shop/a"], ["/shop/b"]], [["/shop/a", "/shop/b"]]]);
  expect((await shop.services.deployments({ group: "/none" })).deployments).toEqual([]);
  await expect(shop.services.deployments({ group: "/shop", id: "/shop/a" })).rejects.toThrow(
    "either",
  );
});

test("the SDK replaces or deletes the password of backups only with force", async () => {
  const shop = await openProject();
  const { secrets } = shop.operator;
  const [old, other] = [{ value: bytes("x") }, { value: bytes("y") }];
  await secrets.set("restic", old);
  const backup = {
    repository: "/backups",
    secrets: { RESTIC_PASSWORD: "restic" },
    schedule: "0 0 29 2 *",
  };
  await shop.apply(app("db", { ...WITH_VOLUME, rimrock: { backup } }));
  const loss = /backups of \/shop\/db.*pass 'force'/;
  await expect(secrets.set("restic", other)).rejects.toThrow(loss);
  await expect(secrets.remove("restic")).rejects.toThrow(loss);
  expect(await secrets.compare({ name: "restic", ...old })).toMatchObject({ same: true });
  await secrets.set("restic", old);
  await secrets.set("restic", { allow: { roles: ["lab"] } });
  await secrets.set("restic", other, { force: true });
  expect(await secrets.compare({ name: "restic", ...other })).toMatchObject({ same: true });
  await secrets.remove("restic", { force: true });
  expect((await secrets.list()).secrets ?? []).toEqual([]);
});

test("a group's backup names the volumes that it leaves out, and goes on after a failure", async () => {
  const shop = await openProject();
  const { operator } = shop;
  await operator.secrets.set("restic", { value: bytes("x") });
  const backup = {
    repository: "/backups",
    secrets: { RESTIC_PASSWORD: "restic" },
    schedule: "0 0 29 2 *",
  };
  const db = (id) => app(id, { ...WITH_VOLUME, rimrock: { backup } });
  const partial = app("b", {
    volumes: ["data", "cache"].map((name) => ({ name, size: 10 })),
    rimrock: { backup: { ...backup, volumes: ["data"] } },
  });
  await shop.apply(db("a"), partial, app("files", WITH_VOLUME), app("web"));
  const plan = await planGroupBackup(operator, "/shop");
  expect(plan.backups).toEqual([{ service: "/shop/a" }, { service: "/shop/b" }]);
  expect(plan.skipped.map(({ service, path }) => `${service} ${path}`).sort()).toEqual([
    "/shop/b cache",
    "/shop/files data",
  ]);
  const secret = { name: "restic", value: bytes("y"), group: "/shop" };
  await expect(replaceSecret(operator, secret)).rejects.toThrow("/shop/a are encrypted with");
  shop.cluster.onLaunch = (task) => task.end("TASK_FAILED", "no repository");
  await expect(shop.cluster.until(backUpGroup(operator, plan))).rejects.toThrow(
    /2 of 2 backups failed: .*\/shop\/a.*\/shop\/b/,
  );
});

test.each([{ set: {} }, {}])(
  "a backup leaves out the volume that scaling down has left: %j",
  async (set) => {
    const shop = await openProject();
    await shop.operator.secrets.set("restic", { value: bytes("x") });
    const secrets = { RESTIC_PASSWORD: "restic" };
    const backup = { repository: "/backups", secrets, schedule: "0 0 29 2 *" };
    await shop.apply(app("db", { ...WITH_VOLUME, instances: 2, rimrock: set }));
    await shop.apply(app("db", { ...WITH_VOLUME, instances: 1, rimrock: { ...set, backup } }));
    await shop.cluster.advance(30_000);
    const { backups, skipped } = await planGroupBackup(shop.operator, "/shop");
    expect([backups.length, skipped.map(({ state }) => state)]).toEqual([1, ["idle"]]);
  },
);

test("replacing a secret does not run a service's migration again", async () => {
  const shop = await openProject();
  await shop.operator.secrets.set("key", { value: bytes("x") });
  await shop.apply(app("web", { env: { KEY: { secret: "key" } }, rimrock: { before: "migrate" } }));
  await shop.end("migrate");
  const secret = { name: "key", value: bytes("y"), group: "/shop" };
  const { plan } = await replaceSecret(shop.operator, secret, { plan: true });
  expect(plan.services.map(({ id }) => id)).toEqual(["/shop/web"]);
  await expect(replaceSecret(shop.operator, { ...secret, name: "other" })).rejects.toThrow(
    "no service of /shop gives",
  );
});
