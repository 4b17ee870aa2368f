/** A task's row as a record. */

import {
  type AgentRef,
  type FrameworkRef,
  type StatusRecord,
  type TaskRecord,
  timeOf,
} from "../../protocol/records/records.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { commandExitCode } from "../../protocol/tasks/exit-code.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { ANY_ROLE } from "../../resources/roles.ts";
import { executorOf } from "../facts/task.ts";
import { KEPT_STATUSES } from "../state/constants.ts";
import { statusTexts } from "../state/kept-statuses.ts";
import type { TaskRow, UpdateRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { storedTaskJson } from "../state/stored.ts";
import type { RefusedTask } from "../state/turn.ts";
import { everyStatus, type StatusFields } from "../task/timeline.ts";
import { agentRef } from "./agent.ts";
import { frameworkRef } from "./framework.ts";
import { amountsAsked, amountsIn, shortPairs, shortText } from "./values.ts";

/** What a record needs beyond the row. */
export interface TaskSurroundings {
  readonly framework: FrameworkRef;
  readonly agent: AgentRef;
  /** The TaskInfo or its excerpt, as wire JSON. */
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
  const containerId = containerIdIn(messages);
  return {
    id,
    run: row.seq,
    name: shortText(row.name),
    state,
    role,
    framework,
    agent,
    user,
    author: row.author,
    executor_id: executorOf(row),
    container_id: containerId?.value,
    parent_container_id: containerId?.parent?.value,
    resources: amountsIn(row.resources),
    labels: labelsInBody(body),
    launched: launchedMs === undefined ? statuses[0]?.time : timeOf(launchedMs),
    status: statuses.findLast((status) => status.state === state),
    statuses,
    statuses_left_out: row.timeline?.leftOut || undefined,
    used: row.used,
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

/** A Task as parsed wire JSON. */
export type StoredTask = Pick<
  mesos.Task,
  "task_id" | "name" | "state" | "agent_id" | "executor_id" | "user" | "labels" | "resources"
> & {
  readonly statuses?: readonly StatusFields[];
};

/** A task of which only its framework's ring knows. */
export function completedTaskRecord(
  state: MasterState,
  framework: FrameworkRef,
  task: StoredTask,
): TaskRecord {
  const { resources = [], statuses: messages = [] } = task;
  const statuses = messages.map(statusRecord);
  const containerId = containerIdIn(messages);
  return {
    id: task.task_id.value,
    name: shortText(task.name),
    state: task.state,
    role: resources[0]?.allocation_info?.role ?? ANY_ROLE,
    framework,
    agent: agentRef(state, task.agent_id.value),
    user: task.user,
    executor_id: task.executor_id?.value,
    container_id: containerId?.value,
    parent_container_id: containerId?.parent?.value,
    resources: amountsAsked(resources),
    labels: labelsOf(task),
    launched: statuses[0]?.time,
    status: statuses.findLast((status) => status.state === task.state),
    statuses,
  };
}

/** The record's `status` alone. */
export function latestStatus(
  row: TaskRow,
  updates: readonly UpdateRow[],
): StatusRecord | undefined {
  const message = statusMessages(row, updates).findLast(({ state }) => state === row.state);
  return message && statusRecord(message);
}

function containerIdIn(messages: readonly StatusFields[]): mesos.ContainerID | undefined {
  return messages.map((status) => status.container_status?.container_id).find(Boolean);
}

export function labelsInBody(body: string | undefined): TaskRecord["labels"] {
  return body?.includes('"labels"') ? labelsOf(storedTaskJson(body)) : undefined;
}

function statusMessages(row: TaskRow, updates: readonly UpdateRow[]): readonly StatusFields[] {
  const texts = statusTexts(row);
  const undelivered = updates
    .slice(-KEPT_STATUSES)
    .filter(({ uuid }) => !texts.some((text) => text.includes(uuid)));
  const all: StatusFields[] = [
    ...everyStatus(row),
    ...undelivered.map(({ status }) => JSON.parse(status)),
  ];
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
