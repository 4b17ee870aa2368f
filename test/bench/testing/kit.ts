/** How fast a test on `TestCluster` is beside one on `LocalCluster`, and whether seeds repeat. */

import { join } from "node:path";
import { build, stop } from "esbuild";
import { TEXT_LOADERS } from "../../../agent/dev/text-loaders.mjs";
import { ROOT, rimrock, startProcess, succeed } from "../../e2e/harness.ts";
import { type Benchmark, type Figure, type Measured, median, PLAIN_NODE } from "../figure.ts";
import { type ClusterKind, traceHashes } from "./workloads.ts";

const KINDS = ["TestCluster", "LocalCluster"] as const;
const ROUNDS = 3;
/** Two folders below the root, from where the kit finds the command. */
const PROBE_FOLDER = join(ROOT, "node_modules/.rimrock");

export const testingSpeed: Benchmark = {
  name: "testing/speed",
  async measure() {
    // In a checkout, the first command bundles the sources.
    await succeed(rimrock(["--version"]));
    const probe = await buildProbe();
    const warm: Record<ClusterKind, number[]> = { TestCluster: [], LocalCluster: [] };
    const cold: Record<ClusterKind, number[]> = { TestCluster: [], LocalCluster: [] };
    const imports: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      for (const kind of KINDS) {
        const { importMs, firstMs, laterMs } = await probe(kind);
        imports.push(importMs);
        cold[kind].push(firstMs);
        warm[kind].push(...laterMs);
      }
    }
    const ratio = (times: typeof warm) => [median(times.LocalCluster) / median(times.TestCluster)];
    return [
      ...KINDS.map((kind) => figure(`a one-task test on ${kind}`, "ms", warm[kind])),
      figure("LocalCluster ÷ TestCluster", "times", ratio(warm), { atLeast: 30 }),
      figure("importing rimrock/testing", "ms", imports),
      ...KINDS.map((kind) =>
        figure(`a process's first test on ${kind}, with the import`, "ms", cold[kind]),
      ),
      figure("LocalCluster ÷ TestCluster, first test", "times", ratio(cold)),
    ];
  },
};

export const testingSeeds: Benchmark = {
  name: "testing/seeds",
  async measure() {
    const probe = await buildProbe();
    const first = await traceHashes();
    const facts = {
      seeds: first.length,
      "distinct traces": new Set(first.map(({ hash }) => hash)).size,
      "median lines": median(first.map(({ lines }) => lines)),
    };
    const compared = (where: string, second: typeof first): Measured => {
      const same = first.filter(({ hash }, at) => hash === second[at]?.hash).length;
      const name = `seeds whose traces are identical ${where}`;
      return { ...figure(name, "%", [(100 * same) / first.length], { atLeast: 100 }), facts };
    };
    return [
      compared("in one process", await traceHashes()),
      compared("in two processes", await probe("traces")),
    ];
  },
};

function figure(
  name: string,
  unit: Figure["unit"],
  samples: number[],
  budget?: Figure["budget"],
): Measured {
  return { figure: { name, unit, budget }, samples };
}

/** Returns a function that runs probe.ts in a new process. The kit is bundled. */
async function buildProbe() {
  await build({
    entryPoints: { "testing-probe": join(ROOT, "test/bench/testing/probe.ts") },
    outdir: PROBE_FOLDER,
    outExtension: { ".js": ".mjs" },
    chunkNames: "testing-probe-[hash]",
    bundle: true,
    loader: TEXT_LOADERS,
    splitting: true,
    platform: "node",
    format: "esm",
    target: "node20",
    external: ["esbuild", "yaml"],
  });
  await stop();
  return async (what: ClusterKind | "traces") => {
    const argv = [join(PROBE_FOLDER, "testing-probe.mjs"), what];
    const { out } = await succeed(startProcess(process.execPath, argv, PLAIN_NODE));
    return JSON.parse(out.join(""));
  };
}
