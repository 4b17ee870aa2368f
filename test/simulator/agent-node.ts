/** The in-memory agent with the simulator's faults, scripted programs and checks. */
import type { AgentState } from "../../agent/core/state.ts";
import type { LeaveReason } from "../../agent/host/host.ts";
import {
  type AgentOptions,
  type LinkServer,
  MemoryAgent,
} from "../../agent/testing/hosts/agent.ts";
import type { Programs } from "../../agent/testing/hosts/programs.ts";
import type { Witness } from "../../agent/testing/hosts/witness.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { assert } from "../../worker/std/assert.ts";
import { behaviourOf, ScriptedExecutor } from "./executor-program.ts";
import { Violation, type World } from "./world.ts";

export interface ControlPlane extends LinkServer {
  /** How its view of an idle agent still differs from the agent's own, if it does. */
  disagreement(state: AgentState): string | undefined;
}

interface NodeOptions extends Omit<AgentOptions, "programs" | "witness"> {
  readonly controlPlane: ControlPlane;
}

export class AgentNode extends MemoryAgent {
  readonly #world: World;
  readonly #controlPlane: ControlPlane;
  #estimates = 0;

  constructor(world: World, options: NodeOptions) {
    super(world, {
      ...options,
      programs: programsOf(world),
      witness: witnessOf(world, options.name),
    });
    this.#world = world;
    this.#controlPlane = options.controlPlane;
  }

  /** Once a second while faults occur. */
  tick(): void {
    const world = this.#world;
    const { nowMs } = world.clock;
    this.#tickMachine();
    if (world.options.spareCpus) this.#estimateSpare();
    if (world.fault("agentDiskFull")) {
      this.diskFullUntilMs = nowMs + world.between("disk", 500, 100_000);
    }
    if (!this.isCut() && world.fault("partitioned")) {
      const shortMs = world.between("partition", 1_000, 120_000);
      // Some networks are down for an hour, and some machines sleep.
      const forMs =
        world.dice("longPartition").below(4) === 0
          ? world.options.longPartitionFactor * shortMs
          : shortMs;
      this.cutOff(forMs);
    }
  }

  /** Whether it is up, and the faults that struck it have worn off. */
  get isBack(): boolean {
    const { state } = this;
    if (state === undefined || state.link.state === "UNREGISTERED" || this.isCut()) return false;
    return (
      this.#world.clock.nowMs >= this.diskFullUntilMs &&
      this.#controlPlane.disagreement(state) === undefined
    );
  }

  /** What is left to do, in a few words. */
  unfinished(): string | undefined {
    const { state } = this;
    if (state === undefined) return `${this.name} is down`;
    if (state.link.state === "UNREGISTERED") return `${this.name} is not registered`;
    for (const table of ["run", "update", "executor", "volumeRemoval", "drain"] as const) {
      const [row] = state[table].values();
      if (row !== undefined) return `${this.name} has ${table} ${JSON.stringify(row)}`;
    }
    if (state.launchedTasks.size > 0) return `${this.name} still caches a task`;
    if (!this.machine.isEmpty) return `${this.name} has a container`;
    const disagreement = this.#controlPlane.disagreement(state);
    return disagreement && `${this.name} ${disagreement}`;
  }

  protected exited({ type }: LeaveReason, restart: MemoryAgent["restart"]): void {
    if (type !== "SIGNAL") throw new Violation(`${this.name} exits: ${type}`);
    // For a moment, or for longer than the master waits.
    restart("leaves", this.#world.between("stop", 10, 120_000));
  }

  protected serveCall(): void {
    throw new Violation(`${this.name} gets a call that no operator made`);
  }

  /** Its reports may be lost, late or repeated, like any other. */
  #estimateSpare(): void {
    const dice = this.#world.dice("spare");
    if (this.state === undefined || dice.below(2) > 0) return;
    const spare = { number: ++this.#estimates, cpus: dice.below(4) };
    this.session?.sendOnce({ spare }, () => {});
  }

  #tickMachine(): void {
    const world = this.#world;
    const { machine } = this;
    for (const program of machine.executors())
      if (program instanceof ScriptedExecutor) program.tick();
    if (world.fault("agentStopped")) machine.stopAgent();
    if (machine.obstacle !== undefined || !world.fault("agentObstructed")) return;
    machine.obstruct("its disk is full");
    world.clock.after(world.between("obstacle", 1_000, 60_000), () => machine.obstruct(undefined));
  }
}

function programsOf(world: World): Programs {
  return {
    task: (task) => behaviourOf(task.command?.value ?? ""),
    executor: ({ containerId }, exit) => new ScriptedExecutor(world, containerId, exit),
    check(effect, program) {
      // As a `busy` command: busy, idle or a failure.
      const codes = world.faultsOn ? [0, 0, 1, 1, 1, 1, 1, 2] : [1];
      if (effect.gauge) return { kind: "NUMBER", value: world.pick("gauge", codes) };
      return program?.check?.(effect) ?? { kind: "EXIT_CODE", code: world.dice("check").below(2) };
    },
  };
}

function witnessOf(world: World, name: string): Witness {
  const { truth, clock } = world;
  return {
    stepped({ inputs, changes, effects }) {
      world.trace(name, () => `${types(inputs)} -> ${types(effects)}`);
      if (!world.options.restartAlways) world.audit.add([clock.nowMs, inputs, changes, effects]);
    },
    committed(changes) {
      truth.agentDid(changes);
      world.checkTruth();
    },
    took: (commands) => truth.agentTook(commands),
    fetching: (run) => assert(!truth.runs.get(run)?.started, `${run} is fetched before it starts`),
    launched(run, { restart, task }) {
      if (restart && task.rimrock_terms?.restart) truth.restarted(run);
      else truth.launched(run);
      world.checkTruth();
    },
    started(run, intent) {
      truth.containerStarted(run, intent);
      world.checkTruth();
    },
    ended: (run, end) => truth.containerEnded(run, end),
  };
}

export function agentInfo(
  hostname: string,
  { ports, ...scalars }: Readonly<Record<"cpus" | "mem" | "disk" | "ports", number>>,
): mesos.AgentInfo {
  const range = [{ begin: 31_000n, end: BigInt(30_999 + ports) }];
  return {
    hostname,
    port: 5051,
    resources: [
      ...Object.entries(scalars).map(
        ([name, value]): mesos.Resource => ({ name, type: "SCALAR", scalar: { value } }),
      ),
      { name: "ports", type: "RANGES", ranges: { range } },
    ],
  };
}

function types(list: readonly { readonly type: string }[]): string {
  return list.map(({ type }) => type).join(" ");
}
