/** What many jobs cost: the production code on virtual time, in Node. */
import { jobs } from "../../../worker/frameworks/jobs/jobs.ts";
import { parseJob } from "../../../worker/frameworks/jobs/model/definition.ts";
import { valid } from "../../../worker/frameworks/route.ts";
import { assert } from "../../../worker/std/assert.ts";
import { startCluster } from "../../frameworks/support/cluster.ts";
import type { Benchmark, Figure } from "../figure.ts";
import { collector, megabytes } from "../heap.ts";

const JOBS = 100_000;
const JOBS_AT_ONCE = 1_000;
const HOUR_MS = 3_600_000;
const resting: Figure = {
  name: "state of the jobs' object with 100,000 jobs",
  unit: "MB",
  budget: { atMost: 64 },
};
const crowded: Figure = { ...resting, name: "the same when all are due and none can start" };
const calls: Figure = {
  name: "calls, alarms and steps of that object in an hour with none due",
  unit: "calls",
  budget: { atMost: 0 },
};

export const jobsAtRest: Benchmark = {
  name: "jobs/at-rest",
  async measure() {
    const gc = collector();
    const states = new Set<unknown>();
    let steps = 0;
    const cluster = await startCluster({
      agents: 0,
      builtIns: { jobs: { ...jobs, serve } },
      nowMs: Date.UTC(2026, 0, 1),
      observeFramework: () => (state) => () => {
        states.add(state);
        steps++;
      },
    });
    // The heap also holds the master and the disk, so this measures what a dropped state frees.
    const stateMb = async () => {
      const disk = cluster.plane.texts("jobs");
      cluster.restartFramework("jobs");
      await cluster.request("GET", "/jobs?limit=1");
      const withBoth = megabytes(gc);
      states.clear();
      const freed = withBoth - megabytes(gc);
      assert(disk.keys("cold/job", { limit: Infinity }).length === JOBS, "the disk has all jobs");
      return Math.max(freed, 0);
    };
    for (let left = JOBS; left > 0; left -= JOBS_AT_ONCE) await cluster.request("POST", "/jobs");
    await cluster.advance(60_000);
    const { billed } = cluster.plane.framework("jobs");
    const before = billed.requests + steps;
    await cluster.advance(HOUR_MS);
    const idle = billed.requests + steps - before;
    const restingMb = await stateMb();
    await cluster.advance(HOUR_MS);
    return [
      { figure: resting, samples: [restingMb] },
      { figure: crowded, samples: [await stateMb()] },
      { figure: calls, samples: [idle] },
    ];
  },
};

/** A POST saves the next jobs. The real API would spend a minute on their previews. */
const serve: typeof jobs.serve = (request, visit) => {
  if (request.method !== "POST") return jobs.serve(request, visit);
  const job = valid(
    parseJob({ name: "report", cmd: "./report", schedule: "0 2 * * *" }, visit.nowMs()),
  );
  const from = visit.state().jobCount;
  const saves = Array.from({ length: JOBS_AT_ONCE }, (_, n) => ({
    job: { ...job, name: `report-${JOBS + from + n}` },
  }));
  visit.command({ type: "SAVE_ALL", saves });
  return new Response();
};
