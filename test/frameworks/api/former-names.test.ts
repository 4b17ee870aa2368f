/** A restore finds volumes under their former names, and supersedes no copy. */
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { matchVolumes } from "../../../worker/sdk/volume-operations/former-names.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const backup = {
  schedule: "0 0 29 2 *",
  repository: "s3:https://s3.example.com/backups",
  secrets: { RESTIC_PASSWORD: "key", AWS_ACCESS_KEY_ID: "key", AWS_SECRET_ACCESS_KEY: "key" },
};
const db = (...names) =>
  app("db", { volumes: names.map((name) => ({ shared: name, path: name })), rimrock: { backup } });

/** The backup has the volumes `data` and `files`. */
async function open(more = {}) {
  const it = await openProject([machine("a", 8, more)], { nowMs: Date.UTC(2030, 0, 1) });
  const { cluster, operator } = it;
  await cluster.until(operator.secrets.set("key", { value: Buffer.from("x") }));
  const backups = [
    { id: "abcdef01", time: "2029-12-31T00:00:00.000Z", volumes: ["data", "files"], bytes: 9 },
  ];
  const restored = [];
  const { onLaunch } = cluster;
  cluster.onLaunch = (task) => {
    const terms = task.info.rimrock_terms.backup;
    if (!terms) return onLaunch(task);
    for (const [at, id] of (terms.action === "restore" ? terms.volume_ids : []).entries())
      restored.push(`${id.split("#")[1]} from ${terms.backup_names?.[at] ?? "itself"}`);
    task.report({ state: "TASK_FINISHED", data: Buffer.from(JSON.stringify({ backups })) });
  };
  await it.apply(db("data", "files"));
  const rename = async (from, name) => {
    const { id } = (await it.volumes()).find(({ path }) => path === from);
    await it.cli("service stop /shop/db --wait");
    const { volumes } = await cluster.until(operator.volumes.startRename({ id, name }));
    await cluster.advance(5_000);
    await cluster.until(operator.volumes.pause(volumes[0].id));
    await cluster.until(operator.volumes.attach(volumes[0].id, { source: "delete" }));
    await cluster.advance(5_000);
  };
  return { ...it, restored, rename };
}

test("a restore fills a renamed volume, also after another restore has replaced it", async () => {
  const { apply, cli, rename, restored } = await open();
  await rename("data", "rows");
  await rename("rows", "orders");
  await apply(db("orders", "files"));
  for (const _ of [1, 2]) {
    const { code, err } = await cli("volume restore /shop/db -y");
    expect([code, err]).toEqual([0, expect.not.stringContaining("empty")]);
    expect(restored.splice(0)).toEqual(["files from itself", "orders from data"]);
  }
});

test("an agent that ignores former names restores nothing", async () => {
  const { apply, cli, rename, volumes } = await open({ limits: { lacks_seeding: true } });
  await rename("data", "rows");
  await apply(db("rows", "files"));
  const before = await volumes();
  expect((await cli("volume restore /shop/db -y")).err).toContain("rimrock agent upgrade a");
  expect(await volumes()).toEqual(before);
});

test("a restore names the backup's volume that the service no longer mounts", async () => {
  const { apply, cli } = await open();
  await apply(db("rows", "files"));
  expect((await cli("volume restore /shop/db -y")).err).toContain("the backup also has data,");
});

const volume = (path, ...former) => ({
  path,
  former_names: former.map(([name, day, more]) => ({
    name,
    until: `2030-01-0${day}T00:00:00Z`,
    ...more,
  })),
});

test.each([
  ["swapped names", [volume("a", ["b", 3]), volume("b", ["a", 3], ["tmp", 4])], "a=b b=a"],
  ["names swapped before it", [volume("a", ["b", 1]), volume("b", ["a", 1])], "a=a b=b"],
  ["a name that is used again", [volume("c", ["a", 3]), volume("a")], "c=a"],
  [
    "a folder that was split off",
    [volume("c", ["a", 3, { from_folder: "x" }]), volume("a")],
    "c=a a=a",
  ],
  ["a folder that was added", [volume("b", ["a", 3, { to_folder: "x" }])], "b=b"],
  ["an agent's clock that is ahead", [volume("c", ["a", 2])], "c=a"],
  ["a rename long before it", [volume("c", ["a", 1])], ""],
  ["a split just before it", [volume("c", ["a", 2, { from_folder: "x" }]), volume("a")], "a=a"],
])("a backup is matched despite %s", (_, volumes, expected) => {
  const matches = matchVolumes(volumes, { time: "2030-01-02T00:00:00Z", volumes: ["a", "b"] });
  expect(matches.map((it) => `${it.volume.path}=${it.name}`).join(" ")).toBe(expected);
});

test("only a move supersedes a copy, and a later restore undoes that", async () => {
  const { cluster, cli } = await open();
  for (const name of ["b", "c"]) await cluster.addAgent(machine(name));
  for (const agent of cluster.agents) agent.archive = gzipSync("files");
  const canRetire = async (name) => (await cli(`agent retire ${name} --plan`)).code === 0;
  const move = async (to) => {
    const { volumes } = await cluster.until(
      cluster.fetch(`${cluster.url}/volumes?state=in-use`).then((it) => it.json()),
    );
    expect(await cli(`volume move ${volumes[0].name} --agent ${to} -y`)).toMatchObject({ code: 0 });
  };
  await move("b");
  await move("c");
  expect([await canRetire("a"), await canRetire("b")]).toEqual([true, true]);
  await cluster.addAgent(machine("d"));
  expect(await cli("volume restore /shop/db --agent d -y")).toMatchObject({ code: 0 });
  expect([await canRetire("a"), await canRetire("c")]).toEqual([false, false]);
});

test.each([
  ["volume move NAME --agent b -y", 0],
  ["volume restore /shop/db --agent b -y", 1],
])("after '%s' by a client of 0.2.0, retiring exits with %i", async (line, code) => {
  const { cluster, cli, volumes } = await open();
  await cluster.addAgent(machine("b"));
  for (const agent of cluster.agents) agent.archive = gzipSync("files");
  const { edge } = cluster.site;
  const send = edge.fetch.bind(edge);
  edge.fetch = (request) => send(new Request(request.url.replace(/moved=\w+&?/, ""), request));
  expect(await cli(line.replace("NAME", (await volumes())[0].name))).toMatchObject({ code: 0 });
  expect(await cli("agent retire a --plan")).toMatchObject({ code });
});

test("a rename on a drained agent names the drain", async () => {
  const { cli, volumes } = await open();
  await cli("agent drain a -y");
  const { code, err } = await cli(`volume rename ${(await volumes())[0].name} rows -y`);
  expect([code, err]).toEqual([1, expect.stringMatching(/agent a is drain.*agent reactivate a/)]);
});
