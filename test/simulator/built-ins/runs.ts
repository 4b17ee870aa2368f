/**
 * Users who start detached runs, repeat their requests, and hold, change or kill some. No task of a
 * run starts twice, every run ends once it is released, and it is FINISHED only if all its tasks
 * have run.
 */
import { checkInvariants } from "../../../worker/frameworks/runs/core/invariants.ts";
import type { RunsKinds } from "../../../worker/frameworks/runs/core/kinds.ts";
import type {
  ListedRun,
  RunDefinition,
  RunPage,
  RunUpdate,
} from "../../../worker/protocol/runs/runs.ts";
import { Violation } from "../world.ts";
import { commandOf, type Process } from "./process.ts";
import type { Stage, Workload } from "./workload.ts";

interface Asked {
  readonly definition: RunDefinition;
  readonly tasks: number;
  readonly code: number;
  /** Set once a request was answered. */
  id?: string | undefined;
}

export class RunsWorkload implements Workload<RunsKinds> {
  readonly checkState = checkInvariants;
  readonly #stage: Stage;
  /** By name, which is also the request's key. */
  readonly #asked = new Map<string, Asked>();
  /** As `NAME TASK INSTANCE`. */
  readonly #started = new Set<string>();
  readonly #makesUpdates: boolean;

  constructor(stage: Stage) {
    this.#stage = stage;
    // The seeds in `found-seeds.ts` have other remainders, and so keep the cases that found bugs.
    this.#makesUpdates = [1, 3].includes(stage.world.options.seed % 5);
  }

  async act(): Promise<void> {
    const { world, client } = this.#stage;
    if (world.dice("runs").below(world.options.busyMs / 3_000) > 0) return;
    const name = `run${world.between("runs", 0, this.#asked.size)}`;
    const asked = this.#asked.get(name) ?? this.#invent(name);
    this.#asked.set(name, asked);
    if (
      this.#makesUpdates &&
      asked.id !== undefined &&
      world.pick("updates", [true, false, false])
    ) {
      const startAt = new Date(world.clock.nowMs + 10_000).toISOString();
      const changes = world.pick<RunUpdate>("updates", [
        ...[{ hold: true }, { hold: false }, { startAt }, { startAt: null }, { priority: 5 }],
        ...[{ parallel: 1 }, { parallel: null }, { timeLimitSeconds: 600 }],
      ]);
      await client.post(`/runs/${asked.id}/update`, {}, changes);
      return;
    }
    if (asked.id !== undefined && world.pick("runs", [true, false])) {
      await client.post(`/runs/${asked.id}/kill`);
      return;
    }
    const run = await client.post<ListedRun>("/runs", { key: name }, asked.definition);
    asked.id ??= run?.id;
    if (run && run.id !== asked.id) throw new Violation(`the key ${name} makes a second run`);
  }

  started(process: Process): void {
    const key = `${process.behaviour.name} ${process.variable("RIMROCK_RUN_INSTANCE")}`;
    if (this.#started.has(key)) throw new Violation(`${key} starts again, as ${process.taskId}`);
    this.#started.add(key);
  }

  async unsettled(): Promise<string | undefined> {
    const page = await this.#stage.client.get<RunPage>("/runs", { limit: 100 });
    if (page === undefined) return "the runs cannot be listed";
    for (const [name, { id, tasks, code }] of this.#asked) {
      const run = page.runs.find((each) => each.name === name);
      if (id !== undefined && run === undefined) throw new Violation(`${name} is forgotten`);
      if (run?.hold) await this.#stage.client.post(`/runs/${run.id}/update`, {}, { hold: false });
      if (run !== undefined && run.ended === undefined) return `${name} is ${run.state}`;
      const started = [...this.#started].filter((key) => key.startsWith(`${name} `)).length;
      if (run?.state === "FINISHED" && (started < tasks || code !== 0))
        throw new Violation(`${name} is FINISHED; ${started} of ${tasks} tasks exit with ${code}`);
    }
    return undefined;
  }

  /** Runs end by themselves. */
  async clear(): Promise<void> {}

  #invent(name: string): Asked {
    const pick = <T>(...choices: T[]): T => this.#stage.world.pick("runs", choices);
    const [instances, code, isGroup] = [pick(1, 1, 3), pick(0, 0, 7), pick(false, false, true)];
    const timeoutSeconds = pick(undefined, undefined, 20);
    const runMs = pick(10, 5_000, timeoutSeconds ? undefined : 40_000);
    const task = (part: string) => ({
      name: part,
      command: commandOf({ of: "runs", name: `${name} ${part}`, runMs, code, termMs: 100 }),
    });
    const work = isGroup ? { tasks: [task("a"), task("b")] } : task("a");
    const isHeld = this.#makesUpdates && this.#stage.world.dice("updates").below(4) === 0;
    return {
      definition: { ...work, name, instances, timeoutSeconds, ...(isHeld && { hold: true }) },
      tasks: instances * (isGroup ? 2 : 1),
      code,
    };
  }
}
