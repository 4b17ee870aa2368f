/**
 * Made-up working days on virtual time: six hours with eight bursts, on a fleet of 8-CPU machines
 * that boot in 90 to 150 s and have the default idle time. A burst is one array of 10 to 60 similar
 * tasks, or a gang. Perfect packing is the tasks' CPU time divided by a machine's CPUs.
 */
import { prng } from "../../../worker/std/prng.ts";
import { CLOUD, openSite } from "../../fleets/site.ts";
import type { Benchmark, Figure } from "../figure.ts";

const CPUS = 8;
const DAY_MS = 6 * 3_600_000;
const BURSTS = 8;
const SEEDS = [1, 2, 3, 4, 5];

const FIGURES = {
  hours: { name: "machine-hours, to perfect packing", unit: "times", budget: { atMost: 1.75 } },
  wait: { name: "wait of a task, 95th percentile", unit: "s", budget: { atMost: 195 } },
  harm: { name: "tasks interrupted, machines left, alerts", unit: "faults", budget: { atMost: 0 } },
} satisfies Record<string, Figure>;

export const fleetDays: Benchmark = {
  name: "fleets/days",
  async measure({ quick }) {
    const days = [];
    for (const seed of quick ? [1] : SEEDS) days.push(await replay(seed, quick ? 1 : BURSTS));
    const mean = (name: string) => days.reduce((sum, day) => sum + day[name], 0) / days.length;
    const facts = Object.fromEntries(
      ["machine_hours", "perfect_hours", "peak_hours", "mean_wait_s"].map((it) => [it, mean(it)]),
    );
    return Object.entries(FIGURES).map(([name, figure]) => ({
      figure,
      samples: days.map((day) => day[name]),
      ...(name === "hours" && { facts }),
    }));
  },
};

async function replay(seed: number, count: number) {
  const random = prng(seed);
  const between = (least: number, most: number) => least + random.below(most - least + 1);
  const bursts = Array.from({ length: count }, (_, number) => ({
    ...{ number, atMs: random.below((DAY_MS * count) / BURSTS), seconds: between(600, 1_800) },
    size:
      random.next() < 0.2
        ? { instances: between(2, 4), cpus: CPUS, gang: {} }
        : { instances: between(10, 60), cpus: between(1, 2) },
  })).sort((a, b) => a.atMs - b.atMs);
  const fleet = { ...CLOUD, max: 40, resources: `cpus:${CPUS};mem:32000` };
  await using site = openSite([fleet], { seed, bootMs: () => between(90_000, 150_000) });
  const { cluster } = site;
  const { clock } = cluster.connection;
  const burstOf = ({ command }) => bursts.find((it) => command.endsWith(` ${it.number}`));
  cluster.tasks((task) => ({
    after: `${Math.round(burstOf(task).seconds * between(80, 120) * 10)}ms`,
  }));
  const startMs = clock.now();
  await cluster.advance("1s");
  for (const { number, atMs, size } of bursts) {
    await cluster.advance(`${Math.max(0, startMs + atMs - clock.now())}ms`);
    await site.submit(0, { ...size, command: `burst ${number}` });
  }
  await cluster.advance("1h");
  const ran = cluster.ran();
  const waits = ran.map((it) => (it.startedMs - startMs - burstOf(it).atMs) / 1_000);
  const cpuMs = ran.reduce(
    (sum, it) => sum + (it.endedMs - it.startedMs) * burstOf(it).size.cpus,
    0,
  );
  const perfect_hours = cpuMs / CPUS / 3_600_000;
  const onAt = (ms: number) =>
    site.periods.filter((it) => it.fromMs <= ms && ms < it.untilMs).length;
  const expected = bursts.reduce((sum, { size }) => sum + size.instances, 0);
  const missing = expected - ran.filter(({ state }) => state === "exited").length;
  return {
    hours: site.hours() / perfect_hours,
    wait: waits.sort((a, b) => a - b)[Math.ceil(waits.length * 0.95) - 1],
    harm:
      missing + site.violations.length + site.on().length + (await site.events("alerts")).length,
    ...{ machine_hours: site.hours(), perfect_hours },
    peak_hours: (Math.max(...site.periods.map(({ fromMs }) => onAt(fromMs))) * DAY_MS) / 3_600_000,
    mean_wait_s: waits.reduce((sum, it) => sum + it, 0) / waits.length,
  };
}
