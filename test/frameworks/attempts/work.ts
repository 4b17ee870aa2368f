/** Batch work of each kind behind one interface, on the production agent and control plane. */

import { onTestFinished } from "vitest";
import type { LaunchedTask, RanTask, TaskBehavior } from "../../../agent/testing/tasks.ts";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";
import { survey } from "../../../worker/sdk/attention/survey.ts";

/** An array has over 100 instances, so that it is stored as one. */
const SHAPES = {
  run: {},
  array: { instances: 101, parallel: 1 },
  gang: { instances: 2, gang: { perAgent: 1 } },
  job: {},
  "job array": { instances: 2, parallel: 1 },
};
export type Kind = keyof typeof SHAPES;
export const KINDS = Object.keys(SHAPES) as Kind[];
export const AGENTS = ["a", "b", "c"];

export function numberOf({ environment }: LaunchedTask): number {
  return Number(environment.RIMROCK_RUN_INSTANCE ?? 1);
}

export async function startWork(
  kind: Kind,
  fields: object = {},
  behave: (task: LaunchedTask) => TaskBehavior | undefined = () => undefined,
) {
  const agents = Object.fromEntries(
    AGENTS.map((name) => [name, "cpus:2;mem:4096;ports:[31000-31099]"]),
  );
  const cluster = new TestCluster({ agents });
  onTestFinished(() => cluster.close());
  cluster.tasks(behave);
  await cluster.advance("2s");
  const isJob = kind.startsWith("job");
  const definition = { name: "work", role: "batch", command: "work", ...SHAPES[kind], ...fields };
  const input = JSON.stringify(definition);
  await cluster.cli(isJob ? "job create -" : "runs submit -", { input });
  if (isJob) await cluster.cli("job run work");
  await cluster.advance("3s");
  const noun = isJob ? "job" : "runs";
  return {
    cluster,
    noun,
    /** Of the first instance. */
    starts: (): RanTask[] =>
      cluster.ran().filter((it) => it.command === "work" && numberOf(it) === 1),
    show: (): Promise<string> => cluster.cli(`${noun} show work`),
    /** The problems that `rimrock status` and the overview list. */
    async status(): Promise<string> {
      const { records, clock } = cluster.operator;
      const { concerns } = await survey((route, query) => records.read(route, query), clock);
      return concerns.map(({ what, why }) => `${what}: ${why}`).join("\n");
    },
    /** Submits a run named `urgent` that needs every machine. */
    async preempt(): Promise<void> {
      await cluster.cli("role preemptible batch=1s");
      await cluster.cli("role priority urgent=1");
      await cluster.operator.runs.create({
        command: "urgent",
        role: "urgent",
        cpus: 2,
        instances: 3,
        gang: {},
      });
    },
  };
}

export type Work = Awaited<ReturnType<typeof startWork>>;
