/** `rimrock volume rename` on a real agent, run as a plan prints it. */
import { mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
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

let [operator, url] = [undefined, ""];
const work = newFolder();
const cli = (...words) => rimrock(words, { env: { RIMROCK_MASTER: url } });

beforeAll(async () => {
  ({ url } = await createCluster());
  operator = new Operator({ master: url });
  const flags = ["--port", `${await freePort()}`, "--resources", "cpus:8;mem:4096;disk:2000"];
  await says(startAgent(url, work, flags), /registered as/);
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

test.each(cases)(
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
  await logOf(old).toBe("/part/db\n");
  expect(() => statSync(file(old, "var/lib"))).toThrow("ENOENT");
}, 90_000);
