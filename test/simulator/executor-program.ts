/**
 * A custom executor on a `Machine`. It outlives agent processes, subscribes to the current one,
 * runs its tasks as their `data` describes, and exits when idle. It checks that a task arrives only
 * once, before the task's end and before any kill.
 */

import type { ContainerId } from "../../agent/containerizer/containerizer.ts";
import type { Input } from "../../agent/core/input.ts";
import { isTerminal } from "../../worker/protocol/task-state.ts";
import type * as executor from "../../worker/protocol/v1/executor.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { decodeUtf8 } from "../../worker/protocol/wire/utf8.ts";
import { assert } from "../../worker/std/assert.ts";
import type { World } from "./world.ts";

/**
 * Reads a task's command: `run <ms> exit <code> term <ms> as <intent>`. `term` is how long the task
 * survives SIGTERM; the intent is unique to each launch that a framework asked for.
 */
export function behaviourOf(command: string) {
  const [, runMs = 0, , code = 0, , termMs = 0, , intent = 0] = command.split(" ").map(Number);
  return { runMs, code, termMs, intent };
}

type Submit = (input: Input) => void;

interface Task {
  /** As in `Truth`. */
  readonly run: string;
  readonly info: mesos.TaskInfo;
  readonly termMs: number;
  isLive: boolean;
  /** The states of its acknowledged updates. */
  readonly acknowledged: mesos.TaskState[];
}

/** In ms: with less than half a second it would never get a second task. */
const IDLE_MS = [500, 4_000] as const;

export class ExecutorProgram {
  readonly #world: World;
  readonly #id: ContainerId;
  readonly #exit: () => void;
  readonly tasks: Task[] = [];
  #updates: mesos.TaskStatus[] = [];
  #submit: Submit | undefined;
  #streams = 0;
  #stream: number | undefined;
  #isOver = false;

  /** `exit` ends the container, which in turn calls `stop`. */
  constructor(world: World, id: ContainerId, exit: () => void) {
    this.#world = world;
    this.#id = id;
    this.#exit = exit;
  }

  holds(run: string): boolean {
    return !this.#isOver && this.tasks.some((task) => task.run === run);
  }

  /** Once a second while faults occur. */
  tick(): void {
    if (this.#world.fault("executorDied")) this.#exit();
    if (this.#world.fault("executorCutOff")) this.#break();
  }

  /** `submit` reaches the current agent process; undefined: there is none. */
  connect(submit: Submit | undefined): void {
    this.#submit = submit;
    this.#stream = undefined;
    this.#subscribeSoon();
  }

  closed(stream: number): void {
    if (this.#stream !== stream) return;
    this.#stream = undefined;
    this.#subscribeSoon();
  }

  /** `runs`: of the tasks that a launch names, in their order. */
  receive(stream: number, event: executor.Event, runs: readonly string[]): void {
    if (this.#isOver || this.#stream !== stream) return;
    if (this.#world.fault("answerLost")) {
      this.#break();
      return;
    }
    switch (event.type) {
      case "LAUNCH":
      case "LAUNCH_GROUP":
        for (const [at, info] of tasksOf(event).entries()) this.#start(info, runs[at] ?? "");
        return;
      case "KILL":
        this.#kill(event.kill?.task_id.value ?? "");
        return;
      case "ACKNOWLEDGED":
        this.#acknowledged(event.acknowledged);
        return;
      case "SHUTDOWN":
        this.#world.clock.after(this.#world.between("executor", 0, 7_000), () => this.#exit());
        return;
      default:
        this.#endIfIdle();
    }
  }

  stop(): void {
    this.#isOver = true;
    for (const task of this.tasks) this.#stop(task, { type: "KILLED" });
  }

  #subscribeSoon(): void {
    const submit = this.#submit;
    // A slow executor can miss the deadline after a restart of the agent.
    const longestMs = this.#world.fault("slow") ? 5_000 : 1_000;
    this.#world.clock.after(this.#world.between("executor", 0, longestMs), () => {
      if (this.#isOver || submit === undefined || this.#submit !== submit) return;
      if (this.#stream !== undefined) return;
      const connection = ++this.#streams;
      this.#stream = connection;
      const news = this.tasks.filter(({ acknowledged }) => acknowledged.length === 0);
      submit({
        type: "EXECUTOR_SUBSCRIBED",
        containerId: this.#id,
        connection,
        taskIds: news.map(({ info }) => info.task_id.value),
        updates: [...this.#updates],
      });
    });
  }

  #break(): void {
    const connection = this.#stream;
    if (connection === undefined) return;
    this.#stream = undefined;
    this.#submit?.({
      type: "EXECUTOR_DISCONNECTED",
      containerId: this.#id,
      connection,
    });
    this.#subscribeSoon();
  }

  #start(info: mesos.TaskInfo, run: string): void {
    assert(!this.holds(run), `${run} reaches its executor once`);
    const updates = this.#world.truth.runs.get(run)?.updates ?? [];
    assert(!updates.some(({ state }) => isTerminal(state)), `${run} arrives before its end`);
    const text = decodeUtf8(info.data ?? new Uint8Array()) ?? "";
    const { runMs, code, termMs, intent } = behaviourOf(text);
    const task: Task = { run, info, termMs, isLive: true, acknowledged: [] };
    this.tasks.push(task);
    this.#world.truth.launched(run);
    this.#world.truth.containerStarted(run, intent);
    this.#world.checkTruth();
    // An executor may report RUNNING at once, late, repeatedly or never.
    const running = () => task.isLive && this.#report(task, "TASK_RUNNING");
    if (!this.#world.fault("slow")) running();
    this.#world.clock.after(this.#world.between("executor", 0, 2 * runMs), running);
    this.#world.clock.after(runMs, () => {
      if (!task.isLive) return;
      this.#stop(task, { type: "EXITED", code });
      this.#report(task, code === 0 ? "TASK_FINISHED" : "TASK_FAILED");
    });
  }

  #kill(taskId: string): void {
    const task = this.#latest(taskId);
    this.#world.clock.after(task.termMs, () => {
      if (!task.isLive) return;
      this.#stop(task, { type: "KILLED" });
      this.#report(task, "TASK_KILLED");
    });
  }

  #latest(taskId: string): Task {
    const task = this.tasks.findLast(({ info }) => info.task_id.value === taskId);
    assert(task !== undefined, `${taskId} has reached its executor`);
    return task;
  }

  #stop(task: Task, end: Parameters<World["truth"]["containerEnded"]>[1]): void {
    if (!task.isLive) return;
    task.isLive = false;
    this.#world.truth.containerEnded(task.run, end);
  }

  #report({ info }: Task, state: mesos.TaskState): void {
    const uuid = Uint8Array.from({ length: 16 }, () => this.#world.dice("executor").below(256));
    const status = { task_id: info.task_id, state, source: "SOURCE_EXECUTOR", uuid } as const;
    this.#updates.push(status);
    if (this.#stream === undefined) return;
    this.#submit?.({ type: "EXECUTOR_UPDATE", containerId: this.#id, status });
  }

  #acknowledged(event: executor.EventAcknowledged | undefined): void {
    const update = this.#updates.find(({ uuid }) => String(uuid) === String(event?.uuid));
    if (update === undefined) return;
    this.#updates = this.#updates.filter((one) => one !== update);
    this.#latest(update.task_id.value).acknowledged.push(update.state);
    this.#endIfIdle();
  }

  #endIfIdle(): void {
    const [from, to] = IDLE_MS;
    const count = this.tasks.length;
    this.#world.clock.after(this.#world.between("executor", from, to), () => {
      const isIdle = this.tasks.every(({ isLive }) => !isLive) && this.#updates.length === 0;
      if (isIdle && count === this.tasks.length) this.#exit();
    });
  }
}

export function tasksOf({ launch, launch_group }: executor.Event): readonly mesos.TaskInfo[] {
  return launch === undefined ? (launch_group?.task_group.tasks ?? []) : [launch.task];
}
