import { describe, expect, test } from "vitest";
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
  [undefined, { constraints: [["hostname", "IS", "agent-1"]] }],
  [undefined, { rimrock: { restart: "no" } }],
  [undefined, { rimrock: { everyAgent: true } }],
])("movable is %s for a service with %j", async (movable, fields) => {
  const { cluster, send } = await openFleets([], { agents: 1 });
  await send("POST", "/services", app("/web", fields));
  await cluster.advance(3_000);
  expect(cluster.tasks().map(({ info }) => info.rimrock_terms.movable)).toEqual([movable]);
});
