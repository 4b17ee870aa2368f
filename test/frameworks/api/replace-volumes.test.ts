/** Creating, pausing and attaching: the steps of a move or a restore. */
import { describe, expect, test } from "vitest";
import { openProject } from "./project.ts";
import { app } from "./shell.ts";

const single = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };
const own = { name: "data", size: 10 };
const shared = (name) => ({ shared: name, path: `/${name}` });
const user = (cmd, volumes, more = {}) => app(cmd, { cmd, volumes, ...single, ...more });

async function setUp(...apps) {
  const it = await openProject();
  await it.apply(...apps);
  const { cluster, operator } = it;
  const from = it.task("db").agent;
  const to = cluster.agents.find((each) => each !== from);
  const call = async (verb, ...args) => {
    const { volumes } = await cluster.until(operator.volumes[verb](...args));
    await cluster.advance(5_000);
    return volumes.map(({ id }) => id);
  };
  const create = (more = {}) =>
    call("create", "/shop/db", { agent: to.id, temporary: true, ...more });
  const inState = async (state) =>
    (await it.volumes()).filter((each) => each.state === state).map(({ id }) => id);
  return { ...it, from, to, call, create, inState };
}

describe.each([
  ["own", [user("db", [own])]],
  ["shared", [user("db", [shared("a")]), user("web", [shared("a"), shared("b")])]],
  ["own and shared", [user("db", [own, shared("a")]), user("web", [shared("a")])]],
])("%s volumes", (_, apps) => {
  const all = apps.map(({ cmd }) => cmd);

  test("are replaced together, and attaching an old one undoes that", async () => {
    const it = await setUp(...apps);
    const [old, fresh] = [await it.inState("in-use"), await it.create({ temporary: false })];
    await expect(it.call("attach", fresh[0])).rejects.toThrow("Stop the service first");
    for (const [next, last, agent] of [
      [fresh, old, it.to],
      [old, fresh, it.from],
    ]) {
      for (const _ of [1, 2]) {
        expect((await it.call("pause", next[0])).sort()).toEqual(last.toSorted());
        await it.cluster.advance(40_000);
        it.cluster.restartFramework();
      }
      expect([it.running(), (await it.get("db")).why]).toEqual([
        [],
        expect.stringContaining("Paused"),
      ]);
      await it.call("attach", next.at(-1));
      expect([it.running(), it.hosts()]).toEqual([all, [agent.hostname]]);
      expect(await it.inState("in-use")).toEqual(next.toSorted());
      expect(await it.inState("detached")).toEqual(last.toSorted());
    }
  });

  test("of a dead machine are replaced, and its writers end when it returns", async () => {
    const it = await setUp(...apps);
    const old = await it.inState("in-use");
    it.from.disconnect();
    await it.cluster.advance(200_000);
    await it.call("attach", (await it.create({ temporary: false }))[0]);
    expect(it.to.tasks.size).toBe(all.length);
    it.from.reconnect();
    await it.cluster.advance(30_000);
    expect([it.running(), it.hosts()]).toEqual([all, [it.to.hostname]]);
    expect(await it.inState("detached")).toEqual(old);
  });

  test("stay in use if the client dies or gives up", async () => {
    const it = await setUp(...apps);
    const manual = await it.create({ temporary: false });
    const [first] = await it.create();
    await expect(it.call("attach", first)).rejects.toThrow("incomplete");
    await it.call("pause", first);
    await it.cluster.advance(60_000);
    expect([it.running(), it.hosts()]).toEqual([all, [it.from.hostname]]);
    for (const verb of ["pause", "attach"])
      await expect(it.call(verb, first)).rejects.toThrow("may be outdated");
    const second = await it.create();
    expect(await it.inState("detached")).toEqual([...manual, ...second].sort());
    await it.call("pause", second[0]);
    await it.call("delete", second);
    expect([it.running(), it.hosts()]).toEqual([all, [it.from.hostname]]);
  });
});

test("the other members of a set keep running", async () => {
  const it = await setUp(user("db", [own], { instances: 3, rimrock: { set: {} } }));
  const [id] = await it.create({ member: 1 });
  await it.call("pause", id);
  expect(it.running()).toHaveLength(2);
  await it.call("attach", id);
  expect([it.running().length, it.launched.length]).toEqual([3, 4]);
});

test("on the same agent, only the service's own shared volumes are replaced", async () => {
  const it = await setUp(user("db", [shared("a")]), user("web", [shared("a"), shared("b")]));
  expect(await it.create({ agent: it.from.id })).toEqual([expect.stringMatching(/#a$/)]);
});

test("a running step is not paused", async () => {
  const it = await setUp(user("web", [shared("a")], { id: "db", rimrock: { before: "db" } }));
  await expect(it.call("pause", (await it.create())[0])).rejects.toThrow("is in progress");
  expect(it.running()).toEqual(["db"]);
});

test("shared volumes do not go where one of their services cannot follow", async () => {
  const db = user("db", [shared("a")]);
  const tied = await setUp(db, user("web", [own, shared("a")]));
  await expect(tied.create()).rejects.toThrow("would stay behind");
  const it = await setUp(
    db,
    user("web", [shared("a")], { constraints: [["hostname", "IS", "a"]] }),
  );
  expect((await it.operator.volumes.get((await it.create())[0])).why).toContain("hostname");
});

test("a move does not destroy the copy of another instance's volume", async () => {
  const it = await setUp(user("db", [own], { instances: 2 }));
  const [{ instance_id: instance }] = await it.volumes();
  await it.call("pause", (await it.create())[0], { instance });
  await expect(it.create()).rejects.toThrow("is being moved");
});

test("a copy from before the service gained a volume can be attached", async () => {
  const it = await setUp(user("db", [own]));
  const [id] = await it.create({ temporary: false });
  await it.apply(user("db", [own, { name: "wal", size: 5 }]));
  for (const verb of ["pause", "attach"]) await it.call(verb, id);
  expect(await it.inState("in-use")).toEqual([id, id.replace("#data", "#wal")]);
});

test("--keep-volumes keeps a first volume whose rollback is not finished", async () => {
  const it = await setUp(user("db", []));
  await it.apply(user("db", [own]));
  it.cluster.onKill = () => {};
  await it.run("rollback /shop/db");
  await it.run("delete /shop/db --force --keep-volumes");
  await it.end("db", "TASK_KILLED");
  expect(await it.volumes()).toHaveLength(1);
});

test.each([6, 7.9])(
  "a copy on the same agent needs only disk beside an instance with %d of 8 CPUs",
  async (cpus) => {
    const it = await setUp(user("db", [own], { cpus, ports: ["db"] }));
    const [[old], [copy]] = [await it.inState("in-use"), await it.create({ agent: it.from.id })];
    for (const id of [copy, old]) {
      for (const verb of ["pause", "attach"]) await it.call(verb, id);
      expect([await it.inState("in-use"), it.running()]).toEqual([[id], ["db"]]);
    }
  },
);

test("shared volumes do not go to an agent without room for their services", async () => {
  const it = await setUp(...["db", "web"].map((name) => user(name, [shared("a")], { cpus: 3 })));
  await it.deploy(app("other", { cpus: 4 }));
  const [id] = await it.create();
  expect((await it.operator.volumes.get(id)).why).toMatch(/Cannot create the volume.*CPU/);
  await it.run("delete other");
  expect(await it.inState("detached")).toEqual([id]);
});

test("a volume moves back to an agent that its old copy has reserved", async () => {
  const it = await setUp(user("db", [own], { cpus: 6 }));
  for (const agent of [it.to, it.from]) {
    const [id] = await it.create({ agent: agent.id });
    for (const verb of ["pause", "attach"]) await it.call(verb, id);
    expect(it.hosts()).toEqual([agent.hostname]);
  }
});
