/**
 * One machine: the containers, volumes and disk that outlive the agent's process. It performs the
 * agent's local effects and checks that
 *
 * 1. a run is on disk, and has no status, when it is launched; 2. nothing is fetched for a run that
 * has started; 3. a run ends only after its container, and the agent never ends a task that a live
 * executor holds; 4. an executor starts once; 5. an update is acknowledged to an executor only if
 * its run is on disk.
 */
import type {
  ContainerId,
  ContainerTermination,
  RecoveredContainer,
} from "../../agent/containerizer/containerizer.ts";
import { WATCHDOG_DELAY_MS } from "../../agent/core/container-spec.ts";
import type { Effect, Launch } from "../../agent/core/effect.ts";
import { milliseconds } from "../../agent/core/facts.ts";
import type { Input } from "../../agent/core/input.ts";
import { containersToRecover, NO_TRACE } from "../../agent/core/recovery.ts";
import { isLive, type RunRow, type StoredRows, tableNames } from "../../agent/core/rows.ts";
import { type AgentState, save } from "../../agent/core/state.ts";
import type { LocalEffect } from "../../agent/shell/host.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { assert, defined, unreachable } from "../../worker/std/assert.ts";
import type { Change } from "../../worker/std/table.ts";
import { ExecutorProgram, tasksOf } from "./executor-program.ts";
import { scriptedProgram, type TaskProgram } from "./task-program.ts";
import { runKey } from "./truth.ts";
import type { World } from "./world.ts";

/** The agent's process, as the machine sees it. */
interface Agent {
  readonly state: AgentState;
  readonly submit: (input: Input) => void;
}

/** Holds either a task (`run`, as in `Truth`) or a custom executor. */
interface Container {
  readonly task?: TaskProgram & { readonly run: string };
  readonly program?: ExecutorProgram;
  termination?: ContainerTermination;
  /** The agent waits for the container's end only once it knows of its start. */
  isWatched?: boolean;
}

const PID = 4711;
const KILLED = { kind: "SIGNALED", signal: "SIGKILL", waitStatus: 9 } as const;
const TERMINATED = { kind: "SIGNALED", signal: "SIGTERM", waitStatus: 15 } as const;

export class Machine {
  /** The content of each volume's directory, by persistence id. */
  readonly volumes = new Map<string, string>();
  /** Every custom executor that ever ran here. */
  readonly programs: ExecutorProgram[] = [];
  onTaskStart: ((task: mesos.TaskInfo) => void) | undefined;
  startProgram = scriptedProgram;
  readonly #world: World;
  readonly #name: string;
  readonly #containers = new Map<ContainerId, Container>();
  readonly #fetching = new Set<ContainerId>();
  readonly #removals: Input[] = [];
  /** Rows as JSON, by table and key. */
  readonly #disk = new Map<string, Map<string, string>>(
    tableNames.map((name) => [name, new Map()]),
  );
  #agent: Agent | undefined;
  #obstacle: string | undefined;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#name = name;
  }

  get isEmpty(): boolean {
    return this.#containers.size === 0;
  }

  /** Recovers a new agent process. As in every containerizer, unknown containers are destroyed. */
  attach(agent: Agent): void {
    const known = containersToRecover(agent.state).map(({ containerId }) => containerId);
    for (const id of this.#containers.keys()) if (!known.includes(id)) this.#remove(id);
    this.#agent = agent;
    agent.submit({ type: "RECOVERED", containers: known.map((id) => this.#recover(id)) });
    if (this.#obstacle !== undefined) this.#obstruct(this.#obstacle);
    for (const { program } of this.#containers.values()) program?.connect(agent.submit);
  }

  detach(): void {
    this.#agent = undefined;
    this.#fetching.clear();
    this.#removals.length = 0;
    for (const { program } of this.#containers.values()) program?.connect(undefined);
  }

  /** Every container ends without an exit status. */
  losePower(): void {
    this.detach();
    for (const id of this.#containers.keys())
      this.#end(id, { kind: "LOST", message: "the machine restarted" });
  }

  /** Once a second while faults occur. */
  tick(): void {
    const world = this.#world;
    for (const { program } of this.#containers.values()) program?.tick();
    if (world.fault("agentStopped")) this.#agent?.submit({ type: "SHUTDOWN", reason: "SIGNAL" });
    if (this.#obstacle !== undefined || !world.fault("agentObstructed")) return;
    this.#obstruct("its disk is full");
    world.clock.after(world.between("obstacle", 1_000, 60_000), () => this.#obstruct(undefined));
  }

  commit(changes: readonly Change[]): void {
    for (const { table, key, after } of changes) {
      if (after === undefined) this.#table(table).delete(key);
      else this.#table(table).set(key, JSON.stringify(after));
      if (table === "run" && after !== undefined) this.#checkEnd(after as RunRow);
    }
    this.#world.truth.agentDid(changes);
    this.#world.checkTruth();
  }

  rows(): StoredRows {
    const rowsOf = (name: string) => [...this.#table(name).values()].map((row) => JSON.parse(row));
    const tables = tableNames.map((name) => [name, rowsOf(name)]);
    return Object.fromEntries(tables);
  }

  /** Fails if the agent has changed a row without a Change. */
  checkDisk(state: AgentState): void {
    for (const [name, rows] of Object.entries(save(state))) {
      const stored = new Set(this.#table(name).values());
      const isSame = rows.every((row) => stored.has(JSON.stringify(row)));
      assert(isSame && rows.length === stored.size, `table ${name} on disk is as in memory`);
    }
  }

  perform(effect: LocalEffect): unknown {
    const { clock } = this.#world;
    switch (effect.type) {
      case "FETCH":
        return this.#fetch(effect);
      case "CANCEL_FETCH":
        return this.#fetching.delete(effect.containerId);
      case "LAUNCH":
        return this.#launch(effect);
      case "TERMINATE": {
        const task = this.#containers.get(effect.containerId)?.task;
        task?.signalled?.();
        return task && clock.after(task.termMs, () => this.#end(effect.containerId, TERMINATED));
      }
      case "DESTROY":
        return clock.after(1, () => this.#end(effect.containerId, KILLED));
      case "REMOVE":
        return this.#remove(effect.containerId);
      case "MAKE_VOLUME": {
        const id = effect.volume.persistenceId;
        return this.volumes.set(id, this.volumes.get(id) ?? "");
      }
      case "REMOVE_VOLUME":
        this.volumes.delete(effect.volume.persistenceId);
        this.#removals.push({ type: "VOLUME_REMOVED", volume: effect.volume });
        return this.#later(() => this.#reportRemovals());
      case "CHECK": {
        const { containerId, kind } = effect;
        // As a `busy` command: busy, idle or a failure.
        const codes = this.#world.faultsOn ? [0, 0, 1, 1, 1, 1, 1, 2] : [1];
        const value = effect.gauge && this.#world.pick("gauge", codes);
        const measured = value === undefined ? undefined : ({ kind: "NUMBER", value } as const);
        const result = measured ??
          this.#containers.get(containerId)?.task?.check?.() ?? {
            kind: "EXIT_CODE",
            code: this.#world.dice("check").below(2),
          };
        return this.#later(({ submit }) =>
          submit({ type: "CHECK_DONE", containerId, kind, result }),
        );
      }
      case "EXECUTOR_EVENT":
        return this.#sendEvent(effect);
      case "CLOSE_EXECUTOR_STREAM": {
        const program = this.#containers.get(effect.containerId)?.program;
        // Behind the events that are on their way.
        return clock.after(1, () => program?.closed(effect.connection));
      }
      // The core has to ignore the result of a cancelled check.
      case "CANCEL_CHECK":
      case "UPDATE_LIMITS":
        return undefined;
      default:
        return unreachable(effect);
    }
  }

  #table(name: string): Map<string, string> {
    return defined(this.#disk.get(name), `${name} is a table`);
  }

  #storedRun(id: ContainerId): RunRow {
    return JSON.parse(defined(this.#table("run").get(id), "a run is on disk before its launch"));
  }

  #checkEnd(run: RunRow): void {
    if (isLive(run)) return;
    const own = this.#containers.get(run.containerId);
    assert(own === undefined || own.termination !== undefined, `${run.taskId} has really ended`);
    const isHeld = run.parentId && this.#containers.get(run.parentId)?.program?.holds(keyOf(run));
    assert(!isHeld || !run.status?.includes("SOURCE_AGENT"), `its executor ends ${run.taskId}`);
  }

  #obstruct(obstacle: string | undefined): void {
    this.#obstacle = obstacle;
    this.#agent?.submit({ type: "LAUNCH_OBSTACLE", obstacle });
  }

  /** Runs `action` after a while, unless the agent's process has ended by then. */
  #later(action: (agent: Agent) => void): void {
    const agent = this.#agent;
    if (agent === undefined) return;
    const delayMs = this.#world.between("machine", 1, this.#world.fault("slow") ? 5_000 : 30);
    this.#world.clock.after(delayMs, () => this.#agent === agent && action(agent));
  }

  #fetch({ containerId, custom }: Launch): void {
    const run = custom ? undefined : keyOf(this.#storedRun(containerId));
    assert(!this.#world.truth.runs.get(run ?? "")?.started, `${run} is fetched before it starts`);
    this.#fetching.add(containerId);
    this.#later(({ submit }) => {
      if (!this.#fetching.delete(containerId) || this.#fails(containerId, run)) return;
      submit({ type: "FETCHED", containerId });
    });
  }

  /** A crash during a launch leaves either no container, or one that the agent has not seen. */
  #launch({ containerId, task, custom }: Launch): void {
    const row = custom ? undefined : this.#storedRun(containerId);
    assert(row?.status === undefined, "a run has no status before its launch");
    const run = row && keyOf(row);
    if (run !== undefined) this.#world.truth.launched(run);
    this.#world.checkTruth();
    this.#later(({ submit }) => {
      if (this.#fails(containerId, run)) return;
      assert(!this.#containers.has(containerId), "a container starts once");
      const container = run
        ? this.#startTask(containerId, run, task)
        : this.#startExecutor(containerId);
      this.#containers.set(containerId, container);
      this.#startWatchdog(containerId, task);
      this.#later(() => {
        // The real shell removes a volume synchronously, so no later start is reported first.
        this.#reportRemovals();
        submit({ type: "CONTAINER_STARTED", containerId, pid: PID });
        container.isWatched = true;
        this.#reportEnd(containerId, container);
      });
    });
  }

  #startWatchdog(id: ContainerId, { max_completion_time }: mesos.TaskInfo): void {
    const limitMs = milliseconds(max_completion_time);
    if (limitMs !== undefined)
      this.#world.clock.after(limitMs + WATCHDOG_DELAY_MS, () => this.#end(id, KILLED));
  }

  #reportRemovals(): void {
    for (const input of this.#removals.splice(0)) this.#agent?.submit(input);
  }

  #fails(containerId: ContainerId, run: string | undefined): boolean {
    if (!this.#world.fault("launchFailed")) return false;
    if (run !== undefined) this.#world.truth.containerEnded(run, { type: "LAUNCH_FAILED" });
    this.#agent?.submit({ type: "LAUNCH_FAILED", containerId, message: "no more processes" });
    return true;
  }

  #startTask(id: ContainerId, run: string, task: mesos.TaskInfo): Container {
    const world = this.#world;
    const command = task.command?.value ?? "";
    const exit = (code: number) => this.#end(id, { kind: "EXITED", code, waitStatus: code << 8 });
    const program = this.startProgram(task, exit);
    const { runMs, code, intent } = program;
    world.truth.containerStarted(run, intent);
    world.checkTruth();
    world.trace(this.#name, () => `container of run ${run} starts: ${command}`);
    this.onTaskStart?.(task);
    if (runMs !== undefined) world.clock.after(runMs, () => exit(code));
    return { task: { ...program, run } };
  }

  #startExecutor(id: ContainerId): Container {
    const exit = (): void => this.#end(id, { kind: "EXITED", code: 0, waitStatus: 0 });
    const program = new ExecutorProgram(this.#world, id, exit);
    this.programs.push(program);
    program.connect(this.#agent?.submit);
    return { program };
  }

  #sendEvent({ containerId, connection, event }: Effect & { type: "EXECUTOR_EVENT" }): void {
    const acknowledged = event.acknowledged?.task_id.value;
    if (acknowledged !== undefined) {
      const rows = [...this.#table("run").values(), ...this.#table("completedRun").values()];
      const isStored = rows.some((row) => row.includes(`"taskId":"${acknowledged}"`));
      assert(isStored, `${acknowledged} is on disk when its update is acknowledged`);
    }
    const runs = tasksOf(event).map(({ task_id }) => {
      const row = [...(this.#agent?.state.run.values() ?? [])].findLast(
        (run) => run.parentId === containerId && run.taskId === task_id.value,
      );
      return runKey(Number(row?.runNumber), task_id.value);
    });
    const program = this.#containers.get(containerId)?.program;
    this.#world.clock.after(1, () => program?.receive(connection, event, runs));
  }

  #recover(containerId: ContainerId): RecoveredContainer {
    const container = this.#containers.get(containerId);
    if (container === undefined) return { containerId, state: "ENDED", termination: NO_TRACE };
    container.isWatched = true;
    const { termination, program } = container;
    if (termination === undefined) return { containerId, state: "RUNNING", pid: PID };
    const lost = { kind: "LOST", message: "its exit status is unknown" } as const;
    const isLost = program !== undefined && this.#world.dice("executor").below(2) === 0;
    return { containerId, state: "ENDED", termination: isLost ? lost : termination };
  }

  #remove(id: ContainerId): void {
    this.#end(id, KILLED);
    this.#containers.delete(id);
  }

  #end(id: ContainerId, termination: ContainerTermination): void {
    const container = this.#containers.get(id);
    if (container === undefined || container.termination !== undefined) return;
    container.termination = termination;
    container.program?.stop();
    container.task?.ended?.(termination.kind === "EXITED" ? termination.code : undefined);
    const run = container.task?.run;
    if (run !== undefined) {
      const exited = termination.kind === "EXITED";
      this.#world.truth.containerEnded(
        run,
        exited ? { type: "EXITED", code: termination.code } : { type: "KILLED" },
      );
    }
    this.#world.trace(this.#name, () => `${run ?? "an executor"} ends: ${termination.kind}`);
    this.#reportEnd(id, container);
  }

  #reportEnd(containerId: ContainerId, { termination, isWatched }: Container): void {
    if (termination === undefined || !isWatched) return;
    this.#later(({ submit }) => submit({ type: "CONTAINER_ENDED", containerId, termination }));
  }
}

function keyOf({ runNumber, taskId }: RunRow): string {
  return runKey(Number(runNumber), taskId);
}
