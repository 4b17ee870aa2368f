/**
 * The simulator's custom executor. It runs its tasks as their `data` describes, exits when idle,
 * and checks that a task arrives before its end.
 */

import type { ContainerId } from "../../agent/containerizer/containerizer.ts";
import { ExecutorProgram, type ExecutorTask } from "../../agent/testing/hosts/executor.ts";
import type { ContainerEnd } from "../../agent/testing/hosts/witness.ts";
import { isTerminal } from "../../worker/protocol/task-state.ts";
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

/** In ms: with less than half a second it would never get a second task. */
const IDLE_MS = [500, 4_000] as const;

export class ScriptedExecutor extends ExecutorProgram {
  readonly #world: World;
  readonly #exit: () => void;

  constructor(world: World, id: ContainerId, exit: () => void) {
    super(world, id);
    this.#world = world;
    this.#exit = exit;
  }

  /** Once a second while faults occur. */
  tick(): void {
    if (this.#world.fault("executorDied")) this.#exit();
    if (this.#world.fault("executorCutOff")) this.breakStream();
  }

  protected start(task: ExecutorTask): void {
    const { run } = task;
    const updates = this.#world.truth.runs.get(run)?.updates ?? [];
    assert(!updates.some(({ state }) => isTerminal(state)), `${run} arrives before its end`);
    const { runMs, code, intent } = scriptOf(task);
    this.#world.truth.launched(run);
    this.#world.truth.containerStarted(run, intent);
    this.#world.checkTruth();
    // An executor may report RUNNING at once, late, repeatedly or never.
    const running = () => task.isLive && this.report(task, "TASK_RUNNING");
    if (!this.#world.fault("slow")) running();
    this.#world.clock.after(this.#world.between("executor", 0, 2 * runMs), running);
    this.#world.clock.after(runMs, () => {
      if (!task.isLive) return;
      this.#end(task, { type: "EXITED", code });
      this.report(task, code === 0 ? "TASK_FINISHED" : "TASK_FAILED");
    });
  }

  protected kill(task: ExecutorTask): void {
    this.#world.clock.after(scriptOf(task).termMs, () => {
      if (!task.isLive) return;
      this.abort(task);
      this.report(task, "TASK_KILLED");
    });
  }

  protected abort(task: ExecutorTask): void {
    this.#end(task, { type: "KILLED" });
  }

  protected shutDown(): void {
    this.#world.clock.after(this.#world.between("executor", 0, 7_000), () => this.#exit());
  }

  protected override mayBeIdle(): void {
    const [from, to] = IDLE_MS;
    const count = this.tasks.length;
    this.#world.clock.after(this.#world.between("executor", from, to), () => {
      if (this.isIdle && count === this.tasks.length) this.#exit();
    });
  }

  #end(task: ExecutorTask, end: ContainerEnd): void {
    task.isLive = false;
    this.#world.truth.containerEnded(task.run, end);
  }
}

function scriptOf({ info }: ExecutorTask) {
  return behaviourOf(decodeUtf8(info.data ?? new Uint8Array()) ?? "");
}
