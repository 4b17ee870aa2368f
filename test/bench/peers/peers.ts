/** `npm run bench -- peers`: the same work on Rimrock and on Nomad, in alternating rounds. */
import { join } from "node:path";
import { ROOT } from "../../e2e/harness.ts";
import type { Benchmark, Measured } from "../figure.ts";
import { requireNamespaces, runIsolated } from "./isolation.ts";
import type { RoundRequest } from "./main.ts";
import { installNomad } from "./nomad-install.ts";
import { figuresOf, type Round, SYSTEMS, type System, tableOf } from "./rows.ts";

const ROUNDS = 3;
const FULL = { tasks: 100, instances: 40 };
const QUICK = { tasks: 4, instances: 4 };

export const peers: Benchmark = {
  name: "peers",
  onlyByName: true,
  table: tableOf,
  async measure({ quick }): Promise<readonly Measured[]> {
    requireNamespaces();
    const nomad = installNomad();
    const sizes = quick ? QUICK : FULL;
    const rounds: Record<System, Round[]> = { Rimrock: [], Nomad: [] };
    const program = [process.execPath, join(ROOT, "test/support/run.mjs"), "bench/peers"];
    for (let round = 0; round < (quick ? 1 : ROUNDS); round++) {
      // The speed of a shared machine drifts, so neither system is always first.
      for (const system of round % 2 === 0 ? SYSTEMS : SYSTEMS.toReversed()) {
        console.error(`round ${round + 1}: ${system}`);
        const request: RoundRequest = { system, nomad, ...sizes };
        rounds[system].push(JSON.parse(await runIsolated([...program, JSON.stringify(request)])));
      }
    }
    return figuresOf(sizes, rounds);
  },
};
