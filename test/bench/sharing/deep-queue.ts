/** What a submission and a task's end cost behind a long queue, against a short one. */
import { type Benchmark, median } from "../figure.ts";
import { VirtualCluster } from "./virtual.ts";

const DEPTHS = [100, 2_000];
const ROUNDS = 7;
const STEPS = 30;

async function queueOf(depth: number) {
  const site = await VirtualCluster.start(8, 4);
  let number = 0;
  const submit = () => {
    const size = { cpus: 1 + (++number % 2), timeLimitSeconds: 86_400 + (number % 97) * 60 };
    return site.submit({ command: "./work", user: `user${number % 5}`, ...size });
  };
  while (number < depth + site.started.length) await submit();
  await site.cluster.advance(60_000);
  const end = () => site.started.find(({ task }) => task.isLive).task.end("TASK_FINISHED");
  const cpuMsOf = async (act: () => unknown): Promise<number> => {
    const before = process.cpuUsage();
    for (let step = 0; step < STEPS; step++) {
      await act();
      await site.cluster.advance(2_000);
    }
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1_000 / STEPS;
  };
  return async () => ({ "a submission": await cpuMsOf(submit), "an end": await cpuMsOf(end) });
}

export const deepQueue: Benchmark = {
  name: "sharing/depth",
  async measure() {
    const [short, long] = [await queueOf(DEPTHS[0]), await queueOf(DEPTHS[1])];
    const rounds = [];
    for (let round = 0; round < ROUNDS; round++) rounds.push([await short(), await long()]);
    return Object.keys(rounds[0][0]).map((what) => ({
      figure: {
        name: `CPU time of ${what} with ${DEPTHS[1]} waiting runs, against ${DEPTHS[0]}`,
        unit: "times",
        budget: { atMost: 1.5 },
      },
      samples: rounds.map(([few, many]) => many[what] / few[what]),
      facts: { ms: median(rounds.map(([, many]) => many[what])) },
    }));
  },
};
