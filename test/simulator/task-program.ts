/** What runs inside a command task's container. */
import type { CheckResult } from "../../agent/core/check-plan.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { behaviourOf } from "./executor-program.ts";

export interface TaskProgram {
  /** It exits with `code` after this long. Undefined: never. */
  readonly runMs: number | undefined;
  readonly code: number;
  /** How long it takes to obey SIGTERM. */
  readonly termMs: number;
  /** No two containers may start with the same one. */
  readonly intent: number | string;
  /** Absent: checks pass or fail at random. */
  check?(): CheckResult;
  signalled?(): void;
  ended?(exitCode: number | undefined): void;
}

export type StartProgram = (task: mesos.TaskInfo, exit: (code: number) => void) => TaskProgram;

export const scriptedProgram: StartProgram = (task) => behaviourOf(task.command?.value ?? "");
