/** `rimrock demo sharing`: batch work, a gang, a service and a framework share a cluster. */

import { setTimeout as sleep } from "node:timers/promises";
import { Operator } from "../../../../worker/sdk/operator.ts";
import { Scheduler } from "../../../../worker/sdk/scheduler/scheduler.ts";
import { type CommandContext, defineCommand, fail, failUsage } from "../../toolkit/command.ts";
import { EXIT_INTERRUPTED } from "../../toolkit/exit-code.ts";
import { counted, printJson } from "../../toolkit/terminal/print.ts";
import { activeAgents, waitForAgents } from "../start/start.ts";
import { fillOffers } from "./plain-framework.ts";
import type { Sample, ShareChart } from "./share-chart.ts";
import { SharingView } from "./sharing-view.ts";
import { withTemporaryCluster } from "./temporary-cluster.ts";

/** The tasks only sleep, so the agents may offer more CPUs than the machine has. */
const SIZE = { agents: 2, cpus: 6, mem: 1_024 };
const CPUS = SIZE.agents * SIZE.cpus;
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
const SAMPLE_MS = 250;
/** Lets the chart show each state before the next step. */
const PAUSE_SECONDS = 3;
/** No wait takes more than about 15 s, so after this long the demo is stuck. */
const WAIT_LIMIT_SECONDS = 45;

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
    rejectClusterFlags(context);
    const abort = new AbortController();
    const offInterrupt = context.onInterrupt(() => abort.abort());
    context.onReaderGone(() => abort.abort());
    const view = new SharingView(context);
    view.say(`Starting a temporary cluster: ${SIZE.agents} agents with ${SIZE.cpus} CPUs each.`);
    try {
      return await withTemporaryCluster(SIZE, async (master) => {
        const connection = { master, transport: context.openTransport(undefined) };
        const story = new Story(new Operator(connection), view, abort.signal);
        const framework = { user: "", name: "trainer", role: "ml" };
        await story.play(new Scheduler({ ...connection, framework }));
        const { steps, samples, preemptedTasks: preempted_tasks } = story;
        view.finish(story.chart());
        return context.json
          ? printJson(context, { cpus: CPUS, steps, preempted_tasks, samples })
          : 0;
      });
    } catch (error) {
      // Ignore errors of calls that were in flight when the user interrupted.
      if (abort.signal.aborted) return EXIT_INTERRUPTED;
      throw error;
    } finally {
      offInterrupt();
    }
  },
});

function rejectClusterFlags({ master, globals }: CommandContext): void {
  const given = {
    master: master.source === "flag",
    context: globals.context !== undefined,
    cluster: globals.cluster !== undefined,
  };
  const [flag] = Object.entries(given).find(([, isGiven]) => isGiven) ?? [];
  if (flag !== undefined)
    failUsage(`this demo changes quotas, so it runs only on its own cluster: remove --${flag}`);
}

interface Step {
  readonly name: "batch" | "gang" | "service" | "framework";
  readonly start_seconds: number;
  /** Until the work had all its CPUs. */
  readonly wait_seconds: number;
}

/** The four steps. Each one measures while it waits, and fails if its outcome is not seen. */
class Story {
  readonly samples: Sample[] = [];
  readonly steps: Step[] = [];
  preemptedTasks = 0;
  readonly #stepStarts: number[] = [];
  readonly #operator: Operator;
  readonly #view: SharingView;
  readonly #call: { readonly signal: AbortSignal };
  #startMs = 0;

  constructor(operator: Operator, view: SharingView, signal: AbortSignal) {
    this.#operator = operator;
    this.#view = view;
    this.#call = { signal };
  }

  chart(): ShareChart {
    return { totalCpus: CPUS, roles: ROLES, samples: this.samples, stepStarts: this.#stepStarts };
  }

  async play(scheduler: Scheduler): Promise<void> {
    await this.#prepare();
    this.#startMs = performance.now();
    const batch = await this.#fillWithBatch();
    await this.#runGang(batch);
    await this.#startService(batch);
    await this.#shareWith(scheduler);
  }

  async #prepare(): Promise<void> {
    const operator = this.#operator;
    const { length } = await waitForAgents(SIZE.agents, () =>
      activeAgents(operator, this.#call.signal),
    );
    if (length < SIZE.agents) fail(`only ${length} of ${SIZE.agents} agents joined the cluster`);
    const batch = { role: "batch", notice_seconds: NOTICE_SECONDS };
    await operator.allocation.setPreemptible([batch], this.#call);
    const quota = { role: "web", guarantees: { cpus: { value: HALF } }, rimrock_lend: true };
    const update_quota = { quota_configs: [quota] };
    await operator.change({ type: "UPDATE_QUOTA", update_quota }, this.#call);
    this.#view.say(
      `Role web is guaranteed ${HALF} CPUs, and lends them to role batch while idle.\n`,
    );
  }

  /** Returns the run's ID. */
  async #fillWithBatch(): Promise<string> {
    this.#begin(`Role batch submits ${BATCH_TASKS} tasks of 1 CPU.`);
    // Tasks of different lengths free their CPUs one at a time, which is too little for the gang.
    const command = "sleep $((6 + RIMROCK_RUN_INSTANCE % 7))";
    const run = { name: "batch", role: "batch", cpus: 1, instances: BATCH_TASKS, command };
    const { id } = await this.#operator.runs.create(run, this.#call);
    await this.#until("batch work did not fill the cluster", ({ batch }) => batch === CPUS);
    this.#view.say(
      `   After ${this.#reached("batch")} they fill the cluster, including web's idle CPUs.`,
    );
    await this.#pause();
    return id;
  }

  async #runGang(batch: string): Promise<void> {
    const { runs } = this.#operator;
    const [instances, cpus] = [SIZE.agents, HALF / SIZE.agents];
    this.#begin(
      `Role science submits a gang: ${instances} tasks of ${cpus} CPUs that must start together.`,
    );
    const gang = { name: "solver", role: "science", instances, cpus, gang: { perAgent: 1 } };
    const { id } = await runs.create({ ...gang, command: "sleep 5" }, this.#call);
    await this.#until("the gang did not get its turn", ({ science }) => science === HALF);
    const waited = this.#reached("gang");
    if ((await this.#preempted(batch)) > 0)
      fail("the gang preempted batch tasks instead of waiting");
    this.#view.say(
      `   Freed CPUs are held for it (the gap in the chart). It starts after ${waited}.`,
    );
    await this.#until("the gang did not finish", async () => {
      const { state, ended, message = "" } = await runs.get(id, this.#call);
      if (ended !== undefined && state !== "FINISHED") fail(`the gang is ${state}: ${message}`);
      return state === "FINISHED";
    });
    await this.#until("batch work did not refill the cluster", ({ batch }) => batch === CPUS);
    await this.#pause();
  }

  async #startService(batch: string): Promise<void> {
    const { services } = this.#operator;
    this.#begin(`Role web deploys a service that needs its ${HALF} guaranteed CPUs.`);
    const service = { id: "/shop", role: "web", instances: HALF, cpus: 1, command: "sleep 3600" };
    await services.deploy(service, this.#call);
    await this.#until("the service did not get its guarantee", async ({ web }) => {
      const { instances } = await services.get(service.id, this.#call);
      return web === HALF && instances.every(({ state }) => state === "running");
    });
    const waited = this.#reached("service");
    this.preemptedTasks = await this.#preempted(batch);
    if (this.preemptedTasks === 0) fail("the service started without preempting a batch task");
    const tasks = counted(this.preemptedTasks, "batch task");
    this.#view.say(`   It runs after ${waited}, with ${tasks} preempted and queued again.`);
    await this.#pause();
  }

  async #shareWith(scheduler: Scheduler): Promise<void> {
    const update_weights = { weight_infos: [{ role: "ml", weight: ML_WEIGHT }] };
    await this.#operator.change({ type: "UPDATE_WEIGHTS", update_weights }, this.#call);
    this.#begin(
      `Role ml has weight ${ML_WEIGHT}, and starts a plain Mesos framework (offers only).`,
    );
    const batchCpus = HALF / (ML_WEIGHT + 1);
    const mlCpus = HALF - batchCpus;
    const watch = async (): Promise<void> => {
      const isFair = ({ ml, batch }: Sample["cpus"]) => ml === mlCpus && batch === batchCpus;
      await this.#until(`ml and batch did not reach shares of ${ML_WEIGHT} to 1`, isFair);
      this.#view.say(
        `   After ${this.#reached("framework")} ml has ${mlCpus} CPUs and batch has ${batchCpus}: shares of ${ML_WEIGHT} to 1.`,
      );
      await this.#pause();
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

  #begin(line: string): void {
    this.#view.say(`${this.#stepStarts.push(this.#seconds())}. ${line}`);
  }

  /** Records that the current step's work has started, and returns how long it waited. */
  #reached(name: Step["name"]): string {
    const start_seconds = this.#stepStarts.at(-1) ?? 0;
    const wait_seconds = Number((this.#seconds() - start_seconds).toFixed(1));
    this.steps.push({ name, start_seconds, wait_seconds });
    return `${wait_seconds} s`;
  }

  #pause(): Promise<void> {
    const endSeconds = this.#seconds() + PAUSE_SECONDS;
    return this.#until("the cluster did not respond", () => this.#seconds() >= endSeconds);
  }

  async #until(
    problem: string,
    isDone: (cpus: Sample["cpus"]) => boolean | Promise<boolean>,
  ): Promise<void> {
    const endSeconds = this.#seconds() + WAIT_LIMIT_SECONDS;
    for (;;) {
      const { roles } = await this.#operator.call("GET /roles", this.#call);
      const cpusOf = (role: string): number =>
        roles.find(({ name }) => name === role)?.allocated.cpus ?? 0;
      const cpus = Object.fromEntries(ROLES.map(({ name }) => [name, cpusOf(name)]));
      this.samples.push({ seconds: this.#seconds(), cpus });
      this.#view.update(this.chart());
      if (await isDone(cpus)) return;
      if (this.#seconds() > endSeconds) {
        const used = ROLES.map(({ name }) => `${name} ${cpus[name]}`).join(", ");
        fail(`${problem} within ${WAIT_LIMIT_SECONDS} s; CPUs in use: ${used}`);
      }
      await sleep(SAMPLE_MS, undefined, this.#call);
    }
  }

  #seconds(): number {
    return Math.round(performance.now() - this.#startMs) / 1_000;
  }
}
