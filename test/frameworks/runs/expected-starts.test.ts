import { expect, test } from "vitest";
import { prng } from "../../../worker/std/prng.ts";
import { runFramework } from "../../core/fair-shares/offers-framework.ts";
import { sample } from "../../support/repetitions.ts";
import { startCluster } from "../support/cluster.ts";

const SECONDS = 300;

test.for(sample(1, [1, 2]))(
  "on a contested cluster, runs start by the time shown (seed %i)",
  async (seed) => {
    const random = prng(seed);
    const agent = { resources: "cpus:4;mem:8192;disk:1000;ports:[31000-32000]" };
    const cluster = await startCluster({ agents: [agent, agent], seed });
    const { clock } = cluster.plane;
    /** By run. */
    const [started, promised] = [new Map<string, number>(), new Map<string, number>()];
    cluster.onLaunch = (task) => {
      const { variables = [] } = task.info.command.environment ?? {};
      const id = variables.find(({ name }) => name === "RIMROCK_RUN_ID")?.value;
      started.set(id, clock.nowMs);
      task.run();
      const seconds = Number(task.info.command.value) || 10;
      clock.after(seconds * 1_000 - 500, () => task.end("TASK_FINISHED"));
    };
    if (seed % 2 === 0)
      runFramework(cluster.plane, "plain", "plain", {
        role: "plain",
        kind: "offers",
        cpus: 1,
        mem: 64,
        seconds: 10,
      }).catch((it) => clock.fail(it));
    const teams = [
      { role: "small", cpus: 1 },
      { role: "large", cpus: 3 },
      { role: "gangs", cpus: 2, instances: 2, gang: {} },
    ];
    for (let second = 0; second < SECONDS; second += 2) {
      const { runs } = (await cluster.request("GET", "/runs/queue")).json;
      for (const { id, expectedStart } of runs)
        if (expectedStart)
          promised.set(id, Math.min(promised.get(id) ?? Infinity, Date.parse(expectedStart)));
      for (const team of teams) {
        if (runs.filter(({ role }) => role === team.role).length >= 3 / team.cpus) continue;
        const timeLimitSeconds = 15 + random.below(30);
        const run = { ...team, mem: 64, command: String(timeLimitSeconds), timeLimitSeconds };
        expect((await cluster.request("POST", "/runs", run)).status).toBeLessThan(300);
      }
      await cluster.advance(2_000);
    }
    const late = [...promised].filter(
      ([id, atMs]) => (started.get(id) ?? clock.nowMs) > atMs + 1_000,
    );
    expect(late).toEqual([]);
    expect(promised.size).toBeGreaterThan(0);
  },
);
