/**
 * LAUNCH and LAUNCH_GROUP turn tasks into rows and commands. LAUNCH refuses tasks one by one; a
 * group is launched with one command, or refused as a whole.
 */

import type { ExecutorId, TaskId } from "../../protocol/ids.ts";
import { checkCommandsOf } from "../../protocol/task-checks.ts";
import { confinementOf, withConfinement } from "../../protocol/tasks/isolation.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { encodeJson } from "../../protocol/wire/json.ts";
import { equals, normalize, subtract } from "../../resources/algebra.ts";
import { describeResourceError, parseResources } from "../../resources/parse.ts";
import type { Resources } from "../../resources/resource.ts";
import { covers, notShared } from "../../resources/shared.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { frameworkInfo } from "../facts/framework.ts";
import { confinementOfLaunch, userRefusal } from "../facts/isolation.ts";
import { shownState } from "../facts/task.ts";
import type { Pool } from "../offer/offer.ts";
import { enqueueNumbered } from "../relay/commands.ts";
import { termsOf } from "../request/terms.ts";
import { auditRefusal } from "../state/audit-log.ts";
import { countTask } from "../state/counters.ts";
import type { ExecutorRow, FrameworkRow, TaskRow } from "../state/rows.ts";
import type { SecretUse } from "../state/secret-rows.ts";
import { type MasterState, newSeq } from "../state/state.ts";
import { decodeStored } from "../state/stored.ts";
import { executorKey } from "../state/tables.ts";
import { authorField, frameworkCaller, sendEvent, type Turn, timestamp } from "../state/turn.ts";
import { confined, confinementRefusal } from "./confine.ts";
import { overShares } from "./room.ts";
import { secretUseOf } from "./secrets.ts";
import { excerptOf } from "./shown-info.ts";
import {
  mixedCpus,
  notLeft,
  validateCustomExecutor,
  validateGroupExecutor,
  validateTaskItself,
} from "./validate.ts";
import { hasNetworkCheck } from "./validate-parts.ts";

/** The error message for a malformed LAUNCH, which fails all of its tasks. */
export function malformedLaunch(operation: mesos.OfferOperation): string | undefined {
  if (operation.id !== undefined) {
    return "LAUNCH must not have an operation id; remove operation.id";
  }
  return malformedTask(operation.launch?.task_infos ?? []);
}

/** One malformed resource fails all tasks of the operation (framework/offers.ts). */
export function malformedTask(tasks: readonly mesos.TaskInfo[]): string | undefined {
  for (const { task_id, resources, executor } of tasks) {
    const own = parseResources(resources);
    if (!own.ok) return `Task ${task_id.value}'s ${describeResourceError(own.error)}`;
    const more = parseResources(executor?.resources);
    if (!more.ok) return `Task ${task_id.value}'s executor's ${describeResourceError(more.error)}`;
  }
  return undefined;
}

/** Launches the valid tasks and returns the rest of the pool. */
export function launchTasks(
  turn: Turn,
  framework: FrameworkRow,
  operation: mesos.OfferOperation,
  pool: Pool,
): Pool {
  let left = pool;
  const confinement = confinementOfLaunch(turn.state.tables, framework, turn.principal, pool.role);
  for (const task of operation.launch?.task_infos ?? []) {
    left = launchTask(turn, framework, confined(task, confinement), left);
  }
  return left;
}

function launchTask(turn: Turn, framework: FrameworkRow, task: mesos.TaskInfo, pool: Pool): Pool {
  const valid = validateTask(turn, framework, task, pool);
  if (!valid.ok) {
    refuseTask(turn, framework, task, invalidTask(valid.error));
    return pool;
  }
  const message = unauthorized(turn, framework, task, { pool });
  if (message !== undefined) {
    const reason = "REASON_TASK_UNAUTHORIZED";
    refuseTask(turn, framework, task, { state: "TASK_ERROR", reason, message });
    return pool;
  }
  const { resources, executor, secretUse } = valid.value;
  if (executor !== undefined) addExecutor(turn, framework, executor, pool);
  const taskId = task.task_id.value as TaskId;
  // The agent gets the executor as it was validated.
  const info = executor === undefined ? task : { ...task, executor: executor.info };
  const executorId = executor?.info.executor_id.value ?? taskId;
  const run = addTask(turn, framework, info, {
    pool,
    resources,
    executorId: executorId as ExecutorId,
    hasOwnExecutor: executor !== undefined,
    secretUse,
  });
  enqueueNumbered(turn, pool.agent, { type: "RUN_TASK", frameworkId: framework.id, taskId }, run);
  return { ...pool, resources: afterUse(pool.resources, neededBy(valid.value)) };
}

const CHECKS_NEED_AGENT =
  "has health or readiness checks in its 'rimrock' field, which a custom executor does not run; remove that field or the custom executor";

interface ValidTask {
  readonly resources: Resources;
  /** Absent: the task has a command. */
  readonly executor?: TaskExecutor;
  readonly secretUse?: SecretUse;
}

function neededBy({ resources, executor }: ValidTask): Resources {
  return executor === undefined ? resources : normalize([...takenBy(executor), ...resources]);
}

/** The error is the message of the TASK_ERROR. */
function validateTask(
  turn: Turn,
  framework: FrameworkRow,
  task: mesos.TaskInfo,
  pool: Pool,
): Result<ValidTask, string> {
  const resources = validateTaskItself(turn.state, framework, task, pool);
  if (!resources.ok) return resources;
  if ((task.command === undefined) === (task.executor === undefined)) {
    return err("Task should have exactly one of command and executor");
  }
  if (task.rimrock && task.executor) return err(`Task ${CHECKS_NEED_AGENT}`);
  const executor = executorOfTask(turn.state, framework, task, pool);
  if (!executor.ok) return executor;
  const mixed = executor.value && mixedCpus(pool, executor.value, resources.value);
  if (mixed) return err(`Task ${mixed}`);
  const use = secretUseOf(turn, { task, executor: task.executor }, pool);
  if (!use.ok) return use;
  const valid = { resources: resources.value, executor: executor.value, secretUse: use.value };
  const needed = neededBy(valid);
  if (!covers(pool.resources, needed)) return err(`Task needs ${notLeft(needed, pool)}`);
  const full = overShares(turn, framework, { tasks: [task], executor: executor.value });
  return full === undefined ? ok(valid) : err(full);
}

function executorOfTask(
  state: MasterState,
  framework: FrameworkRow,
  { executor }: mesos.TaskInfo,
  pool: Pool,
): Result<TaskExecutor | undefined, string> {
  if (executor === undefined) return ok(undefined);
  const framework_id = executor.framework_id ?? { value: framework.id };
  const info = { ...withRole(executor, pool.role), framework_id };
  const resources = validateCustomExecutor(framework, { ...executor, framework_id }, pool);
  if (!resources.ok) return resources;
  return taskExecutor(state, framework, { info, resources: resources.value }, pool);
}

/** Shared volumes stay available to other tasks. */
export function afterUse(left: Resources, used: Resources): Resources {
  return subtract(left, notShared(used));
}

/** The message of the TASK_ERROR, if the caller may not launch the task. */
function unauthorized(
  turn: Turn,
  framework: FrameworkRow,
  task: mesos.TaskInfo,
  { pool, group }: { readonly pool: Pool; readonly group?: mesos.ExecutorInfo },
): string | undefined {
  const ofUsers = usersRefusal(turn, framework, group ? { ...task, executor: group } : task);
  if (ofUsers !== undefined) return ofUsers;
  const confinement = confinementOfLaunch(turn.state.tables, framework, turn.principal, pool.role);
  const message = confinement && confinementRefusal(confinement, pool.agent, task, group);
  if (message) auditRefusal(turn, "LAUNCH", { code: "NOT_AUTHORIZED", action: "RUN_TASK" });
  return message;
}

/** Rejects and audits a forbidden user of the task, its executor or its checks. */
function usersRefusal(
  turn: Turn,
  framework: FrameworkRow,
  task: mesos.TaskInfo,
): string | undefined {
  const { command, executor } = task;
  const inherited = executor?.command?.user || frameworkInfo(framework).user;
  const own = command?.user || inherited;
  const users = new Set([
    own,
    executor?.command ? inherited : own,
    ...checkCommandsOf(task).map(({ user }) => user || own),
  ]);
  const caller = frameworkCaller(turn, framework.principal);
  for (const user of users) {
    const refusal = userRefusal(turn.state.tables, caller, user);
    if (refusal === undefined) continue;
    auditRefusal(turn, "LAUNCH", { code: "NOT_AUTHORIZED", action: "RUN_TASK" });
    return refusal;
  }
  return undefined;
}

/** Adds a staging task and returns the number for its launch command. */
export function addTask(
  turn: Turn,
  framework: FrameworkRow,
  task: mesos.TaskInfo,
  facts: {
    readonly pool: Pool;
    readonly resources: Resources;
    readonly executorId: ExecutorId;
    readonly hasOwnExecutor?: boolean;
    readonly isInCustomGroup?: boolean;
    readonly secretUse?: SecretUse;
    readonly group?: TaskRow["group"] & { readonly run: number };
  },
): number {
  const { state } = turn;
  const { pool, resources, executorId, hasOwnExecutor, secretUse, group } = facts;
  const seq = newSeq(state);
  const run = group?.run ?? newSeq(state);
  const info = withRole(task, pool.role);
  state.cold.putBody(seq, encodeJson("mesos.v1.TaskInfo", info), excerptOf(info));
  const user = task.command?.user || task.executor?.command?.user;
  const { traceparent } = turn.principal;
  const isLimitEnforced = !hasOwnExecutor && !facts.isInCustomGroup;
  const terms = termsOf(task, { nowMs: turn.nowMs, isLimitEnforced });
  state.tables.task.put({
    seq,
    frameworkId: framework.id,
    id: task.task_id.value as TaskId,
    agentId: pool.agent.id,
    run,
    launchedMs: turn.nowMs,
    ...(traceparent && { traceparent }),
    executorId,
    ...(hasOwnExecutor === true && { hasOwnExecutor }),
    ...(secretUse && { secretUse }),
    ...(terms && { terms }),
    group: group && { executorId, taskIds: group.taskIds },
    name: task.name,
    ...(user && { user }),
    ...authorField(turn),
    role: pool.role,
    resources,
    state: "TASK_STAGING",
    statusState: "TASK_STAGING",
    statuses: [],
  });
  return run;
}

/** Allocates the resources to the offer's role, as Mesos does on arrival. */
export function withRole<T extends Pick<mesos.TaskInfo, "resources">>(task: T, role: string): T {
  const resources = task.resources?.map((r) => ({ ...r, allocation_info: { role } }));
  return { ...task, resources };
}

/** Why a task is not launched. */
export interface TaskRefusal {
  readonly state: mesos.TaskState;
  readonly reason: mesos.TaskStatusReason;
  readonly message: string;
}

/** Reports that a task was not launched. The update has no uuid and needs no acknowledgement. */
export function refuseTask(
  turn: Turn,
  framework: FrameworkRow,
  task: mesos.TaskInfo,
  refusal: TaskRefusal,
): void {
  const status: mesos.TaskStatus = {
    task_id: task.task_id,
    state: shownState(framework, refusal.state),
    message: refusal.message,
    source: "SOURCE_MASTER",
    reason: refusal.reason,
    agent_id: task.agent_id,
    timestamp: timestamp(turn),
  };
  countTask(turn, framework.id, status);
  turn.refusedTasks?.push({ framework, task, status });
  sendEvent(turn, framework, { type: "UPDATE", update: { status } });
}

export function invalidTask(message: string): TaskRefusal {
  return { state: "TASK_ERROR", reason: "REASON_TASK_INVALID", message };
}

export function invalidGroup(message: string): TaskRefusal {
  return { state: "TASK_ERROR", reason: "REASON_TASK_GROUP_INVALID", message };
}

type GroupTask = Omit<ValidTask, "executor"> & { readonly info: mesos.TaskInfo };

interface ValidGroup {
  readonly executor: TaskExecutor;
  readonly tasks: readonly GroupTask[];
}

/** The error message for a malformed operation. */
export function malformedGroup(operation: mesos.OfferOperation): string | undefined {
  if (operation.id !== undefined) {
    return "LAUNCH_GROUP must not have an operation id; remove operation.id";
  }
  const { executor, task_group: group } = operation.launch_group ?? {};
  const parsed = parseResources(executor?.resources);
  if (!parsed.ok) return `Executor's ${describeResourceError(parsed.error)}`;
  return malformedTask(group?.tasks ?? []);
}

/** Returns what is left of the pool. */
export function launchGroup(
  turn: Turn,
  framework: FrameworkRow,
  operation: mesos.OfferOperation,
  pool: Pool,
): Pool {
  const { launch_group: asked } = operation;
  const tasks = asked?.task_group.tasks ?? [];
  if (asked === undefined || tasks.length === 0) return pool;
  const to = confinementOfLaunch(turn.state.tables, framework, turn.principal, pool.role);
  const executor = to ? withConfinement(asked.executor, to) : asked.executor;
  const task_group = { tasks: tasks.map((task) => confined(task, to)) };
  const group = validateGroup(turn, framework, { executor, task_group }, pool);
  if (!group.ok) {
    for (const task of tasks) refuseTask(turn, framework, task, group.error);
    return pool;
  }
  addGroup(turn, framework, group.value, pool);
  return { ...pool, resources: afterUse(pool.resources, usedBy(group.value)) };
}

function validateGroup(
  turn: Turn,
  framework: FrameworkRow,
  asked: mesos.OfferOperationLaunchGroup,
  pool: Pool,
): Result<ValidGroup, TaskRefusal> {
  const fail = (message: string): Result<never, TaskRefusal> => err(invalidGroup(message));
  const info = withRole(asked.executor, pool.role);
  const executorResources = validateGroupExecutor(framework, asked.executor, pool);
  if (!executorResources.ok) return fail(executorResources.error);
  const tasks: GroupTask[] = [];
  const ids = new Set<string>();
  for (const task of asked.task_group.tasks ?? []) {
    const id = task.task_id.value;
    const resources = validateTaskItself(turn.state, framework, task, pool);
    if (!resources.ok) return fail(`Task '${id}' of the group: ${resources.error}`);
    const problem = ids.has(id) ? "is listed twice" : problemInGroup(task, info, pool.role);
    if (problem !== undefined) return fail(`Task '${id}' of the group ${problem}`);
    ids.add(id);
    const message = unauthorized(turn, framework, task, { pool, group: info });
    if (message !== undefined) {
      const reason = "REASON_TASK_GROUP_UNAUTHORIZED";
      return err({ state: "TASK_ERROR", reason, message });
    }
    const use = secretUseOf(turn, { task, executor: info }, pool);
    if (!use.ok) return fail(`Task '${id}' of the group: ${use.error}`);
    // The command carries the executor once for the whole group.
    tasks.push({
      info: { ...task, executor: undefined },
      resources: resources.value,
      secretUse: use.value,
    });
  }
  const resources = executorResources.value;
  const executor = taskExecutor(turn.state, framework, { info, resources }, pool);
  if (!executor.ok) return fail(executor.error);
  const mixed = tasks.map((it) => mixedCpus(pool, executor.value, it.resources)).find(Boolean);
  if (mixed) return fail(`A task of the group ${mixed}`);
  const group = { executor: executor.value, tasks };
  const full = overShares(turn, framework, {
    ...group,
    tasks: tasks.map((it) => it.info),
    isGroup: true,
  });
  if (full !== undefined) return fail(full);
  const needed = usedBy(group);
  return covers(pool.resources, needed)
    ? ok(group)
    : fail(`The group needs ${notLeft(needed, pool)}`);
}

function usedBy({ executor, tasks }: ValidGroup): Resources {
  return normalize([...takenBy(executor), ...tasks.flatMap(({ resources }) => resources)]);
}

/** The end of a sentence that begins with the task. */
function problemInGroup(
  task: mesos.TaskInfo,
  executor: mesos.ExecutorInfo,
  role: string,
): string | undefined {
  // Only the default executor needs a command.
  if (task.command === undefined && executor.type === "DEFAULT")
    return "has no command; set its 'command' field";
  if (task.rimrock && executor.type !== "DEFAULT") return CHECKS_NEED_AGENT;
  if (task.container?.type === "DOCKER") {
    return "has a container of type DOCKER, which cannot be in a group; use the type MESOS, which runs the same images without Docker";
  }
  if (hasNetworkCheck(task) && (task.container?.network_infos ?? []).length > 0) {
    return "has its own network, so it cannot use an HTTP or TCP check; use a check of type COMMAND";
  }
  // A group shares its executor's cgroup, which has no per-task limits.
  if (task.limits !== undefined)
    return "sets resource limits, which tasks in a group cannot have because they share one cgroup; remove 'limits'";
  if (task.executor === undefined) return undefined;
  const own = encodeJson("mesos.v1.ExecutorInfo", withRole(task.executor, role));
  if (own === encodeJson("mesos.v1.ExecutorInfo", executor)) return undefined;
  return "has a different executor than the group; remove the task's 'executor'";
}

function addGroup(turn: Turn, framework: FrameworkRow, group: ValidGroup, pool: Pool): void {
  const { executor, tasks } = group;
  const executorId = executor.info.executor_id.value as ExecutorId;
  addExecutor(turn, framework, executor, pool);
  const taskIds = tasks.map(({ info }) => info.task_id.value as TaskId);
  const run = newSeq(turn.state);
  const isInCustomGroup = executor.info.type !== "DEFAULT";
  const common = { pool, executorId, isInCustomGroup, group: { executorId, taskIds, run } };
  for (const { info, resources: own, secretUse } of tasks) {
    addTask(turn, framework, info, { ...common, resources: own, secretUse });
  }
  enqueueNumbered(
    turn,
    pool.agent,
    { type: "RUN_TASK_GROUP", frameworkId: framework.id, executorId, taskIds },
    run,
  );
}

export interface TaskExecutor {
  readonly info: mesos.ExecutorInfo;
  /** The executor is not running yet, so the launch also takes its resources. */
  readonly isNew: boolean;
  readonly resources: Resources;
}

/** Finds the running executor or describes a new one. `info` includes framework id and role. */
export function taskExecutor(
  state: MasterState,
  framework: FrameworkRow,
  { info, resources }: Omit<TaskExecutor, "isNew">,
  pool: Pool,
): Result<TaskExecutor, string> {
  const id = info.executor_id.value;
  const running = state.tables.executor.get(executorKey(pool.agent.id, framework.id, id));
  if (running === undefined) return ok({ info, resources, isNew: true });
  const known = decodeStored("mesos.v1.ExecutorInfo", running.info);
  if (confinementOf(info) && !confinementOf(known))
    return err(
      `Executor '${id}' was started before strict tenant isolation applied to it, so it cannot run new tasks; use another executor ID`,
    );
  if (sameExecutor(running, known, info, resources)) return ok({ info, resources, isNew: false });
  return err(
    `Executor '${id}' is already running on the agent with a different ExecutorInfo; send identical settings, or use another executor ID`,
  );
}

/** The resources that the launch needs in addition to those of its tasks. */
export function takenBy({ isNew, resources }: TaskExecutor): Resources {
  return isNew ? resources : [];
}

export function addExecutor(
  turn: Turn,
  framework: FrameworkRow,
  { info, isNew, resources }: TaskExecutor,
  pool: Pool,
): void {
  if (!isNew) return;
  turn.state.tables.executor.put({
    seq: newSeq(turn.state),
    frameworkId: framework.id,
    id: info.executor_id.value as ExecutorId,
    agentId: pool.agent.id,
    info: encodeJson("mesos.v1.ExecutorInfo", info),
    ...authorField(turn),
    role: pool.role,
    resources,
  });
}

function sameExecutor(
  running: ExecutorRow,
  known: mesos.ExecutorInfo,
  executor: mesos.ExecutorInfo,
  resources: Resources,
): boolean {
  const facts = (info: mesos.ExecutorInfo): string =>
    encodeJson("mesos.v1.ExecutorInfo", {
      ...withConfinement(info, undefined),
      resources: undefined,
    });
  return equals(running.resources, resources) && facts(known) === facts(executor);
}
