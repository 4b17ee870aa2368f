/**
 * A task's statuses, and its end: out of memory, into the bounded tail on disk.
 *
 * Each framework keeps its newest `COMPLETED_TASKS_PER_FRAMEWORK_MAX` completed tasks as texts, in
 * a ring of its own. 1. A framework's n-th completed task has the number `ring + n mod size`, so it
 * takes the place of the oldest one. 2. Its text begins with n, so that nothing needs to be
 * remembered: where a ring goes on follows from its texts.
 */

import { healthCheckWithoutSecrets } from "../../protocol/secrets.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { renderResources } from "../../resources/render.ts";
import { defined } from "../../std/assert.ts";
import { executorOf, holdsResources, stateToldTo } from "../facts/task.ts";
import type { ColdReader } from "../state/cold.ts";
import {
  KEPT_STATUS_LENGTH,
  KEPT_STATUSES,
  COMPLETED_TASKS_PER_FRAMEWORK_MAX as SIZE,
} from "../state/constants.ts";
import { countTask } from "../state/counters.ts";
import type { TaskRow } from "../state/rows.ts";
import type { MasterState } from "../state/state.ts";
import { decodeStored, storedUuid } from "../state/stored.ts";
import { taskKey } from "../state/tables.ts";
import { type Turn, timestamp } from "../state/turn.ts";

/**
 * The task with one more status by the master itself: its state becomes the status' one. What it
 * was told last by its agent (`statusState`, `statusUuid`) stays, as in Mesos.
 */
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
  const statuses = appendStatus(task, status);
  return { ...task, state: facts.state, statuses };
}

/**
 * The kept statuses and this one: of a run of equal states only the last is kept, and `data` never.
 */
export function appendStatus(task: TaskRow, status: mesos.TaskStatus): readonly string[] {
  const text = keptStatus(status);
  const repeated = lastStatus(task)?.state === status.state;
  const before = repeated ? task.statuses.slice(0, -1) : task.statuses;
  return [...before.slice(1 - KEPT_STATUSES), text];
}

/** Without `data`; one that is too long for a row is cut down to what decisions need. */
function keptStatus(status: mesos.TaskStatus): string {
  const { data: _, ...kept } = status;
  const text = encodeJson("mesos.v1.TaskStatus", kept);
  if (text.length <= KEPT_STATUS_LENGTH) return text;
  const { task_id, state, source, reason, agent_id, executor_id, timestamp, uuid } = status;
  const message = `${(status.message ?? "").slice(0, 1_000)} […]`;
  const facts = { task_id, state, source, reason, message, agent_id, executor_id, timestamp, uuid };
  return encodeJson("mesos.v1.TaskStatus", facts);
}

/**
 * Ends a task's row. Its Task message goes to its framework's completed tasks, over the oldest one.
 */
export function completeTask(turn: Turn, task: TaskRow): void {
  const { state } = turn;
  const key = taskKey(task.frameworkId, task.id);
  const framework = state.tables.framework.get(task.frameworkId);
  const { seq } = defined(framework, `task ${key} has its framework`);
  keepCompleted(state, ringOf(seq), taskMessage(state, task));
  state.cold.delete("taskBody", task.seq);
  // How it ended may be news: whoever follows the Changes is to see it before the row goes.
  if (state.tables.task.get(key) !== task) putTaskState(turn, task);
  for (const update of state.index.updatesOfTask(key)) {
    state.tables.update.delete(String(update.seq));
  }
  // The agent has carried it out; without its task it can not be sent again, so nobody would
  // acknowledge it.
  state.tables.command.delete(String(task.run));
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
  if (before !== task.state && !isTerminal(stateToldTo(framework, before))) {
    const { source, reason } = cause ?? lastStatus(task) ?? {};
    countTask(turn, framework.id, { state: stateToldTo(framework, task.state), source, reason });
  }
  return tables.task.put(task);
}

export function lastStatus({ statuses }: TaskRow): mesos.TaskStatus | undefined {
  const text = statuses.at(-1);
  return text === undefined ? undefined : decodeStatus(text);
}

/** Where the bodies of tasks are read: the state, or a snapshot of it. */
export interface BodyTexts {
  readonly cold: Pick<ColdReader, "get">;
}

/** The task as the state documents show it. */
export function taskMessage(texts: BodyTexts, task: TaskRow): mesos.Task {
  const info = taskInfo(texts, task);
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
      // Nothing of a kind is nothing to the allocator, but it was asked for in so many words.
      ...(info?.resources ?? []).filter(({ scalar }) => scalar?.value === 0),
    ],
    statuses: task.statuses.map(decodeStatus),
    // Of one that no agent has said anything of there is none.
    status_update_state: task.statusUuid === undefined ? undefined : task.statusState,
    status_update_uuid: task.statusUuid === undefined ? undefined : storedUuid(task.statusUuid),
    labels: info?.labels,
    discovery: info?.discovery,
    container: info?.container,
    health_check: info?.health_check && healthCheckWithoutSecrets(info.health_check),
    kill_policy: info?.kill_policy,
    user: info?.command?.user ?? info?.executor?.command?.user,
  };
}

export function decodeStatus(text: string): mesos.TaskStatus {
  return decodeStored("mesos.v1.TaskStatus", text);
}

/** Undefined for a task that came back with its agent after the master had lost its disk. */
function taskInfo({ cold }: BodyTexts, task: TaskRow): mesos.TaskInfo | undefined {
  const body = cold.get("taskBody", task.seq);
  if (body === undefined) return undefined;
  return decodeStored("mesos.v1.TaskInfo", body);
}

/** Texts read from disk at once: each may have a megabyte. */
const TEXTS_AT_ONCE = 16;

/** `frameworkSeq`: the `seq` that the framework had while it was not completed. */
export function ringOf(frameworkSeq: number): number {
  return frameworkSeq * SIZE;
}

export function keepCompleted(state: MasterState, ring: number, task: mesos.Task): void {
  const count = completedCount(state, ring);
  const text = `${count} ${encodeJson("mesos.v1.Task", task)}`;
  state.cold.put("completedTask", ring + (count % SIZE), text);
  state.completedCounts.set(ring, count + 1);
}

/** The framework is shown no more. */
export function forgetCompleted(state: MasterState, ring: number): void {
  const kept = Math.min(completedCount(state, ring), SIZE);
  for (let slot = 0; slot < kept; slot++) state.cold.delete("completedTask", ring + slot);
  state.completedCounts.delete(ring);
}

/** How many tasks the framework has completed in its life. */
function completedCount(state: MasterState, ring: number): number {
  const known = state.completedCounts.get(ring);
  if (known !== undefined) return known;
  const count = countIn(ring, (number) => state.cold.get("completedTask", number));
  state.completedCounts.set(ring, count);
  return count;
}

/**
 * From the first slot on the numbers go up by one, as far as the newest; so it is found in ten
 * steps.
 */
function countIn(ring: number, textAt: (number: number) => string | undefined): number {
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

export interface CompletedTask {
  /** Of its text, while it is kept. */
  readonly number: number;
  readonly task: mesos.Task;
}

/** The tasks of one framework, the one completed first first. */
export function* completedTasks(cold: ColdReader, ring: number): Generator<CompletedTask> {
  const count = countIn(ring, (number) => cold.get("completedTask", number));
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

/** A task that `completedTasks` gave, once more. */
export function completedTaskAt(cold: ColdReader, number: number): mesos.Task {
  return taskIn(defined(cold.get("completedTask", number), `completed task ${number} is kept`));
}

function taskIn(text: string): mesos.Task {
  return decodeStored("mesos.v1.Task", text.slice(text.indexOf(" ") + 1));
}
