/** A service that had room gets it back after one fault, beside an endless queue. */

import { describe, expect, test } from "vitest";
import { replaceVolumes } from "../../../worker/sdk/volume-operations/replace.ts";
import { fullCluster, MACHINE, QUEUES, STOP_FIRST } from "./full-cluster.ts";

const on = (name) => ({ constraints: [["hostname", "IS", name]] });
const ON_A = { fieldName: "hostname", operator: "IS", value: "a" };
const database = { volumes: [{ name: "data", size: "10M" }], ...STOP_FIRST };
const pod = {
  ...{ name: undefined, command: undefined, cpus: undefined, id: "/web" },
  containers: [{ name: "c", exec: { command: { shell: "v1" } }, resources: { cpus: 1, mem: 64 } }],
  executorResources: { cpus: 1 },
};

/** The services run on "a". Their team's queue has the rest of its limit, on "b". */
async function atLimit(services: object[], { limit = 4, cpus = 16, role = "prod" } = {}) {
  const setUp = [`quota set prod --limit cpus=${limit}`];
  const full = await fullCluster(services, { agents: ["a"], setUp, queue: "none" });
  const { cluster } = full;
  cluster.addAgent("b", MACHINE.replace("cpus:4", `cpus:${cpus}`));
  await cluster.advance("5s");
  const queue = { role, command: "crunch", cpus: 1, instances: 30, ...on("b") };
  await cluster.operator.runs.create(queue);
  await cluster.advance("70s");
  return { ...full, counts: () => [full.count("v1"), full.count("crunch")] };
}

const lose = (cluster) => cluster.agent("a").kill();
const markGone = (cluster) => cluster.cli("agent gone a --yes");

describe("the quota of a lost instance", () => {
  test.each([
    ["an app, on a dead machine", {}, lose],
    ["an app, on an agent that is marked gone", {}, markGone],
    ["an app, on a drained agent", {}, (cluster) => cluster.cli("agent drain a --now --yes")],
    ["a pod", pod, lose],
    ["a set's member", { rimrock: { set: { replaceAfterSeconds: 30 } } }, lose],
  ])("goes to the replacement of %s", async (_, service, fault) => {
    const { cluster, counts } = await atLimit([service], { role: "prod/batch" });
    await fault(cluster);
    await cluster.advance("150s");
    expect(counts()).toEqual([1, 2]);
  });

  test.each([
    ["a pinned app", on("a"), 1],
    ["a pinned pod", { ...pod, scheduling: { placement: { constraints: [ON_A] } } }, 1],
    ["a database", database, 1],
    ["a service on every agent", { cpus: 1, rimrock: { everyAgent: true } }, 2],
  ])("waits for the machine of %s, through a restart of the master", async (_, service, count) => {
    const { cluster, counts } = await atLimit([service]);
    cluster.agent("a").kill("20min");
    await cluster.advance("3min");
    cluster.master.restart();
    await cluster.advance("18min");
    expect(counts()).toEqual([count, 2]);
  });

  test.each(["kill", "cut"])("is not taken by a replaced neighbor after a %s", async (fault) => {
    const { cluster, counts } = await atLimit([{ name: "api" }, on("a")], { limit: 6 });
    cluster.agent("a")[fault]("2min");
    await cluster.advance("140s");
    expect(counts()).toEqual([2, 2]);
  });

  test("waits for the drained agent of a service on every agent", async () => {
    const { cluster, counts } = await atLimit([{ cpus: 1, rimrock: { everyAgent: true } }]);
    await cluster.cli("agent drain a --now --yes");
    await cluster.advance("1min");
    await cluster.cli("agent reactivate a");
    await cluster.advance("10s");
    expect(counts()).toEqual([2, 2]);
  });

  test("starts as many instances as find room, also later", async () => {
    const service = { cpus: 1, instances: 4 };
    const { cluster, counts } = await atLimit([service], { limit: 6, cpus: 3 });
    lose(cluster);
    await cluster.advance("90s");
    expect(counts()).toEqual([1, 2]);
    cluster.addAgent("c", MACHINE.replace("cpus:4", "cpus:2"));
    // The service first waits for more machines to return.
    await cluster.advance("45s");
    expect(counts()).toEqual([3, 2]);
  });

  test("is used once by a service that wants more than the limit", async () => {
    const { cluster, count } = await atLimit([{}, { name: "db", command: "db", ...on("a") }]);
    await cluster.cli("service scale web=3 --anyway");
    cluster.agent("a").kill("2min");
    await cluster.advance("4min");
    expect([count("v1"), count("db"), count("crunch")]).toEqual([1, 1, 0]);
  });

  test("lets a database be restored on another machine", async () => {
    const { cluster, counts } = await atLimit([database]);
    lose(cluster);
    await cluster.advance("90s");
    await markGone(cluster);
    const fill = ({ stopWriters }) => stopWriters();
    const replacement = { service: "/web", agent: cluster.agent("b").id, fill };
    await cluster.wait(replaceVolumes({ operator: cluster.operator }, replacement));
    expect(counts()).toEqual([1, 2]);
  });

  test("goes to a subrole that may preempt the service", async () => {
    const { cluster, count } = await atLimit([{ role: "prod/web", ...on("a") }]);
    await cluster.cli("role preemptible prod/web=1s");
    await cluster.cli("role priority prod/urgent=1");
    lose(cluster);
    await cluster.advance("90s");
    await cluster.operator.runs.create({ role: "prod/urgent", command: "urgent", cpus: 2 });
    await cluster.advance("15s");
    expect([count("urgent"), count("crunch")]).toEqual([1, 2]);
  });

  test.each([
    ["its priority", ["role priority prod=1"]],
    ["its guarantee", ["quota set prod --guarantee cpus=4 --lend"]],
  ])("lets only the service preempt by %s", async (_, commands) => {
    const { cluster, counts } = await atLimit([{ cpus: 4 }], { cpus: 8 });
    await cluster.operator.runs.create({ role: "lab", command: "lab", cpus: 1, instances: 30 });
    await cluster.advance("20s");
    for (const command of [...commands, "role preemptible lab=5s"]) await cluster.cli(command);
    lose(cluster);
    await cluster.advance("3min");
    const launches = cluster.ran().filter(({ command }) => command === "lab");
    expect([...counts(), launches.length]).toEqual([1, 0, 8]);
  });

  test("lets the queue preempt nothing while it is kept", async () => {
    const { cluster } = await atLimit([{ cpus: 4, ...on("a") }], { limit: 5, cpus: 4 });
    for (const it of ["priority prod=1", "preemptible lab=5s"]) await cluster.cli(`role ${it}`);
    await cluster.operator.runs.create({ role: "lab", command: "lab", cpus: 1, instances: 30 });
    lose(cluster);
    await cluster.advance("2min");
    const states = cluster.ran().flatMap((it) => (it.command === "lab" ? it.state : []));
    expect(states).toEqual(["running", "running", "running"]);
  });

  test("is not counted twice while the replacement holds room", async () => {
    const { cluster, count } = await atLimit([], { limit: 3, cpus: 0.5 });
    const queue = (role, fields) =>
      cluster.operator.runs.create({ role, command: role, ...fields });
    await cluster.apply({ kind: "service", name: "web", role: "prod", command: "v1", cpus: 2 });
    await cluster.advance("70s");
    cluster.addAgent("c", MACHINE.replace("cpus:4", "cpus:2"));
    cluster.addAgent("d", MACHINE.replace("cpus:4", "cpus:1"));
    await queue("safe", { cpus: 1, ...on("c") });
    await queue("lab", { cpus: 1, ...on("d") });
    for (const it of ["priority prod=1", "preemptible lab=5s"]) await cluster.cli(`role ${it}`);
    lose(cluster);
    await cluster.advance("3min");
    await queue("prod", { cpus: 1, ...on("d") });
    await cluster.advance("30s");
    expect([count("v1"), count("prod"), count("lab")]).toEqual([0, 1, 0]);
  });

  test("stays with a set's member while another member crashes", async () => {
    const set = { instances: 2, constraints: [["hostname", "UNIQUE"]], backoffSeconds: 20 };
    const { cluster, count, running } = await fullCluster([{ ...set, rimrock: { set: {} } }], {
      agents: ["a", "b"],
      setUp: ["quota set prod --limit cpus=5"],
      queue: "none",
    });
    cluster.addAgent("c", MACHINE);
    const queue = { role: "prod", command: "crunch", cpus: 1, instances: 30, ...on("c") };
    await cluster.operator.runs.create(queue);
    cluster.agent("a").kill("5min");
    await cluster.advance("2min");
    cluster.task(running("v1", "b")[0].id).exit(1);
    await cluster.advance("4min");
    expect([count("v1"), count("crunch")]).toEqual([2, 1]);
  });

  test("is named in the reason of the work that waits for it", async () => {
    const { cluster } = await atLimit([on("a")]);
    lose(cluster);
    await cluster.advance("2min");
    const { claims } = await cluster.operator.allocation.claims();
    expect(claims.find(({ name }) => name.startsWith("run")).reason).toContain(
      "The quota includes 2 cpus kept for service /web, whose agent is out of service.",
    );
  });

  test("includes its GPU", async () => {
    const setUp = ["quota set prod --limit gpus=2"];
    const { cluster, count, update } = await fullCluster([], { agents: [], setUp, queue: "none" });
    cluster.addAgent("a", `${MACHINE};gpus:1`);
    await update({ cpus: 1, gpus: 1 });
    await cluster.advance("70s");
    cluster.addAgent("b", `${MACHINE};gpus:4`);
    await cluster.operator.runs.create({ role: "prod", command: "train", gpus: 1, instances: 9 });
    lose(cluster);
    await cluster.advance("2min");
    expect([count("v1"), count("train")]).toEqual([1, 1]);
  });

  test("goes to the queue once the service is stopped", async () => {
    const { cluster, counts } = await atLimit([on("a")]);
    lose(cluster);
    await cluster.advance("90s");
    await cluster.cli("service stop web");
    await cluster.advance("5s");
    expect(counts()).toEqual([0, 4]);
  });
});

describe("a service on a full machine returns", () => {
  const agents = ["a"];

  test.each([
    [
      "a refused launch",
      { run_tasks: [{ principals: { type: "NONE" }, users: { values: ["app"] } }] },
    ],
    [
      "its author has lost the role for a while",
      { register_frameworks: [{ principals: { type: "NONE" }, roles: { values: ["prod"] } }] },
    ],
  ])("after %s", async (_, acls) => {
    const options = { agents, queue: "none" } as const;
    const { cluster, count, crash } = await fullCluster([{ user: "app" }], options);
    const queue = { role: "lab", user: "lab", command: "crunch", cpus: 1, instances: 30 };
    await cluster.operator.runs.create(queue);
    await cluster.advance("10s");
    await cluster.operator.acls.set(acls);
    crash();
    await cluster.advance("5s");
    expect(count("v1")).toBe(0);
    await cluster.operator.acls.set({});
    await cluster.advance("20s");
    expect([count("v1"), count("crunch")]).toEqual([1, 2]);
  });

  test("to its reservation, which its team's waiting run cannot hold", async () => {
    const { cluster, count, crash } = await fullCluster([{ ...database, backoffSeconds: 20 }], {
      agents,
    });
    await cluster.operator.runs.create({ role: "prod", command: "report", cpus: 3 });
    await cluster.advance("10s");
    crash();
    await cluster.advance("30s");
    expect(count("v1")).toBe(1);
  });

  test.each([
    ["a database on CPUs that are reserved for its role", database],
    ["a set's member on such CPUs", { rimrock: { set: {} } }],
  ])("as %s", async (_, service) => {
    const { cluster, count, crash, update } = await fullCluster([], { agents: [], queue: "none" });
    cluster.addAgent("a", MACHINE.replace("cpus", "cpus(prod)"));
    await update(service);
    await cluster.advance("70s");
    await QUEUES["runs of the same role"](cluster);
    await cluster.advance("10s");
    crash();
    await cluster.advance("10s");
    expect([count("v1"), count("crunch")]).toEqual([1, 2]);
    cluster.agent("a").kill("2min");
    await cluster.advance("150s");
    expect([count("v1"), count("crunch")]).toEqual([1, 2]);
  });
});
