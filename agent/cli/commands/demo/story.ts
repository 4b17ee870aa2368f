/** What the demos of sharing have in common: a temporary cluster, and a chart of its roles. */

import { setTimeout as sleep } from "node:timers/promises";
import { Operator } from "../../../../worker/sdk/operator.ts";
import { Scheduler } from "../../../../worker/sdk/scheduler/scheduler.ts";
import { type CommandContext, fail, failUsage } from "../../toolkit/command.ts";
import { EXIT_INTERRUPTED } from "../../toolkit/exit-code.ts";
import { activeAgents, waitForAgents } from "../start/start.ts";
import type { Sample, ShareChart } from "./share-chart.ts";
import { SharingView } from "./sharing-view.ts";
import { withTemporaryCluster } from "./temporary-cluster.ts";

/** The tasks mostly sleep, so the agents may offer more CPUs than the machine has. */
export const SIZE = { agents: 2, cpus: 6, mem: 1_024 };
export const CPUS = SIZE.agents * SIZE.cpus;
const SAMPLE_MS = 250;
/** Lets the chart show each state before the next step. */
const PAUSE_SECONDS = 3;
/** No wait takes more than about 15 s, so after this long the demo is stuck. */
const WAIT_LIMIT_SECONDS = 45;

export interface Stage {
  readonly url: string;
  readonly operator: Operator;
  /** A framework in the role `ml`, which has not subscribed yet. */
  readonly scheduler: Scheduler;
  readonly view: SharingView;
  /** Aborts at Ctrl-C, or when nobody reads the output. */
  readonly signal: AbortSignal;
}

/** Calls `play` once all agents have joined. Returns its exit code, or that of an interruption. */
export async function onStage(
  context: CommandContext,
  play: (stage: Stage) => Promise<number>,
): Promise<number> {
  const abort = new AbortController();
  const { signal } = abort;
  const offInterrupt = context.onInterrupt(() => abort.abort());
  context.onReaderGone(() => abort.abort());
  const view = new SharingView(context);
  view.say(`Starting a temporary cluster: ${SIZE.agents} agents with ${SIZE.cpus} CPUs each.`);
  try {
    return await withTemporaryCluster(SIZE, async (url) => {
      const connection = { master: url, transport: context.openTransport(undefined) };
      const operator = new Operator(connection);
      const { length } = await waitForAgents(SIZE.agents, () => activeAgents(operator, signal));
      if (length < SIZE.agents) fail(`only ${length} of ${SIZE.agents} agents joined the cluster`);
      const framework = { user: "", name: "trainer", role: "ml" };
      const scheduler = new Scheduler({ ...connection, framework });
      return play({ url, operator, scheduler, view, signal });
    });
  } catch (error) {
    // Ignore errors of calls that were in flight when the user interrupted.
    if (signal.aborted) return EXIT_INTERRUPTED;
    throw error;
  } finally {
    offInterrupt();
  }
}

/** `reason` says why the demo must not use an existing cluster. */
export function rejectClusterFlags({ master, globals }: CommandContext, reason: string): void {
  const given = {
    context: globals.context !== undefined,
    cluster: globals.cluster !== undefined,
    // Last, because the other two flags can also set this source.
    master: master.source === "flag",
  };
  const [flag] = Object.entries(given).find(([, isGiven]) => isGiven) ?? [];
  if (flag !== undefined)
    failUsage(`${reason}, so it runs only on its own cluster: remove --${flag}`);
}

/** Numbers the steps of a demo, and measures and draws each role's CPUs while it waits. */
export class Timeline {
  readonly samples: Sample[] = [];
  readonly #stepStarts: number[] = [];
  readonly #startMs = performance.now();
  readonly #stage: Stage;
  readonly #roles: ShareChart["roles"];

  constructor(stage: Stage, roles: ShareChart["roles"]) {
    this.#stage = stage;
    this.#roles = roles;
  }

  chart(): ShareChart {
    const { samples } = this;
    return { totalCpus: CPUS, roles: this.#roles, samples, stepStarts: this.#stepStarts };
  }

  begin(line: string): void {
    this.#stage.view.say(`${this.#stepStarts.push(this.#seconds())}. ${line}`);
  }

  /** When the current step began, and how long ago that was. */
  step(): { readonly startSeconds: number; readonly waitSeconds: number } {
    const startSeconds = this.#stepStarts.at(-1) ?? 0;
    return { startSeconds, waitSeconds: Number((this.#seconds() - startSeconds).toFixed(1)) };
  }

  pause(): Promise<void> {
    const endSeconds = this.#seconds() + PAUSE_SECONDS;
    return this.until("the cluster did not respond", () => this.#seconds() >= endSeconds);
  }

  /** Fails the command with `problem` if that takes too long. */
  async until(
    problem: string,
    isDone: (cpus: Sample["cpus"]) => boolean | Promise<boolean>,
  ): Promise<void> {
    const { operator, view, signal } = this.#stage;
    const endSeconds = this.#seconds() + WAIT_LIMIT_SECONDS;
    for (;;) {
      const { roles } = await operator.call("GET /roles", { signal });
      const cpusOf = (role: string): number =>
        roles.find(({ name }) => name === role)?.allocated.cpus ?? 0;
      const cpus = Object.fromEntries(this.#roles.map(({ name }) => [name, cpusOf(name)]));
      this.samples.push({ seconds: this.#seconds(), cpus });
      view.update(this.chart());
      if (await isDone(cpus)) return;
      if (this.#seconds() > endSeconds) {
        const used = this.#roles.map(({ name }) => `${name} ${cpus[name]}`).join(", ");
        fail(`${problem} within ${WAIT_LIMIT_SECONDS} s; CPUs in use: ${used}`);
      }
      await sleep(SAMPLE_MS, undefined, { signal });
    }
  }

  #seconds(): number {
    return Math.round(performance.now() - this.#startMs) / 1_000;
  }
}
