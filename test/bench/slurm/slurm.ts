/** `npm run bench -- slurm`: the same scripts through Rimrock's commands and through Slurm. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  endEverything,
  newFolder,
  startCluster,
  startProcess,
  succeed,
  until,
} from "../../e2e/harness.ts";
import {
  joinSlurmNodes,
  NODE,
  play,
  sessionsOf,
  type Variables,
} from "../../e2e/slurm/sessions.ts";
import { type Benchmark, type Measured, median } from "../figure.ts";
import { startSlurm, TUNED } from "./real-slurm.ts";

const ROUNDS = 3;

async function startRimrock(nodes: number): Promise<Variables> {
  return await joinSlurmNodes((await startCluster({ agents: 0 })).url, nodes);
}

export const slurm: Benchmark = {
  name: "slurm",
  onlyByName: true,
  async measure({ quick }): Promise<readonly Measured[]> {
    const sessions = sessionsOf("shared");
    const peer = await startSlurm(2, { settings: [TUNED] });
    let same = 0;
    for (const session of sessions) {
      const output = await play(session, peer);
      if (output === session.output) same++;
      else console.error(`Slurm differs in "${session.title}":\n${output}`);
    }
    await endEverything();

    const tasks = quick ? 16 : 500;
    const times = { Rimrock: [] as number[], "tuned Slurm": [] as number[] };
    for (let round = 0; round < (quick ? 1 : ROUNDS); round++) {
      times.Rimrock.push(await timeArray(await startRimrock(1), tasks));
      times["tuned Slurm"].push(await timeArray(await startSlurm(1, { settings: [TUNED] }), tasks));
    }
    const untuned = [await timeArray(await startSlurm(1), tasks)];
    const ratio = median(times["tuned Slurm"]) / median(times.Rimrock);
    return [
      {
        figure: {
          name: `of ${sessions.length} sessions, the same on Slurm`,
          unit: "%",
          budget: { atLeast: 100 },
        },
        samples: [(100 * same) / sessions.length],
      },
      ...Object.entries({ ...times, "default Slurm": untuned }).map(
        ([system, samples]): Measured => {
          return {
            figure: { name: `${tasks} tasks on ${NODE.cpus} slots, ${system}`, unit: "ms" },
            samples,
          };
        },
      ),
      {
        figure: { name: "tuned Slurm ÷ Rimrock", unit: "times", budget: { atLeast: 3 } },
        samples: [ratio],
      },
    ];
  },
};

/** From sbatch until every task has written its output. Stops the cluster. */
async function timeArray(env: Variables, tasks: number): Promise<number> {
  const cwd = newFolder();
  const script = `#!/bin/sh\n#SBATCH --array=1-${tasks} --mem=100M -o %a.out\necho $SLURM_ARRAY_TASK_ID\n`;
  writeFileSync(join(cwd, "job.sh"), script);
  const names = Array.from({ length: tasks }, (_, at) => `${at + 1}`);
  const startMs = performance.now();
  // Slurm's --wait polls at growing intervals, which would count against it.
  await succeed(startProcess("sh", ["-c", "sbatch job.sh"], { cwd, env }));
  const isDone = (): boolean =>
    readdirSync(cwd).length > tasks &&
    names.every((name) => readFileSync(join(cwd, `${name}.out`), "utf8") === `${name}\n`);
  await until(isDone, { what: () => "the array has run", withinMs: 600_000 });
  const ms = performance.now() - startMs;
  await endEverything();
  return ms;
}
