/** A task's row as a record. */

import { commandExitCode } from "../../protocol/exit-code.ts";
import {
  type AgentRef,
  type FrameworkRef,
  type StatusRecord,
  type TaskRecord,
  timeOf,
} from "../../protocol/records/records.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { ANY_ROLE } from "../../resources/roles.ts";
import { executorOf } from "../facts/task.ts";
import { KEPT_STATUSES } from "../state/constants.ts";
import type { TaskRow, UpdateRow } from "../state/rows.ts";
import type { RefusedTask } from "../state/turn.ts";
import { frameworkRef } from "./framework.ts";
import { amountsAsked, amountsIn, shortPairs, shortText } from "./values.ts";

/** What a record needs beyond the row. */
export interface TaskSurroundings {
  readonly framework: FrameworkRef;
  readonly agent: AgentRef;
  /** The TaskInfo as wire JSON. */
  readonly body: string | undefined;
  /** The agent's updates, which the row only gets once the framework does. */
  readonly updates: readonly UpdateRow[];
}

export function taskRecord(
  row: TaskRow,
  { framework, agent, body, updates }: TaskSurroundings,
): TaskRecord {
  const { id, state, role, user, launchedMs } = row;
  const messages = statusMessages(row, updates);
  const statuses = messages.map(statusRecord);
  return {
    id,
    run: row.seq,
    name: shortText(row.name),
    state,
    role,
    framework,
    agent,
    user,
    executor_id: executorOf(row),
    container_id: messages
      .map((status) => status.container_status?.container_id?.value)
      .find(Boolean),
    resources: amountsIn(row.resources),
    labels: body?.includes('"labels"') ? labelsOf(JSON.parse(body)) : undefined,
    launched: launchedMs === undefined ? statuses[0]?.time : timeOf(launchedMs),
    status: statuses.findLast((status) => status.state === state),
    statuses,
  };
}

/** A refused launch has no row. */
export function refusedTaskRecord(
  { framework, task, status: message }: RefusedTask,
  agent: AgentRef,
): TaskRecord {
  const status = statusRecord(message);
  const role = task.resources?.[0]?.allocation_info?.role;
  const user = task.command?.user ?? task.executor?.command?.user;
  return {
    id: shortText(task.task_id.value),
    name: shortText(task.name),
    state: status.state,
    role: framework.roles.find((own) => own === role) ?? framework.roles[0] ?? ANY_ROLE,
    framework: frameworkRef(framework),
    agent,
    user: user && shortText(user),
    resources: amountsAsked(task.resources ?? []),
    labels: labelsOf(task),
    launched: status.time,
    status,
    statuses: [status],
  };
}

/** Wire JSON has these fields in their decoded form, and parsing is far cheaper than decoding. */
type StatusFields = Pick<
  mesos.TaskStatus,
  "state" | "source" | "reason" | "message" | "healthy" | "timestamp"
> & {
  readonly container_status?: Pick<mesos.ContainerStatus, "container_id">;
};

function statusMessages(row: TaskRow, updates: readonly UpdateRow[]): readonly StatusFields[] {
  const undelivered = updates
    .slice(-KEPT_STATUSES)
    .filter(
      ({ acknowledged, uuid }) =>
        !acknowledged && !row.statuses.some((text) => text.includes(uuid)),
    );
  const all: StatusFields[] = [...row.statuses, ...undelivered.map(({ status }) => status)].map(
    (text) => JSON.parse(text),
  );
  // The master may end a task before its framework has had the agent's earlier updates.
  return all.sort((a, b) => Number(isTerminal(a.state)) - Number(isTerminal(b.state)));
}

export function statusRecord({
  timestamp = 0,
  state,
  source,
  reason,
  message,
  healthy,
}: StatusFields): StatusRecord {
  return {
    time: timeOf(Math.round(timestamp * 1_000)),
    state,
    source,
    reason,
    message: message && shortText(message),
    healthy,
    exit_code: isTerminal(state) ? commandExitCode(message ?? "") : undefined,
  };
}

export function labelsOf({ labels }: Pick<mesos.TaskInfo, "labels">): TaskRecord["labels"] {
  return labels?.labels && shortPairs(labels.labels.map(({ key, value = "" }) => [key, value]));
}
