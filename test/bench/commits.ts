/** Sequential commits from a request to a built-in framework until the agent has the launch. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { TEXT_LOADERS } from "../../agent/dev/text-loaders.mjs";
import { ROOT } from "../e2e/harness.ts";
import { commitChain, LAUNCHINGS, type ownSources } from "../frameworks/support/commit-chain.ts";
import type { Benchmark, Measured } from "./figure.ts";

export const commits: Benchmark = {
  name: "commits",
  comparable: true,
  async measure({ root = ROOT }) {
    const sources = await sourcesAt(root);
    const measured: Measured[] = [];
    for (const [name, launching] of Object.entries(LAUNCHINGS)) {
      const chain = await commitChain(launching, sources);
      measured.push({
        figure: {
          name: `${name} → the launch reaches the agent, sequential commits`,
          unit: "commits",
          budget: launching.builtIn === "runs" ? { atMost: 3 } : undefined,
        },
        samples: [chain.commits],
        facts: { alarms_set: chain.alarmsSet },
      });
    }
    return measured;
  },
};

async function sourcesAt(root: string): Promise<typeof ownSources> {
  const folder = mkdtempSync(join(tmpdir(), "rimrock-commits-"));
  const outfile = join(folder, "sources.mjs");
  const contents = `
    export { startCluster } from "./test/frameworks/support/cluster.ts";
    export { faultyStore } from "./test/control-plane/checked-store.ts";`;
  try {
    const stdin = { contents, resolveDir: root };
    await build({
      stdin,
      outfile,
      bundle: true,
      loader: TEXT_LOADERS,
      platform: "node",
      format: "esm",
    });
    return await import(pathToFileURL(outfile).href);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
