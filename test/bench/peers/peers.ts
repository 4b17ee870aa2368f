/** `npm run bench -- peers`: the same work on Rimrock and on Nomad, in alternating rounds. */

import { readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { defined } from "../../../worker/std/assert.ts";
import { endEverything, newFolder, ROOT, startProcess, succeed } from "../../e2e/harness.ts";
import { repository } from "../../e2e/packaging/package-steps.ts";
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
  comparable: true,
  table: tableOf,
  async measure({ quick, root = ROOT }): Promise<readonly Measured[]> {
    requireNamespaces();
    const sizes = quick ? QUICK : FULL;
    const rounds: Record<System, Round[]> = { Rimrock: [], Nomad: [] };
    const program = [process.execPath, join(ROOT, "test/support/run.mjs"), "bench/peers"];
    // An earlier commit is compared only with this one.
    const systems: readonly System[] = root === ROOT ? SYSTEMS : ["Rimrock"];
    try {
      const executables = { Nomad: installNomad(), Rimrock: await installRimrock(root) };
      for (let round = 0; round < (quick ? 1 : ROUNDS); round++) {
        // The speed of a shared machine drifts, so neither system is always first.
        for (const system of round % 2 === 0 ? systems : systems.toReversed()) {
          console.error(`round ${round + 1}: ${system}`);
          const request: RoundRequest = { system, executable: executables[system], ...sizes };
          rounds[system].push(JSON.parse(await runIsolated([...program, JSON.stringify(request)])));
        }
      }
    } finally {
      await endEverything();
    }
    return figuresOf(sizes, rounds).filter(({ samples }) => samples.length > 0);
  },
};

/** Returns the command's path. A checkout's command would also check its sources at each start. */
async function installRimrock(root: string): Promise<string> {
  const [prefix, cwd] = [newFolder(), root === ROOT ? repository() : root];
  // Packing rebuilds dist/, so this checkout is packed from a copy.
  if (root === ROOT) symlinkSync(join(ROOT, "node_modules"), join(cwd, "node_modules"));
  await succeed(startProcess("npm", ["pack", "--pack-destination", prefix], { cwd }));
  const tarball = join(prefix, defined(readdirSync(prefix)[0], "npm has packed it"));
  await succeed(startProcess("npm", ["install", "--global", "--prefix", prefix, tarball]));
  return join(prefix, "bin/rimrock");
}
