/** How fast the contract suite's framework runs tasks in TypeScript and in Python, 100 ms away. */
import assert from "node:assert/strict";
import { type DistantCluster, startDistantCluster } from "../compat/contract/distant-cluster.ts";
import { PROGRAMS } from "../compat/contract/programs.ts";
import { endEverything, succeed, textOf, until } from "../e2e/harness.ts";
import type { Benchmark } from "./figure.ts";

const TASKS = 500;
const TASKS_AT_ONCE = 100;
const ROUNDS = 3;

export const clients: Benchmark = {
  name: "clients",
  async measure() {
    try {
      const site = await startDistantCluster(TASKS_AT_ONCE);
      const commands = { TypeScript: await PROGRAMS.TypeScript(), Python: await PROGRAMS.Python() };
      // The cluster's first tasks are slower than later ones.
      await rateOf(site, commands.TypeScript);
      const rates = { TypeScript: [] as number[], Python: [] as number[] };
      const order: (keyof typeof rates)[] = ["TypeScript", "Python"];
      for (let round = 0; round < ROUNDS; round++, order.reverse())
        for (const language of order) rates[language].push(await rateOf(site, commands[language]));
      return [
        ...Object.entries(rates).map(([language, samples]) => ({
          figure: { name: `launches from ${language}, 100 ms away`, unit: "tasks/s" as const },
          samples,
        })),
        {
          figure: { name: "Python ÷ TypeScript", unit: "times", budget: { atLeast: 0.5 } },
          samples: rates.Python.map((rate, round) => rate / rates.TypeScript[round]),
        },
      ];
    } finally {
      await endEverything();
    }
  },
};

/** From the first launch to the last TASK_FINISHED, which leaves out the runtime's start. */
async function rateOf({ launch, proxy }: DistantCluster, command: string[]): Promise<number> {
  proxy.requests.length = 0;
  const framework = launch(command, TASKS);
  const timeOf = async (isTrue: () => boolean): Promise<number> => {
    const unless = (): boolean => framework.child.exitCode !== null;
    await until(isTrue, { what: () => textOf(framework), withinMs: 300_000, unless });
    return performance.now();
  };
  const startMs = await timeOf(() => proxy.requests.flat().some(({ type }) => type === "ACCEPT"));
  const endMs = await timeOf(() => framework.out.length >= TASKS);
  await succeed(framework);
  assert.deepEqual(framework.ran(), [...Array(TASKS).keys()]);
  return (TASKS / (endMs - startMs)) * 1_000;
}
