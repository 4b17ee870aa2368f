/**
 * One simulation: some time in which everything goes wrong, then quiet, in which everything must
 * come to its end. A seed is run three times: twice the same, with one audit, and once with a
 * restart of the master after every turn.
 */

import { linkModes } from "../../agent/host/link/socket-transport.ts";
import { skippingStarting } from "../../worker/protocol/tasks/skip-starting.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { leftOver } from "../control-plane/checks.ts";
import { clusterLink } from "./agent-link.ts";
import { AgentNode, agentInfo } from "./agent-node.ts";
import { BuiltInSimulation } from "./built-ins/simulation.ts";
import { EventFollower } from "./event-follower.ts";
import { FaultyPlane } from "./faulty-plane.ts";
import { FrameworkScript } from "./framework-script.ts";
import type { Options } from "./options.ts";
import { type Finished, type TraceLine, traceText, Violation, World } from "./world.ts";

/** When faults have stopped, everything is done after this long: an hour's partition, and then. */
const QUIET_WITHIN_MS = 5_100_000;
/** And every role that wants offers has one after this long at most. */
const OFFERED_WITHIN_MS = 60_000;
const TRACE_LINES_SHOWN = 40;

export interface Failure {
  readonly options: Options;
  readonly message: string;
  readonly atMs: number;
  /** The last lines, oldest first. */
  readonly trace: readonly string[];
}

export type Simulated =
  | { readonly ok: true; readonly value: Finished }
  | { readonly ok: false; readonly failure: Failure };

/** `onTrace` receives every line. */
export async function simulate(
  options: Options,
  how: { readonly checked: boolean; readonly onTrace?: (line: TraceLine) => void },
): Promise<Simulated> {
  const world = new World(options, how);
  try {
    const { builtIns } = options;
    const simulation = builtIns ? new BuiltInSimulation(world, builtIns) : new Simulation(world);
    return { ok: true, value: await simulation.run() };
  } catch (thrown) {
    const isRule = thrown instanceof Violation;
    const message = isRule || !(thrown instanceof Error) ? String(thrown) : String(thrown.stack);
    const atMs = world.clock.nowMs - world.startMs;
    const trace = world.lastLines(TRACE_LINES_SHOWN).map(traceText);
    return { ok: false, failure: { options, message, atMs, trace } };
  }
}

/** All three runs of a seed. */
export async function simulateSeed(options: Options): Promise<Simulated> {
  const first = await simulate(options, { checked: true });
  if (!first.ok) return first;
  const again = await simulate(options, { checked: false });
  if (!again.ok) return again;
  if (again.value.digest !== first.value.digest) {
    const message = `two runs differ: ${first.value.digest} and ${again.value.digest}`;
    return { ok: false, failure: { options, message, atMs: 0, trace: [] } };
  }
  const restarting = await simulate({ ...options, restartAlways: true }, { checked: true });
  return restarting.ok ? first : restarting;
}

class Simulation {
  readonly #world: World;
  readonly #plane: FaultyPlane;
  readonly #follower: EventFollower;
  readonly #agents: readonly AgentNode[];
  readonly #frameworks: readonly FrameworkScript[];

  constructor(world: World) {
    this.#world = world;
    const { options } = world;
    const plane = new FaultyPlane(world);
    const { master } = plane.cluster;
    this.#plane = plane;
    this.#follower = new EventFollower(world, plane);
    this.#agents = Array.from({ length: options.agents }, (_, at) => {
      const name = `agent${at + 1}`;
      const controlPlane = clusterLink(plane);
      const link = linkModes[world.dice("link").below(linkModes.length)];
      const facts = { offersSpareCpus: options.spareCpus };
      return new AgentNode(world, {
        name,
        info: randomAgent(name, world),
        controlPlane,
        link,
        facts,
      });
    });
    this.#frameworks = Array.from({ length: options.frameworks }, (_, at) => {
      const name = `f${at + 1}`;
      const { tasks } = options;
      const info = frameworkInfo(name, at, options);
      return new FrameworkScript(world, { name, info, master, tasks });
    });
  }

  async run(): Promise<Finished> {
    const { clock, options, truth } = this.#world;
    this.#tickEverySecond();
    await clock.runUntil(this.#world.startMs + options.busyMs);
    this.#stopFaults();
    const quietAfterMs = await this.#waitUntilQuiet();
    const [problem] = truth.finalProblems((id) => this.#isGhost(id));
    if (problem !== undefined) throw new Violation(problem);
    await this.#waitForOffers();
    return this.#world.finished({ turns: this.#plane.turns, quietAfterMs });
  }

  #tickEverySecond(): void {
    const world = this.#world;
    // One framework of some simulations is torn down while its tasks run.
    const tornDown = world.dice("teardown").below(3) === 0 ? this.#frameworks[0] : undefined;
    const tearDownMs = world.clock.nowMs + world.dice("teardown").below(world.options.busyMs);
    const tick = (): void => {
      if (!world.faultsOn) return;
      for (const agent of this.#agents) agent.tick();
      for (const framework of this.#frameworks) framework.tick();
      if (world.clock.nowMs >= tearDownMs) tornDown?.tearDown();
      world.clock.after(1_000, tick);
    };
    tick();
  }

  /** No new ones: partitions and crashes that have begun take their time. */
  #stopFaults(): void {
    this.#world.faultsOn = false;
    this.#world.trace("simulator", () => "faults stop");
    for (const framework of this.#frameworks) framework.stopLaunching();
  }

  async #waitUntilQuiet(): Promise<number> {
    const { clock } = this.#world;
    const fromMs = clock.nowMs;
    for (;;) {
      await clock.runUntil(clock.nowMs + 2_000);
      await this.#plane.wake();
      const unfinished = this.#unfinished();
      if (unfinished === undefined) return clock.nowMs - fromMs;
      if (clock.nowMs - fromMs > QUIET_WITHIN_MS) {
        throw new Violation(
          `not quiet ${QUIET_WITHIN_MS / 1_000} s after the faults: ${unfinished}`,
        );
      }
    }
  }

  #unfinished(): string | undefined {
    for (const node of [...this.#frameworks, ...this.#agents]) {
      const unfinished = node.unfinished();
      if (unfinished !== undefined) return unfinished;
    }
    return leftOver(this.#plane.state, (id) => this.#isGhost(id)) ?? this.#follower.unfinished();
  }

  /**
   * An agent that crashed before it had its id on disk: the next process registers as another one.
   */
  #isGhost(agentId: string): boolean {
    return this.#agents.every((agent) => agent.id !== agentId);
  }

  async #waitForOffers(): Promise<void> {
    const { clock } = this.#world;
    for (const framework of this.#frameworks) framework.wantOffers();
    const hungry = (): string | undefined => {
      for (const framework of this.#frameworks) {
        const role = framework.hungryRole();
        if (role !== undefined) return `${framework.name} gets no offer for role ${role}`;
      }
      return undefined;
    };
    await clock.runUntil(clock.nowMs + OFFERED_WITHIN_MS, () => hungry() === undefined);
    const problem = hungry();
    if (problem !== undefined) throw new Violation(problem);
  }
}

function randomAgent(name: string, world: World): mesos.AgentInfo {
  const size = () => world.between("agentInfo", 1, 4);
  return agentInfo(name, { cpus: size(), mem: 512 * size(), disk: 256, ports: 10 });
}

function frameworkInfo(name: string, at: number, { spareCpus }: Options): mesos.FrameworkInfo {
  const types: mesos.FrameworkInfoCapabilityType[][] = [
    [
      "MULTI_ROLE",
      "PARTITION_AWARE",
      "TASK_KILLING_STATE",
      "RESERVATION_REFINEMENT",
      "SHARED_RESOURCES",
    ],
    [],
    ["MULTI_ROLE"],
    ["PARTITION_AWARE"],
  ];
  const capabilities = types[at % types.length] ?? [];
  if (spareCpus && at < 2) capabilities.push("REVOCABLE_RESOURCES");
  const multiRole = capabilities.includes("MULTI_ROLE");
  const info = {
    user: "root",
    name,
    // The second is removed while it is away, now and then.
    failover_timeout: at === 1 ? 15 : 600,
    ...(multiRole ? { roles: [`r${at}`, `shared`] } : {}),
    capabilities: capabilities.map((type) => ({ type })),
  };
  return at % 3 === 0 ? skippingStarting(info) : info;
}
