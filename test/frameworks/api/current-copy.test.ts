/** The server is lost, and its export is older than the volumes. */
import { describe, expect, test } from "vitest";
import { sample } from "../../support/repetitions.ts";
import { exported, importInto } from "../support/backup.ts";
import { openProject } from "./project.ts";
import { app } from "./shell.ts";

const single = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };
const own = { name: "data", size: 10 };
const shared = { shared: "data", path: "data" };

const mountedBy = ({ info }) => [
  ...info.resources.flatMap(({ disk }) => disk?.persistence?.id ?? []),
  ...(info.rimrock_terms.shared_volumes ?? []).map(({ id }) => id),
];

async function setUp(db, { isOld = false } = {}) {
  let it = await openProject();
  const agents = [...it.cluster.agents];
  if (isOld) for (const agent of agents) agent.volumeRecords = undefined;
  await it.apply(app("web"));
  const empty = await exported(it.cluster);
  await it.apply(app("web"), db);
  const from = it.task("db").agent;
  const live = () => agents.flatMap(({ tasks }) => [...tasks.values()].filter((it) => it.isLive));
  const mounted = () => live().flatMap(mountedBy);
  const call = async (verb, ...args) => {
    const { volumes } = await it.cluster.until(it.operator.volumes[verb](...args));
    await it.cluster.advance(5_000);
    return volumes[0].id;
  };
  const create = (agent) =>
    call("create", "/shop/db", { agent: agent.id, temporary: true, member: db.rimrock.set && 0 });
  const attach = async (id) => {
    await call("pause", id);
    return await call("attach", id);
  };
  const connect = async (...some) => {
    for (const agent of some) agent.moveTo(it.cluster);
    await it.cluster.advance(200_000);
  };
  const launchedOn = [];
  const file = await exported(it.cluster);
  return {
    ...{ first: it, from, empty, call, create, attach, connect, mounted, launchedOn },
    to: agents.find((each) => each !== from),
    old: mounted()[0],
    move: async (agent) => attach(await create(agent)),
    async recover(text = file) {
      for (const agent of agents) agent.disconnect();
      const { nowMs } = it.cluster.plane.clock;
      it = await openProject([], { seed: 2 });
      await it.cluster.advance(nowMs - it.cluster.plane.clock.nowMs + 1_000);
      const { onLaunch } = it.cluster;
      it.cluster.onLaunch = (task) => {
        launchedOn.push(...mountedBy(task));
        expect(mounted(), "one writer for each copy").toEqual([...new Set(mounted())]);
        onLaunch(task);
      };
      await importInto(it.cluster, text);
      return it;
    },
  };
}

describe.each(
  sample(1, [
    ["an instance's volume", { volumes: [own] }],
    ["a member's volume", { volumes: [own], rimrock: { set: {} } }],
    ["a shared volume", { volumes: [shared] }],
  ]),
)("%s", (_, fields) => {
  const db = app("db", { cmd: "db", ...single, ...fields });

  test.each(["to", "from"])("stays on the copy that was made on agent '%s'", async (agent) => {
    const it = await setUp(db);
    const copy = await it.move(it[agent]);
    const next = await it.recover();
    await it.connect(it.from, it.to);
    expect([it.mounted(), (await next.get("db")).state]).toEqual([[copy], "running"]);
    expect(it.launchedOn).not.toContain(it.old);
    const states = Object.fromEntries((await next.volumes()).map(({ id, state }) => [id, state]));
    expect(states).toEqual({ [copy]: "in-use", [it.old]: "detached" });
  });

  test("waits for the agent of the current copy", async () => {
    const it = await setUp(db);
    const copy = await it.move(it.to);
    const next = await it.recover();
    await it.connect(it.from);
    expect(it.launchedOn).toEqual([]);
    expect((await next.get("db")).why).toContain(`agent ${it.to.hostname}, which is unreachable`);
    await it.connect(it.to);
    expect([it.mounted(), (await next.get("db")).state]).toEqual([[copy], "running"]);
  });

  test("stays on the old copy once a person has attached it", async () => {
    const it = await setUp(db);
    await it.move(it.to);
    const next = await it.recover();
    await it.connect(it.from);
    await it.attach(it.old);
    await it.connect(it.to);
    expect([it.mounted(), (await next.get("db")).state]).toEqual([[it.old], "running"]);
  });

  test("stays on the old copy if the move was undone", async () => {
    const it = await setUp(db);
    const copy = await it.move(it.to);
    await it.attach(it.old);
    const next = await it.recover();
    await it.connect(it.to, it.from);
    expect([it.mounted(), (await next.get("db")).state]).toEqual([[it.old], "running"]);
    expect(it.launchedOn).not.toContain(copy);
  });

  test("stays on a copy that was incomplete at the export", async () => {
    const it = await setUp(db);
    const copy = await it.create(it.to);
    const file = await exported(it.first.cluster);
    await it.attach(copy);
    const next = await it.recover(file);
    await expect(it.call("delete", [copy])).rejects.toThrow("Waiting for the agents");
    expect(await next.run(`kill /shop/db ${copy.split("#")[0]} --wipe`)).toMatchObject({ code: 1 });
    await it.connect(it.from, it.to);
    await it.create(it.from);
    expect([it.mounted(), it.launchedOn]).toEqual([[copy], [copy]]);
  });

  test("that the export lacks returns to its service", async () => {
    const it = await setUp(db);
    const copy = await it.move(it.to);
    const next = await it.recover(it.empty);
    await it.connect(it.from, it.to);
    await next.apply(app("web"), db);
    await next.cluster.advance(60_000);
    expect([it.mounted(), it.launchedOn]).toEqual([[copy], [copy]]);
  });

  async function restoredElsewhere() {
    const it = await setUp(db);
    it.from.disconnect();
    await it.first.cluster.advance(200_000);
    return { ...it, copy: await it.move(it.to), next: await it.recover() };
  }

  test("stays on a restored copy when the lost machine returns", async () => {
    const it = await restoredElsewhere();
    await it.connect(it.to);
    expect((await it.next.get("db")).state).toBe("running");
    await it.connect(it.from);
    expect(it.mounted()).toEqual([it.copy]);
  });

  test("with a restored copy that is reported too late is a problem until that is deleted", async () => {
    const it = await restoredElsewhere();
    await it.connect(it.from);
    await it.connect(it.to);
    expect(it.mounted()).toEqual([it.old]);
    expect((await it.next.cli("status")).out).toContain("two copies with different data");
    const again = await it.recover();
    await it.connect(it.from, it.to);
    expect((await again.cli("status")).out).toContain("two copies with different data");
    await it.call("delete", [it.copy]);
    expect((await again.cli("status")).out).not.toContain("two copies");
  });

  test("with a restored copy that is reported only after a second import is a problem", async () => {
    const it = await restoredElsewhere();
    await it.connect(it.from);
    await it.next.deploy(app("other", { volumes: [own] }));
    const again = await it.recover(await exported(it.next.cluster));
    await it.connect(it.from);
    await it.connect(it.to);
    expect(it.mounted()).not.toContain(it.copy);
    expect((await again.cli("status")).out).toContain("two copies with different data");
  });

  test.each(["before", "after"])(
    "that was destroyed %s the export does not return as an old copy",
    async (when) => {
      const it = await setUp(db);
      const copies = [it.old, await it.move(it.to)];
      if (when === "before") copies.push(await it.move(it.to));
      await it.first.run("delete /shop/db --volumes");
      const next = await it.recover(
        when === "before" ? await exported(it.first.cluster) : it.empty,
      );
      await it.connect(it.from, it.to);
      await next.apply(app("web"), db);
      expect((await next.get("db")).state).toBe("running");
      expect(copies).not.toContain(it.mounted()[0]);
    },
  );

  test("that the export still has, but its agent does not, is not replaced by an empty one", async () => {
    const it = await setUp(db);
    await it.first.run("delete /shop/db --volumes");
    const next = await it.recover();
    await it.connect(it.from, it.to);
    expect([it.launchedOn, (await next.get("db")).why]).toEqual([
      [],
      expect.stringContaining("no longer exists"),
    ]);
    await next.run("stop /shop/db");
    await it.call("delete", [it.old]);
    await next.run("start /shop/db");
    expect((await next.get("db")).state).toBe("running");
  });

  test("starts once a late response shows that an unknown copy is not newer", async () => {
    const it = await setUp(db);
    await it.create(it.to);
    const next = await it.recover();
    const records = it.to.volumeRecords;
    it.to.volumeRecords = undefined;
    it.from.reboot();
    await it.connect(it.from, it.to);
    await next.cluster.advance(1_200_000);
    expect((await next.get("db")).why).toContain("may be a newer copy");
    it.to.volumeRecords = records;
    await next.cluster.advance(1_200_000);
    expect([it.mounted(), (await next.get("db")).state]).toEqual([[it.old], "running"]);
  });

  test("waits for a person if the agents are too old to keep records", async () => {
    const it = await setUp(db, { isOld: true });
    const copy = await it.move(it.to);
    const next = await it.recover();
    await it.connect(it.from, it.to);
    expect((await next.get("db")).why).toContain("may be a newer copy");
    it.to.reboot();
    await next.cluster.advance(200_000);
    expect(it.launchedOn).toEqual([]);
    await it.attach(copy);
    expect([it.mounted(), (await next.get("db")).state]).toEqual([[copy], "running"]);
  });
});

test("a member that had not started at the export starts once a late response has its record", async () => {
  const rimrock = { set: {}, deadlineSeconds: 86_400 };
  const it = await setUp(app("db", { cmd: "db", ...single, volumes: [own], rimrock }));
  const { cluster } = it.first;
  const { onLaunch } = cluster;
  const launched = [];
  cluster.onLaunch = (task) => launched.push(task);
  await it.first.run("scale /shop/db 3");
  const file = await exported(cluster);
  cluster.onLaunch = (task) => launched.push(task) && onLaunch(task);
  onLaunch(launched[0]);
  await cluster.advance(20_000);
  const { agent } = launched[1];
  const other = cluster.agents.find((each) => each !== agent);
  await it.call("create", "/shop/db", { agent: other.id, temporary: true, member: 2 });
  const next = await it.recover(file);
  const records = agent.volumeRecords;
  agent.volumeRecords = undefined;
  agent.reboot();
  await it.connect(it.from, it.to);
  await next.cluster.advance(1_200_000);
  const { instances } = await next.get("db");
  expect(instances.find(({ member }) => member === 2).why).toContain("may be a newer copy");
  agent.volumeRecords = records;
  await next.cluster.advance(1_200_000);
  expect(it.mounted()).toEqual(expect.arrayContaining(mountedBy(launched[1])));
});

test("a service does not start beside the task that it was renamed to since the export", async () => {
  const db = app("db", { cmd: "db", ...single, volumes: [shared] });
  const it = await setUp(db);
  await it.first.apply({ ...db, id: "store" });
  const next = await it.recover();
  await it.connect(it.from, it.to);
  expect((await next.get("db")).why).toContain("An orphaned task of /shop/store may be writing");
  await next.apply({ ...db, id: "store" });
  expect([it.mounted(), (await next.get("store")).state]).toEqual([[it.old], "running"]);
});

test("a service keeps its volume if a successor with other volumes has taken its name since", async () => {
  const db = app("db", { cmd: "db", volumes: [own] });
  const it = await setUp(db);
  await it.first.run("delete /shop/db --keep-volumes");
  await it.first.apply({ ...db, volumes: [{ ...own, name: "other" }] });
  const next = await it.recover();
  await it.connect(it.from, it.to);
  expect(it.mounted()).toEqual([it.old]);
  expect((await next.cli("status")).out).toContain("two copies");
});

test("a plan says that it reattaches an orphaned volume without a record", async () => {
  const db = app("db", { cmd: "db", volumes: [own] });
  const it = await setUp(db, { isOld: true });
  await it.first.run("stop /shop/db");
  const next = await it.recover(it.empty);
  await it.connect(it.from, it.to);
  // Only an offer for the role shows the volume.
  await next.deploy(app("other", { volumes: [own] }));
  await next.cluster.advance(60_000);
  expect(await next.apply(app("web"), db)).toContain("Reattaches 1 persistent volume");
  expect(it.mounted()).toContain(it.old);
});

describe("an orphaned volume without a record", () => {
  const db = app("db", { cmd: "db", ...single, volumes: [own] });
  const ofDb = (ids) => ids.filter((id) => id.startsWith("shop_db"));

  /** Only an offer for the role shows the volume. */
  async function recoverAndFind(it, file = it.empty) {
    const next = await it.recover(file);
    await it.connect(it.from, it.to);
    await next.deploy(app("other", { volumes: [own] }));
    await next.cluster.advance(60_000);
    return next;
  }

  test("is reattached as planned, even if another agent is offered first", async () => {
    const it = await setUp(db, { isOld: true });
    await it.first.run("stop /shop/db");
    const next = await recoverAndFind(it);
    await next.cli(`agent deactivate ${it.from.id}`);
    expect(await next.apply(app("web"), db)).toContain("Reattaches 1 persistent volume");
    await next.cli(`agent reactivate ${it.from.id}`);
    await next.cluster.advance(60_000);
    expect(ofDb(it.launchedOn)).toEqual([it.old]);
  });

  test("on a lost agent is not waited for, and the plan says so", async () => {
    const it = await setUp(db, { isOld: true });
    await it.first.run("stop /shop/db");
    const next = await recoverAndFind(it);
    it.from.disconnect();
    await next.cluster.advance(100_000);
    const tenant = { kind: "framework", principal: "ann", roles: ["marathon"] };
    const environment = { RIMROCK_TOKEN: await next.cluster.token(tenant) };
    const input = { ...db, id: "/shop/db" };
    const { out, err } = await next.run("deploy - --plan", { input, environment });
    expect(out).toContain("Create /shop/db");
    expect(out + err).not.toContain("orphaned");
    const plan = (await next.apply(app("web"), db)).replace(/\s+/g, " ");
    expect(plan).toContain("may start empty");
    expect(plan).not.toContain("Reattaches");
    expect((await next.get("db")).state).toBe("running");

    // The warning's advice brings the data back once the agent has returned.
    await it.connect(it.from);
    await next.run("stop /shop/db");
    await next.cli(plan.match(/run: rimrock (volume attach \S+)/)[1]);
    await next.run("start /shop/db");
    await next.cluster.advance(60_000);
    expect([ofDb(it.mounted()), (await next.get("db")).state]).toEqual([[it.old], "running"]);
  });

  test("gives way to the copy that an orphaned task is using", async () => {
    const it = await setUp(db, { isOld: true });
    const copy = await it.move(it.to);
    const next = await recoverAndFind(it);
    await next.apply(app("web"), db);
    await next.cluster.advance(60_000);
    expect(ofDb(it.launchedOn)).toEqual([copy]);
  });

  test("that was deleted after the export is not waited for", async () => {
    const it = await setUp(db, { isOld: true });
    await it.first.run("stop /shop/db");
    const file = await exported((await recoverAndFind(it)).cluster);
    await it.call("delete", [it.old]);
    const next = await it.recover(file);
    await it.connect(it.from, it.to);
    await next.apply(app("web"), db);
    expect((await next.get("db")).state).toBe("running");
  });
});

test("a new instance does not take a copy that a newer record has replaced", async () => {
  const db = app("db", { cmd: "db", ...single, volumes: [own] });
  const it = await setUp(db);
  it.from.disconnect();
  await it.first.cluster.advance(200_000);
  await it.move(it.to);
  const next = await it.recover(it.empty);
  await it.connect(it.from);
  await next.deploy(app("other", { volumes: [own] }));
  await next.cluster.advance(60_000);
  it.from.disconnect();
  await it.connect(it.to);
  await next.apply(app("web"), { ...db, instances: 2 });
  await next.cluster.advance(60_000);
  expect((await next.get("db")).instances.flatMap(({ volumes }) => volumes)).not.toContain(it.old);
});

test("Marathon's rollback of a new service keeps the volume that it has reattached", async () => {
  const db = app("db", { cmd: "db", ...single, volumes: [own] });
  const it = await setUp(db);
  await it.first.run("stop /shop/db");
  const next = await it.recover(it.empty);
  await it.connect(it.from, it.to);
  await next.deploy(app("other", { volumes: [own] }));
  await next.cluster.advance(60_000);
  it.from.disconnect();
  await next.apply(app("web"), db);
  await next.cluster.request("DELETE", `/v2/deployments/${(await next.get("db")).deployment}`);
  await it.connect(it.from);
  await next.apply(app("web"), db);
  expect(it.mounted()).toContain(it.old);
});

test("Marathon's rollback also keeps a volume that was found during the deployment", async () => {
  const db = app("db", { cmd: "db", ...single, volumes: [own] });
  const it = await setUp(db, { isOld: true });
  await it.first.run("stop /shop/db");
  const next = await it.recover(it.empty);
  await it.connect(it.from);
  await next.apply(app("web"), { ...db, rimrock: { ...db.rimrock, proofSeconds: 300 } });
  await next.cluster.advance(60_000);
  expect(it.mounted()).toEqual([it.old]);
  await next.cluster.request("DELETE", `/v2/deployments/${(await next.get("db")).deployment}`);
  await next.cluster.advance(60_000);
  await next.apply(app("web"), db);
  expect(it.mounted()).toEqual([it.old]);
});
