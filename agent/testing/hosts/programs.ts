/** What runs inside the containers of a simulated machine. */
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import type { ContainerTermination, Launched } from "../../containerizer/containerizer.ts";
import type { CheckResult } from "../../core/check-plan.ts";
import type { Effect, Launch } from "../../core/effect.ts";
import type { ExecutorProgram } from "./executor.ts";

export interface TaskProgram {
  /** It exits with `code` after this long. Undefined: never. */
  readonly runMs: number | undefined;
  readonly code: number;
  /** How long it takes to obey SIGTERM. */
  readonly termMs: number;
  /** For the witness: no two containers may start with the same one. */
  readonly intent: number | string;
  /** Its addresses, if it has a network of its own. */
  readonly addresses?: Omit<Launched, "pid"> | undefined;
  check?(effect: CheckEffect): CheckResult;
  signalled?(): void;
  ended?(exitCode: number | undefined, termination: ContainerTermination): void;
}

export type CheckEffect = Effect & { readonly type: "CHECK" };

export type StartProgram = (
  task: mesos.TaskInfo,
  exit: (code: number, statusData?: string) => void,
  launch: Launch,
) => TaskProgram;

export interface Programs {
  /**
   * Runs before a container starts, and later calls `done`, with the reason if it cannot. The
   * result cancels it. Absent: containers need no preparation.
   */
  prepare?(launch: Launch, done: (failure?: string) => void): () => void;
  readonly task: StartProgram;
  /** `exit` ends the container, which in turn stops the program. */
  executor(launch: Launch, exit: () => void): ExecutorProgram;
  /** `program` is undefined if the container holds no task. */
  check(effect: CheckEffect, program: TaskProgram | undefined): CheckResult;
}
