/** One real agent with cgroups behind a real control plane: bursts, and a stream of tasks. */

import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  readProcess,
  TICKS_PER_SECOND,
} from "../../../agent/containerizer/supervisor/process-table.ts";
import { readIfReadable } from "../../../agent/system/files.ts";
import { newFolder, ROOT, startProcess } from "../../e2e/harness.ts";
import { requirement } from "../../support/require.ts";
import { BenchFramework } from "../bench-framework.ts";
import type { Benchmark, Figure, Measured } from "../figure.ts";
import { withScaleCluster } from "./cluster.ts";

export const BURST = 20;
const WARM_UP_ROUNDS = 4;
const ROUNDS = 5;
const PAUSE_MS = 1_500;
const STREAM = 100;

const toRunning = (when: string): Figure => ({
  name: `${BURST} tasks in cgroups on one agent → all RUNNING, ${when}`,
  unit: "ms",
  mesos: "800",
});
const rate: Figure = {
  name: `tasks in cgroups on one agent, launch to end, ${STREAM} at once`,
  unit: "tasks/s",
  mesos: "21",
};
const inBatches: Figure = {
  name: `tasks in cgroups on one agent, launch to end, in batches of ${BURST}`,
  unit: "tasks/s",
  budget: undefined,
};
const ofBareNode: Figure = {
  name: "the same, relative to a Node program that only spawns the command",
  unit: "%",
  budget: undefined,
};
const started: Figure = {
  name: "processes and threads that the machine starts for such a task",
  unit: "processes",
  budget: { atMost: 9 },
};
const cost: Figure = {
  name: "CPU of such a task, the agent and all its processes",
  unit: "ms",
};

export const burst: Benchmark = {
  name: "scale/burst",
  comparable: true,
  async measure({ root }) {
    const need = requirement("cgroups");
    if (need.missing) {
      process.stderr.write(`${need.title("scale/burst")}\n`);
      return [];
    }
    return await withScaleCluster(root, async ({ url }) => {
      const agent = startProcess(process.execPath, [
        join(root ?? ROOT, "agent/bin/rimrock-agent.mjs"),
        ...["--master", url, "--work-dir", newFolder(), "--containerizer", "cgroups"],
        ...["--resources", "cpus:1000;mem:1000000"],
      ]);
      const framework = new BenchFramework(url);
      const measured = await measureOn(framework, agent.pid);
      await framework.end();
      return measured;
    });
  },
};

async function measureOn(framework: BenchFramework, pid: number): Promise<Measured[]> {
  let number = 0;
  const rounds = async (count: number, size: number, pauseMs = 0) => {
    const results = [];
    for (let round = 0; round < count; round++) {
      await sleep(pauseMs);
      const ids = Array.from({ length: size }, () => `task-${number++}`);
      const [startCpuMs, startMs] = [treeCpuMs(pid), performance.now()];
      const forks = forkCount();
      const allMs = async (state: "TASK_RUNNING" | "TASK_FINISHED") =>
        Math.max(...(await Promise.all(ids.map((id) => framework.reached(id, state))))) - startMs;
      await framework.launchOnAll(ids.map((id) => ({ id, command: "true" })));
      results.push({
        runningMs: await allMs("TASK_RUNNING"),
        perSecond: (1_000 * size) / (await allMs("TASK_FINISHED")),
        processes: (forkCount() - forks) / size,
        cpuMs: (treeCpuMs(pid) - startCpuMs) / size,
      });
    }
    return results;
  };
  await rounds(WARM_UP_ROUNDS, BURST);
  const streams = await rounds(3, STREAM);
  // The agent makes extra spare supervisors only in pauses.
  const busy = await rounds(ROUNDS, BURST);
  const rested = await rounds(ROUNDS, BURST, PAUSE_MS);
  const bare = bareRate();
  return [
    { figure: inBatches, samples: busy.map((each) => each.perSecond) },
    {
      figure: ofBareNode,
      samples: busy.map((each) => (100 * each.perSecond) / bare),
      facts: { bare },
    },
    { figure: started, samples: busy.map((each) => each.processes) },
    { figure: toRunning("without a pause"), samples: busy.map((each) => each.runningMs) },
    {
      figure: toRunning("1.5 s after the last burst"),
      samples: rested.map((each) => each.runningMs),
    },
    { figure: rate, samples: streams.map((each) => each.perSecond) },
    { figure: cost, samples: streams.map((each) => each.cpuMs) },
  ];
}

function forkCount(): number {
  return Number(/^processes (\d+)/m.exec(readIfReadable("/proc/stat") ?? "")?.[1]);
}

/** Commands a second, in the same batches. */
function bareRate(): number {
  const program = `import { spawn } from "node:child_process";
    const run = () => new Promise((done) => spawn("/bin/sh", ["-c", "true"], { stdio: "ignore" }).on("exit", done));
    const startMs = performance.now();
    for (let n = 0; n < 10; n++) await Promise.all(Array.from({ length: ${BURST} }, run));
    process.stdout.write(String(${10_000 * BURST} / (performance.now() - startMs)));`;
  return Number(execFileSync(process.execPath, ["--input-type=module", "-e", program]));
}

/** Of a process and all its descendants, those that have ended included. */
export function treeCpuMs(pid: number): number {
  const { userTicks = 0, systemTicks = 0 } = readProcess(pid) ?? {};
  const ownMs = (1_000 * (userTicks + systemTicks)) / TICKS_PER_SECOND;
  return childrenOf(pid).reduce((sum, child) => sum + treeCpuMs(child), ownMs);
}

export function childrenOf(pid: number): readonly number[] {
  return readIfReadable(`/proc/${pid}/task/${pid}/children`)?.match(/\d+/g)?.map(Number) ?? [];
}
