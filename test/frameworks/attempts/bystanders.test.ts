/** Recovery and drains must not cost work that could have gone on. */
import { expect, test } from "vitest";
import { AGENTS, startWork } from "./work.ts";

test.each(["run", "job"] as const)(
  "a %s without requeue is not repeated if Docker may have started it",
  async (kind) => {
    const failsToStart = "The Docker daemon at /run/docker.sock is not responding (ETIMEDOUT)";
    for (const requeue of [true, false]) {
      let launches = 0;
      const { cluster } = await startWork(kind, { requeue }, () =>
        ++launches === 1 ? { failsToStart } : {},
      );
      await cluster.advance("20s");
      expect(launches).toBe(requeue ? 2 : 1);
    }
  },
);

test.each([
  ["returns", ["running"], "running"],
  ["stays away", ["running", "running"], "killed"],
])(
  "overdue work preempts only after its site is back, and its agent %s",
  async (fate, own, other) => {
    const { cluster, starts } = await startWork("run", { role: "urgent", cpus: 2, retries: 1 });
    await cluster.cli("role preemptible batch=1s");
    await cluster.cli("role priority urgent=1");
    await cluster.operator.runs.create({
      command: "filler",
      role: "batch",
      cpus: 2,
      instances: 2,
      gang: {},
    });
    await cluster.advance("5s");
    const [{ agent }] = starts();
    for (const name of AGENTS) cluster.agent(name).crash(name === agent ? "1h" : "5min");
    await cluster.advance("330s");
    if (fate === "returns") cluster.agent(agent).restart();
    await cluster.advance("60s");
    const fillers = cluster.ran().filter(({ command }) => command !== "work");
    expect(fillers.map(({ state }) => state)).toEqual([other, other]);
    expect(starts().map(({ state }) => state)).toEqual(own);
  },
);

test("a gang goes on unless there is room for all its unreachable members", async () => {
  const { cluster } = await startWork("gang", { retries: 1 });
  const before = cluster.ran();
  for (const { agent } of before) {
    cluster.agent(agent).crash("5min");
    await cluster.advance("20s");
  }
  await cluster.advance("6min");
  expect(cluster.ran()).toEqual(before);
});

test.each(["run", "job"] as const)(
  "an unreachable %s leaves its quota to its replacement",
  async (kind) => {
    const { cluster, starts } = await startWork(kind, { cpus: 1, unreachableSeconds: 10 });
    await cluster.cli("quota set batch --limit cpus=1");
    cluster.agent(starts()[0].agent).kill();
    await cluster.advance("2min");
    expect(starts().map(({ state }) => state)).toEqual(["lost", "running"]);
  },
);

test("a drain stops the services that are tied to the agent after its batch work", async () => {
  const { cluster, starts } = await startWork("job", {}, ({ command }) =>
    command === "work" ? { after: "90s" } : {},
  );
  const rimrock = { everyAgent: true };
  await cluster.apply({ kind: "service", name: "proxy", command: "proxy", cpus: 0.1, rimrock });
  await cluster.advance("10s");
  const [{ agent }] = starts();
  await cluster.cli(`agent drain ${agent} --timeout 2m`);
  const [job, proxy] = cluster.ran().filter((task) => task.agent === agent);
  expect(job.exitCode).toBe(0);
  expect(proxy.endedMs).toBeGreaterThan(Number(job.endedMs));
});
