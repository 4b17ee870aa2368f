import { expect, test } from "vitest";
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
  expect((await planRun({ role: "web", gpus: 1 })).sentence).toContain("closed to the role 'web'");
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
