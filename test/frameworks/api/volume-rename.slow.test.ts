/** `rimrock volume rename` on a real agent, run as a plan prints it. */
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Operator, renameVolume } from "../../../worker/sdk/index.ts";
import {
  endEverything,
  freePort,
  newFolder,
  rimrock,
  says,
  startAgent,
  succeed,
} from "../../e2e/harness.ts";
import { createCluster } from "../../e2e/shared-cluster.ts";
import { runsAllCases, sample } from "../../support/repetitions.ts";

let [operator, url, agent, flags] = [undefined, "", undefined, []];
const work = newFolder();
const cli = (...words) => rimrock(words, { env: { RIMROCK_MASTER: url } });

beforeAll(async () => {
  ({ url } = await createCluster());
  operator = new Operator({ master: url });
  flags = ["--port", `${await freePort()}`, "--resources", "cpus:8;mem:4096;disk:2000"];
  agent = startAgent(url, work, flags);
  await says(agent, /registered as/);
}, 120_000);
afterAll(endEverything);

const own = (name) => ({ name, size: 20 });
const shared = (name) => ({ shared: name, path: name, size: 20 });
const db = (id, ...volumes) => ({
  id,
  cmd: `${volumes.map((it) => `echo ${id} >>${it.path ?? it.name}/log`).join("; ")}; exec sleep 600`,
  ...{ cpus: 0.1, mem: 32, volumes },
  rimrock: { proofSeconds: 0, drainSeconds: 0 },
});
const list = async (service) => (await operator.volumes.list({ service })).volumes;
const file = (it, name) => join(work, "volumes/roles", it.role, it.id, name);
const logOf = (it) => expect.poll(() => readFileSync(file(it, "log"), "utf8"), { timeout: 20_000 });

async function deploy(service) {
  await operator.services.deploy(service);
  await succeed(cli("service", "wait", service.id));
}

async function printedCommands(service) {
  const { plan } = await operator.services.deploy(service, { plan: true });
  const [{ left_data, warnings }] = plan.services;
  expect(warnings).toEqual(expect.arrayContaining(left_data.map((it) => it.warning)));
  return left_data.map(({ warning }) => warning.split(": rimrock ")[1].split(" "));
}

const kinds = { own, shared };
const cases = ["own", "shared"].flatMap((from) =>
  ["own", "shared"].flatMap((to) => ["before", "after"].map((when) => [from, to, when])),
);

test.each(sample(2, cases))(
  "%s data reaches another project's %s volume %s the apply, as the same files",
  async (from, to, when) => {
    const name = `${from}-${to}-${when}`;
    const [first, second] = [`/a-${name}/db`, `/b-${name}/pg`];
    await deploy(db(first, kinds[from](name)));
    const [old] = await list(first);
    await logOf(old).toBe(`${first}\n`);
    const { ino } = statSync(file(old, "log"));
    await succeed(cli("service", "delete", first, "--keep-volumes", "--wait"));
    const next = db(second, kinds[to](name));
    const [command] = await printedCommands(next);
    if (when === "after") await deploy(next);
    await succeed(cli(...command));
    if (when === "before") await deploy(next);
    const volumes = await list(`/b-${name}`);
    expect(volumes.map(({ state }) => state).sort()).toEqual(
      when === "after" ? ["detached", "in-use"] : ["in-use"],
    );
    const now = volumes.find(({ state }) => state === "in-use");
    await logOf(now).toBe(`${first}\n${second}\n`);
    expect(statSync(file(now, "log")).ino).toBe(ino);
    expect(await list(`/a-${name}`)).toEqual([]);
  },
  90_000,
);

test("a running service stops until its new definition is applied", async () => {
  await deploy(db("/live/db", shared("data")));
  const next = db("/live/db", shared("rows"));
  await succeed(cli(...(await printedCommands(next))[0]));
  expect(await list("/live")).toMatchObject([{ path: "rows", state: "kept" }]);
  await succeed(cli("service", "wait", "/live/db"));
  await deploy(next);
  await logOf((await list("/live"))[0]).toBe("/live/db\n/live/db\n");
}, 90_000);

test("the volumes of one instance are renamed one at a time", async () => {
  await deploy(db("/two/db", own("one"), own("two")));
  await succeed(cli("service", "delete", "/two/db", "--keep-volumes", "--wait"));
  const next = db("/two/pg", own("one"), own("two"));
  for (const command of await printedCommands(next)) await succeed(cli(...command));
  await deploy(next);
  const used = (await list("/two/pg")).filter(({ state }) => state === "in-use");
  expect(used).toHaveLength(2);
  for (const it of used) await logOf(it).toBe("/two/db\n/two/pg\n");
}, 90_000);

test("a folder changes its place, and a failed attempt changes nothing", async () => {
  await deploy(db("/part/db", shared("all")));
  await succeed(cli("service", "delete", "/part/db", "--wait"));
  const [old] = await list("/part");
  mkdirSync(file(old, "var/lib"), { recursive: true });
  writeFileSync(file(old, "var/lib/rows"), "42");
  const rename = (from_folder) =>
    renameVolume(operator, { id: old.id, name: "rows", from_folder, to_folder: "data" });
  await expect(rename("var/none")).rejects.toThrow("has no folder 'var/none'");
  await expect(rename("../x")).rejects.toThrow("relative path");
  expect(await list("/part")).toMatchObject([{ id: old.id }]);
  const { volume } = await rename("var/lib");
  expect(readFileSync(file(volume, "data/rows"), "utf8")).toBe("42");
  // The folder counts as seeded, although no project has sent files to it.
  expect(readFileSync(file(volume, ".rimrock-sent.json"), "utf8")).toContain('{"data":""}');
  await logOf(old).toBe("/part/db\n");
  expect(() => statSync(file(old, "var/lib"))).toThrow("ENOENT");
}, 90_000);

/** An operator whose calls of `link` first go to `before`. */
function linking(before) {
  const other = new Operator({ master: url });
  const link = other.volumes.link.bind(other.volumes);
  other.volumes.link = async (id, asked) => {
    await before(asked);
    return await link(id, asked);
  };
  return other;
}

if (runsAllCases)
  test("a repeat only finishes the cleanup, and the replaced copy shares no file", async () => {
    await deploy(db("/again/db", own("one"), own("two")));
    await succeed(cli("service", "delete", "/again/db", "--keep-volumes", "--wait"));
    const [one, two] = await list("/again/db");
    await deploy(db("/again/pg", own("one"), own("two")));
    const asked = { id: one.name, name: "one", service: "/again/pg" };
    const dying = linking(({ from }) => from ?? Promise.reject(new Error("killed")));
    await expect(renameVolume(dying, asked)).rejects.toThrow("killed");
    for (const _ of [1, 2]) expect((await renameVolume(operator, asked)).replaced).toEqual([]);
    expect(existsSync(file(one, "log"))).toBe(false);
    const { volume, replaced } = await renameVolume(operator, {
      ...asked,
      id: two.id,
      name: "two",
    });
    expect(await list("/again/db")).toEqual([]);
    expect(replaced.map((it) => existsSync(file(it, "log")))).toEqual([false, true]);
    const [first] = (await list("/again/pg")).filter((it) => it.instance_id === volume.instance_id);
    await logOf(first).toMatch(/^\/again\/db\n/);
  }, 90_000);

test("a folder takes its record of project files along, and the replaced copy keeps only its own", async () => {
  await deploy(db("/sent/db", shared("old"), shared("new")));
  await succeed(cli("service", "delete", "/sent/db", "--wait"));
  const [next, old] = (await list("/sent")).sort((a, b) => a.path.localeCompare(b.path));
  const write = (it, ...folders) => {
    for (const folder of folders) mkdirSync(file(it, folder));
    const sent = Object.fromEntries(folders.map((each) => [`${each}/${it.path}`, { mode: 1 }]));
    const versions = Object.fromEntries(folders.map((each) => [each, "1"]));
    writeFileSync(file(it, ".rimrock-sent.json"), JSON.stringify({ sent, versions }));
  };
  write(old, "a", "ab");
  write(next, "b", "c");
  const asked = { id: old.id, name: "new", from_folder: "a", to_folder: "b" };
  const { volume } = await renameVolume(operator, asked);
  expect(JSON.parse(readFileSync(file(volume, ".rimrock-sent.json"), "utf8"))).toEqual({
    sent: { "b/old": { mode: 1 }, "c/new": { mode: 1 } },
    versions: { b: "", c: "1" },
  });
  expect(["b", "c", "log"].filter((it) => existsSync(file(next, it)))).toEqual(["b"]);
}, 90_000);

test("a mistyped folder stops nothing, and a failed link starts the service again", async () => {
  await deploy(db("/fail/db", shared("data")));
  const { version } = await operator.services.get("/fail/db");
  const asked = { id: "/fail/db", name: "rows" };
  await expect(renameVolume(operator, { ...asked, from_folder: "x" })).rejects.toThrow("no folder");
  expect(await operator.services.get("/fail/db")).toMatchObject({ version });
  const failing = linking(({ probe }) => probe ?? Promise.reject(new Error("cp failed")));
  await expect(renameVolume(failing, asked)).rejects.toThrow("cp failed");
  await logOf((await list("/fail"))[0]).toBe("/fail/db\n/fail/db\n");
}, 90_000);

if (runsAllCases)
  test("a rename during which the agent restarts loses nothing, and can be repeated", async () => {
    await deploy(db("/crash/db", shared("data")));
    const asked = { id: (await list("/crash"))[0].id, name: "rows" };
    const crashing = linking(async ({ probe }) => {
      if (probe) return;
      agent.child.kill("SIGKILL");
      await agent.ended;
      agent = startAgent(url, work, flags);
    });
    // Whether the call waits for the new process depends on when the relay notices the crash.
    await renameVolume(crashing, asked).catch(async () => {
      await succeed(cli("service", "wait", "/crash/db"));
      await renameVolume(operator, asked);
    });
    await deploy(db("/crash/db", shared("rows")));
    const volumes = await list("/crash");
    expect(volumes).toMatchObject([{ path: "rows", state: "in-use" }]);
    await logOf(volumes[0]).toMatch(/^(\/crash\/db\n){2,3}$/);
  }, 150_000);
