/** The checker of jobs over long simulations. Most due times meet an outage or an earlier run. */
import { optionsOf } from "../../simulator/options.ts";
import { simulate } from "../../simulator/simulate.ts";
import type { Benchmark, Figure } from "../figure.ts";

const DUE_TIMES = 1_000_000;
/** A history holds 1,000 lines. */
const SIZE = { denseJobs: 100, busyMs: 800_000 };
const figure: Figure = {
  name: "due times lost or doubled over 1,000,000 simulated with faults",
  unit: "times",
  budget: { atMost: 0 },
};

/** It stops at the first broken rule. */
export const jobsDueTimes: Benchmark = {
  name: "jobs/due-times",
  async measure() {
    const facts = { "due times": 0, tasks: 0, seeds: 0 };
    for (let seed = 1; facts["due times"] < DUE_TIMES; seed++) {
      const options = optionsOf(seed, { long: false, builtIns: ["jobs"] }, ["taskCrashed"]);
      if (options.faults.builtInEvicted === 0) continue;
      const faults = { ...options.faults, jobsDown: 0.2 };
      const simulated = await simulate({ ...options, ...SIZE, faults }, { checked: false });
      if (!simulated.ok) {
        console.error(`seed ${seed}: ${simulated.failure.message}`);
        return [{ figure, samples: [1], facts }];
      }
      facts["due times"] += simulated.value.dueTimes;
      facts.tasks += simulated.value.runs;
      facts.seeds++;
      console.error(`  ${facts["due times"]} due times, ${facts.tasks} tasks`);
    }
    return [{ figure, samples: [0], facts }];
  },
};
