import { commandExitCode } from "../../../worker/protocol/tasks/exit-code.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";

/** The task has no exit code (lost, refused, never launched). Same as `docker run`. */
export const EXIT_NO_STATUS = 125;
/** `--timeout` was reached. Same as timeout(1). */
export const EXIT_TIMEOUT = 124;
/** Ctrl-C: 128 + SIGINT, as in shells. */
export const EXIT_INTERRUPTED = 130;

/** The exit code for a task's terminal status. */
export function exitCodeOf(status: mesos.TaskStatus): number {
  if (status.state === "TASK_FINISHED") return 0;
  const code = commandExitCode(status.message ?? "");
  // A killed task has not done its job, even if it exited with 0.
  return code === undefined || code === 0 ? EXIT_NO_STATUS : code;
}
