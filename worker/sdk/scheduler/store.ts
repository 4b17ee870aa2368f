/** Where a scheduler keeps its framework's ID and its tasks across restarts. */

import type * as mesos from "../../protocol/v1/mesos.ts";

/** A task in a `SchedulerStore`. */
export interface StoredTask<Metadata = unknown> {
  readonly taskId: string;
  readonly agentId?: string;
  /**
   * How the task ended: a terminal state, or TASK_UNKNOWN if the master has no record of it. Absent
   * while the task may be running.
   */
  readonly endState?: mesos.TaskState;
  /** The JSON value that you passed to `launch`. */
  readonly metadata?: Metadata;
}

/** Everything in a `SchedulerStore`. */
export interface StoredFramework<Metadata = unknown> {
  readonly frameworkId?: string;
  readonly tasks: readonly StoredTask<Metadata>[];
}

/**
 * The storage behind a scheduler's `store` option. Use `fileStore` or `memoryStore`, or implement
 * it on your database. A scheduler makes one call at a time. A change must be durable when its
 * promise resolves.
 */
export interface SchedulerStore<Metadata = unknown> {
  /** Returns everything that is stored; `{ tasks: [] }` at first. */
  load(): Promise<StoredFramework<Metadata>>;
  /** Sets the framework's ID, and keeps the tasks. */
  saveFrameworkId(frameworkId: string): Promise<void>;
  /** Adds the tasks, replacing those with the same `taskId`. */
  saveTasks(tasks: readonly StoredTask<Metadata>[]): Promise<void>;
  /** Removes a task, if it is stored. */
  deleteTask(taskId: string): Promise<void>;
  /** Removes the framework's ID and all tasks. */
  clear(): Promise<void>;
}

/** Returns a store for tests. To simulate a restart, pass the same store to a new `Scheduler`. */
export function memoryStore<Metadata = unknown>(): SchedulerStore<Metadata> {
  let frameworkId: string | undefined;
  const tasks = new Map<string, StoredTask<Metadata>>();
  return {
    load: async () => ({
      ...(frameworkId !== undefined && { frameworkId }),
      tasks: jsonCopy([...tasks.values()]),
    }),
    async saveFrameworkId(id) {
      frameworkId = id;
    },
    async saveTasks(changed) {
      for (const task of jsonCopy(changed)) tasks.set(task.taskId, task);
    },
    async deleteTask(taskId) {
      tasks.delete(taskId);
    },
    async clear() {
      frameworkId = undefined;
      tasks.clear();
    },
  };
}

/** The value as it would come back from a file. */
export function jsonCopy<T extends object>(value: T): T {
  return JSON.parse(JSON.stringify(value));
}
