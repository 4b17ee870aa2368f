import { raceTwoGangs } from "../../frameworks/runs/two-gangs.ts";
import type { Benchmark } from "../figure.ts";

const SEEDS = 1_000;

export const simulatedGangs: Benchmark = {
  name: "sharing/simulated-gangs",
  async measure() {
    let failed = 0;
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { states, overlaps } = await raceTwoGangs(seed);
      if (states.some((state) => state !== "FINISHED") || overlaps.length > 0) failed++;
    }
    const name = `deadlocks of two gangs in two roles, in ${SEEDS} simulated seeds with restarts`;
    return [{ figure: { name, unit: "times", budget: { atMost: 0 } }, samples: [failed] }];
  },
};
