/** What is stored about runs. Their definitions stay on disk. */

import type { InstanceState } from "../../../protocol/runs.ts";
import { isFinal } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import type { FailedLaunch } from "../../../sdk/placement/failures.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import type { Site } from "../../../sdk/placement/site.ts";
import type { Row } from "../../../std/table.ts";
import type { Author } from "../../core/contract.ts";
import type { Owned } from "../../core/rights.ts";

export interface RunRow extends Row, Owned {
  readonly id: string;
  readonly name: string;
  /** The client's key, and a digest of the definition that came with it. */
  readonly request?: { readonly key: string; readonly digest: string };
  readonly author: Author;
  readonly needs: Needs;
  readonly instances: number;
  /** Over all instances. */
  readonly tasks: number;
  /** Of the definition, which each launch carries. */
  readonly bytes: number;
  readonly createdMs: number;
  readonly deadlineMs?: number;
  /** Why an agent was last declined, if the master's list of agents does not show the reason. */
  readonly obstacle?: string;
  /** Where its launches failed, and when the last one did. */
  readonly failedOn?: { readonly launches: readonly FailedLaunch[]; readonly sinceMs: number };
  readonly stop?: Stop;
  readonly endedMs?: number;
}

export interface Stop {
  readonly state: "KILLED" | "TIMED_OUT";
  readonly message: string;
}

export interface InstanceRow extends Row {
  readonly runId: string;
  /** From 1. */
  readonly number: number;
  readonly state: InstanceState;
  readonly launches: number;
  /** Absent while it waits, and if it was killed before a launch. */
  readonly launch?: Launch;
}

export interface Launch {
  readonly frameworkId: string;
  readonly site: Site;
  readonly tasks: readonly TaskEntry[];
  /** Set by the first update. From then on, the instance is never launched again. */
  readonly mayHaveRun: boolean;
  /** The master has had it. TASK_UNREACHABLE does not show that: it describes the agent. */
  readonly hasArrived?: boolean;
  /** When to ask about unreachable tasks. */
  readonly askAtMs?: number;
}

export interface TaskEntry {
  readonly id: string;
  readonly state: mesos.TaskState;
  readonly message?: string;
  /** Unreachable after its run's time limit, which its agent enforces too. */
  readonly isAbandoned?: true;
}

export function instanceKey({ runId, number }: Pick<InstanceRow, "runId" | "number">): string {
  return `${runId}/${number}`;
}

export function isOver({ state, isAbandoned }: TaskEntry): boolean {
  return isFinal(state) || isAbandoned === true;
}

export function hasFailed(task: TaskEntry): boolean {
  return isFinal(task.state) && task.state !== "TASK_FINISHED" && task.state !== "TASK_KILLED";
}
