/**
 * Fills each object through its ordinary admission until every total refuses. Then another process
 * starts it from those rows with its heap capped. Node's pointers are twice as long as workerd's.
 */

import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { TEXT_LOADERS } from "../../../agent/dev/text-loaders.mjs";
import { type Holdings, TOTALS, type TotalName } from "../../../worker/api/totals.ts";
import { assert } from "../../../worker/std/assert.ts";
import { ROOT } from "../../e2e/harness.ts";
import type { Benchmark } from "../figure.ts";
import { fillJobs, fillRuns, fillServices } from "./fill-frameworks.ts";
import { fillMaster } from "./fill-master.ts";

const HEAP_MB = 128;
/** Four principals that take all that they can leave 1.2 %. */
const FULL = 0.95;

interface Subject {
  /** Writes the object's disk to the file. */
  fill(file: string): Promise<Holdings> | Holdings;
  /** The totals that take memory. */
  readonly totals: readonly TotalName[];
}

const subjects: Readonly<Record<string, Subject>> = {
  services: {
    fill: fillServices,
    totals: ["services", "groups", "serviceTasks", "servicePorts", "serviceBytes"],
  },
  jobs: { fill: fillJobs, totals: ["jobRuns", "jobRunBytes"] },
  runs: { fill: fillRuns, totals: ["runs", "runTasks"] },
  master: {
    fill: fillMaster,
    totals: [
      "frameworks",
      "frameworkRoles",
      "frameworkBytes",
      "tasks",
      "taskBytes",
      "reservationBytes",
    ],
  },
};

export const limitHeaps: readonly Benchmark[] = Object.entries(subjects).map(([name, subject]) => ({
  name: `limits/${name}`,
  async measure() {
    const folder = mkdtempSync(join(tmpdir(), "rimrock-limits-"));
    try {
      const [disk, script] = [join(folder, "disk"), join(folder, "start.mjs")];
      const holdings = await subject.fill(disk);
      const facts = Object.fromEntries(subject.totals.map((it) => [it, holdings.tally(it).sum]));
      for (const total of subject.totals)
        assert(
          holdings.tally(total).sum >= FULL * TOTALS[total].total,
          `${total} is full: ${JSON.stringify(facts)}`,
        );
      const entryPoints = [join(ROOT, "test/bench/limits/start.ts")];
      await build({
        entryPoints,
        outfile: script,
        bundle: true,
        loader: TEXT_LOADERS,
        platform: "node",
        format: "esm",
      });
      // The process dies if the cap is not enough, also for a moment.
      const args = [
        `--max-old-space-size=${HEAP_MB}`,
        "--max-semi-space-size=1",
        script,
        name,
        disk,
      ];
      const heapMb = Number(execFileSync(process.execPath, args, { encoding: "utf8" }));
      const figure = {
        name: `heap of the object of ${name} after a start at its totals, capped at ${HEAP_MB} MB`,
        unit: "MB",
        budget: { atMost: HEAP_MB },
      } as const;
      return [{ figure, samples: [heapMb], facts }];
    } finally {
      rmSync(folder, { recursive: true });
    }
  },
}));
