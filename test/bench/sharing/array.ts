/**
 * An array of 100,000 on emulated agents. The cluster shares this process, so another process
 * replays the inputs of the runs' object with its heap capped, and measures that object alone.
 */

import { execFileSync } from "node:child_process";
import { closeSync, mkdtempSync, openSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { serialize } from "node:v8";
import { build } from "esbuild";
import { TEXT_LOADERS } from "../../../agent/dev/text-loaders.mjs";
import { runsCore } from "../../../worker/frameworks/runs/core/core.ts";
import { runs } from "../../../worker/frameworks/runs/runs.ts";
import { RUN_INSTANCES_MAX } from "../../../worker/protocol/runs/runs.ts";
import { assert } from "../../../worker/std/assert.ts";
import { ROOT } from "../../e2e/harness.ts";
import { startCluster } from "../../frameworks/support/cluster.ts";
import type { Benchmark, Measured } from "../figure.ts";

const HEAP_MB = 64;
const AGENTS = Array(50).fill({ resources: "cpus:40;mem:65536" });
const TASK_MS = 3_000;
const ARRAY = "an array of 100,000";

export const largeArray: Benchmark = {
  name: "sharing/array",
  async measure(): Promise<readonly Measured[]> {
    const folder = mkdtempSync(join(tmpdir(), "rimrock-array-"));
    try {
      const [inputs, script] = [join(folder, "inputs"), join(folder, "replay.mjs")];
      const starts = await runArray(inputs);
      const entryPoints = [join(ROOT, "test/bench/sharing/array-replay.ts")];
      await build({
        entryPoints,
        outfile: script,
        bundle: true,
        loader: TEXT_LOADERS,
        platform: "node",
        format: "esm",
      });
      // The process dies if the cap is not enough, also for a moment.
      const args = [`--max-old-space-size=${HEAP_MB}`, "--max-semi-space-size=1", script, inputs];
      const { heapMb, ...facts } = JSON.parse(String(execFileSync(process.execPath, args)));
      assert(facts.finished === RUN_INSTANCES_MAX, "the replay finishes the array too");
      return [
        {
          figure: {
            name: `instances of ${ARRAY} that do not start exactly once`,
            unit: "times",
            budget: { atMost: 0 },
          },
          samples: [starts.filter((count) => count !== 1).length],
        },
        {
          figure: {
            name: `largest heap of the object of runs during ${ARRAY}`,
            unit: "MB",
            budget: { atMost: HEAP_MB },
          },
          samples: [heapMb],
          facts,
        },
      ];
    } finally {
      rmSync(folder, { recursive: true });
    }
  },
};

/** Writes each input after its length. Returns how often each parameter has started. */
async function runArray(path: string): Promise<Uint32Array> {
  const file = openSync(path, "w");
  const step: typeof runsCore.step = (state, stamped) => {
    const { nowMs, seed, input } = stamped;
    const bytes = serialize({ nowMs, seed, input });
    writeSync(file, Uint32Array.of(bytes.length));
    writeSync(file, bytes);
    return runsCore.step(state, stamped);
  };
  const builtIns = { runs: { ...runs, core: { ...runsCore, step } } };
  const cluster = await startCluster({ agents: AGENTS, builtIns });
  const starts = new Uint32Array(RUN_INSTANCES_MAX);
  cluster.onLaunch = (task) => {
    const variables = task.info.command?.environment?.variables ?? [];
    const parameter = variables.find(({ name }) => name === "RIMROCK_RUN_PARAMETER")?.value;
    starts[Number(parameter?.split("-")[1])]++;
    task.run();
    cluster.site.clock.after(TASK_MS, () => task.end("TASK_FINISHED"));
  };
  const each = Array.from(starts, (_, at) => `sample-${at}`);
  const created = await cluster.request("POST", "/runs", { command: "./align", cpus: 1, each });
  assert(created.status === 201, created.text);
  for (let run = created.json, turns = 0; run.ended === undefined; turns++) {
    assert(turns < 1_000, `the array ends: ${JSON.stringify(run.counts)}`);
    await cluster.advance(TASK_MS);
    [run] = (await cluster.request("GET", "/runs")).json.runs;
  }
  closeSync(file);
  return starts;
}
