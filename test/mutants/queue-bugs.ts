/** Bugs that authors of frameworks make, as edits of docs/examples/queue-typescript/queue.ts. */
export interface PlantedBug {
  readonly name: string;
  /** Each `from` is in the file exactly once. */
  readonly edits: readonly { readonly from: string; readonly to: string }[];
}

export const queueBugs: readonly PlantedBug[] = [
  {
    // The SDK always asks the master about stored tasks, so the bug is to act before the answer.
    name: "no reconciliation after a restart",
    edits: [
      {
        from: "this.#running.set(task.taskId, item);",
        to: 'this.#record(item, "TASK_LOST", "the queue was restarted");',
      },
    ],
  },
  {
    name: "a relaunch on TASK_UNREACHABLE",
    edits: [
      {
        from: 'isTerminal(state) || state === "TASK_UNKNOWN"',
        to: 'isTerminal(state) || state === "TASK_UNKNOWN" || state === "TASK_UNREACHABLE"',
      },
    ],
  },
  {
    // Any test of a retry would notice if it never revived offers.
    name: "no revive after a task is lost",
    edits: [
      { from: '=== "will retry") await', to: '=== "will retry" && state === "TASK_FAILED") await' },
    ],
  },
  {
    name: "an uncaught retryable error",
    edits: [
      {
        from: "if (!(SchedulerError.is(error) && error.retryable)) throw error;",
        to: "throw error;",
      },
    ],
  },
  {
    name: "tasks recorded only after the launch's response",
    edits: [
      { from: "this.#running.set(id, item);", to: "" },
      {
        from: "else await this.#scheduler.decline(offer);",
        to: `else await this.#scheduler.decline(offer);
          for (const { name, metadata } of tasks) this.#running.set(name, metadata);`,
      },
    ],
  },
];
