/**
 * What a scheduler writes to its store, and when.
 *
 * Invariants:
 * 1. The store gets one call at a time, and the copy in memory changes only after it succeeded.
 * 2. The framework's ID is stored before any of its tasks.
 * 3. A task that has ended stays until its end was handled or, if it has metadata, until `forget`.
 */
import { isFinal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { SchedulerError } from "../error.ts";
import type { SchedulerEvent } from "../event.ts";
import { jsonCopy, type SchedulerStore, type StoredTask } from "./store.ts";

/** The task's agent has seen these ends. After the others, such as LOST, it may yet turn up. */
const CERTAIN_ENDS: readonly (mesos.TaskState | undefined)[] = [
  "TASK_FINISHED",
  "TASK_FAILED",
  "TASK_KILLED",
];

const warned = new WeakSet<object>();

/** For a scheduler without a store. Warns once for each. */
export function warnOfLostMetadata(scheduler: object, metadata: object = {}): void {
  if (Object.keys(metadata).length === 0 || warned.has(scheduler)) return;
  warned.add(scheduler);
  console.warn(
    "rimrock: the tasks' 'metadata' is not kept; give the Scheduler a 'store' to keep it",
  );
}

export class FrameworkRecord<Metadata> {
  readonly #store: SchedulerStore<Metadata>;
  #frameworkId: string | undefined;
  #tasks = new Map<string, StoredTask<Metadata>>();
  #isLoaded = false;
  #isTornDown = false;
  #last: Promise<unknown> = Promise.resolve();

  constructor(store: SchedulerStore<Metadata>) {
    this.#store = store;
  }

  /** Reads the store again, because another instance may have used it since. */
  async open(
    ownId: string | undefined,
  ): Promise<{ frameworkId?: string; unsettled: readonly StoredTask<Metadata>[] }> {
    this.#isLoaded = false;
    const stored = await this.#inTurn("load", async () => ({
      frameworkId: this.#frameworkId,
      // An end without metadata is still here only if its handler did not finish.
      unsettled: [...this.#tasks.values()].filter(
        ({ endState, metadata }) => endState === undefined || metadata === undefined,
      ),
    }));
    const { frameworkId } = stored;
    if (ownId === undefined || frameworkId === undefined || ownId === frameworkId) return stored;
    throw new SchedulerError(
      "INVALID_CALL",
      `the store belongs to framework ${frameworkId}, not ${ownId}: omit framework.id, or use another store`,
    );
  }

  tasks(): Promise<StoredTask<Metadata>[]> {
    return this.#inTurn("load", async () => jsonCopy([...this.#tasks.values()]));
  }

  /** Call before the author's code sees the event. */
  async delivering(event: SchedulerEvent): Promise<void> {
    if (event.type === "UPDATE") await this.#updated(event.status);
    if (event.type !== "SUBSCRIBED") return;
    await this.#inTurn("save the framework's ID", () => this.#saveId(event.framework_id.value));
  }

  launching(
    frameworkId: string,
    infos: readonly mesos.TaskInfo[],
    metadata: Readonly<Record<string, Metadata>> = {},
  ): Promise<void> {
    const tasks = infos.map(({ task_id: { value: taskId }, agent_id }) => ({
      taskId,
      agentId: agent_id.value,
      ...(Object.hasOwn(metadata, taskId) && { metadata: metadata[taskId] }),
    }));
    return this.#inTurn("save the tasks, so they were not launched", async () => {
      await this.#saveId(frameworkId);
      await this.#save(jsonCopy(tasks));
    });
  }

  #updated({ task_id: { value: taskId }, agent_id, state }: mesos.TaskStatus): Promise<void> {
    return this.#inTurn(`save task ${taskId}`, async () => {
      const { endState: before, ...task }: StoredTask<Metadata> = this.#tasks.get(taskId) ?? {
        taskId,
        ...(agent_id && { agentId: agent_id.value }),
      };
      if (CERTAIN_ENDS.includes(before)) return;
      if (!isFinal(state)) {
        if (before !== undefined || !this.#tasks.has(taskId)) await this.#save([task]);
      } else if (this.#tasks.has(taskId) && (!before || CERTAIN_ENDS.includes(state))) {
        await this.#save([{ ...task, endState: state }]);
      }
    });
  }

  /** Call after the update was handled. The handler may have launched the same ID again. */
  handled({ task_id: { value: taskId } }: mesos.TaskStatus): Promise<void> {
    return this.#inTurn(`delete task ${taskId}`, async () => {
      const task = this.#tasks.get(taskId);
      if (task?.endState !== undefined && task.metadata === undefined) await this.#delete(taskId);
    });
  }

  async forget(taskId: string): Promise<void> {
    const mayRun = await this.#inTurn(`delete task ${taskId}`, async () => {
      const task = this.#tasks.get(taskId);
      if (task?.endState !== undefined) await this.#delete(taskId);
      return task !== undefined && task.endState === undefined;
    });
    if (!mayRun) return;
    const message = `cannot forget task ${taskId}, which may be running: kill it, and await its end`;
    throw new SchedulerError("INVALID_CALL", message);
  }

  tornDown(): Promise<void> {
    return this.#inTurn("clear itself after the teardown", async () => {
      this.#isTornDown = true;
      await this.#store.clear();
      this.#frameworkId = undefined;
      this.#tasks.clear();
    });
  }

  /** Resolves when the calls so far have ended. */
  async settled(): Promise<void> {
    await this.#last;
  }

  async #saveId(frameworkId: string): Promise<void> {
    if (this.#isTornDown || frameworkId === this.#frameworkId) return;
    await this.#store.saveFrameworkId(frameworkId);
    this.#frameworkId = frameworkId;
  }

  async #save(tasks: readonly StoredTask<Metadata>[]): Promise<void> {
    if (this.#isTornDown) return;
    await this.#store.saveTasks(tasks);
    for (const task of tasks) this.#tasks.set(task.taskId, task);
  }

  async #delete(taskId: string): Promise<void> {
    await this.#store.deleteTask(taskId);
    this.#tasks.delete(taskId);
  }

  async #load(): Promise<void> {
    if (this.#isLoaded) return;
    const { frameworkId, tasks } = await this.#store.load();
    // A database may return null for a missing value.
    this.#frameworkId = frameworkId ?? undefined;
    this.#tasks = new Map(
      tasks.map(({ endState, ...task }) => [task.taskId, endState ? { ...task, endState } : task]),
    );
    this.#isLoaded = true;
  }

  #inTurn<T>(action: string, work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(async () => {
      await this.#load().catch(failedTo("load"));
      return work().catch(failedTo(action));
    });
    this.#last = result.catch(() => {});
    return result;
  }
}

function failedTo(action: string): (cause: unknown) => never {
  return (cause) => {
    const reason = cause instanceof Error ? cause.message : String(cause);
    const message = `the scheduler's store failed to ${action}: ${reason}`;
    throw new SchedulerError("STORE_FAILED", message, { cause });
  };
}
