/**
 * What services promise on a full cluster. The judge knows what users want, which processes run and
 * whether the queue gets free CPUs. It does not know how a service keeps its room.
 *
 * 1. No instance that had room waits for the queue. A service waited if it stayed below the count
 *    that it had, and starts an instance as soon as the queue is gone.
 * 2. The queue gets all CPUs but those of instances that are wanted and do not run.
 */
import { type RunSpec, sizesOf } from "../../../../worker/protocol/services/run-spec.ts";
import { Violation } from "../../world.ts";
import type { Fleet } from "../fleet.ts";
import type { Process } from "../process.ts";
import type { Launch } from "./launch.ts";
import type { Aim } from "./rules.ts";

/** Longer than the longest backoff. */
export const QUIET_MS = 320_000;
const PROJECT_INSTANCES_MAX = 2;

/** Since a service last had no instance, and wanted none. */
interface Had {
  /** The most instances that ran together, less those that it has stopped wanting since. */
  count: number;
  readonly launches: Set<Launch>;
  startedMs: number;
}

export class Room {
  readonly #fleet: Fleet;
  readonly #aims: ReadonlyMap<string, Aim>;
  readonly #had = new Map<string, Had>();
  /** The IDs of the tasks that started during an update. */
  readonly #ofUpdates = new Set<string>();
  /** The services that were short of instances when the queue stopped. */
  #suspects = new Map<string, string>();

  constructor(fleet: Fleet, aims: ReadonlyMap<string, Aim>) {
    [this.#fleet, this.#aims] = [fleet, aims];
  }

  started(launch: Launch, { startedMs, taskId }: Process): void {
    const { id } = launch.spec;
    // A step ends by design, and each run of it needs new room.
    if (id.endsWith(".before")) return;
    const suspicion = this.#suspects.get(id);
    if (suspicion) throw new Violation(`WAITED: ${suspicion} until the queue stopped: ${taskId}`);
    const had = this.#had.get(id) ?? { count: 0, launches: new Set(), startedMs };
    this.#had.set(id, had);
    had.launches.add(launch);
    if (this.#aims.get(id)?.rollout?.action === "RESTART") this.#ofUpdates.add(taskId);
    had.startedMs = startedMs;
    const staying = this.#running(id).filter(({ stop }) => stop === undefined);
    had.count = Math.max(had.count, Math.min(staying.length, this.#wanted(id)));
  }

  /** Call it after each change of what users want. */
  stepped(): void {
    for (const [id, had] of this.#had) {
      had.count = Math.min(had.count, this.#wanted(id));
      if (had.count === 0 && this.#running(id).length === 0) this.#had.delete(id);
    }
  }

  /** By id, the services that have fewer instances than they are owed. */
  short(): Map<string, string> {
    const short = new Map<string, string>();
    for (const id of this.#had.keys()) {
      const [running, owed] = [this.#running(id).length, this.#owed(id)];
      if (running < owed) short.set(id, `${id} had room for ${owed} instances, and ran ${running}`);
    }
    return short;
  }

  /** From now on, a service that has long been short must not start anything. */
  suspect(nowMs: number): number {
    const isQuiet = ([id]) => this.#had.get(id).startedMs + QUIET_MS <= nowMs;
    this.#suspects = new Map([...this.short()].filter(isQuiet));
    return this.#suspects.size;
  }

  acquit(): void {
    this.#suspects.clear();
  }

  /** How many tasks of this size the services may keep from the queue. */
  mayBlock(cpus: number): number {
    let tasks = 0;
    for (const [id, { spec, rollout }] of this.#aims) {
      const wanted = this.#wanted(id);
      // An update may start new instances beside the old ones.
      const lacking = Math.max(0, wanted - this.#running(id).length) + (rollout ? wanted : 0);
      // A pending step also claims room for its service.
      const following = rollout && id.endsWith(".before") ? PROJECT_INSTANCES_MAX : 0;
      tasks += (lacking + following) * Math.ceil(cpusOf(spec) / cpus - 1e-9);
    }
    return tasks;
  }

  /**
   * An instance needs new room if it has grown, or if its machine has died or was drained. So does
   * a worker without health checks that has exited with 0, unless an update launched it.
   */
  #owed(id: string): number {
    const { count, launches } = this.#had.get(id);
    const { agents, drained } = this.#fleet;
    const sizes = [...launches].map(({ spec }) => cpusOf(spec));
    if (count === 0 || cpusOf(this.#aims.get(id).spec) > Math.min(...sizes)) return 0;
    const needsRoom = ({ agent, task, exitCode }: Process) =>
      !agents.has(agent) ||
      drained.has(task.agent_id.value) ||
      (exitCode === 0 && !task.health_check && !this.#ofUpdates.has(task.task_id.value));
    return count - [...launches].filter(({ processes }) => processes.some(needsRoom)).length;
  }

  #wanted(id: string): number {
    const { count = 0, spec } = this.#aims.get(id) ?? {};
    return count * (spec?.rimrock.everyAgent ? this.#fleet.agents.size : 1);
  }

  #running(id: string): Launch[] {
    const isAlive = ({ state }: Process) => state !== "ENDED";
    return [...(this.#had.get(id)?.launches ?? [])].filter((it) => it.processes.some(isAlive));
  }
}

function cpusOf(spec: RunSpec): number {
  return sizesOf(spec).cpus;
}
