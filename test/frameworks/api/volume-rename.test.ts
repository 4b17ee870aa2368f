/** The commands that plans name for data left behind, and the control plane's part of a rename. */
import { expect, test } from "vitest";
import { renameCommand } from "../../../worker/protocol/services/volume-rename.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const mount = (containerPath, name, subPath) => ({
  containerPath,
  mode: "RW",
  shared: { name, subPath },
});
const db = (id, ...volumes) =>
  app(id, { container: { type: "MESOS", docker: { image: "box" }, volumes } });
const plain = (id, name) => app(id, { cmd: name, volumes: [{ shared: name, path: "data" }] });

async function commandsFor(it, id, apps) {
  const { plan } = await it.services.deploy({ id, apps }, { plan: true });
  return plan.services
    .flatMap(({ left_data = [] }) => left_data.flatMap(({ renames }) => renames))
    .map((rename) => renameCommand(rename).replace(/.*?\//, ""));
}

test.each([
  ["old rows --from-folder data", [mount("/d", "old", "data")], [mount("/d", "rows")]],
  ["old dir --to-folder data", [mount("/d", "old")], [mount("/d", "dir", "data")]],
  [
    "file dir --from-folder a.db --to-folder dir/a.db",
    [mount("/app/a.db", "file", "a.db")],
    [mount("/app/dir", "dir", "dir")],
  ],
  ["old rows --from-folder a.db", [mount("/data/db", "old", "a.db")], [mount("/data/db", "rows")]],
  ["old dir", [mount("/d", "old", "data")], [mount("/d", "dir", "data")]],
  [
    "anon rows --from-folder var/b",
    [mount("/var/a", "anon", "var/a"), mount("/var/b", "anon", "var/b")],
    [mount("/var/a", "anon", "var/a"), mount("/var/b", "rows")],
  ],
  [
    "rows anon --to-folder var/b",
    [mount("/var/a", "anon", "var/a"), mount("/var/b", "rows")],
    [mount("/var/a", "anon", "var/a"), mount("/var/b", "anon", "var/b")],
  ],
])("a plan names the rename '%s'", async (command, before, after) => {
  const it = await openProject();
  await it.apply(db("db", ...before));
  expect(await commandsFor(it, "/shop", [db("db", ...after)])).toEqual([command]);
});

test("a plan matches the volumes of a deleted project by their mount points", async () => {
  const it = await openProject();
  await it.apply(db("db", mount("/a", "one", "data"), mount("/b", "two")));
  await it.run("delete /shop -y --wait");
  const next = [db("pg", mount("/a", "x"), mount("/b", "y"))];
  expect(await commandsFor(it, "/shop", next)).toEqual(["one x --from-folder data", "two y"]);
});

async function started(it, name) {
  const source = (await it.volumes()).find(({ path }) => path === "data");
  const call = (promise) => it.cluster.until(promise);
  const { volumes } = await call(it.operator.volumes.startRename({ id: source.id, name }));
  await it.cluster.advance(5_000);
  await call(it.operator.volumes.pause(volumes[0].id));
  await it.cluster.advance(5_000);
  return (options) => call(it.operator.volumes.attach(volumes[0].id, options));
}
const states = async (it) => (await it.volumes()).map((v) => `${v.path} ${v.state}`).sort();

test("a rename survives a restart, and only its own last step deletes the source", async () => {
  const it = await openProject([machine("a")]);
  await it.apply(plain("db", "data"));
  await it.apply(plain("db", "rows"));
  await started(it, "rows");
  const attach = await started(it, "rows");
  it.cluster.restartFramework();
  await expect(attach({})).rejects.toThrow("did not finish");
  expect(await states(it)).toEqual(["data kept", "rows detached", "rows idle"]);
  await attach({ source: "delete" });
  await it.cluster.advance(10_000);
  expect(await states(it)).toEqual(["rows detached", "rows in-use"]);
  const { instance_id: key } = (await it.volumes()).find(({ state }) => state === "in-use");
  const records = it.state().volumeRecords.rows();
  expect(records.map(({ record }) => record.key)).toEqual([key]);
});

test("a source that is in use again is not deleted", async () => {
  const it = await openProject([machine("a")]);
  await it.apply(plain("db", "data"));
  const attach = await started(it, "rows");
  await expect(attach({ source: "delete" })).rejects.toThrow("'/shop/db' is using the volume");
  expect(it.running()).toEqual(["data"]);
});

test.each([
  [{ name: "data" }, "already has that name"],
  [{ name: "a/b" }, "letters, digits"],
  [{ name: "x", group: "/Shop" }, "not a valid ID"],
  [{ name: "x", group: "/a", service: "/b" }, "either"],
  [{ name: "x", role: "*" }, "cannot be in the team"],
  [{ name: "x", to_folder: "/etc" }, "relative path"],
])("the rename %j is rejected", async (asked, message) => {
  const it = await openProject();
  await it.apply(plain("db", "data"));
  const renaming = it.operator.volumes.startRename({ id: "/shop/db", ...asked });
  await expect(it.cluster.until(renaming)).rejects.toThrow(message);
  expect(await states(it)).toEqual(["data in-use"]);
});

test("a tenant can neither take another's volume nor put its own in another's group", async () => {
  const it = await openProject([machine("a")], { secure: true });
  const as = async (principal) => {
    const token = await it.cluster.token({ kind: "framework", principal, roles: ["team"] });
    const environment = { RIMROCK_TOKEN: token };
    const input = { ...plain(`/${principal}/db`, "data"), role: "team" };
    expect(await it.run("deploy -", { input, environment })).toMatchObject({ code: 0 });
    return (line) => it.start(`volume rename ${line}`, { environment }).end();
  };
  const [ann] = [await as("ann"), await as("bob")];
  expect((await ann("/bob/db x --group /ann")).err).toMatch(/no volume|Not authorized/);
  for (const target of [
    "data --group /bob",
    "x --group /bob",
    "x --service /bob/db",
    "x --role ops",
  ])
    expect((await ann(`/ann/db ${target}`)).err, target).toContain("Not authorized");
  expect(it.state().sharedVolumes.size + it.state().strays.size).toBe(2);
});
