/** `rimrock demo sharing`: batch work, a gang, a service and a framework share a cluster. */

import type { Operator } from "../../../../worker/sdk/operator.ts";
import type { Scheduler } from "../../../../worker/sdk/scheduler/scheduler.ts";
import { defineCommand, fail } from "../../toolkit/command.ts";
import { counted, printJson } from "../../toolkit/terminal/print.ts";
import { fillOffers } from "./plain-framework.ts";
import type { Sample } from "./share-chart.ts";
import type { SharingView } from "./sharing-view.ts";
import { CPUS, onStage, rejectClusterFlags, SIZE, type Stage, Timeline } from "./story.ts";

const HALF = CPUS / 2;
const ROLES = [
  { name: "batch", symbol: "░", colour: "cyan" },
  { name: "science", symbol: "█", colour: "yellow" },
  { name: "web", symbol: "#", colour: "green" },
  { name: "ml", symbol: "▒", colour: "red" },
] as const;
const BATCH_TASKS = 500;
const ML_WEIGHT = 2;
const NOTICE_SECONDS = 2;

export const demoSharing = defineCommand({
  name: "demo sharing",
  summary: "Show how batch work, a gang, a service and a framework share a temporary cluster",
  description: `Starts a temporary cluster and fills it with batch work. A gang (tasks that must start together)
then gets its turn, and a service preempts batch tasks to get its guaranteed CPUs. Finally, a plain
Mesos framework with weight 2 joins, and gets twice as many CPUs as the batch work. A chart shows
each role's share over time. The demo takes about 45 seconds, and then deletes the cluster.

It changes quotas, so it never uses an existing cluster: it rejects --master, --context and
--cluster, and ignores RIMROCK_MASTER and the current context.`,
  examples: ["rimrock demo sharing", "rimrock demo sharing --json"],
  isLocal: true,
  run: async (_values, context) => {
    rejectClusterFlags(context, "this demo changes quotas");
    return onStage(context, async (stage) => {
      const timeline = new Timeline(stage, ROLES);
      const story = new Story(stage, timeline);
      await story.play(stage.scheduler);
      stage.view.finish(timeline.chart());
      const { steps, preemptedTasks: preempted_tasks } = story;
      const { samples } = timeline;
      return context.json ? printJson(context, { cpus: CPUS, steps, preempted_tasks, samples }) : 0;
    });
  },
});

interface Step {
  readonly name: "batch" | "gang" | "service" | "framework";
  readonly start_seconds: number;
  /** Until the work had all its CPUs. */
  readonly wait_seconds: number;
}

/** The four steps. Each one measures while it waits, and fails if its outcome is not seen. */
class Story {
  readonly steps: Step[] = [];
  preemptedTasks = 0;
  readonly #timeline: Timeline;
  readonly #operator: Operator;
  readonly #view: SharingView;
  readonly #call: { readonly signal: AbortSignal };

  constructor({ operator, view, signal }: Stage, timeline: Timeline) {
    this.#timeline = timeline;
    this.#operator = operator;
    this.#view = view;
    this.#call = { signal };
  }

  async play(scheduler: Scheduler): Promise<void> {
    await this.#prepare();
    const batch = await this.#fillWithBatch();
    await this.#runGang(batch);
    await this.#startService(batch);
    await this.#shareWith(scheduler);
  }

  async #prepare(): Promise<void> {
    const operator = this.#operator;
    const batch = { role: "batch", notice_seconds: NOTICE_SECONDS };
    await operator.allocation.setPreemptible([batch], this.#call);
    const quota = { role: "web", guarantees: { cpus: { value: HALF } }, rimrock_lend: true };
    const update_quota = { quota_configs: [quota] };
    await operator.change({ type: "UPDATE_QUOTA", update_quota }, this.#call);
    this.#view.say(
      `Team web is guaranteed ${HALF} CPUs, and lends them to team batch while idle.\n`,
    );
  }

  /** Returns the run's ID. */
  async #fillWithBatch(): Promise<string> {
    this.#timeline.begin(`Team batch submits ${BATCH_TASKS} tasks of 1 CPU.`);
    // Tasks of different lengths free their CPUs one at a time, which is too little for the gang.
    const command = "sleep $((6 + RIMROCK_RUN_INSTANCE % 7))";
    const run = { name: "batch", role: "batch", cpus: 1, instances: BATCH_TASKS, command };
    const { id } = await this.#operator.runs.create(run, this.#call);
    await this.#timeline.until(
      "batch work did not fill the cluster",
      ({ batch }) => batch === CPUS,
    );
    this.#view.say(
      `   After ${this.#reached("batch")} they fill the cluster, including web's idle CPUs.`,
    );
    await this.#timeline.pause();
    return id;
  }

  async #runGang(batch: string): Promise<void> {
    const { runs } = this.#operator;
    const [instances, cpus] = [SIZE.agents, HALF / SIZE.agents];
    this.#timeline.begin(
      `Team science submits a gang: ${instances} tasks of ${cpus} CPUs that must start together.`,
    );
    const gang = { name: "solver", role: "science", instances, cpus, gang: { perAgent: 1 } };
    const { id } = await runs.create({ ...gang, command: "sleep 5" }, this.#call);
    await this.#timeline.until("the gang did not get its turn", ({ science }) => science === HALF);
    const waited = this.#reached("gang");
    if ((await this.#preempted(batch)) > 0)
      fail("the gang preempted batch tasks instead of waiting");
    this.#view.say(
      `   Freed CPUs are held for it (the gap in the chart). It starts after ${waited}.`,
    );
    await this.#timeline.until("the gang did not finish", async () => {
      const { state, ended, message = "" } = await runs.get(id, this.#call);
      if (ended !== undefined && state !== "FINISHED") fail(`the gang is ${state}: ${message}`);
      return state === "FINISHED";
    });
    await this.#timeline.until(
      "batch work did not refill the cluster",
      ({ batch }) => batch === CPUS,
    );
    await this.#timeline.pause();
  }

  async #startService(batch: string): Promise<void> {
    const { services } = this.#operator;
    this.#timeline.begin(`Team web deploys a service that needs its ${HALF} guaranteed CPUs.`);
    const service = { id: "/shop", role: "web", instances: HALF, cpus: 1, command: "sleep 3600" };
    await services.deploy(service, this.#call);
    await this.#timeline.until("the service did not get its guarantee", async ({ web }) => {
      const { instances } = await services.get(service.id, this.#call);
      return web === HALF && instances.every(({ state }) => state === "running");
    });
    const waited = this.#reached("service");
    this.preemptedTasks = await this.#preempted(batch);
    if (this.preemptedTasks === 0) fail("the service started without preempting a batch task");
    const tasks = counted(this.preemptedTasks, "batch task");
    this.#view.say(`   It runs after ${waited}, with ${tasks} preempted and queued again.`);
    await this.#timeline.pause();
  }

  async #shareWith(scheduler: Scheduler): Promise<void> {
    const update_weights = { weight_infos: [{ role: "ml", weight: ML_WEIGHT }] };
    await this.#operator.change({ type: "UPDATE_WEIGHTS", update_weights }, this.#call);
    this.#timeline.begin(
      `Team ml has weight ${ML_WEIGHT}, and starts a plain Mesos framework (offers only).`,
    );
    const batchCpus = HALF / (ML_WEIGHT + 1);
    const mlCpus = HALF - batchCpus;
    const watch = async (): Promise<void> => {
      const isFair = ({ ml, batch }: Sample["cpus"]) => ml === mlCpus && batch === batchCpus;
      await this.#timeline.until(`ml and batch did not reach shares of ${ML_WEIGHT} to 1`, isFair);
      this.#view.say(
        `   After ${this.#reached("framework")} ml has ${mlCpus} CPUs and batch has ${batchCpus}: shares of ${ML_WEIGHT} to 1.`,
      );
      await this.#timeline.pause();
    };
    const done = new AbortController();
    const running = fillOffers(scheduler, (task) => `sleep ${6 + (task % 7)}`, done.signal);
    // The framework ends early only with an error, which is then the demo's.
    await Promise.race([watch(), running]).finally(() => done.abort());
  }

  async #preempted(run: string): Promise<number> {
    const { instances } = await this.#operator.runs.instances(run, this.#call);
    const tasks = instances.flatMap(({ tasks, earlierTasks }) => [...tasks, ...earlierTasks]);
    return tasks.filter(({ reason }) => reason === "PREEMPTED").length;
  }

  /** Records that the current step's work has started, and returns how long it waited. */
  #reached(name: Step["name"]): string {
    const { startSeconds, waitSeconds } = this.#timeline.step();
    this.steps.push({ name, start_seconds: startSeconds, wait_seconds: waitSeconds });
    return `${waitSeconds} s`;
  }
}
