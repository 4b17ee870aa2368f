/** The machines and their processes. Machines join, reboot and die; processes crash and sicken. */
import { linkModes } from "../../../agent/host/link/socket-transport.ts";
import { clusterLink } from "../agent-link.ts";
import { AgentNode, agentInfo } from "../agent-node.ts";
import type { FaultyPlane } from "../faulty-plane.ts";
import { Queue } from "../queue.ts";
import type { World } from "../world.ts";
import { Process } from "./process.ts";

export const FEWEST_AGENTS = 3;
export const AGENT_CPUS = 16;
/** Beside the queue, so that a few dozen tasks of the services' size fill the cluster. */
const FULL_AGENT_CPUS = 2;
const CRASH_CODE = 139;

interface Watcher {
  started(process: Process): void;
  signalled(process: Process): void;
}

export class Fleet {
  /** Without the dead ones. */
  readonly agents = new Set<AgentNode>();
  /** By agent id, when an operator first asked to mark it gone. */
  readonly goneMs = new Map<string, number>();
  /** The ids of the agents that an operator has ever asked to drain. */
  readonly drained = new Set<string>();
  /** Its tasks are not among the processes. */
  readonly queue: Queue | undefined;
  readonly #world: World;
  readonly #plane: FaultyPlane;
  readonly #watcher: Watcher;
  #processes: Process[] = [];
  #joined = 0;

  constructor(world: World, plane: FaultyPlane, watcher: Watcher) {
    this.#world = world;
    this.#plane = plane;
    this.#watcher = watcher;
    this.queue = world.options.queue && new Queue(world, () => plane, world.options.queue);
    while (this.#joined < FEWEST_AGENTS + world.options.agents - 1) this.#join();
  }

  /** Those that have not ended. */
  processes(): readonly Process[] {
    this.#processes = this.#processes.filter(({ state }) => state !== "ENDED");
    return this.#processes;
  }

  /** Meaningful while no agent is down. */
  has(agentId: string): boolean {
    return [...this.agents].some(({ id }) => id === agentId);
  }

  /** Once a second while faults occur. */
  tick(): void {
    const world = this.#world;
    for (const agent of [...this.agents]) {
      agent.tick();
      if (world.fault("machineRebooted")) agent.losePower(world.between("reboot", 2_000, 150_000));
      if (!world.fault("machineDied")) continue;
      agent.losePower(Number.POSITIVE_INFINITY);
      this.agents.delete(agent);
      this.#join();
    }
    if (world.options.builtIns?.includes("services")) this.#tickOffline();
    if (world.dice("join").below(200) === 0) this.#join();
    for (const process of this.processes()) {
      if (world.fault("taskCrashed")) process.exit(CRASH_CODE);
      if (process.task.health_check && world.fault("taskSickened")) process.isSick = true;
    }
  }

  #tickOffline(): void {
    const world = this.#world;
    const outageMs = world.fault("uplinkLost") && world.between("uplink", 5_000, 150_000);
    for (const agent of [...this.agents]) {
      if (outageMs && !agent.isCut()) agent.cutOff(outageMs);
      if (world.fault("goneMachineBooted")) this.#bootAfterGone(agent);
      else if (agent.isCut() && world.fault("failedOffline")) {
        const own = this.processes().filter((it) => it.agent === agent);
        const victim = own[world.dice("offline").below(own.length + 1)];
        if (victim) victim.exit(CRASH_CODE);
        else agent.losePower(world.between("offline", 1_000, 20_000));
      }
    }
  }

  /** The operator follows the guide, but the machine comes back on, and cannot learn its fate. */
  #bootAfterGone(agent: AgentNode): void {
    const { clock, truth } = this.#world;
    const { id } = agent;
    if (id === undefined) return;
    agent.cutOff(Number.POSITIVE_INFINITY);
    agent.losePower(20_000);
    truth.abandonedAgents.add(id);
    this.agents.delete(agent);
    this.#join();
    void this.markGone(id);
    clock.after(60_000, () => agent.losePower(Number.POSITIVE_INFINITY));
  }

  /** Cuts a machine off for good. Its processes go on, even after it is marked gone. */
  abandon(): void {
    const world = this.#world;
    const agent = world.pick("abandon", [...this.agents]);
    const { id } = agent;
    if (id === undefined) return;
    agent.cutOff(Number.POSITIVE_INFINITY);
    world.truth.abandonedAgents.add(id);
    this.agents.delete(agent);
    this.#join();
    world.clock.after(world.pick("abandon", [5_000, 15_000, 90_000]), () => this.markGone(id));
    world.clock.after(120_000, () => agent.losePower(Number.POSITIVE_INFINITY));
  }

  /** The deadline is never reached, so services must keep their promises throughout. */
  async drain(agentId: string): Promise<void> {
    const world = this.#world;
    this.drained.add(agentId);
    const safe_drain = { agent_id: agentId, deadline_seconds: 86_400 };
    const call = { type: "SAFE_DRAIN", safe_drain } as const;
    world.clock.after(world.between("drain", 1_000, 60_000), () => this.reactivate(agentId));
    await this.#plane.cluster.master.apply({}, { type: "OWN_CALL", call }).catch(() => {});
  }

  /** If this fails, it is repeated after the faults. */
  async reactivate(agentId: string): Promise<void> {
    const call = {
      type: "REACTIVATE_AGENT",
      reactivate_agent: { agent_id: { value: agentId } },
    } as const;
    await this.#plane.cluster.master.apply({}, { type: "OPERATOR_CALL", call }).catch(() => {});
  }

  async markGone(agentId: string): Promise<void> {
    if (!this.goneMs.has(agentId)) this.goneMs.set(agentId, this.#world.clock.nowMs);
    const call = {
      type: "MARK_AGENT_GONE",
      mark_agent_gone: { agent_id: { value: agentId } },
    } as const;
    // If this fails, it is repeated after the faults.
    await this.#plane.cluster.master.apply({}, { type: "OPERATOR_CALL", call }).catch(() => {});
  }

  #join(): void {
    const name = `agent${++this.#joined}`;
    const cpus = this.queue ? FULL_AGENT_CPUS : AGENT_CPUS;
    const info = agentInfo(name, { cpus, mem: 8_192, disk: 4_096, ports: 1_000 });
    const agent = new AgentNode(this.#world, {
      name,
      info,
      link: linkModes[this.#world.dice("link").below(linkModes.length)],
      controlPlane: clusterLink(this.#plane),
      followsEndpoints: this.#world.options.builtIns?.includes("services") && this.#joined % 3 > 0,
    });
    agent.machine.startProgram = (task, exit) => {
      const queued = this.queue?.program(task, exit);
      if (queued) return queued;
      const process = new Process(this.#world.clock, { task, agent, exit });
      this.#watcher.started(process);
      this.#processes.push(process);
      return process.program(() => this.#watcher.signalled(process));
    };
    this.agents.add(agent);
  }
}
