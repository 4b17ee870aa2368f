/** How soon after their due times jobs run, in a real local cluster. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Operator } from "../../../worker/sdk/operator.ts";
import { endEverything, newFolder, startCluster, until } from "../../e2e/harness.ts";
import type { Benchmark, Figure, Measured } from "../figure.ts";
import { PaperFleet } from "../paper-agents/fleet.ts";

const ROUNDS = 11;
const JOBS = 1_000;
/** Time to save the jobs. */
const LEAD_MS = 5_000;
const one: Figure = {
  name: "due time → the job's process runs, once a second",
  unit: "ms",
};
const thousand: Figure = {
  name: "1,000 jobs due in the same second on 50 emulated agents → all started",
  unit: "ms",
};

export const jobsSpeed: Benchmark = {
  name: "jobs/speed",
  async measure() {
    try {
      const single = await oneJob((await startCluster()).url);
      await endEverything();
      return [single, await manyJobs((await startCluster({ agents: 0 })).url)];
    } finally {
      await endEverything();
    }
  },
};

async function oneJob(master: string): Promise<Measured> {
  const file = join(newFolder(), "delays");
  writeFileSync(file, "");
  const cmd = `echo $(($(date +%s%3N) - CHRONOS_JOB_RUN_TIME)) >> ${file}`;
  await new Operator({ master }).jobs.save(
    { name: "tick", cmd, schedule: "* * * * * *" },
    { anyway: true },
  );
  await sleep(ROUNDS * 1_000);
  const delays = () => readFileSync(file, "utf8").trim().split("\n").map(Number);
  await until(() => delays()[ROUNDS - 1], { what: () => "the job runs every second" });
  return { figure: one, samples: delays() };
}

async function manyJobs(master: string): Promise<Measured> {
  const { jobs } = new Operator({ master });
  const fleet = new PaperFleet(master);
  try {
    await fleet.add({ agents: 50, resources: "cpus:8;mem:16384" });
    const samples: number[] = [];
    for (let round = 1; round <= 3; round++) {
      const dueMs = Date.now() + LEAD_MS;
      const schedule = `R1/${new Date(dueMs).toISOString()}/P1D`;
      await jobs.save(
        Array.from({ length: JOBS }, (_, n) => ({
          name: `job-${round}-${n}`,
          cmd: "work",
          schedule,
        })),
      );
      await until(() => fleet.started >= round * JOBS || undefined, { what: () => fleet.status() });
      samples.push(Date.now() - dueMs);
    }
    return { figure: thousand, samples };
  } finally {
    fleet.stop();
  }
}
