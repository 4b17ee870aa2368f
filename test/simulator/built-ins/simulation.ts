/**
 * The built-in frameworks under faults. Afterwards everything must converge, the objects must
 * sleep, and deleting everything must leave no task, reservation or volume.
 */

import type { BuiltInName } from "../../../worker/api/built-ins.ts";
import { reservedRole } from "../../../worker/resources/algebra.ts";
import { formatResources } from "../../../worker/resources/text.ts";
import { defined } from "../../../worker/std/assert.ts";
import { leftOver } from "../../control-plane/checks.ts";
import { FaultyPlane } from "../faulty-plane.ts";
import { isTimed } from "../options.ts";
import { type Finished, Violation, type World } from "../world.ts";
import { Client, visits } from "./client.ts";
import { Fleet } from "./fleet.ts";
import { JobsWorkload } from "./jobs.ts";
import { Observer } from "./observer.ts";
import { RunsWorkload } from "./runs.ts";
import { ServicesWorkload } from "./services/workload.ts";
import type { Stage, Workload } from "./workload.ts";

const workloads: Readonly<Record<BuiltInName, new (stage: Stage) => Workload>> = {
  services: ServicesWorkload,
  runs: RunsWorkload,
  jobs: JobsWorkload,
};

const SETTLED_WITHIN_MS = 600_000;
/** Longer than any retry of a call. */
const SILENCE_MS = 70_000;
const LOOK_MS = 10_000;

type Problem = string | undefined;

export class BuiltInSimulation {
  readonly #world: World;
  readonly #names: readonly BuiltInName[];
  readonly #plane: FaultyPlane;
  readonly #fleet: Fleet;
  readonly #workloads = new Map<string, Workload>();

  constructor(world: World, names: readonly BuiltInName[]) {
    const observers = new Map<BuiltInName, Observer>();
    const plane = new FaultyPlane(world, (name, instance) => observers.get(name)?.port(instance));
    const workloadOf = (name: string) => defined(this.#workloads.get(name), `${name} is built in`);
    this.#world = world;
    this.#names = names;
    this.#plane = plane;
    this.#fleet = new Fleet(world, plane, {
      started: (process) => workloadOf(process.behaviour.of).started(process),
      signalled: (process) => workloadOf(process.behaviour.of).signalled?.(process),
    });
    for (const name of this.#names) {
      const client = new Client(visits(plane.cluster, name), world);
      const workload = new workloads[name]({ world, client, plane, fleet: this.#fleet });
      this.#workloads.set(name, workload);
      observers.set(name, new Observer({ name, world, plane, workload }));
    }
  }

  async run(): Promise<Finished> {
    const world = this.#world;
    const { clock, startMs, options } = world;
    while (clock.nowMs < startMs + options.busyMs) {
      this.#fleet.tick();
      this.#letSleep();
      for (const workload of this.#workloads.values())
        workload.act().catch((thrown) => clock.fail(thrown));
      await clock.runUntil(clock.nowMs + 1_000);
    }
    world.faultsOn = false;
    world.trace("simulator", () => "faults stop");
    await this.#until(SETTLED_WITHIN_MS, async () => {
      await this.#endDrains();
      return [...this.#workloads.values()]
        .map((workload) => workload.unrecovered?.())
        .find(Boolean);
    });
    await this.#until(SETTLED_WITHIN_MS, () => this.#missingAgent());
    // The mixed simulator judges who may wait for a queue. Here it only adds to the faults.
    if (options.queue) await this.#finish(this.#fleet.queue.stop());
    await this.#until(SETTLED_WITHIN_MS, () => this.#unsettled());
    const quietAfterMs = clock.nowMs - startMs - options.busyMs;
    await this.#untilSilent();
    await this.#until(0, () => this.#unsettled());
    await this.#until(SETTLED_WITHIN_MS, () => this.#clear());
    await this.#untilSilent();
    return world.finished({ turns: this.#plane.turns, quietAfterMs });
  }

  /** The platform takes an idle object out of memory. That is not a fault, so it never stops. */
  #letSleep(): void {
    // Here it also strikes busy objects, which costs them seconds.
    if (isTimed(this.#world.options)) return;
    for (const name of this.#names) {
      if (this.#world.dice("sleep").below(10) === 0) this.#plane.framework(name).evict();
    }
  }

  /** Also marks dead machines as gone, as an operator would. */
  async #missingAgent(): Promise<Problem> {
    await this.#endDrains();
    await this.#plane.wake();
    const away = [...this.#fleet.agents].find(({ isBack }) => !isBack);
    if (away !== undefined) return `${away.name} is away`;
    const dead = this.#plane.state.tables.agent.rows().find(({ id }) => !this.#fleet.has(id));
    if (dead === undefined) return undefined;
    await this.#fleet.markGone(dead.id);
    return `${dead.id} is not gone`;
  }

  /** An agent that is killing its tasks refuses, so this is repeated. */
  async #endDrains(): Promise<void> {
    await this.#plane.wake();
    for (const { id, service } of this.#plane.state.tables.agent.rows())
      if (service.state !== "ACTIVE") await this.#fleet.reactivate(id);
  }

  async #unsettled(): Promise<Problem> {
    let problem: Problem;
    for (const workload of this.#workloads.values()) problem ??= await workload.unsettled();
    return problem;
  }

  async #clear(): Promise<Problem> {
    for (const workload of this.#workloads.values()) await workload.clear();
    await this.#plane.wake();
    const { state } = this.#plane;
    for (const { id, total } of state.tables.agent.values()) {
      if (total.some(reservedRole)) return `${id} keeps a reservation: ${formatResources(total)}`;
    }
    for (const agent of this.#fleet.agents) {
      const [volume] = agent.machine.volumes.keys();
      const problem = volume ? `${agent.name} keeps ${volume}` : agent.unfinished();
      if (problem !== undefined) return problem;
    }
    return leftOver(state, () => false);
  }

  async #untilSilent(): Promise<void> {
    const { clock } = this.#world;
    let last = { calls: "", atMs: 0 };
    await this.#until(SETTLED_WITHIN_MS, async () => {
      const calls = this.#names
        .map((name) => `${name} ${this.#plane.framework(name).billed.requests}`)
        .join();
      if (calls !== last.calls) last = { calls, atMs: clock.nowMs };
      return clock.nowMs - last.atMs < SILENCE_MS ? `idle objects get calls: ${calls}` : undefined;
    });
  }

  async #until(withinMs: number, look: () => Promise<Problem>): Promise<void> {
    const { clock } = this.#world;
    const endMs = clock.nowMs + withinMs;
    for (;;) {
      const problem = await this.#finish(look());
      if (problem === undefined) return;
      if (clock.nowMs >= endMs) throw new Violation(`after ${withinMs / 1_000} s: ${problem}`);
      await clock.runUntil(clock.nowMs + LOOK_MS);
      this.#letSleep();
    }
  }

  /** Lets virtual time pass until the work is done. */
  async #finish<T>(work: Promise<T>): Promise<T> {
    const { clock } = this.#world;
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    await clock.runUntil(clock.nowMs + SETTLED_WITHIN_MS, () => isDone);
    if (!isDone) throw new Violation("a request gets no answer");
    return await work;
  }
}
