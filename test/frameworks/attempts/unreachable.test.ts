import { describe, expect, test } from "vitest";
import { sample } from "../../support/repetitions.ts";
import { AGENTS, KINDS, startWork } from "./work.ts";

describe.each(sample(2, KINDS))("%s", (kind) => {
  const fields = kind.startsWith("job") ? { unreachableSeconds: 120 } : { retries: 2 };

  test("an unreachable attempt is replaced when it says, and killed on its return", async () => {
    const { cluster, starts, show, status } = await startWork(kind, fields);
    const agent = cluster.agent(starts()[0].agent);
    agent.cut();
    await cluster.advance("100s");
    const [said = "", time = ""] = /the attempt is replaced at (\S+Z)/.exec(await show()) ?? [];
    expect(await cluster.cli(`why ${kind.startsWith("job") ? "job" : "run"} work`)).toContain(said);
    expect(await status()).not.toContain("stuck");
    cluster.master.restart();
    await cluster.advance("110s");
    expect(starts().map(({ state }) => state)).toEqual(["running", "running"]);
    expect(starts()[1].startedMs - Date.parse(time)).toSatisfy((ms) => ms >= 0 && ms < 5_000);
    agent.reconnect();
    await cluster.advance("100s");
    expect(starts().map(({ state }) => state)).toEqual(["killed", "running"]);
  });

  test.each(["170s", "20min"])(
    "a site that returns one by one after %s loses nothing",
    async (outage) => {
      const { cluster, starts, show } = await startWork(kind, fields);
      const before = cluster.ran();
      const last = starts()[0].agent;
      for (const name of AGENTS) cluster.agent(name).cut();
      await cluster.advance(outage);
      for (const name of [...AGENTS.filter((it) => it !== last), last]) {
        cluster.agent(name).reconnect();
        cluster.agent(name).restart();
        await cluster.advance("20s");
      }
      await cluster.advance("5min");
      expect(cluster.ran()).toEqual(before);
      expect(await show()).not.toContain("is unreachable");
    },
  );

  test("the one machine that does not return with its site is replaced", async () => {
    const { cluster, starts, show } = await startWork(kind, fields);
    for (const name of AGENTS) cluster.agent(name).cut("5min");
    cluster.agent(starts()[0].agent).kill();
    await cluster.advance("4min");
    expect(await show()).toContain("replaced as soon as another agent has room");
    await cluster.advance("5min");
    expect(starts().map(({ state }) => state)).toEqual(["lost", "running"]);
  });

  test("without room elsewhere, the original goes on", async () => {
    const { cluster, starts } = await startWork(kind, fields);
    const before = cluster.ran();
    for (const name of AGENTS)
      if (!before.some(({ agent }) => agent === name))
        await cluster.cli(`agent deactivate ${name}`);
    cluster.agent(starts()[0].agent).cut("10min");
    await cluster.advance("15min");
    expect(cluster.ran()).toEqual(before);
  });

  test("overdue work that is killed ends, and is not replaced", async () => {
    const { cluster, starts, noun, show } = await startWork(kind, fields);
    for (const name of AGENTS) cluster.agent(name).cut("5min");
    await cluster.advance("4min");
    await cluster.cli(`${noun} kill work`);
    await cluster.advance("5s");
    expect(await show()).toMatch(/state +KILLED|Z +killed/);
    await cluster.advance("5min");
    expect(starts().map(({ state }) => state)).toEqual(["killed"]);
  });
});

test.each(["run", "job", "job array"] as const)(
  "a stuck %s names the command that frees it",
  async (kind) => {
    const { cluster, starts, status } = await startWork(kind);
    cluster.agent(starts()[0].agent).kill();
    await cluster.advance("70min");
    const [, command = "none"] =
      /work\S* is stuck: .* run: rimrock (agent gone \S+)/.exec(await status()) ?? [];
    const { events } = await cluster.operator.call("GET /events/search", {
      types: ["run.stuck", "job.stuck"],
    });
    expect(events.map((it) => JSON.stringify(it))).toEqual([expect.stringContaining(command)]);
    await cluster.cli(`${command} --yes`);
    await cluster.advance("5s");
    expect(await status()).not.toMatch(/(Job|Run) work/);
  },
);

test("a stuck job goes on when it is saved with unreachableSeconds", async () => {
  const { cluster, starts, status } = await startWork("job");
  cluster.agent(starts()[0].agent).kill();
  await cluster.advance("5min");
  await cluster.apply({ kind: "job", name: "work", command: "work", unreachableSeconds: 60 });
  await cluster.advance("5s");
  expect(starts()).toHaveLength(2);
  expect(await status()).not.toContain("Job work");
});

test("a job that finishes during an outage longer than its time limit has succeeded", async () => {
  const fields = { unreachableSeconds: 120, timeLimitSeconds: 60, retries: 2 };
  const { cluster, starts, show } = await startWork("job", fields, () => ({ after: "30s" }));
  for (const name of AGENTS) cluster.agent(name).cut();
  await cluster.advance("10min");
  cluster.agent(starts()[0].agent).reconnect();
  await cluster.advance("3min");
  expect([starts().length, await show()]).toEqual([
    1,
    expect.stringContaining("1 succeeded, 0 failed"),
  ]);
});

test("a gang without retries outlasts an outage of its site", async () => {
  const { cluster } = await startWork("gang");
  for (const name of AGENTS) cluster.agent(name).crash(`${600 + 10 * AGENTS.indexOf(name)}s`);
  await cluster.advance("15min");
  expect(cluster.ran().map(({ state }) => state)).toEqual(["running", "running"]);
});
