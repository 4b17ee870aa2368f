/** Finds the runs that a commit ends, and notes what an upload needs once they are forgotten. */

import { sandboxOwner } from "../../../worker/api/author-label.ts";
import { OUTPUT_OWNER_BYTES } from "../../../worker/protocol/files/task-output.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import type { Change } from "../../../worker/std/table.ts";
import { executorContainer, isLive, type RunRow } from "../../core/rows.ts";
import type { AgentState } from "../../core/state.ts";
import { decodeStored } from "../../core/stored.ts";
import { outputFolder } from "../sandbox.ts";

/** Stored as JSON. */
export interface EndedRun {
  /** The run's container id. */
  readonly id: string;
  readonly agentId: string;
  /** The container whose sandbox holds the output. */
  readonly sandboxId: string;
  /** Relative to the work directory. */
  readonly folder: string;
  /** Wall time. */
  readonly endedMs: number;
  readonly names: Pick<link.OutputFile, "framework" | "task" | "container" | "owner" | "user">;
}

export function endedRuns(
  state: AgentState,
  changes: readonly Change[],
  wallMs: number,
): readonly EndedRun[] {
  return changes.flatMap(({ table, before, after }) => {
    if (table !== "run" || before === undefined) return [];
    // The table's name determines the row's type.
    const [was, is] = [before as RunRow, after as RunRow | undefined];
    if (!isLive(was) || (is !== undefined && isLive(is))) return [];
    const run = is ?? was;
    return {
      id: run.containerId,
      agentId: run.agentId,
      sandboxId: executorContainer(run),
      folder: outputFolder("", run),
      endedMs: wallMs,
      names: {
        framework: run.frameworkId,
        task: run.taskId,
        container: reportedContainer(run),
        ...ownerOf(state, changes, run),
      },
    };
  });
}

/** Readers know a task's container only from its statuses. A failed launch reports none. */
function reportedContainer({ status, earlierStatuses = [] }: RunRow): string | undefined {
  return [earlierStatuses, status ?? []]
    .flat()
    .map((text) => decodeStored("mesos.v1.TaskStatus", text).container_status?.container_id?.value)
    .find(Boolean);
}

/** As for the sandbox, the executor's user counts. What stays unknown shuts limited callers out. */
function ownerOf(
  state: AgentState,
  changes: readonly Change[],
  run: RunRow,
): Pick<link.OutputFile, "owner" | "user"> {
  const infoOf = (table: "framework" | "executor", key: string): string | undefined => {
    const row =
      state[table].get(key) ??
      changes.findLast((change) => change.table === table && change.key === key)?.before;
    return row && "info" in row ? String(row.info) : undefined;
  };
  const framework = infoOf("framework", run.frameworkId);
  if (framework === undefined) return {};
  const frameworkInfo = decodeStored("mesos.v1.FrameworkInfo", framework);
  const [name, info] =
    run.parentId === undefined
      ? (["mesos.v1.TaskInfo", run.info] as const)
      : (["mesos.v1.ExecutorInfo", infoOf("executor", run.parentId)] as const);
  const executor = info === undefined ? undefined : decodeStored(name, info);
  const owner = sandboxOwner(frameworkInfo, executor);
  const user = executor && (executor.command?.user || frameworkInfo.user);
  return Buffer.byteLength([owner, user].join("")) > OUTPUT_OWNER_BYTES ? {} : { owner, user };
}
