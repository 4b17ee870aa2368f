/** How soon `everySeed` finds bugs planted in the example queue, and how far it shrinks. */
import { queueBugs } from "../../mutants/queue-bugs.ts";
import { FAULTS_MAX, huntBug, SEEDS_MAX } from "../../mutants/queue-suite.ts";
import type { Benchmark, Measured } from "../figure.ts";

export const testingBugs: Benchmark = {
  name: "testing/bugs",
  async measure() {
    const measured: Measured[] = [];
    for (const bug of queueBugs) {
      const { seed = Infinity, faults = Infinity } = (await huntBug(bug)).found ?? {};
      measured.push(
        {
          figure: {
            name: `${bug.name}: found after`,
            unit: "seeds",
            budget: { atMost: SEEDS_MAX },
          },
          samples: [seed],
        },
        {
          figure: {
            name: `${bug.name}: shrunk to`,
            unit: "faults",
            budget: { atMost: FAULTS_MAX },
          },
          samples: [faults],
        },
      );
    }
    return measured;
  },
};
