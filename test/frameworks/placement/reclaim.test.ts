/** A team takes back its fair share from tasks that never end, and stops no task needlessly. */
import { expect, test } from "vitest";
import { GPU_SHARE } from "../../../worker/protocol/agents/gpu-attributes.ts";
import { machines, teams } from "./teams.ts";

const RECLAIM = "policy set drf --reclaim-after 2min";

async function filledBy(role: string, ...setUp: string[]) {
  const all = await teams(machines(3, "cpus:4"), "role preemptible a=10s b=10s c=10s", ...setUp);
  await all.queue(role, 0);
  await all.cluster.advance("30s");
  return all;
}

test("nothing is reclaimed by default", async () => {
  const { cluster, queue, counts } = await filledBy("a");
  await queue("b", 0);
  await cluster.advance("10min");
  expect(counts("a", "b")).toEqual([12, 0]);
});

test("two teams get their shares after the delay, across a restart, and keep them", async () => {
  const { cluster, queue, counts, killed } = await filledBy("a", RECLAIM);
  await queue("b", 0);
  await queue("c", 0);
  await cluster.advance("60s");
  cluster.master.restart();
  await cluster.advance("55s");
  expect(counts("a", "b", "c")).toEqual([12, 0, 0]);
  await cluster.advance("60s");
  expect(counts("a", "b", "c")).toEqual([4, 4, 4]);
  await cluster.advance("20min");
  expect([...counts("a", "b", "c"), killed()]).toEqual([4, 4, 4, 8]);
});

test("weights decide the due, and a team takes only what it asks for", async () => {
  const { cluster, queue, counts, killed } = await filledBy("a", RECLAIM, "weight set b=3");
  await queue("b", 0);
  await queue("c", 0, { instances: 1 });
  await cluster.advance("10min");
  expect([...counts("a", "b", "c"), killed()]).toEqual([3, 8, 1, 9]);
});

test("a subrole reclaims from its sibling", async () => {
  const { cluster, queue, counts, killed } = await filledBy("a/x", RECLAIM);
  await queue("a/y", 0);
  await cluster.advance("5min");
  expect([...counts("a/x", "a/y"), killed()]).toEqual([6, 6, 6]);
});

test("a gang within the due is reclaimed for, and a larger one is not", async () => {
  const { cluster, queue, counts, killed } = await filledBy("a", RECLAIM);
  const { id } = await queue("b", 0, { instances: 2, cpus: 4, gang: {} });
  await cluster.advance("5min");
  expect(killed()).toBe(0);
  await cluster.operator.runs.kill(id);
  await queue("b", 0, { instances: 3, cpus: 2, gang: {} });
  await cluster.advance("5min");
  expect([...counts("a", "b"), killed()]).toEqual([6, 3, 6]);
});

test("young tasks, and those of a role that is not preemptible, are not stopped", async () => {
  const young = await filledBy("a", `${RECLAIM} --min-run-time 10min`);
  await young.queue("b", 0);
  await young.cluster.advance("9min");
  expect(young.killed()).toBe(0);
  await young.cluster.advance("2min");
  expect(young.counts("a", "b")).toEqual([6, 6]);

  const firm = await filledBy("d", RECLAIM);
  await firm.queue("b", 0);
  await firm.cluster.advance("10min");
  expect(firm.killed()).toBe(0);
});

test("a service within its team's share keeps its place, although it is the youngest", async () => {
  const all = await teams(machines(3, "cpus:4"), "role preemptible a=10s", RECLAIM);
  await all.queue("a/batch", 0, { instances: 8 });
  await all.cluster.advance("30s");
  await all.serve("a/web", 4);
  await all.cluster.advance("30s");
  await all.queue("b", 0);
  await all.cluster.advance("5min");
  expect(all.counts("a/web", "a/batch", "b")).toEqual([4, 2, 6]);
  expect(all.tasksOf("a/web")).toHaveLength(4);
});

test("a service reclaims its team's share", async () => {
  const { cluster, serve, counts } = await filledBy("a", RECLAIM);
  await serve("b", 3);
  await cluster.advance("5min");
  expect(counts("a", "b")).toEqual([9, 3]);
});

test("GPUs are reclaimed by their own due", async () => {
  const all = await teams(machines(2, "cpus:16;gpus:4"), "role preemptible a=10s", RECLAIM);
  await all.queue("a", 0, { gpus: 1 });
  await all.cluster.advance("30s");
  await all.queue("b", 0, { gpus: 1 });
  await all.cluster.advance("5min");
  expect([...all.counts("a", "b"), all.killed()]).toEqual([4, 4, 4]);
});

test.each([["--guarantee cpus=12"], ["--limit cpus=8"]])(
  "an urgent subrole preempts its sibling in a team at %s",
  async (quota) => {
    const setUp = [`quota set a ${quota}`, "role priority a/urgent=10"];
    const { cluster, queue, running, killed } = await filledBy("a/batch", ...setUp);
    const before = running("a/batch");
    await queue("a/urgent", 0, { instances: 2 });
    await cluster.advance("60s");
    expect([running("a/urgent"), running("a/batch"), killed()]).toEqual([2, before - 2, 2]);
  },
);

test("a guarantee still protects a team from another team's priority", async () => {
  const setUp = ["quota set a --guarantee cpus=12", "role priority b=10"];
  const { cluster, queue, killed } = await filledBy("a/batch", ...setUp);
  await queue("b", 0);
  await cluster.advance("2min");
  expect(killed()).toBe(0);
});

test("a claim that fits only in part stops its victims once", async () => {
  const all = await teams(machines(1, "cpus:12;gpus:8"), "role preemptible a=10s b=10s", RECLAIM);
  await all.queue("a", 0, { instances: 12 });
  await all.cluster.advance("10s");
  await all.queue("b", 0, { instances: 8, gpus: 1, cpus: 4 });
  await all.cluster.advance("130s");
  expect(all.killed()).toBeLessThanOrEqual(8);
  await all.cluster.advance("5min");
  expect(all.running("b")).toBeGreaterThan(0);
  expect(all.killed()).toBe(4 * all.running("b"));
});

test("two GPU teams that lack CPUs do not take turns at preempting each other", async () => {
  const all = await teams(machines(1, "cpus:15;gpus:8"), "role preemptible a=10s b=10s", RECLAIM);
  for (const role of ["a", "b"]) {
    await all.queue(role, 0, { gpus: 1, cpus: 5, instances: 2 });
    await all.cluster.advance("10s");
  }
  await all.cluster.advance("6min");
  expect([...all.counts("a", "b"), all.killed()]).toEqual([2, 1, 0]);
});

test("a team keeps the GPUs of its due, however many CPUs it uses", async () => {
  const all = await teams(machines(1, "cpus:32;gpus:6"), "role preemptible a=10s c=10s", RECLAIM);
  await all.queue("c", 0, { gpus: 1, instances: 4 });
  await all.queue("a/cpu", 0, { cpus: 10, instances: 2 });
  await all.cluster.advance("30s");
  await all.queue("a", 0, { gpus: 1, instances: 2 });
  await all.cluster.advance("10s");
  await all.queue("b", 0, { gpus: 1, instances: 2 });
  await all.cluster.advance("6min");
  expect([...all.counts("a", "b", "c"), all.killed()]).toEqual([2, 2, 2, 2]);
});

test("with a half-life, a team that has never run reclaims its whole due", async () => {
  const { cluster, queue, counts } = await filledBy("a", `${RECLAIM} --half-life 24h`);
  await queue("b", 0, { instances: 3, cpus: 2, gang: {} });
  await cluster.advance("5min");
  expect(counts("a", "b")).toEqual([6, 3]);
});

test("an urgent subrole preempts its sibling's GPU shares at a limit on gpus", async () => {
  const all = await teams(
    { g: { resources: `cpus:32;mem:65536;${GPU_SHARE}:8`, attributes: "gpu.shared:2" } },
    ...["role preemptible a/batch=10s", "quota set a --limit gpus=1", "role priority a/urgent=10"],
  );
  const devices = { [GPU_SHARE]: 1 };
  await all.queue("a/batch", 0, { devices, instances: 6 });
  await all.cluster.advance("10s");
  await all.queue("a/urgent", 0, { devices, instances: 1 });
  await all.cluster.advance("60s");
  expect([...all.counts("a/batch", "a/urgent"), all.killed()]).toEqual([3, 1, 1]);
});

test("a notice for the limit is withdrawn if other tasks of the team end meanwhile", async () => {
  const setUp = ["role preemptible a/batch=60s", "quota set a --limit cpus=8"];
  const all = await teams(machines(3, "cpus:4"), ...setUp, "role priority a/urgent=10");
  all.cluster.tasks(({ command }) =>
    command?.includes("firm") ? { after: "45s" } : { stops: "never" },
  );
  await all.queue("a/firm", 45, { instances: 3 });
  await all.queue("a/batch", 0, { instances: 5 });
  await all.cluster.advance("10s");
  await all.queue("a/urgent", 0, { instances: 4 });
  await all.cluster.advance("2min");
  expect(all.counts("a/batch", "a/urgent")).toEqual([4, 4]);
});

test.each([0, 5])("an urgent subrole costs a team of priority %i nothing", async (priority) => {
  const setUp = ["quota set a --guarantee cpus=8", `role priority a/urgent=10 b=${priority}`];
  const all = await teams(machines(3, "cpus:4"), "role preemptible a=10s b=10s", ...setUp);
  await all.queue("b", 0, { instances: 4 });
  await all.queue("a/batch", 0);
  await all.queue("b", 0);
  await all.cluster.advance("30s");
  await all.queue("a/urgent", 0, { instances: 1 });
  await all.cluster.advance("60s");
  expect([...all.counts("a/urgent", "a/batch", "b"), all.killed()]).toEqual([1, 7, 4, 1]);
});

test("at a limit, an urgent queue takes all that is preemptible, and a sibling its share", async () => {
  const setUp = ["role preemptible a/batch=10s", "quota set a --limit cpus=8"];
  const urgent = await teams(machines(3, "cpus:4"), ...setUp, "role priority a/urgent=10");
  const equal = await teams(machines(3, "cpus:4"), ...setUp, RECLAIM);
  await urgent.queue("a/firm", 0, { instances: 4 });
  for (const { cluster, queue } of [urgent, equal]) {
    await cluster.advance("5s");
    await queue("a/batch", 0);
    await cluster.advance("10s");
    await queue("a/urgent", 0, { instances: 6 });
    await cluster.advance("4min");
  }
  expect([...urgent.counts("a/batch", "a/urgent"), urgent.killed()]).toEqual([0, 4, 4]);
  expect([...equal.counts("a/batch", "a/urgent"), equal.killed()]).toEqual([4, 4, 4]);
});
