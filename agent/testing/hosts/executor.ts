/**
 * A custom executor's side of its protocol with the agent. It outlives agent processes, subscribes
 * to the current one, and repeats its updates until they are acknowledged. A subclass runs the
 * tasks. It checks that a task arrives only once, and before any kill.
 */

import type * as executor from "../../../worker/protocol/v1/executor.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { assert } from "../../../worker/std/assert.ts";
import type { ContainerId, ContainerTermination } from "../../containerizer/containerizer.ts";
import type { Input } from "../../core/input.ts";
import type { Environment } from "./environment.ts";

type Submit = (input: Input) => void;

export interface ExecutorTask {
  /** Its `runKey`. */
  readonly run: string;
  readonly info: mesos.TaskInfo;
  isLive: boolean;
  /** The states of its acknowledged updates. */
  readonly acknowledged: mesos.TaskState[];
}

export abstract class ExecutorProgram {
  readonly #world: Environment;
  readonly #id: ContainerId;
  readonly tasks: ExecutorTask[] = [];
  #updates: mesos.TaskStatus[] = [];
  #submit: Submit | undefined;
  #streams = 0;
  #stream: number | undefined;
  #isOver = false;

  constructor(world: Environment, id: ContainerId) {
    this.#world = world;
    this.#id = id;
  }

  protected abstract start(task: ExecutorTask): void;

  protected abstract kill(task: ExecutorTask): void;

  /** The task was live when the executor's container ended. */
  protected abstract abort(task: ExecutorTask, termination: ContainerTermination): void;

  /** The agent asks the executor to exit. */
  protected abstract shutDown(): void;

  /** An event may have left the executor with nothing to do. */
  protected mayBeIdle(): void {}

  protected get isIdle(): boolean {
    return this.tasks.every(({ isLive }) => !isLive) && this.#updates.length === 0;
  }

  holds(run: string): boolean {
    return !this.#isOver && this.tasks.some((task) => task.run === run);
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
      this.breakStream();
      return;
    }
    switch (event.type) {
      case "LAUNCH":
      case "LAUNCH_GROUP":
        for (const [at, info] of tasksOf(event).entries()) this.#start(info, runs[at] ?? "");
        return;
      case "KILL":
        this.kill(this.#latest(event.kill?.task_id.value ?? ""));
        return;
      case "ACKNOWLEDGED":
        this.#acknowledged(event.acknowledged);
        return;
      case "SHUTDOWN":
        this.shutDown();
        return;
      default:
        this.mayBeIdle();
    }
  }

  stop(termination: ContainerTermination): void {
    this.#isOver = true;
    for (const task of this.tasks) if (task.isLive) this.abort(task, termination);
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

  breakStream(): void {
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
    const task: ExecutorTask = { run, info, isLive: true, acknowledged: [] };
    this.tasks.push(task);
    this.start(task);
  }

  #latest(taskId: string): ExecutorTask {
    const task = this.tasks.findLast(({ info }) => info.task_id.value === taskId);
    assert(task !== undefined, `${taskId} has reached its executor`);
    return task;
  }

  protected report(
    { info }: ExecutorTask,
    state: mesos.TaskState,
    more: Partial<mesos.TaskStatus> = {},
  ): void {
    const uuid = Uint8Array.from({ length: 16 }, () => this.#world.dice("executor").below(256));
    const status = {
      task_id: info.task_id,
      state,
      source: "SOURCE_EXECUTOR",
      uuid,
      ...more,
    } as const;
    this.#updates.push(status);
    if (this.#stream === undefined) return;
    this.#submit?.({ type: "EXECUTOR_UPDATE", containerId: this.#id, status });
  }

  #acknowledged(event: executor.EventAcknowledged | undefined): void {
    const update = this.#updates.find(({ uuid }) => String(uuid) === String(event?.uuid));
    if (update === undefined) return;
    this.#updates = this.#updates.filter((one) => one !== update);
    this.#latest(update.task_id.value).acknowledged.push(update.state);
    this.mayBeIdle();
  }
}

export function tasksOf({ launch, launch_group }: executor.Event): readonly mesos.TaskInfo[] {
  return launch === undefined ? (launch_group?.task_group.tasks ?? []) : [launch.task];
}
