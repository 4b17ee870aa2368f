/** Peers that report a dead machine get its stateless instances replaced. */
import { expect, test } from "vitest";
import { REPORT_PATH, SUCCESSOR_PATH } from "../../../worker/protocol/link/peers.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const subnet = (n) => `10.238.${n}.0/24`;
const SPREAD = { constraints: [["hostname", "UNIQUE"]] };

/** Machine 0 runs the service. All probe each other. */
async function open(service = {}, size = 3) {
  const project = await openProject([machine("m0")]);
  const { cluster } = project;
  await project.apply(app("web", service));
  for (let n = 1; n < size; n++) await cluster.addAgent(machine(`m${n}`));
  const report = async (n, { dead = [], ...more } = {}) => {
    const others = cluster.agents.map((_, at) => at).filter((at) => at !== n);
    const body = {
      ...{ agentId: cluster.agents[n].id, hostname: `m${n}`, machine: `boot-${n}` },
      ...{ range: "10.238.0.0/15", subnet: subnet(n), endpoint: `10.0.0.${n}:51837` },
      ...{ isRouter: false, heard: [], silent: [], members: [], doubtedBy: [] },
      publicKey: `${"ABCD"[n].repeat(42)}A=`,
      links: Object.fromEntries(
        others.map((at) => [subnet(at), dead.includes(at) ? "DEAD" : "UP"]),
      ),
      ...more,
    };
    const { status, text } = await cluster.request("POST", REPORT_PATH, body, { token: "" });
    expect(status, text).toBe(200);
  };
  for (let n = 0; n < size; n++) await report(n);
  await cluster.advance(5_000);
  const states = async () =>
    (await project.get("web")).instances.map((it) => `${it.hostname} ${it.state}`).sort();
  const cutPower = async (...dead) => {
    for (const n of dead) cluster.agents[n].disconnect();
    // Their last polls end, as when the witnesses' reports are pushed to them.
    await cluster.advance(31_000);
    for (let n = 0; n < size; n++) if (!dead.includes(n)) await report(n, { dead });
  };
  return { ...project, report, states, cutPower };
}

const REPLACED = ["m0 unreachable", expect.stringMatching(/^m[12] running/)];

test("an instance is replaced once its agent has left the witnesses' reports undisputed", async () => {
  const { cluster, cutPower, states, cli } = await open();
  await cutPower(0);
  await cluster.advance(6_900);
  expect(await states()).toEqual(["m0 running"]);
  await cluster.advance(2_000);
  expect(await states()).toEqual(REPLACED);
  expect((await cli("service endpoints /shop/web")).out).not.toContain("m0");
  await cluster.advance(60_000);
  expect(await states()).toEqual(REPLACED.slice(1));
});

test("a machine that returns in time keeps its instance, and the replacement stops", async () => {
  const { cluster, cutPower, states, report } = await open();
  const [old] = cluster.tasks();
  await cutPower(0);
  await cluster.advance(15_000);
  expect(await states()).toEqual(REPLACED);
  cluster.agents[0].reconnect();
  for (const n of [0, 1, 2]) await report(n);
  await cluster.advance(100_000);
  expect([await states(), cluster.tasks()]).toEqual([["m0 running"], [old]]);
});

test("a machine that has rebooted does not displace the replacement", async () => {
  const { cluster, cutPower, states, report } = await open();
  await cutPower(0);
  await cluster.advance(15_000);
  const replacement = cluster.tasks().at(-1);
  await report(0, { machine: "another boot" });
  for (const n of [1, 2]) await report(n);
  await cluster.advance(3_000);
  cluster.agents[0].reboot();
  await cluster.advance(30_000);
  expect([await states(), cluster.tasks()]).toEqual([REPLACED.slice(1), [replacement]]);
});

test("an instance that cannot be replaced says why it does not count", async () => {
  const { cluster, cutPower, cli } = await open({ constraints: [["hostname", "IS", "m0"]] });
  await cutPower(0);
  await cluster.advance(10_000);
  expect((await cli("service show /shop/web")).out).toContain("unreachable");
  expect((await cli("why /shop/web")).out).toMatch(/other machines cannot reach it|hostname/);
});

test.each([
  ["its agent disputes the reports", [0, { doubtedBy: [subnet(1), subnet(2)] }]],
  ["it reports the witnesses as dead", [0, { dead: [1, 2] }]],
  ["its agent is of an earlier release", [0, { links: undefined, doubtedBy: undefined }]],
  ["another peer reaches it", [2]],
])("nothing is replaced if %s", async (_, reply) => {
  const { cluster, states, report } = await open();
  for (const n of [1, 2]) await report(n, { dead: [0] });
  await cluster.advance(5_000);
  await report(...reply);
  await cluster.advance(300_000);
  expect(await states()).toEqual(["m0 running"]);
});

test.each([{ publicKey: undefined }, { range: "10.60.0.0/18" }, { machine: "boot-0" }])(
  "a peer with %j is no witness, because its reports would not be disputed",
  async (more) => {
    const { cluster, states, report } = await open({}, 2);
    await report(1, { dead: [0], ...more });
    await cluster.advance(60_000);
    expect(await states()).toEqual(["m0 running"]);
  },
);

test("a silent agent without witnesses keeps its instance until the master gives it up", async () => {
  const { cluster, states } = await open();
  cluster.agents[0].disconnect();
  await cluster.advance(45_000);
  expect(await states()).toEqual(["m0 running"]);
});

test("the last witness need not wait again", async () => {
  const { cluster, states, report } = await open();
  cluster.agents[0].disconnect();
  await cluster.advance(31_000);
  await report(1, { dead: [0] });
  await cluster.advance(10_000);
  expect(await states()).toEqual(["m0 running"]);
  await report(2, { dead: [0] });
  await cluster.advance(2_000);
  expect(await states()).toEqual(REPLACED);
});

const STOP_FIRST = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };
const after = (inactiveAfterSeconds, expungeAfterSeconds) => ({
  unreachableStrategy: { inactiveAfterSeconds, expungeAfterSeconds },
});

test.each([
  ["at most one copy", STOP_FIRST],
  ["at most one copy that is replaced", { ...STOP_FIRST, ...after(0, 0) }],
  ["its own timing", after(0, 600)],
  ["no replacement", { unreachableStrategy: "disabled" }],
  ["restart: no", { rimrock: { restart: "no" } }],
  ["a volume", { volumes: [{ name: "data", size: 10 }] }],
  ["a shared volume", { volumes: [{ shared: "data", path: "data" }] }],
  ["numbered members", { rimrock: { set: { replaceAfterSeconds: 1 } } }],
])("a service with %s waits for the master", async (_, service) => {
  const { cluster, cutPower, states } = await open(service);
  await cutPower(0);
  await cluster.advance(12_000);
  expect(await states()).toEqual(["m0 running"]);
});

test("machines that vanish together are given up one at a time", async () => {
  const { cluster, cutPower, states, apply } = await open({}, 4);
  const only = { constraints: [...SPREAD.constraints, ["hostname", "LIKE", "m[01]"]] };
  await apply(app("web", { instances: 2, ...only }));
  await apply(app("web", { instances: 2, ...SPREAD }));
  await cutPower(0, 1);
  const lost = async () => (await states()).filter((it) => it.endsWith("unreachable")).length;
  await cluster.advance(8_000);
  expect(await lost()).toBe(1);
  await cluster.advance(10_000);
  expect(await lost()).toBe(2);
});

test("an agent learns whether the launch after a crash is still pending", async () => {
  const { cluster, end, cli } = await open({ backoffSeconds: 20 }, 1);
  const taskId = cluster.tasks()[0].info.task_id.value;
  const ask = async (body = { taskId }) =>
    (await cluster.request("POST", SUCCESSOR_PATH, body, { token: "" })).text;
  expect(cluster.tasks()[0].info.rimrock_terms.restart.allows_stand_in).toBe(true);
  await end("serve", "TASK_FAILED");
  expect([await ask(), await ask({ taskId: "other" })]).toEqual(["pending", "not pending"]);
  expect(await ask({})).toContain("invalid taskId");
  cluster.onLaunch = () => {};
  await cluster.advance(20_000);
  expect(await ask()).toBe("pending");
  cluster.tasks()[0].run();
  await cluster.advance(1_000);
  expect(await ask()).toBe("not pending");
  await end("serve", "TASK_FAILED");
  expect(await ask()).toBe("not pending");
  const next = { taskId: taskId.replace(/1$/, "2") };
  expect(await ask(next)).toBe("pending");
  await cli("service stop /shop/web");
  expect(await ask(next)).toBe("not pending");
});

test("an at-most-one service has a stand-in only if its next launch goes to the same agent", async () => {
  const allows = async (service) =>
    (await open(service, 1)).cluster.tasks()[0].info.rimrock_terms.restart.allows_stand_in;
  expect(await allows(STOP_FIRST)).toBe(false);
  expect(await allows({ ...STOP_FIRST, volumes: [{ name: "data", size: 10 }] })).toBe(true);
});
