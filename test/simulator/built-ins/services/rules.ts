/**
 * What services promise at every moment. The framework's rows say what users asked for and when it
 * decided something; what runs and what is healthy comes from the machines.
 *
 * 1. The framework stops no healthy instance if fewer than promised would remain.
 * 2. A healthy process gets a signal only after such a decision, and after its drain time.
 * 3. A deleted service launches nothing, and its deletion ends only after its reachable processes.
 * 4. No two processes share a volume, nor a member's number unless that member was given up.
 * 5. No volume is lost: it keeps its data until a user wipes it, or deletes it or its service.
 *    A service gets no new volume while one of its stopped instances has one.
 * 6. A program that must not run twice never does, unless the earlier copy was given up.
 *    Even then, no reboot brings that copy back.
 * 7. A version that has run in full never stops to wait for a person.
 */
import type * as rows from "../../../../worker/frameworks/services/core/rows.ts";
import type { ServicesKinds } from "../../../../worker/frameworks/services/core/state.ts";
import {
  instancesOf,
  isResident,
  type RunSpec,
  schedulingOf,
  sharedVolumesOf,
} from "../../../../worker/protocol/services/run-spec.ts";
import { defined } from "../../../../worker/std/assert.ts";
import type { Change } from "../../../../worker/std/table.ts";
import { Violation } from "../../world.ts";
import type { Process } from "../process.ts";
import type { Step } from "../workload.ts";
import { Launch } from "./launch.ts";

export type Aim = rows.TargetRow & { readonly spec: RunSpec };

export class Rules {
  /** The newest definitions, by id. */
  readonly specs = new Map<string, RunSpec>();
  /** Services whose last update was ended halfway. They keep their old instances. */
  readonly interrupted = new Set<string>();
  /** By id and version. */
  readonly #versions = new Map<string, RunSpec>();
  /** What each service is moving towards. It lags behind while a deployment's earlier steps run. */
  readonly aims = new Map<string, Aim>();
  readonly #instances = new Map<string, rows.InstanceRow | undefined>();
  readonly #seen = new Set<string>();
  /** By task id. */
  readonly #launches = new Map<string, Launch>();
  /** The instances that a user has wiped or deleted. */
  readonly #givenUp = new Set<string>();
  /** The instances whose data a user has asked to destroy. */
  readonly #destroyed = new Set<string>();
  /** The services that a user has replaced an instance of, which detaches its volumes. */
  readonly replaced = new Set<string>();
  /** By inverse offer, the agents that the framework is leaving. */
  readonly #drains = new Map<string, string>();

  stepped({ input, changes, effects, nowMs }: Step<ServicesKinds>): void {
    for (const effect of effects) if (effect.type === "NOTIFY") this.#notice(effect.notice);
    for (const event of input.type === "EVENTS" ? input.events : []) {
      if (event.type === "UPDATE")
        this.#launches.get(event.status.task_id.value)?.hear(event.status, nowMs);
    }
    const command = input.type === "COMMAND" ? input.command : undefined;
    if (command?.type === "KILL" && command.wipe)
      for (const id of command.instanceIds) this.#givenUp.add(id);
    if (command) this.#noteDestruction(command, changes);
    const named =
      command?.type === "KILL"
        ? command.instanceIds
        : command?.type === "CHANGE"
          ? command.kill
          : [];
    // One step may stop an instance for an update, and then find that update too late.
    const earlier = command === undefined ? new Map(this.aims) : this.aims;
    for (const [id, row] of rowsOf<rows.ServiceRow>(changes, "service")) this.#define(id, row);
    for (const [id, row] of rowsOf<rows.TargetRow>(changes, "target")) this.#aim(id, row);
    for (const [id, row] of rowsOf<rows.InstanceRow>(changes, "instance"))
      this.#instances.set(id, row);
    for (const [, row] of rowsOf<rows.InstanceRow>(changes, "instance")) this.#checkNew(row);
    const stopped = rowsOf<rows.InstanceRow>(changes, "instance").flatMap(
      ([, row]) => (row && this.#follow(row, nowMs)) ?? [],
    );
    const maintenance = rowsOf<rows.MaintenanceRow>(changes, "maintenance");
    for (const [id, row] of maintenance) if (row) this.#drains.set(id, row.agentId);
    for (const launch of stopped)
      if (!named?.includes(launch.instanceId) && !this.#isPinnedInDrain(launch))
        this.#checkCapacity(launch, earlier.get(launch.spec.id), nowMs);
    for (const [id, row] of maintenance) if (!row) this.#drains.delete(id);
  }

  started(process: Process): void {
    const { taskId, volumeIds } = process;
    const launch = this.launchOf(process);
    for (const other of this.#launchesOf(launch.spec.id)) {
      const alive = other.processes.find(({ state }) => state !== "ENDED");
      if (other === launch || alive === undefined) continue;
      if (alive.volumeIds.some((id) => volumeIds.includes(id)))
        throw new Violation(`${taskId} starts on the volume of ${alive.taskId}`);
      // `agent gone` excuses a copy that runs on, but not one that a boot brings back.
      const isSingle = launch.spec.id.startsWith("/single");
      if (isSingle && (launch.isRevivedBy(process) || other.isRevived))
        throw new Violation(`a reboot makes two copies: ${taskId} and ${alive.taskId}`);
      if ([launch, other].some((each) => each.isDeclaredGone || this.#isGivenUp(each))) continue;
      if (launch.member !== undefined && launch.member === other.member)
        throw new Violation(`${taskId} and ${alive.taskId} are both member ${launch.member}`);
      if (isSingle) throw new Violation(`${taskId} starts while ${alive.taskId} runs`);
    }
    const { volumes } = process.agent.machine;
    for (const id of volumeIds) volumes.set(id, `${volumes.get(id) ?? ""}${taskId}\n`);
    launch.add(process);
  }

  signalled(process: Process, nowMs: number): void {
    const { stop, isHealthy, wasAway, instanceId } = this.launchOf(process);
    if (!isHealthy || wasAway) return;
    if (stop === undefined) throw new Violation(`${process.taskId} is killed without a reason`);
    if (nowMs < stop.atMs + stop.drainMs && !this.#givenUp.has(instanceId))
      throw new Violation(`${process.taskId} gets its signal before it has drained`);
  }

  checkVolumes(): void {
    for (const launch of this.#launches.values()) {
      if (this.#destroyed.has(launch.instanceId)) continue;
      for (const { agent, volumeIds, taskId } of launch.processes) {
        const lost = volumeIds.find((id) => !agent.machine.volumes.get(id)?.includes(taskId));
        if (lost !== undefined)
          throw new Violation(`${lost} is destroyed, and nobody asked for it`);
      }
    }
  }

  hadTimeLimit(id: string): boolean {
    return [...this.#versions.values()].some(
      (spec) => spec.id === id && spec.rimrock.set?.replaceAfterSeconds !== undefined,
    );
  }

  /** Call it before the step's rows are taken over. */
  #noteDestruction(command: ServicesKinds["command"], changes: readonly Change[]): void {
    if (command.type === "KILL" && command.wipe) {
      for (const id of command.instanceIds) {
        if (command.keepsVolumes) this.replaced.add(this.#instances.get(id)?.serviceId);
        else this.#destroyed.add(id);
      }
    }
    // A file never destroys: the workload's deletions have no definitions, and its files have some.
    if (command.type !== "CHANGE" || command.change.specs.length > 0) return;
    for (const [serviceId, row] of rowsOf<rows.ServiceRow>(changes, "service"))
      for (const it of row ? [] : this.#instances.values())
        if (it?.serviceId === serviceId) this.#destroyed.add(it.id);
  }

  #checkNew(row: rows.InstanceRow | undefined): void {
    if (row === undefined || this.#seen.has(row.id)) return;
    this.#seen.add(row.id);
    if (row.member !== undefined || row.site !== undefined) return;
    for (const other of this.#instances.values())
      if (other?.serviceId === row.serviceId && other.goal === "STOPPED")
        throw new Violation(`${row.id} starts empty, although ${other.id} has data`);
  }

  #notice(notice: ServicesKinds["notice"]): void {
    if (notice.type !== "DEPLOYMENT_ENDED") return;
    const { steps, outcome } = notice.deployment;
    for (const { id } of steps.flat().filter(({ type }) => type === "RESTART")) {
      if (outcome === "SUCCEEDED") this.interrupted.delete(id);
      else this.interrupted.add(id);
    }
  }

  #define(id: string, row: rows.ServiceRow | undefined): void {
    if (row === undefined) {
      this.specs.delete(id);
      for (const { instanceId } of this.#launchesOf(id)) this.#givenUp.add(instanceId);
    } else {
      this.specs.set(id, row.spec);
      this.#versions.set(`${id} ${row.version}`, row.spec);
    }
  }

  #aim(id: string, row: rows.TargetRow | undefined): void {
    const spec = this.#versions.get(`${id} ${row?.version}`);
    const aim = this.aims.get(id);
    if (row?.backoff?.isCrashLoop && row.provedVersion === row.version)
      throw new Violation(`${id} has worked, and is stopped for good`);
    if (row && spec) this.aims.set(id, { ...row, spec });
    if (row !== undefined) return;
    if (aim) this.aims.set(id, { ...aim, count: 0, rollout: undefined });
    const left = this.#launchesOf(id).find(({ wasAway, isHealthy }) => isHealthy && !wasAway);
    if (left !== undefined) throw new Violation(`${id} is deleted, and ${left.instanceId} runs on`);
  }

  /** Returns the row's launch if this change stops it. */
  #follow(row: rows.InstanceRow, nowMs: number): Launch | undefined {
    const { serviceId, version } = row;
    const taskIds = row.launch?.tasks.map(({ id }) => id) ?? [];
    if (taskIds[0] === undefined) return undefined;
    let launch = this.#launches.get(taskIds[0]);
    if (launch === undefined) {
      if (!this.specs.has(serviceId)) throw new Violation(`${serviceId} is deleted, and launches`);
      launch = new Launch(
        row,
        defined(this.#versions.get(`${serviceId} ${version}`), `${version} was saved`),
      );
      for (const id of taskIds) this.#launches.set(id, launch);
    }
    if (row.launch?.stop === undefined) launch.stop = undefined;
    if (row.launch?.stop === undefined || launch.stop !== undefined) return undefined;
    const { rimrock } = this.specs.get(serviceId) ?? this.aims.get(serviceId)?.spec ?? launch.spec;
    const drainSeconds = launch.isKnownHealthy(nowMs) ? rimrock.drainSeconds : 0;
    launch.stop = { atMs: nowMs, drainMs: drainSeconds * 1_000 };
    return launch;
  }

  #checkCapacity(stopped: Launch, earlier: Aim | undefined, nowMs: number): void {
    const { id } = stopped.spec;
    const aim = this.aims.get(id);
    if (aim === undefined || this.#isGivenUp(stopped) || !stopped.isKnownHealthy(nowMs)) return;
    const hasRolledBack = aim.rollout?.isRollBack && earlier && !earlier.rollout?.isRollBack;
    const least = Math.min(
      ...(hasRolledBack ? [earlier, aim] : [aim]).map((it) => this.#least(it, stopped)),
    );
    const left = this.#launchesOf(id).filter((launch) => launch.counts(nowMs)).length;
    if (left < least)
      throw new Violation(
        `stopping ${stopped.instanceId} leaves ${left} healthy of the ${least} promised`,
      );
  }

  /** A drain stops what cannot move, whatever remains. */
  #isPinnedInDrain({ instanceId, spec }: Launch): boolean {
    const agentId = this.#instances.get(instanceId)?.site?.agentId;
    const aim = this.aims.get(spec.id);
    const { set, everyAgent } = (aim?.spec ?? spec).rimrock;
    const isPinned =
      set !== undefined || everyAgent || isResident(spec) || sharedVolumesOf(spec).length > 0;
    return isPinned && [...this.#drains.values()].some((id) => id === agentId);
  }

  #least(aim: Aim, { member }: Launch): number {
    // A pool keeps its busy instances, whichever are healthy.
    if (aim.pool) return 0;
    const count =
      instancesOf(aim.spec) * (aim.spec.rimrock.everyAgent ? this.#coveredAgents(aim.id) : 1);
    // A set shrinks from its end, whatever the health of the others.
    if (member !== undefined && member >= count) return 0;
    return Math.max(promised(aim.spec, count), aim.rollout?.isRollBack ? count - 1 : 0);
  }

  #isGivenUp({ instanceId, spec: { id } }: Launch): boolean {
    return (
      this.#givenUp.has(instanceId) ||
      (this.hadTimeLimit(id) &&
        this.#launchesOf(id).some((launch) => launch.instanceId === instanceId && launch.wasAway))
    );
  }

  #coveredAgents(serviceId: string): number {
    return [...this.#instances.values()].filter(
      (it) =>
        it?.serviceId === serviceId &&
        it.goal === "RUNNING" &&
        it.incarnation > 0 &&
        !it.lostSinceMs,
    ).length;
  }

  launchOf({ taskId }: Process): Launch {
    return defined(this.#launches.get(taskId), `${taskId} is on disk before it starts`);
  }

  #launchesOf(serviceId: string): Launch[] {
    return [...new Set(this.#launches.values())].filter(({ spec }) => spec.id === serviceId);
  }
}

/** An instance that is tied to its place has to stop before its successor starts. */
function promised(spec: RunSpec, count: number): number {
  const least = Math.ceil(count * schedulingOf(spec).upgrade.minimumHealthCapacity);
  if (spec.rimrock.set) return count - 1;
  return isResident(spec) || spec.rimrock.everyAgent ? Math.min(least, count - 1) : least;
}

/** A Change has forgotten the type of its row; hence the cast. */
function rowsOf<R>(changes: readonly Change[], name: string): (readonly [string, R | undefined])[] {
  return changes.filter(({ table }) => table === name).map(({ key, after }) => [key, after as R]);
}
