/** Priorities compare only siblings, so no setting of one team takes from another's share. */
import { expect, test } from "vitest";
import { machines, teams } from "./teams.ts";

test.each([10, -10])("a subrole's priority of %i leaves equal teams equal", async (priority) => {
  const site = await teams(machines(2, "cpus:2"), `role priority a/x=${priority}`);
  await site.queue("a/x", 50);
  await site.queue("b", 70);
  await site.cluster.advance("150s");
  for (const mean of await site.means(200, "a/x", "b")) expect(mean).toBeCloseTo(2, 0);
});

test("a subrole's priority decides who gets its team's share", async () => {
  const site = await teams(machines(2, "cpus:2"), "role priority a/x=10");
  await site.queue("b", 70);
  await site.queue("a/y", 50);
  await site.queue("a/x", 50);
  await site.cluster.advance("150s");
  expect((await site.means(200, "a/x", "a/y", "b")).map(Math.round)).toEqual([2, 0, 2]);
});

test("a subrole's priority does not take back what another team has reclaimed", async () => {
  const { cluster, queue, running, killed } = await teams(
    machines(3, "cpus:4"),
    "role priority a/x=10",
    "role preemptible a=30s",
    "policy set drf --reclaim-after 1min",
  );
  cluster.tasks(() => ({ stops: "never" }));
  await queue("a/x", 0, { cpus: 2 });
  await cluster.advance("10s");
  await queue("b", 0, { cpus: 3, instances: 1 });
  await cluster.advance("200s");
  expect([running("b"), killed()]).toEqual([1, 2]);
});

test("a subrole reclaims from another team beside an urgent sibling that is too large for that", async () => {
  const { cluster, queue, running, killed } = await teams(
    machines(1, "cpus:8"),
    "role priority a/x=10",
    "role preemptible b=30s",
    "policy set drf --reclaim-after 1min",
  );
  await queue("b", 0);
  await cluster.advance("10s");
  await queue("a/x", 0, { cpus: 8, instances: 1 });
  await queue("a/y", 0, { instances: 1 });
  await cluster.advance("100s");
  expect([running("a/y"), killed()]).toEqual([1, 1]);
});

test("a team's priorities choose among its own tasks, and send no preemption to another team", async () => {
  const { cluster, queue, counts } = await teams(
    machines(1, "cpus:6"),
    "role priority urgent=1 a/x=10 a/y=5",
    "role preemptible a=30s b=30s",
  );
  // Without the subroles' priorities, the youngest tasks would go.
  for (const role of ["b", "a/y", "a/x"]) {
    await queue(role, 0, { instances: 2 });
    await cluster.advance("10s");
  }
  await queue("urgent", 0, { cpus: 2, instances: 1 });
  await cluster.advance("10s");
  expect(counts("urgent", "a/x", "a/y", "b")).toEqual([1, 2, 0, 2]);
});

test.each([
  ["small tasks", { cpus: 1 }],
  ["the whole cluster", { cpus: 4, instances: 2, gang: {} }],
])(
  "a subrole replaces just its sibling's tasks while another team waits for %s",
  async (_, size) => {
    const setUp = ["role priority a/x=10", "role preemptible a/y=30s"];
    const { cluster, queue, counts, killed } = await teams(machines(2, "cpus:4"), ...setUp);
    cluster.tasks(() => ({ stops: "never" }));
    await queue("a/y", 0);
    await cluster.advance("10s");
    await queue("b", 0, size);
    await cluster.advance("10s");
    for (let at = 0; at < 3; at++) await queue("a/x", 0, { instances: 1 });
    await cluster.advance("45s");
    expect([...counts("a/x", "a/y", "b"), killed()]).toEqual([3, 5, 0, 3]);
  },
);

test("small urgent runs preempt a sibling's larger service under a quota", async () => {
  const setUp = ["role priority a/x=10", "role preemptible a/y=30s", "quota set a --limit cpus=4"];
  const { cluster, queue, counts } = await teams(machines(1, "cpus:4"), ...setUp);
  await cluster.apply({
    kind: "service",
    name: "web",
    role: "a/y",
    command: "work a/y 0",
    cpus: 4,
  });
  await cluster.advance("10s");
  await queue("a/x", 0, { instances: 3 });
  await cluster.advance("60s");
  expect(counts("a/x", "a/y")).toEqual([3, 0]);
});

test("another team's canceled preemption delays no eviction of spare work", async () => {
  const setUp = ["role priority a/x=10", "role preemptible a/y=1h", "quota set a --limit cpus=2"];
  const agents = { ...machines(1, "cpus:2"), ...machines(1, "cpus:1", "small") };
  const { cluster, queue, running } = await teams(agents, ...setUp);
  cluster.tasks(() => ({ stops: "never" }));
  await queue("a/y", 0, { cpus: 2, instances: 1 });
  await cluster.advance("2s");
  await queue("filler", 0, { instances: 1, spare: true });
  const { id } = await queue("a/x", 0, { cpus: 2, instances: 1 });
  await cluster.advance("10s");
  await cluster.operator.runs.kill(id);
  await queue("b", 0, { instances: 1 });
  await cluster.advance("20s");
  expect(running("b")).toBe(1);
});
