/**
 * Three teams fill the cluster with gangs, large runs and arrays. `batch` is preemptible: it
 * borrows the guarantee of `prod`, and has a lower priority than `lab`. The master's and the
 * frameworks' invariants are checked after every step. This file checks these from outside:
 *
 * 1. The processes on an agent never have more CPUs than the agent.
 * 2. Every run ends, so nothing deadlocks or starves.
 * 3. Only tasks of `batch` are preempted, and a run finishes only after all its instances have.
 * 4. A gang's members are launched in one step, and never beside an earlier attempt's member on an
 *    agent that has always been reachable.
 */
import { checkInvariants } from "../../../worker/frameworks/runs/core/invariants.ts";
import type { RunsKinds } from "../../../worker/frameworks/runs/core/kinds.ts";
import type { ListedRun, RunPage } from "../../../worker/protocol/runs.ts";
import type { ShortRun } from "../../../worker/protocol/short-form.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { Violation } from "../world.ts";
import { AGENT_CPUS, FEWEST_AGENTS } from "./fleet.ts";
import { type Behaviour, commandOf, type Process } from "./process.ts";
import type { Stage, Step, Workload } from "./workload.ts";

const NOTICE_SECONDS = 2;

interface Asked {
  readonly definition: ShortRun & { readonly instances: number };
  id?: string | undefined;
}

export class SharingWorkload implements Workload<RunsKinds> {
  readonly checkState = checkInvariants;
  readonly #stage: Stage;
  /** By name, which is also the request's key. */
  readonly #asked = new Map<string, Asked>();
  readonly #processes = new Map<string, Process[]>();
  /** Of each task id, the step that launched it. */
  readonly #attempts = new Map<string, object>();
  readonly #everUnreachable = new Set<string>();
  #isSetUp = false;

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  async act(): Promise<void> {
    const { world, client } = this.#stage;
    if (!this.#isSetUp) await this.#setUp();
    if (world.dice("sharing").below(world.options.busyMs / 14_000) > 0) return;
    const name = `run${this.#asked.size}`;
    const asked: Asked = { definition: this.#invent(name) };
    this.#asked.set(name, asked);
    asked.id = (await client.post<ListedRun>("/runs", { key: name }, asked.definition))?.id;
    const victim = world.pick("sharing", [...this.#asked.values()]);
    if (victim.id && world.dice("sharing").below(8) === 0)
      await client.post(`/runs/${victim.id}/kill`);
  }

  /** Repeated until the master has answered. */
  async #setUp(): Promise<void> {
    const { master } = this.#stage.plane.cluster;
    const guarantees = { cpus: { value: AGENT_CPUS } };
    const quota_configs = [{ role: "prod", guarantees, rimrock_lend: true }];
    const roles = [{ role: "batch", notice_seconds: NOTICE_SECONDS }];
    const priorities = [{ role: "lab", priority: 1 }];
    const results = await Promise.allSettled([
      master.apply(
        {},
        {
          type: "OPERATOR_CALL",
          call: { type: "UPDATE_QUOTA", update_quota: { force: true, quota_configs } },
        },
      ),
      master.apply(
        {},
        { type: "OWN_CALL", call: { type: "SET_PREEMPTIBLE", set_preemptible: { roles } } },
      ),
      master.apply(
        {},
        { type: "OWN_CALL", call: { type: "SET_PRIORITIES", set_priorities: { priorities } } },
      ),
    ]);
    this.#isSetUp = results.every(
      (each) =>
        each.status === "fulfilled" &&
        each.value.type === "REPLIED" &&
        each.value.reply.type !== "REFUSED",
    );
  }

  stepped({ input, effects }: Step<RunsKinds>): void {
    for (const event of input.type === "EVENTS" ? input.events : [])
      if (event.type === "UPDATE") this.#heard(event.status);
    const launched = effects.flatMap((effect) =>
      (effect.type === "CALL" ? (effect.call.accept?.operations ?? []) : []).flatMap(
        ({ launch }) => launch?.task_infos ?? [],
      ),
    );
    const attempt = {};
    const counts = new Map<string, number>();
    for (const { task_id, command } of launched) {
      const { name }: Behaviour = JSON.parse(command?.value ?? "");
      counts.set(name, (counts.get(name) ?? 0) + 1);
      this.#attempts.set(task_id.value, attempt);
    }
    for (const [name, count] of counts) {
      const { gang, instances } = this.#definition(name);
      if (gang && count !== instances)
        throw new Violation(`${count} of the ${instances} members of ${name} are launched`);
    }
  }

  #heard({ task_id, agent_id, state, rimrock_preempted_by: claim }: mesos.TaskStatus): void {
    const isLost = /^TASK_(UNREACHABLE|UNKNOWN|GONE_BY_OPERATOR)$/.test(state);
    if (isLost) this.#everUnreachable.add(agent_id?.value ?? "");
    const { role } = this.#definition(task_id.value.replace(/-.*/, ""));
    if (claim !== undefined && role !== "batch")
      throw new Violation(`${task_id.value} of the role ${role} is preempted by ${claim}`);
  }

  started(process: Process): void {
    const { name } = process.behaviour;
    const earlier = this.#processes.get(name) ?? [];
    this.#processes.set(name, [...earlier, process]);
    const neighbors = this.#stage.fleet.processes().filter(({ agent }) => agent === process.agent);
    const cpus = [process, ...neighbors.filter((each) => this.#isKnown(each))].reduce(
      (sum, each) => sum + (this.#definition(each.behaviour.name).cpus ?? 0),
      0,
    );
    if (cpus > AGENT_CPUS) throw new Violation(`${process.agent.name} runs ${cpus} cpus`);
    if (!this.#definition(name).gang || !this.#isKnown(process)) return;
    const attempt = this.#attempts.get(process.taskId);
    const other = earlier.find(
      (each) =>
        each.state !== "ENDED" &&
        this.#isKnown(each) &&
        this.#attempts.get(each.taskId) !== attempt,
    );
    if (other) throw new Violation(`${process.taskId} starts while ${other.taskId} runs`);
  }

  /** The control plane cannot know what an unreachable agent runs. */
  #isKnown({ task }: Process): boolean {
    return !this.#everUnreachable.has(task.agent_id.value);
  }

  async unsettled(): Promise<string | undefined> {
    const page = await this.#stage.client.get<RunPage>("/runs", { limit: 1_000 });
    if (page === undefined) return "the runs cannot be listed";
    for (const [name, { id, definition }] of this.#asked) {
      const run = page.runs.find((each) => each.name === name);
      if (id !== undefined && run === undefined) throw new Violation(`${name} is forgotten`);
      if (run !== undefined && run.ended === undefined) return `${name} is ${run.state}`;
      const finished = (this.#processes.get(name) ?? []).filter(({ exitCode }) => exitCode === 0);
      const numbers = new Set(finished.map((each) => each.variable("RIMROCK_RUN_INSTANCE")));
      if (run?.state === "FINISHED" && numbers.size !== definition.instances)
        throw new Violation(`${name} is FINISHED after ${numbers.size} of its instances`);
    }
    return undefined;
  }

  /** Runs end by themselves. */
  async clear(): Promise<void> {}

  #definition(name: string): Asked["definition"] {
    const asked = this.#asked.get(name);
    if (asked === undefined) throw new Violation(`nobody has asked for ${name}`);
    return asked.definition;
  }

  #invent(name: string): Asked["definition"] {
    const pick = <T>(...choices: T[]): T => this.#stage.world.pick("sharing", choices);
    const role = pick("batch", "batch", "lab", "prod");
    const size = pick<Partial<ShortRun> & { instances: number }>(
      { cpus: pick(8, AGENT_CPUS), instances: FEWEST_AGENTS - 1, gang: { perAgent: 1 } },
      { cpus: 4, instances: 4, gang: {} },
      { cpus: AGENT_CPUS, instances: 1 },
      { cpus: pick(2, 4), instances: pick(3, 10), parallel: pick(undefined, 4) },
    );
    const runMs = pick(3_000, 12_000, 25_000);
    const behaviour = { of: "runs", name, runMs, code: pick(0, 0, 0, 7), termMs: pick(100, 9_000) };
    return {
      ...size,
      name,
      role,
      command: commandOf(behaviour),
      priority: pick(0, 0, 5),
      retries: pick(0, 1),
      timeLimitSeconds: pick(undefined, runMs / 1_000 + 5),
      placement: pick("spread", "pack"),
    };
  }
}
