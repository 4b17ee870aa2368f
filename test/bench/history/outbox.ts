/** What history costs the launches, and what a crashing database costs history. */
import { setTimeout as sleep } from "node:timers/promises";
import { migrate } from "../../../agent/cli/database/migrate.ts";
import { endEverything, newFolder, startCluster, until } from "../../e2e/harness.ts";
import { historyMigrations, Postgres } from "../../support/postgres.ts";
import { BenchFramework } from "../bench-framework.ts";
import { type Benchmark, type Measured, median } from "../figure.ts";
import { PaperFleet } from "../paper-agents/fleet.ts";

const TASKS = 10_000;
const PER_LAUNCH = 100;
const PER_ROUND = 200;
const ROUNDS = 26;
const SAMPLES = 7;
const AWAY_MS = 60_000;

export const historyOutbox: Benchmark = {
  name: "history/outbox",
  async measure() {
    const postgres = await Postgres.start(newFolder());
    const loads: Load[] = [];
    try {
      await migrate(postgres.url(), historyMigrations());
      const on = await startLoad({
        DATABASE_URL: postgres.url().reveal(),
        RIMROCK_HISTORY_FLUSH_INTERVAL: "10secs",
      });
      const off = await startLoad({});
      loads.push(on, off);
      return [await throughput({ on, off }), ...(await crashes(on, postgres))];
    } finally {
      await Promise.allSettled(loads.map((load) => load.end()));
      await postgres.stop();
      await endEverything();
    }
  },
};

type Load = Awaited<ReturnType<typeof startLoad>>;

/** A cluster whose paper agent finishes tasks at once, so that the control plane sets the pace. */
async function startLoad(env: Readonly<Record<string, string>>) {
  const { url } = await startCluster({ agents: 0, env });
  const fleet = new PaperFleet(url);
  await fleet.add({ agents: 1, resources: "cpus:4;mem:400", taskMs: 0 });
  const framework = new BenchFramework(url);
  let launched = 0;
  /** Returns the milliseconds until all have finished. */
  const run = async (prefix: string, count: number): Promise<number> => {
    const startMs = performance.now();
    for (let left = count; left > 0;) {
      const length = Math.min(left, PER_LAUNCH);
      const tasks = Array.from({ length }, () => ({
        id: `${prefix}-${launched++}`,
        command: "true",
      }));
      await framework.launchOnAll(tasks);
      for (const { id } of tasks) await framework.reached(id, "TASK_FINISHED");
      left -= length;
    }
    return performance.now() - startMs;
  };
  const isFlushed = async (): Promise<boolean> => {
    const metrics = JSON.parse(await (await fetch(`${url}/metrics/snapshot`)).text());
    return metrics["rimrock/history/pending_events"] === 0;
  };
  return { run, isFlushed, end: () => framework.end().finally(() => fleet.stop()) };
}

/**
 * The clusters take turns, two rounds each, so that a busy machine slows both alike. Such a turn is
 * ten times what the database needs for a batch, so little of its work falls into the other's.
 */
async function throughput(loads: { on: Load; off: Load }): Promise<Measured> {
  const rates = async (): Promise<{ on: number; off: number }> => {
    const totalMs = { on: 0, off: 0 };
    for (let round = 0; round < ROUNDS; round++) {
      for (const side of round % 2 ? (["on", "off"] as const) : (["off", "on"] as const))
        totalMs[side] += await loads[side].run("timed", PER_ROUND);
    }
    const rate = (ms: number): number => (ROUNDS * PER_ROUND * 1_000) / ms;
    return { on: rate(totalMs.on), off: rate(totalMs.off) };
  };
  // Code that runs once a batch is compiled late.
  await rates();
  const samples = [];
  while (samples.length < SAMPLES) samples.push(await rates());
  return {
    figure: {
      name: "tasks/s with history in PostgreSQL, beside without",
      unit: "%",
      budget: { atLeast: 95 },
    },
    samples: samples.map(({ on, off }) => (100 * on) / off),
    facts: {
      "tasks/s with": median(samples.map(({ on }) => on)),
      "tasks/s without": median(samples.map(({ off }) => off)),
    },
  };
}

async function crashes(load: Load, postgres: Postgres): Promise<Measured[]> {
  const fifth = () => load.run("crash", TASKS / 5);
  for (const awayMs of [0, AWAY_MS]) {
    await fifth();
    await postgres.crashDuringInsert(fifth);
    await sleep(awayMs);
    await postgres.resume();
  }
  await fifth();
  await until(load.isFlushed, { what: () => "the outbox is empty", withinMs: 180_000 });
  const [{ stored, tasks }] = await postgres.rows(
    "SELECT count(*) AS stored, count(DISTINCT task_id) AS tasks FROM rimrock.tasks WHERE task_id LIKE 'crash-%'",
  );
  const name = "10,000 tasks finish while the database crashes twice and is away for a minute";
  return Object.entries({ lost: TASKS - tasks, doubled: stored - tasks }).map(([what, rows]) => ({
    figure: { name: `${name}: ${what}`, unit: "rows", budget: { atMost: 0 } },
    samples: [rows],
  }));
}
