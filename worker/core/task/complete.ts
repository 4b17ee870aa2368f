/**
 * A task's statuses and its completion, which moves it from memory to a ring of texts on disk. Each
 * framework has a ring of `COMPLETED_TASKS_PER_FRAMEWORK_MAX` slots.
 *
 * 1. The n-th completed task has the number `ring + n mod size`, and replaces the oldest.
 * 2. Its text begins with n, so the write position can be recovered from the ring itself.
 */

import { verdictsOf, withoutCheckResults } from "../../protocol/task-checks.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import { isConfidentialTask } from "../../protocol/tasks/confidential.ts";
import {
  containerWithoutSecrets,
  healthCheckWithoutSecrets,
} from "../../protocol/tasks/secrets.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { renderResources } from "../../resources/render.ts";
import { defined } from "../../std/assert.ts";
import { executorOf, holdsResources, shownState } from "../facts/task.ts";
import type { ColdReader } from "../state/cold.ts";
import {
  KEPT_STATUS_LENGTH,
  KEPT_STATUSES,
  COMPLETED_TASKS_PER_FRAMEWORK_MAX as SIZE,
} from "../state/constants.ts";
import { countTask } from "../state/counters.ts";
import { statusTexts } from "../state/kept-statuses.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { decodeStored, storedUuid } from "../state/stored.ts";
import { taskKey } from "../state/tables.ts";
import { type Turn, timestamp } from "../state/turn.ts";
import { PLAIN_STATUSES_LENGTH, taskBytesOf } from "../state/usage.ts";
import { shownInfo } from "./shown-info.ts";
import { extendTimeline } from "./timeline.ts";

/** In a status as wire JSON. Quotes inside a string are escaped, so this matches in none. */
const STATE = /"state":"(\w+)"/;

const SHORT_STATUSES = 3;

/** Applies a status from the master. `statusState` and `statusUuid` stay, as in Mesos. */
export function withStatus(
  turn: Turn,
  task: TaskRow,
  facts: Pick<
    mesos.TaskStatus,
    "state" | "reason" | "message" | "unreachable_time" | "container_status"
  >,
): TaskRow {
  const executorId = executorOf(task);
  const status: mesos.TaskStatus = {
    task_id: { value: task.id },
    source: "SOURCE_MASTER",
    agent_id: { value: task.agentId },
    executor_id: executorId && { value: executorId },
    timestamp: timestamp(turn),
    ...facts,
  };
  return { ...appendStatus(task, status), state: facts.state };
}

/** A status replaces the previous one if both have the same state. `encoded`: its wire JSON. */
export function appendStatus(task: TaskRow, status: mesos.TaskStatus, encoded?: string): TaskRow {
  const isWhole = encoded !== undefined && !status.data && encoded.length <= KEPT_STATUS_LENGTH;
  const text = isWhole ? encoded : keptStatus(status);
  const kept = statusTexts(task);
  const repeated = STATE.exec(kept.at(-1) ?? "")?.[1] === status.state;
  const before = repeated ? kept.slice(0, -1) : kept;
  const statuses = [...before.slice(1 - KEPT_STATUSES), text];
  if (task.timeline === undefined && statuses.length > kept.length) return { ...task, statuses };
  return { ...task, statuses, timeline: extendTimeline(task, JSON.parse(text)) };
}

/** A principal that has used up its share of memory keeps only the latest statuses, cut short. */
export function withShortStatuses({ index }: MasterState, task: TaskRow): TaskRow {
  const { usage } = index;
  const isFull =
    taskBytesOf(task) > 0 && usage.holdings.refusal(usage.holderOf(task), { taskBytes: 1 });
  if (!isFull) return task;
  const statuses = statusTexts(task)
    .slice(-SHORT_STATUSES)
    .map((text) =>
      keptStatus(decodeStored("mesos.v1.TaskStatus", text), PLAIN_STATUSES_LENGTH / SHORT_STATUSES),
    );
  return { ...task, statuses };
}

/** Drops `data`, and cuts an oversized status down to its essential fields. */
function keptStatus(status: mesos.TaskStatus, length = KEPT_STATUS_LENGTH): string {
  const { data: _, ...kept } = status;
  const text = encodeJson("mesos.v1.TaskStatus", kept);
  if (text.length <= length) return text;
  const { task_id, state, source, reason, agent_id, executor_id, timestamp, uuid } = status;
  const message = `${(status.message ?? "").slice(0, 1_000)} […]`;
  const facts = { task_id, state, source, reason, message, agent_id, executor_id, timestamp, uuid };
  const checks = { healthy: status.healthy, rimrock: status.rimrock && verdictsOf(status.rimrock) };
  return encodeJson("mesos.v1.TaskStatus", { ...facts, ...checks });
}

/** Deletes the task's row and adds the task to its framework's completed tasks. */
export function completeTask(turn: Turn, task: TaskRow): void {
  const { state } = turn;
  const key = taskKey(task.frameworkId, task.id);
  const framework = state.tables.framework.get(task.frameworkId);
  const { seq } = defined(framework, `task ${key} has its framework`);
  keepCompleted(state, ringOf(seq), taskText(state, task));
  state.cold.delete("taskBody", task.seq);
  // Readers of the Changes must see the final state before the row is deleted.
  if (state.tables.task.get(key) !== task) putTaskState(turn, task);
  for (const update of state.index.updatesOfTask(key)) {
    state.tables.update.delete(String(update.seq));
  }
  state.acknowledged.delete(task.seq);
  // Without its task the launch cannot be resent, so it would never be acknowledged.
  if (!task.isAdopted) state.tables.command.delete(String(task.run));
  state.tables.task.delete(key);
}

/**
 * Stores a task whose state may have changed, and counts it if it has just ended or become
 * unreachable. `cause` gives source and reason; it defaults to the task's last status.
 */
export function putTaskState(turn: Turn, task: TaskRow, cause?: mesos.TaskStatus): TaskRow {
  const { tables } = turn.state;
  if (turn.counters === undefined || holdsResources(task)) return tables.task.put(task);
  const framework = defined(tables.framework.get(task.frameworkId), "a task has its framework");
  const before = tables.task.get(taskKey(task.frameworkId, task.id))?.state ?? "TASK_STAGING";
  if (before !== task.state && !isTerminal(shownState(framework, before))) {
    const { source, reason } = cause ?? lastStatus(task) ?? {};
    countTask(turn, framework.id, { state: shownState(framework, task.state), source, reason });
  }
  return tables.task.put(task);
}

export function lastStatus(task: TaskRow): mesos.TaskStatus | undefined {
  const text = statusTexts(task).at(-1);
  return text === undefined ? undefined : decodeStatus(text);
}

/** The source of task bodies: the state or a snapshot. */
export interface BodyTexts {
  readonly cold: Pick<ColdReader, "get">;
}

/** The task as the state documents show it. */
export function taskMessage({ cold }: BodyTexts, task: TaskRow): mesos.Task {
  return taskWith(cold.get("taskBody", task.seq), task, shownStatuses(task));
}

function shownStatuses(task: TaskRow): mesos.TaskStatus[] {
  return statusTexts(task).map((text) => withoutCheckResults(decodeStatus(text)));
}

/** `taskMessage` as wire JSON. Most statuses can go into it as they are kept. */
function taskText({ cold }: MasterState, task: TaskRow): string {
  const body = cold.shownBody(task.seq);
  const statuses = statusTexts(task).join();
  if (statuses === "" || statuses.includes('"rimrock":'))
    return encodeJson("mesos.v1.Task", taskWith(body, task, shownStatuses(task)));
  const rest = encodeJson("mesos.v1.Task", taskWith(body, task, []));
  return `${rest.slice(0, -1)},"statuses":[${statuses}]}`;
}

function taskWith(
  body: string | undefined,
  task: TaskRow,
  statuses: mesos.TaskStatus[],
): mesos.Task {
  const info = shownInfo(body);
  const executorId = executorOf(task);
  return {
    name: task.name,
    task_id: { value: task.id },
    framework_id: { value: task.frameworkId },
    executor_id: executorId && { value: executorId },
    agent_id: { value: task.agentId },
    state: task.state,
    resources: [
      ...renderResources(task.resources, {
        allocationRole: task.role,
        refinedReservations: true,
      }),
      // Normal form drops zero amounts, but show them because the task listed them.
      ...(info?.resources ?? []).filter(({ scalar }) => scalar?.value === 0),
    ],
    statuses,
    // Absent until the agent has sent an update.
    status_update_state: task.statusUuid === undefined ? undefined : task.statusState,
    status_update_uuid: task.statusUuid === undefined ? undefined : storedUuid(task.statusUuid),
    labels: info?.labels,
    discovery: info?.discovery,
    container: info?.container && containerWithoutSecrets(info.container),
    health_check: info?.health_check && healthCheckWithoutSecrets(info.health_check),
    kill_policy: info?.kill_policy,
    user: info?.command?.user ?? info?.executor?.command?.user,
  };
}

export function decodeStatus(text: string): mesos.TaskStatus {
  return decodeStored("mesos.v1.TaskStatus", text);
}

/** For a container of Docker, `data` is the output of `docker inspect`, with the environment. */
export function shownStatus(
  { cold }: BodyTexts,
  task: TaskRow,
  status: mesos.TaskStatus,
): mesos.TaskStatus {
  const body = status.data && cold.get("taskBody", task.seq);
  const isHidden = body && isConfidentialTask(decodeStored("mesos.v1.TaskInfo", body));
  return withoutCheckResults(isHidden ? { ...status, data: undefined } : status);
}

/** Texts read from disk at once: each may have a megabyte. */
const TEXTS_AT_ONCE = 16;

/** `frameworkSeq`: the `seq` of the framework's row before its removal. */
export function ringOf(frameworkSeq: number): number {
  return frameworkSeq * SIZE;
}

/** `task`: a Task as wire JSON. */
export function keepCompleted(state: MasterState, ring: number, task: string): void {
  const count = completedCount(state, ring);
  state.cold.put("completedTask", ring + (count % SIZE), `${count} ${task}`);
  state.completedCounts.set(ring, count + 1);
}

export function forgetCompleted(state: MasterState, ring: number): void {
  const kept = Math.min(completedCount(state, ring), SIZE);
  for (let slot = 0; slot < kept; slot++) state.cold.delete("completedTask", ring + slot);
  state.completedCounts.delete(ring);
}

/** How many tasks the framework has ever completed. */
function completedCount(state: MasterState, ring: number): number {
  const known = state.completedCounts.get(ring);
  if (known !== undefined) return known;
  const count = storedCount(state.cold, ring);
  state.completedCounts.set(ring, count);
  return count;
}

/** Binary search: the numbers rise by one from the first slot to the newest. */
export function storedCount(cold: ColdReader, ring: number): number {
  const textAt = (number: number) => cold.get("completedTask", number);
  const first = textAt(ring);
  if (first === undefined) return 0;
  const begin = countOf(first);
  let [newest, beyond] = [0, SIZE];
  while (beyond - newest > 1) {
    const slot = (newest + beyond) >> 1;
    const text = textAt(ring + slot);
    if (text !== undefined && countOf(text) === begin + slot) newest = slot;
    else beyond = slot;
  }
  return begin + newest + 1;
}

function countOf(text: string): number {
  return Number(text.slice(0, text.indexOf(" ")));
}

/** A ring's n-th task as wire JSON, unless it has been overwritten. */
export function completedText(cold: ColdReader, ring: number, n: number): string | undefined {
  const text = cold.get("completedTask", ring + (n % SIZE));
  return text !== undefined && countOf(text) === n ? text.slice(text.indexOf(" ") + 1) : undefined;
}

export interface CompletedTask {
  /** The number of its cold text. */
  readonly number: number;
  readonly task: mesos.Task;
}

/** One framework's completed tasks, oldest first. */
export function* completedTasks(cold: ColdReader, ring: number): Generator<CompletedTask> {
  const count = storedCount(cold, ring);
  const oldest = count > SIZE ? count % SIZE : 0;
  yield* tasksIn(cold, ring + oldest, ring + Math.min(count, SIZE) - 1);
  yield* tasksIn(cold, ring, ring + oldest - 1);
}

function* tasksIn(cold: ColdReader, first: number, last: number): Generator<CompletedTask> {
  for (let from = first; from <= last; from += TEXTS_AT_ONCE) {
    const to = Math.min(from + TEXTS_AT_ONCE - 1, last);
    for (const [number, text] of cold.range("completedTask", from, to)) {
      yield { number, task: taskIn(text) };
    }
  }
}

/** Reads a task from `completedTasks` again. */
export function completedTaskAt(cold: ColdReader, number: number): mesos.Task {
  return taskIn(defined(cold.get("completedTask", number), `completed task ${number} is kept`));
}

function taskIn(text: string): mesos.Task {
  const task = decodeStored("mesos.v1.Task", text.slice(text.indexOf(" ") + 1));
  // Older releases stored the container with its secrets.
  return task.container ? { ...task, container: containerWithoutSecrets(task.container) } : task;
}
