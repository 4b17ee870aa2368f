/** What agents, frameworks and credentials see after an import or a restore. */

import { describe, expect, test } from "vitest";
import { Machine, revoke, withTask } from "../machine.ts";
import { cpus, Scene } from "./scene.ts";

/** Each notes the present, and returns the command that goes back to it. */
const ways = {
  restore: async (scene: Scene) => scene.mark(),
  import: async (scene: Scene) => {
    await scene.json(`cluster export ${scene.backup}`);
    return `cluster import ${scene.backup}`;
  },
};

async function begin() {
  const scene = await Scene.start();
  await scene.subscribe();
  return { scene, site: scene.site, id: await scene.register("a") };
}

describe.each(Object.entries(ways))("%s", (way, mark) => {
  test("settings go back; credentials and the audit log do not", async () => {
    const { scene, site } = await begin();
    const revoked = await site.token({ kind: "operator", principal: "old" });
    const back = await mark(scene);
    await scene.json("token revoke old");
    const valid = await site.token({ kind: "operator", principal: "new" });
    await scene.json("policy set random");
    expect(await scene.json(back)).toEqual({ agents: 1, frameworks: 1, tasks: 0, credentials: 1 });
    await scene.ended;
    expect((await site.json("/policy", { as: valid.token })).policy).toBe("drf");
    expect((await site.json("/audit?limit=2")).entries).toMatchObject([
      { call: way.toUpperCase(), principal: "admin", source: "192.0.2.1" },
      { call: "SET_POLICY" },
    ]);
    expect(await site.status("/whoami", { as: revoked.token })).toBe(401);
  });

  test("machines keep their keys, also those that joined since, but not revoked ones", async () => {
    const scene = await Scene.start();
    const { site } = scene;
    const [old, revoked] = [await Machine.joined(site), await Machine.joined(site)];
    const back = await mark(scene);
    const later = await Machine.joined(site);
    await revoke(site, revoked.keyId);
    await scene.json(back);
    for (const machine of [old, later]) {
      expect([await machine.report(), await machine.register(), await machine.report()]).toEqual([
        "REGISTER_AGAIN",
        "ok",
        "ok",
      ]);
    }
    expect(await revoked.register()).not.toBe("ok");
    expect(await revoked.report()).not.toBe("ok");
  });

  test("an agent must register again, and no id is made twice", async () => {
    const { scene, site, id } = await begin();
    const back = await mark(scene);
    const later = await scene.register("b");
    await scene.json(back);
    await scene.subscribe();
    await scene.pass(2_000);
    const body = {
      agent_id: { value: id },
      session_id: "session-a",
      poll_number: 1,
      acknowledged_command: 0,
    };
    expect(await site.status("/agent-link/v1/relay/relay-1/poll", { body })).toBe(409);
    expect(scene.tables.offer.size).toBe(0);
    expect([id, later]).not.toContain(await scene.register("c"));
    await scene.register("a", { id });
    await scene.register("b", { id: later });
    expect(scene.tables.offer.size).toBe(3);
  });

  test("later tasks are adopted, ended ones end silently, and none is launched again", async () => {
    const { scene, id } = await begin();
    const kept = await scene.launch(id, "kept");
    await scene.launch(id, "ended");
    const away = await scene.register("b");
    await scene.launch(away, "undelivered");
    const back = await mark(scene);
    const later = await scene.launch(id, "later");
    await scene.json(back);
    await scene.subscribe();
    await scene.call("RECONCILE", { reconcile: {} });
    await scene.call("RECONCILE", {
      reconcile: { tasks: [later.task, { task_id: { value: "x" } }] },
    });
    expect(scene.updates).toEqual([]);
    await scene.register("a", { id, tasks: [kept, later], last_command: later.run_number });
    await scene.register("b", { id: away });
    expect(scene.updates).toEqual([
      "kept TASK_RUNNING",
      "later TASK_RUNNING",
      "undelivered TASK_DROPPED",
    ]);
    expect(scene.tables.task.rows().map((task) => task.id)).toEqual(["kept", "later"]);
    expect(scene.tables.command.size).toBe(0);
    scene.site.plane().master.evict();
    await scene.site.plane().wake();
    expect(scene.tables.command.size).toBe(0);
  });
});

test("a kill before the agent is back gets a number above those of the lost time", async () => {
  const { scene, id } = await begin();
  const run = await scene.launch(id, "t");
  await scene.json(scene.mark());
  await scene.subscribe();
  await scene.call("KILL", { kill: run.task });
  await scene.register("a", { id, tasks: [run], last_command: 1e9 });
  const commands = scene.tables.command.rows().map(({ seq, command }) => [command.type, seq > 1e9]);
  expect(commands).toEqual([["KILL_TASK", true]]);
});

test("a task id that was used again on another agent belongs to its later run", async () => {
  const { scene, id } = await begin();
  const other = await scene.register("b");
  const { task, run_number } = await scene.launch(id, "t");
  await scene.json(scene.mark());
  const last_command = run_number + 9;
  await scene.register("b", {
    id: other,
    tasks: [{ task, run_number: last_command }],
    last_command,
  });
  await scene.register("a", { id, last_command: run_number });
  expect(scene.tables.task.rows()).toMatchObject([{ agentId: other, state: "TASK_RUNNING" }]);
  expect(scene.tables.command.size).toBe(0);
});

test("an agent brings back the frameworks and reservations of the lost time", async () => {
  const scene = await Scene.start();
  const id = await scene.register("a");
  const back = scene.mark();
  await scene.subscribe();
  const run = await scene.launch(id, "t");
  await scene.json(back);
  const resources = [cpus(6), { ...cpus(2), reservations: [{ type: "DYNAMIC", role: "web" }] }];
  await scene.register("a", { id, tasks: [run], resources, last_command: run.run_number });
  expect(scene.tables.framework.get(scene.frameworkId)?.connection.state).toBe("RECOVERED");
  expect((await scene.site.json("/slaves")).slaves[0].reserved_resources.web.cpus).toBe(2);
});

test("an agent that stays away becomes unreachable, and reconciliation answers again", async () => {
  const { scene, id } = await begin();
  await scene.launch(id, "t");
  await scene.json(scene.mark());
  await scene.subscribe();
  await scene.pass(76_000);
  await scene.call("RECONCILE", { reconcile: { tasks: [{ task_id: { value: "x" } }] } });
  expect(scene.updates).toEqual(["t TASK_UNREACHABLE", "x TASK_UNKNOWN"]);
});

test("a machine follows its cluster's file into a new cluster, with key, id and task", async () => {
  const scene = await Scene.start();
  const machine = await Machine.joined(scene.site);
  const { agentId } = machine;
  await scene.json("cluster create green");
  await scene.json(`${await ways.import(scene)} --cluster green`);
  machine.prefix = "/c/green";
  machine.restart();
  expect([await machine.register(withTask("t")), await machine.report()]).toEqual(["ok", "ok"]);
  expect((await scene.site.json("/c/green/tasks")).tasks).toMatchObject([{ slave_id: agentId }]);
});
