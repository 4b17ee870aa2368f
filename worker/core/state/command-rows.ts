/** The master's commands to agents, as they are stored until each is acknowledged. */

import type {
  AgentId,
  ExecutorId,
  FrameworkId,
  OperationUuid,
  TaskId,
} from "../../protocol/ids.ts";
import type { Row } from "../../std/table.ts";
import type { DrainConfig } from "./agent-service.ts";

/** A command that the agent has not acknowledged. Its number is its `seq`. */
export interface CommandRow extends Row {
  readonly agentId: AgentId;
  readonly command: AgentCommand;
}
export type AgentCommand =
  /** The TaskInfo is read from the task's body when the command is sent. */
  | { readonly type: "RUN_TASK"; readonly frameworkId: FrameworkId; readonly taskId: TaskId }
  | {
      readonly type: "KILL_TASK";
      readonly frameworkId: FrameworkId;
      readonly taskId: TaskId;
      readonly run: number;
      /** Nanoseconds as decimal text: 64 bits. */
      readonly gracePeriodNs?: string;
      readonly isPreemption?: true;
    }
  | { readonly type: "SHUTDOWN_FRAMEWORK"; readonly frameworkId: FrameworkId }
  /** The FrameworkInfo is read from the framework's row when the command is sent. */
  | { readonly type: "UPDATE_FRAMEWORK"; readonly frameworkId: FrameworkId }
  /** Runs missing from the agent's registration; it reports each one that it does not have. */
  | { readonly type: "RECONCILE_TASKS"; readonly runs: readonly RunKey[] }
  /** The tasks of one LAUNCH_GROUP; their TaskInfos are read from the tasks' bodies. */
  | {
      readonly type: "RUN_TASK_GROUP";
      readonly frameworkId: FrameworkId;
      readonly executorId: ExecutorId;
      readonly taskIds: readonly TaskId[];
    }
  /** Once the agent has it on disk the operation is finished. */
  | { readonly type: "APPLY_OPERATION"; readonly uuid: OperationUuid }
  | { readonly type: "DRAIN"; readonly config: DrainConfig }
  /** The agent kills all its tasks and exits. */
  | { readonly type: "SHUTDOWN"; readonly message: string }
  | {
      readonly type: "SHUTDOWN_EXECUTOR";
      readonly frameworkId: FrameworkId;
      readonly executorId: ExecutorId;
    };

/** One run of a task. */
export interface RunKey {
  readonly frameworkId: FrameworkId;
  readonly taskId: TaskId;
  readonly run: number;
}
