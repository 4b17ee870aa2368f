/** The batch queue on virtual time, with the production master and the framework of runs. */
import { prng } from "../../../worker/std/prng.ts";
import type { Benchmark, Measured } from "../figure.ts";
import { hasGpus, hasPolicyOptions, preemptibleRoles } from "../sharing-features.ts";
import { VirtualCluster } from "./virtual.ts";

const SEEDS = [1, 2, 3];
/** A run is claimed once it has been pending for this long. */
const CLAIMED_AFTER_MS = 5_000;

export const sharingQueue: Benchmark = {
  name: "sharing/queue",
  measure: async () => [await largeBehindSmall(), ...(await mixedQueues())],
};

/** One agent of 4 CPUs. A 1-CPU run of 4 to 20 s arrives every second, and then one of 4 CPUs. */
async function largeBehindSmall(): Promise<Measured> {
  const samples: number[] = [];
  for (const seed of SEEDS) {
    const random = prng(seed);
    const site = await VirtualCluster.start(1, 4);
    let claimedMs = 0;
    for (let second = 0; site.named("large").length === 0; second++) {
      if (second === 1_000) throw new Error("the large run starves");
      const command = `sleep ${4 + random.below(17)}`;
      await site.submit({ name: "small", role: "a", cpus: 1, command });
      if (second === 30) {
        await site.submit({ name: "large", role: "b", cpus: 4, command: "sleep 10" });
        claimedMs = site.cluster.nowMs() + CLAIMED_AFTER_MS;
      }
      await site.cluster.advance(1_000);
    }
    const ends = site.named("small").filter(({ startMs }) => startMs <= claimedMs);
    const freeMs = Math.max(claimedMs, ...ends.map(({ endMs = Infinity }) => endMs));
    samples.push(Math.max(0, (site.named("large")[0]?.startMs ?? Infinity) - freeMs));
  }
  const name = "a large run behind small ones: from the end of the tasks at its claim to its start";
  return { figure: { name, unit: "ms", budget: { atMost: 1_000 } }, samples };
}

const AGENTS = 100;
const CPUS = 8;
const ROLES = ["bio", "lab", "ml"];

async function mixedQueues(): Promise<Measured[]> {
  const measured: Measured[] = [];
  for (const hasLimits of [true, false]) {
    const samples: number[] = [];
    for (const seed of SEEDS) samples.push(await allocatedShare(seed, hasLimits));
    const how = hasLimits ? "with time limits" : "without time limits, and so without backfill";
    const name = `CPUs allocated while a mixed queue is pending on ${AGENTS} agents, ${how}`;
    const budget = hasLimits ? { atLeast: 90 } : undefined;
    measured.push({ figure: { name, unit: "%", budget }, samples });
  }
  return measured;
}

/**
 * 240 runs of three roles, submitted at once: a fifth are gangs of 4 to 32 whole agents, a fifth
 * take a whole agent, and the rest are arrays of up to 40 instances of 1, 2 or 4 CPUs. They take 1
 * to 10 minutes, and a limit is one to two times as long. Counts until the last task starts.
 */
async function allocatedShare(seed: number, hasLimits: boolean): Promise<number> {
  const random = prng(seed);
  const pick = <T>(choices: readonly T[]): T => choices[random.below(choices.length)] as T;
  const site = await VirtualCluster.start(AGENTS, CPUS);
  // No task outlives the minimum run time, so the master looks for victims but finds none.
  if (hasPolicyOptions) await site.send("PUT", "/preemptible", preemptibleRoles(ROLES));
  const startMs = site.cluster.nowMs();
  let tasks = 0;
  for (let number = 0; number < 240; number++) {
    const size = pick([
      { cpus: CPUS, instances: pick([4, 8, 16, 32]), gang: {} },
      { cpus: CPUS, instances: 1 },
      ...[1, 2, 4].map((cpus) => ({ cpus, instances: 1 + random.below(40) })),
    ]);
    const seconds = 60 + random.below(541);
    const limit = Math.ceil(seconds * (1 + random.next()));
    const timeLimitSeconds = hasLimits ? limit : undefined;
    await site.submit({
      ...size,
      ...(hasGpus && size.cpus === 1 && { gpus: 1 }),
      role: pick(ROLES),
      command: `sleep ${seconds}`,
      timeLimitSeconds,
    });
    tasks += size.instances;
  }
  await site.until(() => site.started.length >= tasks, "all runs have started", 50_000);
  const lastMs = site.started.at(-1)?.startMs ?? startMs;
  const cpuMs = site.started.reduce(
    (sum, each) => sum + each.cpus * (Math.min(each.endMs ?? lastMs, lastMs) - each.startMs),
    0,
  );
  return (100 * cpuMs) / (AGENTS * CPUS * (lastMs - startMs));
}
