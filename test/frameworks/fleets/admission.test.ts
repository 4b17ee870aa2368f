import { describe, expect, onTestFinished, test, vi } from "vitest";
import { app, WITH_VOLUME } from "../api/shell.ts";
import { CLOUD, openFleets } from "./cluster.ts";

const RACK = { ...CLOUD, name: "rack", max: undefined, machines: ["node1", "node2"] };

async function open(...fleets: object[]) {
  const opened = await openFleets(fleets);
  const { send } = opened;
  return {
    ...opened,
    planRun: (fields: object) => send("POST", "/runs/plan", { command: "work", ...fields }),
    async misfitOf(fields: object) {
      const { plan } = await send("POST", "/services?plan=true", app("/web", fields));
      return plan.services[0].misfit;
    },
  };
}

const gang = (instances: number) => ({ cpus: 8, instances, gang: {} });

test("work that only a fleet's machines could run is accepted, also with no agent", async () => {
  const { planRun, misfitOf, send } = await open(CLOUD);
  for (const fields of [{ cpus: 8 }, { instances: 1_000 }, gang(4)])
    expect(await planRun(fields)).toMatchObject({
      starts: "LATER",
      sentence: expect.stringContaining("the fleet cloud can start machines"),
    });
  expect(
    await misfitOf({ instances: 32, constraints: [["fleet", "IS", "cloud"]] }),
  ).toBeUndefined();
  expect(
    await misfitOf({
      networks: [{ mode: "container/bridge" }],
      container: { docker: { image: "web" } },
    }),
  ).toBeUndefined();
  expect(
    (await send("POST", "/jobs", { name: "big", cmd: "work", cpus: 8 })).warnings ?? [],
  ).toEqual([]);
});

test("work that fits no fleet and no agent is still refused", async () => {
  const { planRun, misfitOf, send } = await open(CLOUD);
  for (const fields of [{ cpus: 9 }, gang(5)])
    expect(await planRun(fields)).toMatchObject({
      starts: "NEVER",
      sentence: expect.stringContaining("The cluster has no agents."),
    });
  expect(await misfitOf({ instances: 33 })).toMatchObject({ impossible: true });
  const saved = await send("POST", "/jobs", { name: "big", cmd: "work", cpus: 9 });
  expect(JSON.stringify(saved)).toContain("No fleet can run 'big'");
});

test("a fleet counts only for its roles, and one with GPUs only for work with GPUs", async () => {
  const { planRun, misfitOf } = await open({
    ...CLOUD,
    resources: "cpus:8;mem:9999;gpus:1",
    roles: ["ml/%"],
  });
  expect((await planRun({ role: "ml/a", gpus: 1 })).starts).toBe("LATER");
  expect((await planRun({ role: "ml/a" })).sentence).toContain("only work with GPUs");
  expect((await planRun({ role: "web", gpus: 1 })).sentence).toContain("closed to the team 'web'");
  expect(await misfitOf({ rimrock: { everyAgent: true } })).toBeUndefined();
});

test("a volume fits a machine that is switched off, but not one that is deleted", async () => {
  const fields = { role: "db", ...WITH_VOLUME };
  expect((await (await open(CLOUD)).misfitOf(fields)).why).toContain("temporary");
  expect(await (await open(CLOUD, RACK)).misfitOf(fields)).toBeUndefined();
});

test("a machine that is on counts once, and a fleet that is being deleted not at all", async () => {
  const { planRun, submit, serve, machines, send } = await open(CLOUD);
  await submit({});
  await serve(40);
  expect(machines.size).toBe(1);
  expect((await planRun(gang(4))).starts).toBe("LATER");
  expect((await planRun(gang(5))).starts).toBe("NEVER");
  await send("DELETE", "/fleets/cloud");
  expect((await planRun({})).starts).toBe("NEVER");
});

test("a parked agent counts once", async () => {
  const { cluster, planRun, machines, serve } = await open({ ...RACK, idleSeconds: 0 });
  const agent = await cluster.addAgent({ hostname: "node1", resources: RACK.resources });
  machines.set("node1", agent);
  await serve(120);
  agent.stop();
  await serve(20);
  expect(machines.size).toBe(0);
  expect((await planRun(gang(2))).sentence).toContain("the fleet rack can start machines");
  expect((await planRun(gang(3))).starts).toBe("NEVER");
});

test("pending work says what its fleet does for it", async () => {
  const { cluster, submit, send, sync, start } = await open(CLOUD);
  const [first, second] = [await submit({ cpus: 4 }), await submit({ cpus: 4 })];
  await send("POST", "/services", app("/web", { cpus: 8 }));
  await send("POST", "/jobs", { name: "work", cmd: "work", cpus: 8 });
  await send("POST", "/jobs/run?name=work");
  await cluster.advance(20_000);
  await sync();
  for (const line of [
    `why run ${first.id}`,
    `runs show ${second.id}`,
    "service show /web",
    "job show work",
  ])
    expect((await start(line).end()).out).toContain("Fleet cloud is starting 1 machine for it.");
});

test("the master refuses a volume on a temporary machine", async () => {
  const { cluster, serve, machines } = await open({ ...CLOUD, min: 1 });
  await serve(20);
  const [{ id }] = machines.values();
  const volume = {
    ...{ name: "disk", type: "SCALAR", scalar: { value: 10 } },
    reservations: [{ type: "DYNAMIC", role: "db" }],
    disk: { persistence: { id: "data" }, volume: { container_path: "data", mode: "RW" } },
  };
  const create_volumes = { agent_id: { value: id }, volumes: [volume] };
  const call = { type: "CREATE_VOLUMES", create_volumes };
  const { status, text } = await cluster.request("POST", "/api/v1", call);
  expect([status, text]).toEqual([400, expect.stringContaining("takes no persistent volumes")]);
});

test("services that must run beside a volume wait for a fixed machine", async () => {
  const { cluster, send, serve } = await open({ ...CLOUD, min: 1 });
  await serve(20);
  const volumes = [{ containerPath: "data", mode: "RW", shared: { name: "data" } }];
  const fields = { role: "shop", container: { type: "MESOS", volumes } };
  await send("POST", "/services?anyway=true", app("/shop/web", fields));
  await serve(60);
  expect([cluster.agents.length, cluster.tasks()]).toEqual([1, []]);
  const fixed = await cluster.addAgent();
  await serve(10);
  expect(fixed.tasks.size).toBe(1);
});

test("work on spare CPUs starts no machine, and says so", async () => {
  const { cluster, planRun, submit, send, serve, start, machines } = await open(CLOUD);
  const said = "Fleets start no machines for work on spare CPUs";
  expect(await planRun({ spare: true })).toMatchObject({
    starts: "LATER",
    sentence: expect.stringContaining(said),
  });
  const { id } = await submit({ spare: true });
  await send("POST", "/jobs", { name: "work", cmd: "work", spare: true });
  await send("POST", "/jobs/run?name=work");
  await serve(620);
  expect(machines.size).toBe(0);
  for (const line of [`why run ${id}`, `runs show ${id}`, "why job work", "job show work"]) {
    const { out } = await start(line).end();
    expect(out).toContain(said);
    expect(out).not.toMatch(/can start|is starting/);
  }
  vi.useFakeTimers({ toFake: ["Date"], now: cluster.nowMs() });
  onTestFinished(() => void vi.useRealTimers());
  const { out } = await start("status").end();
  expect(out).toContain(`Run ${id} is waiting for spare CPUs`);
  expect(out).toContain("Job work is behind schedule");
});

test("the services of one request compete for the machines of a fleet", async () => {
  const { send } = await open(CLOUD);
  const apps = [2, 1, 1, 1].map((instances, at) => app(`/web${at}`, { cpus: 8, instances }));
  const { plan } = await send("POST", "/services?plan=true", apps);
  expect(plan.services.map(({ misfit }) => Boolean(misfit))).toEqual([false, false, false, true]);
});

const shared = (name: string) => ({ containerPath: name, mode: "RW", shared: { name } });
const sharing = (...names: string[]) => ({
  container: { type: "MESOS", volumes: names.map(shared) },
});

describe.each(["is deleted", "has other roles"])("on a machine whose fleet %s", (change) => {
  async function closed(fields: object) {
    const opened = await open({ ...RACK, min: 1 });
    const { cluster, send, serve, sync } = opened;
    await serve(20);
    await send("POST", "/services", app("/shop/db", { role: "shop", ...fields }));
    await serve(20);
    if (change === "is deleted") await send("DELETE", "/fleets/rack");
    else await sync([{ ...RACK, roles: ["other"] }]);
    await cluster.advance(5_000);
    return opened;
  }

  test.each([
    ["its own volume", WITH_VOLUME],
    ["a shared volume", sharing("data")],
    ["a member's reservation", { rimrock: { set: {} } }],
  ])("a service with %s starts again", async (_, fields) => {
    const { cluster } = await closed(fields);
    cluster.tasks()[0].end("TASK_FAILED");
    await cluster.advance(20_000);
    expect(cluster.tasks()).toHaveLength(1);
  });

  test.each([WITH_VOLUME, sharing("data")])("%j can be scaled to zero and back", async (fields) => {
    const { cluster, start } = await closed(fields);
    for (const count of [0, 1]) {
      const { code, err } = await start(`service scale /shop/db ${count}`).end();
      await cluster.advance(5_000);
      expect([code, cluster.tasks().length], err).toEqual([0, count]);
    }
  });

  test("a project with a volume can add another, but a new project gets none", async () => {
    const { cluster, send } = await closed(sharing("data"));
    const fields = { role: "shop", cmd: "next", ...sharing("data", "more") };
    await send("POST", "/services?anyway=true", [app("/shop/db", fields), app("/new/db", fields)]);
    await cluster.advance(30_000);
    expect(cluster.tasks().map(({ info }) => info.command.value)).toEqual(["next"]);
  });
});
