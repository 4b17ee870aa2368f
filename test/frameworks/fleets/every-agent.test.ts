/** A service on every agent may be missing only because the machines of fleets are off. */
import { expect, test } from "vitest";
import { survey } from "../../../worker/sdk/attention/survey.ts";
import { systemClock } from "../../../worker/sdk/clock.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { app } from "../api/shell.ts";
import { CLOUD, openFleets } from "./cluster.ts";

const CLEAN = "Nothing needs attention";

async function open(agents = [], fleet = {}) {
  const opened = await openFleets([{ ...CLOUD, ...fleet }], { agents });
  const { send, start } = opened;
  return {
    ...opened,
    deploy: (fields = {}) =>
      send(
        "POST",
        "/services?anyway=true",
        app("/edge", { ...fields, rimrock: { everyAgent: true } }),
      ),
    status: async () => (await start("status").end()).out,
  };
}

test("it is down when its only fixed machine is gone", async () => {
  const { cluster, deploy, send, serve, start, status, announced } = await open([
    { hostname: "a" },
  ]);
  await deploy({ constraints: [["hostname", "IS", "a"]] });
  await serve(20);
  const mark_agent_gone = { agent_id: { value: cluster.agents[0].id } };
  await send("POST", "/api/v1", { type: "MARK_AGENT_GONE", mark_agent_gone });
  await serve(100);
  expect(await status()).toContain("/edge");
  expect(announced).toContain("service.down");
  expect((await start("service show /edge").end()).out).not.toContain("0 of 0");
});

test.each([false, true])(
  "it is not deployed while a full agent makes no offer (other services: %s)",
  async (hasOthers) => {
    const { cluster, deploy, send, submit, serve, announced } = await open();
    if (hasOthers) await send("POST", "/services", app("/idle", { instances: 0 }));
    await serve(10);
    await cluster.addAgent({ resources: "cpus:1;mem:128;disk:1000" });
    await submit({ mem: 128 });
    await serve(10);
    announced.length = 0;
    await deploy();
    await serve(60);
    expect([cluster.tasks().length, announced.includes("service.deployed")]).toEqual([1, false]);
  },
);

test.each([
  [true, ["fleet", "IS", "cloud"]],
  [false, ["hostname", "IS", "typo"]],
])("beside a fixed machine, deployed is %s with %j", async (isDeployed, constraint) => {
  const { deploy, serve, announced } = await open([{}]);
  await deploy({ constraints: [constraint] });
  await serve(20);
  expect(announced.includes("service.deployed")).toBe(isDeployed);
});

test("it is not down after the last machine that it matches has been stopped", async () => {
  const opened = await open([{}], { attributes: "kind:spot", idleSeconds: 0 });
  const { deploy, submit, serve, status, cluster, machines, announced } = opened;
  const constraints = [["kind", "IS", "spot"]];
  await submit({ constraints });
  await serve(30);
  await deploy({ constraints });
  await serve(10);
  cluster.tasks()[0].end("TASK_FINISHED");
  await serve(300);
  expect([machines.size, announced.includes("service.down")]).toEqual([0, false]);
  expect(await status()).toContain(CLEAN);
});

test("it is down if it never starts on a machine that is on", async () => {
  const { cluster, deploy, submit, serve, announced } = await open();
  await deploy();
  await serve(20);
  cluster.onLaunch = () => {};
  await submit({});
  await serve(420);
  expect(announced).toContain("service.down");
});

test("it is down once the last fleet is gone, and no longer when there is one again", async () => {
  const { cluster, deploy, send, serve, sync, status, announced } = await open();
  await deploy();
  await serve(20);
  await send("DELETE", "/fleets/cloud");
  await cluster.advance(600_000);
  expect(announced).toContain("service.down");
  await sync();
  await serve(30);
  expect(await status()).toContain(CLEAN);
});

test("status hides that a built-in framework gets no offers, but not that it is disconnected", async () => {
  const { cluster, deploy, serve } = await open();
  await deploy();
  await serve(900);
  const operator = new Operator({
    master: cluster.url,
    transport: inProcessTransport(cluster.fetch),
  });
  async function kindsWith(fields: object) {
    async function get(route, parameters) {
      const page = await operator.call(route, parameters);
      const frameworks = page.frameworks?.map((it) => ({ ...it, ...fields }));
      return frameworks ? { ...page, frameworks } : page;
    }
    const { concerns } = await cluster.until(
      survey(get, { ...systemClock, now: () => cluster.nowMs() }),
    );
    return concerns.map(({ kind }) => kind);
  }
  expect(await kindsWith({})).toEqual([]);
  const deadline = new Date(cluster.nowMs() + 60_000).toISOString();
  expect(await kindsWith({ deadline })).toContain("framework.disconnected");
});
