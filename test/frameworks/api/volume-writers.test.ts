/** Who may write to a shared volume, and when. */

import { expect, test } from "vitest";
import { encodeVolumeSync, VOLUME_SYNC } from "../../../worker/protocol/agents/volume-sync.ts";
import { inProcessTransport, Scheduler } from "../../../worker/sdk/index.ts";
import { openProject } from "./project.ts";
import { app } from "./shell.ts";

const volumes = [{ shared: "data", path: "data" }];
const upgradeStrategy = { minimumHealthCapacity: 0, maximumOverCapacity: 0 };
const db = (id, more = {}) => app(id, { cmd: id, volumes, upgradeStrategy, ...more });
const said = ({ out, err }) => out + err;

test.each(["", "/shop"])("a second database on a volume of '%s/' is rejected", async (group) => {
  const it = await openProject();
  await it.deploy(db(`${group}/orders`));
  const second = await it.deploy(db(`${group}/wiki`));
  expect(second.err).toContain(`${group}/wiki and ${group}/orders would both write`);
  const reader = db(`${group}/report`, { volumes: [{ ...volumes[0], mode: "RO" }] });
  expect(await it.deploy(reader)).toMatchObject({ code: 0 });
  expect(it.running()).toEqual([`${group}/orders`, `${group}/report`]);
});

test("two databases in one file share a volume only within a group, and with a warning", async () => {
  const it = await openProject();
  const apps = [db("orders"), db("wiki")];
  expect((await it.deploy({ id: "/", apps })).err).toContain("would both write");
  expect(said(await it.deploy({ id: "/shop", apps }))).toContain("also written by /shop/orders");
  expect(await it.deploy(db("/shop/wiki"))).toMatchObject({ code: 0 });
  expect(it.running()).toEqual(["/shop/wiki", "orders"]);
});

test("a plan says when a volume's only writer would overlap itself, or gets earlier data", async () => {
  const it = await openProject();
  expect(said(await it.deploy(app("a", { volumes })))).toContain("two instances write");
  expect(said(await it.deploy(db("a")))).not.toContain("shared volume");
  await it.run("delete a");
  expect(said(await it.deploy(db("b")))).toContain("with the data of an earlier service");
  for (const second of [app("c", { volumes }), db("c")])
    expect(said(await it.deploy(second))).toContain("also written by /b");
});

test.each([
  ["still stopping", "wiki", false],
  ["unreachable", "wiki", true],
  ["unreachable", "orders", true],
])("a deleted writer that is %s ends before '%s' starts", async (_, name, isCut) => {
  const it = await openProject();
  await it.deploy(app("orders", { cmd: "first", volumes }));
  const { agent } = it.task("first");
  it.cluster.onKill = () => {};
  if (isCut) agent.disconnect();
  await it.cluster.advance(200_000);
  await it.run("delete orders");
  await it.deploy(db(name));
  it.cluster.restartFramework();
  agent.reconnect();
  await it.cluster.advance(20_000);
  expect(it.launched).toEqual(["first"]);
  expect((await it.services.get(name)).why).toContain("/orders to stop writing");
  expect((await it.services.strays()).strays).toEqual([]);
  await it.end("first", "TASK_KILLED");
  expect(it.running()).toEqual([name]);
});

test("an operator's new service does not get a tenant's volume, even a kept one", async () => {
  const it = await openProject(undefined, { secure: true });
  const token = await it.cluster.token({ kind: "framework", principal: "ann", roles: ["team"] });
  const service = (id, cmd = id) => app(id, { cmd, volumes, role: "team" });
  await it.run("deploy -", { input: service("notes"), environment: { RIMROCK_TOKEN: token } });
  expect((await it.deploy(service("payroll"))).err).toContain("with another user");
  await it.deploy(service("notes", "edited"));
  expect(it.running()).toEqual(["edited"]);
  await it.run("delete notes");
  expect((await it.deploy(service("payroll"))).err).toContain("with another user");
});

test("another framework cannot change an agent's records of volumes", async () => {
  const { cluster, deploy, task } = await openProject();
  await deploy(db("orders"));
  const { agent } = task("orders");
  const [record] = agent.volumeRecords;
  const forged = { ...record, key: "other", generation: record.generation + 1 };
  const scheduler = new Scheduler({
    master: cluster.url,
    transport: inProcessTransport((request) => cluster.site.edge.fetch(request)),
    framework: { user: "", name: "marathon" },
  });
  const attempt = async () => {
    for await (const event of scheduler.subscribe()) {
      if (event.type === "UPDATE") return event.status.message;
      const offer = event.offers?.find(({ agent_id }) => agent_id.value === agent.id);
      if (offer === undefined) continue;
      const data = encodeVolumeSync({ number: 1, records: [forged] });
      await scheduler.message({
        agent_id: offer.agent_id,
        executor_id: { value: VOLUME_SYNC },
        data,
      });
      const info = { name: "t", task_id: { value: "t" }, command: { value: "x" } };
      await scheduler.launch(offer, [
        { ...info, resources: offer.resources, rimrock_terms: { volume_records: [forged] } },
      ]);
    }
  };
  expect(await cluster.until(attempt())).toContain("Only services");
  await cluster.advance(5_000);
  expect(agent.volumeRecords).toEqual([record]);
});

test("an update stops a database's image first, even without an upgradeStrategy", async () => {
  const it = await openProject();
  const version = (cmd) => app("db", { cmd, volumes, image: "postgres:17" });
  expect(said(await it.deploy(version("old")))).not.toContain("two instances write");
  it.cluster.onKill = () => {};
  expect(said(await it.deploy(version("new")))).toContain("with possible downtime");
  await it.cluster.advance(5_000);
  expect(it.launched).toEqual(["old"]);
  it.task("old").end("TASK_KILLED");
  await it.cluster.advance(5_000);
  expect(it.launched).toEqual(["old", "new"]);
});

test.each([
  [{}, "delete db", "has no backup. To keep the data, use --keep-volumes"],
  [{}, "delete db --keep-volumes", "Keeps 1 persistent volume"],
  [{ keepVolumes: true }, "delete db", "Keeps 1 persistent volume"],
  [{ keepVolumes: true }, "delete db --volumes", "Destroys 1 persistent volume"],
])("with the options %j, '%s' says: %s", async (rimrock, line, text) => {
  const it = await openProject();
  await it.deploy(app("db", { volumes: [{ name: "data", size: 10 }], rimrock }));
  expect(said(await it.run(`${line} --plan`))).toContain(text);
  await it.run(line);
  await it.cluster.advance(5_000);
  const { volumes: left } = await it.operator.volumes.list();
  expect(left).toHaveLength(text.startsWith("Keeps") ? 1 : 0);
});
