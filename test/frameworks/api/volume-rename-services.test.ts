/** What becomes of the services whose volume is renamed, and what `status` says about them. */
import { expect, test, vi } from "vitest";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { renameVolume } from "../../../worker/sdk/volume-operations/rename.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const shared = (name) => ({ shared: name, path: name });
const own = (name) => ({ name, size: 20 });
const CLEAN = "Nothing needs attention";
const said = ({ out, err }) => out + err;

async function opened(...volumes) {
  const it = await openProject([machine("a")]);
  const call = (promise) => it.cluster.until(promise);
  const deploy = async (volumes, more = {}, flag = "-y") => {
    const { instances, ...definition } = app("/shop/db", { cmd: "db", volumes });
    const result = await it.deploy({ ...definition, ...more }, flag);
    await it.cluster.advance(15_000);
    return said(result);
  };
  /** The SDK's steps, without the agent's. */
  const rename = async (path, asked, source = "delete") => {
    const { id } = (await it.volumes()).find((each) => each.path === path);
    const { volumes, stops } = await call(it.operator.volumes.startRename({ id, ...asked }));
    await it.cluster.advance(3_000);
    await call(it.operator.volumes.pause(volumes[0].id));
    if (stops.length > 0) await call(it.operator.services.stop(stops));
    await it.cluster.advance(15_000);
    if (source !== "interrupted") await call(it.operator.volumes.attach(volumes[0].id, { source }));
    await it.cluster.advance(5_000);
    it.cluster.restartFramework();
    await it.cluster.advance(5_000);
    return id;
  };
  await deploy(volumes);
  return { ...it, call, deploy, rename, status: async () => said(await it.cli("status")) };
}

test.each([
  [shared("data"), shared("rows"), { name: "rows" }],
  [shared("data"), own("data"), { name: "data", service: "/shop/db" }],
  [own("data"), shared("data"), { name: "data", group: "/shop" }],
])("a service goes from %j to %j, and is reported while stopped", async (before, after, asked) => {
  const it = await opened(before);
  expect(await it.deploy([after], {}, "--plan")).toMatch(/rimrock volume rename \w+\/data /);
  await it.rename("data", asked);
  expect(said(await it.cli("volume list"))).not.toContain("volume delete");
  await it.deploy([before]);
  expect(await it.status()).toContain("is stopped until");
  await it.deploy([after]);
  expect(it.running()).toEqual(["db"]);
  expect(await it.volumes()).toMatchObject([{ state: "in-use" }]);
  expect(await it.status()).toContain(CLEAN);
});

test.each([shared("data"), own("data")])(
  "the old definition with %j does not start empty unnoticed",
  async (volume) => {
    const it = await opened(volume);
    await it.rename("data", { name: "rows" });
    const back = /rimrock volume rename \w+\/rows data/;
    expect(await it.deploy([volume], { instances: 1 }, "--plan")).toMatch(back);
    expect(said(await it.run("start /shop/db --wait"))).toMatch(back);
    expect(await it.status()).toMatch(back);
    await it.run("restart /shop/db --wait");
    expect(await it.status()).toContain(CLEAN);
  },
);

test("a deployment that is rolled back after a rename is reported, and the next one resumes", async () => {
  const it = await opened(shared("data"));
  await it.rename("data", { name: "rows" });
  await it.deploy([shared("rows")], { rimrock: { proofSeconds: 300 } });
  await it.run("cancel /shop/db -y --wait");
  expect(await it.status()).toContain("is stopped until");
  await it.deploy([shared("rows")]);
  expect(it.running()).toEqual(["db"]);
});

test("a rename whose client has died is reported, and its repeat knows what it stopped", async () => {
  const it = await opened(shared("data"));
  const id = await it.rename("data", { name: "rows" }, "interrupted");
  expect(await it.status()).toMatch(/unfinished.*rimrock volume rename \w+\/data rows/s);
  const { stops } = await it.call(it.operator.volumes.startRename({ id, name: "rows" }));
  expect(stops).toEqual(["/shop/db"]);
});

test("nothing starts on a source that still shares its files", async () => {
  const it = await opened(own("one"), own("two"));
  const id = await it.rename("one", { name: "rows" }, "keep");
  const start = (asked) => it.call(it.operator.volumes.startRename({ id, name: "rows", ...asked }));
  await it.run("start /shop/db");
  await it.cluster.advance(15_000);
  expect(it.running()).toEqual([]);
  expect(await it.status()).toContain("unfinished");
  await expect(start({ name: "other" })).rejects.toThrow("unfinished");
  expect(await start({})).toMatchObject({ volumes: [], progress: "linked" });
  await start({ unlinked: true });
  await it.cluster.advance(15_000);
  expect(it.running()).toEqual(["db"]);
  expect(await start({})).toMatchObject({ volumes: [], progress: "finished" });
});

test("a renamed volume keeps its backup on record, and says since when it has its layout", async () => {
  const it = await opened(shared("data"));
  const { sharedVolumes } = it.state();
  const backup = { serviceId: "/shop/old", repository: "/repo", atMs: 1_000 };
  sharedVolumes.put({ ...sharedVolumes.rows()[0], backup });
  await it.rename("data", { name: "rows", to_folder: "data" });
  // A restore is advised only for data that cannot be reached.
  it.cluster.agents[0].disconnect();
  await it.cluster.advance(600_000);
  const [volume] = (await it.call(it.operator.volumes.list({ agent: "a" }))).volumes;
  expect(volume.recovery).toMatch(/made by \/shop\/old; if the data is lost/);
  expect(volume.former_names).toMatchObject([{ name: "data", to_folder: "data" }]);
  expect(volume.layout_since).toBeDefined();
});

test("a volume that was written to again is not lost with its sibling", async () => {
  const it = await opened(own("one"), own("two"));
  const id = await it.rename("one", { name: "rows" }, "keep");
  await it.call(it.operator.volumes.startRename({ id, name: "rows", unlinked: true }));
  const sibling = { id: id.replace(/one$/, "two"), name: "other", plan: true };
  const plan = () => it.call(it.operator.volumes.startRename(sibling));
  expect(await plan()).toMatchObject({ has_siblings: false });
  await it.run("start /shop/db --wait");
  await it.run("stop /shop/db --wait");
  expect(await plan()).toMatchObject({ has_siblings: true });
});

test("a shared folder that was written to again can be renamed again", async () => {
  const it = await opened(shared("data"));
  const asked = { name: "rows", from_folder: "sub" };
  const id = await it.rename("data", asked, "keep");
  const start = (more) => it.call(it.operator.volumes.startRename({ id, ...asked, ...more }));
  await start({ unlinked: true });
  await expect(start({ name: "other" })).rejects.toThrow("is now in");
  await it.run("start /shop/db --wait");
  await it.run("stop /shop/db --wait");
  expect(await start({ name: "other" })).toMatchObject({ volumes: [{ path: "other" }] });
});

test.each([{}, { service: "/shop/new" }])(
  "a repeat of %j starts over if the new volume was deleted",
  async (place) => {
    const it = await opened(own("one"), own("two"));
    const id = await it.rename("one", { name: "rows", ...place }, "keep");
    const start = (asked) => it.call(it.operator.volumes.startRename(asked));
    const { id: made } = (await it.volumes()).find(({ path }) => path === "rows");
    // Otherwise the files would be linked in a third copy, of which the record does not know.
    await expect(start({ id: made, name: "third" })).rejects.toThrow("unfinished");
    await it.call(it.operator.volumes.delete([made]));
    const again = { id, name: "rows", ...place };
    expect((await start({ ...again, plan: true })).progress).toBeUndefined();
    const { volumes, stops } = await start(again);
    expect(stops).toEqual(["/shop/db"]);
    await it.cluster.advance(5_000);
    await it.call(it.operator.volumes.delete([volumes[0].id]));
    await it.run("start /shop/db --wait");
    expect(it.running()).toEqual(["db"]);
    expect(await it.status()).toContain(CLEAN);
  },
);

test("a repeat that fails early starts what the first attempt stopped", async () => {
  const it = await opened(shared("data"));
  const id = await it.rename("data", { name: "rows" }, "interrupted");
  vi.spyOn(it.operator.volumes, "link").mockRejectedValue(new Error("no links"));
  await expect(it.call(renameVolume(it.operator, { id, name: "rows" }))).rejects.toThrow("links");
  await it.cluster.advance(15_000);
  expect(it.running()).toEqual(["db"]);
});

test("a service that a finished rename has yet to start is reported until it starts", async () => {
  const it = await opened(shared("data"));
  await it.rename("data", { name: "rows" });
  await it.rename("rows", { name: "data" });
  expect(await it.status()).toContain("rimrock service start /shop/db");
  await it.run("start /shop/db --wait");
  await it.run("stop /shop/db --wait");
  expect(await it.status()).toContain(CLEAN);
});

test("the replaced copy stops sharing its files even if the cleanup fails", async () => {
  const it = await opened(shared("data"), shared("rows"));
  const [data, rows] = (await it.volumes()).sort((a, b) => a.path.localeCompare(b.path));
  const link = vi.spyOn(it.operator.volumes, "link").mockImplementation(async (id) => {
    if (id === data.id) throw new Error("agent is gone");
    return { has_rest: true };
  });
  const asked = { id: data.id, name: "rows", from_folder: "a", to_folder: "b" };
  await expect(it.call(renameVolume(it.operator, asked))).rejects.toThrow("still links");
  expect(link.mock.calls.map(([id]) => id)).toContain(rows.id);
});

test("a return to the old name is reported after later deployments too", async () => {
  const it = await opened(shared("data"));
  await it.rename("data", { name: "rows" });
  await it.deploy([shared("rows")]);
  await it.run("restart /shop/db --wait");
  await it.deploy([shared("data")]);
  expect(await it.status()).toContain("It runs without its data");
});

test("an upload into a volume that a rename has emptied is rejected, since that counts as empty", async () => {
  const it = await opened(own("one"), own("two"));
  const id = await it.rename("one", { name: "rows" }, "keep");
  await it.call(it.operator.volumes.startRename({ id, name: "rows", unlinked: true }));
  const upload = (id) => {
    const query = new URLSearchParams({ id, use: "upload" });
    return it.cluster.fetch(`${it.cluster.url}/volumes/volume?${query}`);
  };
  const rejected = await upload(id);
  expect([rejected.status, await rejected.text()]).toEqual([409, expect.stringContaining("/rows")]);
  expect((await upload(id.replace(/one$/, "two"))).status).toBe(200);
  await it.run("start /shop/db --wait");
  await it.run("stop /shop/db --wait");
  expect((await upload(id)).status).toBe(200);
});

test.each([
  [{}, {}, ""],
  [{ to_folder: "a" }, { from_folder: "a", to_folder: "b" }, " --from-folder b"],
  [{ to_folder: "a" }, { to_folder: "b" }, " --from-folder b/a"],
  [{}, { from_folder: "a", to_folder: "b" }, " --from-folder b --to-folder a"],
])("the advice follows data that is renamed with %j, then %j", async (first, second, flags) => {
  const it = await opened(shared("data"));
  await it.rename("data", { name: "rows", ...first });
  await it.rename("rows", { name: "third", ...second });
  const [{ name }] = await it.volumes();
  expect((await it.status()).replace(/\s+/g, " ")).toMatch(
    new RegExp(`rimrock volume rename ${name} data --group /shop${flags}(?! --)`),
  );
});

test("the advice follows data that is moved", async () => {
  const it = await opened(shared("data"));
  await it.rename("data", { name: "rows" });
  await it.deploy([shared("rows")]);
  await it.run("stop /shop/db --wait");
  const [{ agent_id: agent }] = await it.volumes();
  const { volumes } = await it.call(it.operator.volumes.create("/shop/db", { agent }));
  await it.cluster.advance(5_000);
  await it.call(it.operator.volumes.attach(volumes[0].id));
  const plan = await it.deploy([shared("data")], { instances: 1 }, "--plan");
  expect(plan).toContain(`rimrock volume rename ${volumes[0].name} data`);
});

test("no advice names data that was deleted", async () => {
  const it = await opened(shared("data"));
  await it.rename("data", { name: "rows" });
  await it.call(it.operator.volumes.delete([(await it.volumes())[0].id]));
  expect(await it.status()).toContain("rimrock service start /shop/db");
  expect(said(await it.run("start /shop/db"))).not.toContain("volume rename");
  expect(it.running()).toEqual(["db"]);
  await it.run("stop /shop/db --wait");
  expect(await it.status()).toContain(CLEAN);
});

test("a rename waits for an agent that has yet to hear of the new volume", async () => {
  const it = await opened(shared("data"));
  vi.spyOn(it.operator.volumes, "link")
    .mockRejectedValueOnce(new SchedulerError("UNAVAILABLE", "not created yet"))
    .mockResolvedValue({ has_rest: false });
  await it.call(renameVolume(it.operator, { id: (await it.volumes())[0].id, name: "rows" }));
  expect(await it.volumes()).toMatchObject([{ path: "rows" }]);
});

test("a renamed volume remembers the image that stopping its service has recorded", async () => {
  const it = await opened(shared("data"));
  const { id } = (await it.volumes())[0];
  const { volumes } = await it.call(it.operator.volumes.startRename({ id, name: "rows" }));
  await it.cluster.advance(3_000);
  const { sharedVolumes } = it.state();
  const source = sharedVolumes.rows().find(({ name }) => name === "data");
  sharedVolumes.put({ ...source, images: ["db@sha256:1"] });
  await it.call(it.operator.volumes.pause(volumes[0].id));
  await it.run("stop /shop/db --wait");
  await it.call(it.operator.volumes.attach(volumes[0].id, { source: "delete" }));
  expect(await it.volumes()).toMatchObject([{ path: "rows", images: ["db@sha256:1"] }]);
});

test("an unfinished rename does not start over after its new volume has moved", async () => {
  const it = await opened(shared("data"));
  const asked = { name: "rows", from_folder: "sub" };
  const id = await it.rename("data", asked, "keep");
  const old = (await it.volumes()).find(({ path }) => path === "rows");
  await it.deploy([shared("rows")]);
  await it.run("stop /shop/db --wait");
  const made = await it.call(it.operator.volumes.create("/shop/db", { agent: old.agent_id }));
  await it.cluster.advance(5_000);
  await it.call(it.operator.volumes.attach(made.volumes[0].id));
  await it.call(it.operator.volumes.delete([old.id]));
  const { progress } = await it.call(it.operator.volumes.startRename({ id, ...asked, plan: true }));
  expect(progress).toBe("linked");
});

test("the advice follows data that a second rename carries to a service's new copy", async () => {
  const it = await opened(shared("one"), shared("two"));
  for (const name of ["one", "two"]) await it.rename(name, { name, service: "/shop/new" });
  const { name } = (await it.volumes()).find((v) => v.path === "one" && !v.stays_detached);
  expect((await it.status()).replace(/\s+/g, " ")).toContain(`rimrock volume rename ${name} one`);
});

test("a service whose renamed data was deleted is reported as stopped after a deployment too", async () => {
  const it = await opened(shared("data"));
  await it.rename("data", { name: "rows" });
  await it.call(it.operator.volumes.delete([(await it.volumes())[0].id]));
  await it.deploy([shared("data")], { cmd: "db2" });
  expect(await it.status()).toContain("rimrock service start /shop/db");
});
