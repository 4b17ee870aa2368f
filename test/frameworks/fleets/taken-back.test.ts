import { describe, expect, test } from "vitest";
import { open as openSite } from "../../fleets/open.ts";
import { SIZE, CLOUD as SMALL_CLOUD } from "../../fleets/site.ts";
import { app, WITH_VOLUME } from "../api/shell.ts";
import { CLOUD, openFleets } from "./cluster.ts";

const ALARMING = /\.(?:stuck|failed|down|degraded|member_held)$/;
const SHAPES = {
  run: {},
  array: { instances: 101, parallel: 1 },
  gang: { instances: 2, gang: {} },
  job: {},
};

async function open(fleet = {}, options = {}) {
  const opened = await openFleets([{ ...CLOUD, ...fleet }], options);
  const { cluster, machines, serve, announced } = opened;
  const started = [];
  const { onLaunch } = cluster;
  cluster.onLaunch = (task) => {
    started.push(task);
    onLaunch(task);
  };
  return {
    ...opened,
    started,
    alerts: () => announced.filter((type) => ALARMING.test(type)),
    /** The provider's list shows the loss only after `seconds`. */
    async takeBack(seconds: number): Promise<void> {
      const [name, agent] = [...machines].find(([, it]) => it.tasks.size > 0);
      agent.disconnect();
      await serve(seconds);
      machines.delete(name);
    },
  };
}

describe.each(Object.keys(SHAPES))("%s", (kind) => {
  async function start(fields = {}) {
    const opened = await open();
    const { send, submit, serve } = opened;
    const definition = { name: "work", command: "work", ...SHAPES[kind], ...fields };
    const { id } = await (kind === "job" ? send("POST", "/jobs", definition) : submit(definition));
    if (kind === "job") await send("POST", "/jobs/run?name=work");
    await serve(40);
    const shown = () => send("GET", kind === "job" ? "/jobs/job?name=work" : `/runs/${id}`);
    return { ...opened, shown, size: opened.started.length };
  }

  test.each([
    ["at once", 0, {}],
    ["after it became unreachable", 200, {}],
    ["after its attempt was given up", 200, { unreachableSeconds: 10 }],
  ])("a machine that is taken back %s costs no retry, and no alert", async (_, seconds, fields) => {
    const { takeBack, serve, started, size, alerts } = await start(fields);
    await takeBack(seconds);
    await serve(120);
    expect([size > 0, started.length, alerts()]).toEqual([true, 2 * size, []]);
  });

  test("it is also requeued if only a reconciliation reports the loss", async () => {
    const { cluster, takeBack, serve, started, size, alerts } = await start();
    await takeBack(0);
    cluster.loseCalls(20);
    await serve(200);
    expect([started.length, alerts()]).toEqual([2 * size, []]);
  });

  test("with requeue: false, it fails, and names the cause", async () => {
    const { takeBack, serve, started, size, shown } = await start({ requeue: false });
    await takeBack(0);
    await serve(120);
    expect(started).toHaveLength(size + Number(kind === "array"));
    if (kind !== "array") expect(JSON.stringify(await shown())).toContain("was taken back");
  });

  test("it is stuck if its machine stays listed for minutes, unless its wait has a limit", async () => {
    const { takeBack, alerts } = await start();
    await takeBack(400);
    expect(alerts()).toEqual({ job: ["job.stuck"], gang: [] }[kind] ?? ["run.stuck"]);
  });
});

test.each([
  [0, {}],
  [100, {}],
  [100, { unreachableStrategy: "disabled" }],
])(
  "a service whose machine is taken back after %i s is replaced without an alert",
  async (seconds, fields) => {
    const { send, serve, takeBack, started, alerts } = await open({ min: 2 });
    await send("POST", "/services", app("/web", fields));
    await serve(40);
    await takeBack(seconds);
    await serve(400);
    expect([started.length, alerts()]).toEqual([2, []]);
  },
);

test.each([0, 20])("a take-back uses none of maxRestarts, with %i lost calls", async (lost) => {
  const { cluster, send, serve, takeBack, started } = await open();
  const rimrock = { restart: "on-failure", maxRestarts: 1 };
  await send("POST", "/services", app("/web", { rimrock }));
  await serve(40);
  await takeBack(0);
  if (lost > 0) cluster.loseCalls(lost);
  await serve(200);
  started[1].end("TASK_FAILED");
  await serve(40);
  expect(started).toHaveLength(3);
});

test("a job whose time limit passes while its machine is gone is requeued", async () => {
  const { send, serve, takeBack, started, alerts } = await open();
  await send("POST", "/jobs", { name: "work", cmd: "work", timeLimitSeconds: 100 });
  await send("POST", "/jobs/run?name=work");
  await serve(20);
  await takeBack(250);
  await serve(60);
  expect([started.length, alerts()]).toEqual([2, []]);
});

test("a service that finds no other machine is down", async () => {
  const { send, serve, takeBack, alerts } = await open();
  await send("POST", "/services", app("/web"));
  await serve(40);
  await send("POST", "/fleets/cloud/pause");
  await takeBack(0);
  await serve(200);
  expect(alerts()).toEqual(["service.down"]);
});

test("a service on every agent is deployed, and not down, while all machines are off", async () => {
  const { cluster, send, submit, serve, start, started, machines, announced, alerts } =
    await open();
  await send("POST", "/services", app("/logs", { rimrock: { everyAgent: true } }));
  await serve(900);
  expect([machines.size, announced]).toEqual([0, expect.arrayContaining(["service.deployed"])]);
  expect((await start("status").end()).out).toContain("Nothing needs attention");
  expect((await start("service show /logs").end()).out).toContain("is running");
  await submit({});
  await serve(60);
  expect(started.map(({ info }) => info.rimrock_terms?.every_agent)).toEqual([true, undefined]);
  started[1].end("TASK_FINISHED");
  await serve(900);
  expect([machines.size, cluster.tasks(), alerts()]).toEqual([0, [], []]);
});

test.each([
  [true, {}],
  [undefined, { role: "db", ...WITH_VOLUME }],
  [undefined, { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } }],
  [true, { constraints: [["hostname", "UNIQUE"]] }],
  [undefined, { rimrock: { restart: "on-failure" } }],
  [undefined, { rimrock: { restart: "no" } }],
  [undefined, { rimrock: { everyAgent: true } }],
])("movable is %s for a service with %j", async (movable, fields) => {
  const { cluster, send } = await openFleets([], { agents: 1 });
  await send("POST", "/services", app("/web", fields));
  await cluster.advance(3_000);
  expect(cluster.tasks().map(({ info }) => info.rimrock_terms.movable)).toEqual([movable]);
});

test.each([
  [1, 0],
  [3, 2],
])(
  "of %i instances with UNIQUE, %i stay on machines of the fleet, without a gap",
  async (instances, left) => {
    const site = await openSite([SMALL_CLOUD], { agents: { fixed: SIZE } });
    await site.submit(200, { cpus: 4 });
    await site.cluster.advance("5s");
    const constraints = [["hostname", "UNIQUE"]];
    await site.cluster.apply({
      id: "/web",
      cmd: "serve",
      instances,
      cpus: 1,
      mem: 64,
      constraints,
    });
    await site.cluster.advance("80min");
    const [, ...tasks] = site.cluster.ran();
    const ended = tasks.filter(({ endedMs }) => endedMs);
    expect([site.on().length, site.starts(), ended.length]).toEqual([left, instances, 1]);
    expect(tasks.at(-1).startedMs).toBeLessThanOrEqual(ended[0].endedMs);
    expect([site.running().length, await site.alerts()]).toEqual([instances, []]);
  },
);
