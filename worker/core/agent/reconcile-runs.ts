/**
 * Reconciles the master's tasks with a registering agent, which is the source of truth: accept the
 * runs that it has, ask about those that it lacks, and kill those that are unwanted.
 */

import type { FrameworkId, TaskId } from "../../protocol/ids.ts";
import type * as link from "../../protocol/link/messages.ts";
import { isTerminal } from "../../protocol/task-state.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { parseResources } from "../../resources/parse.ts";
import { meteredIn } from "../../resources/quantities.ts";
import { topRole } from "../../resources/roles.ts";
import { failoverTimeoutMs, recoveredConnection } from "../facts/failover.ts";
import { frameworkFacts } from "../facts/framework.ts";
import { isStale } from "../facts/stale.ts";
import { enqueueCommand } from "../relay/commands.ts";
import type { RunKey } from "../state/command-rows.ts";
import { statusTexts } from "../state/kept-statuses.ts";
import type { AgentRow, FrameworkRow, TaskRow } from "../state/rows.ts";
import { newSeq } from "../state/state.ts";
import { taskKey } from "../state/tables.ts";
import { sendEvent, type Turn } from "../state/turn.ts";
import { decodeStatus, lastStatus, putTaskState, withStatus } from "../task/complete.ts";
import { extendTimeline } from "../task/timeline.ts";
import { reconcileExecutors } from "./executors.ts";
import { dropUndelivered } from "./undelivered.ts";

/** UNKNOWN: the master has a stale row for the agent or none, possibly after losing its disk. */
type Origin = "KNOWN" | "UNKNOWN";

export function reconcileRuns(
  turn: Turn,
  agent: AgentRow,
  request: link.RegisterRequest,
  before: AgentRow | undefined,
): void {
  const origin = before === undefined || isStale(before) ? "UNKNOWN" : "KNOWN";
  const wasLost = origin === "UNKNOWN" || before?.connection.state !== "CONNECTED";
  // If a known agent names an unknown framework, that framework was removed.
  const infos = origin === "UNKNOWN" ? (request.frameworks ?? []) : [];
  const listed = new Set<string>();
  const unwanted = new Set<string>();
  for (const { task, run_number } of request.tasks ?? []) {
    const run = Number(run_number);
    listed.add(runKey(task.framework_id.value, task.task_id.value, run));
    const framework = adoptFramework(turn, task.framework_id.value, infos);
    if (framework === undefined) unwanted.add(task.framework_id.value);
    else reconcileRun(turn, { agent, origin }, framework, task, run);
  }
  for (const { framework_id } of request.executors ?? []) {
    const framework = adoptFramework(turn, framework_id.value, infos);
    if (framework === undefined) unwanted.add(framework_id.value);
  }
  for (const id of unwanted) {
    enqueueCommand(turn, agent, { type: "SHUTDOWN_FRAMEWORK", frameworkId: id as FrameworkId });
  }
  reconcileExecutors(turn, agent, { named: request.executors ?? [], wasLost });
  askAboutMissing(turn, agent, listed);
}

function runKey(frameworkId: string, taskId: string, run: number): string {
  return `${taskKey(frameworkId, taskId)}/${run}`;
}

/** Finds the framework, or adds it as recovered if only the agent remembers it. */
function adoptFramework(
  turn: Turn,
  id: string,
  infos: readonly mesos.FrameworkInfo[],
): FrameworkRow | undefined {
  const { tables } = turn.state;
  const known = tables.framework.get(id);
  if (known !== undefined || tables.completedFramework.has(id)) return known;
  const info = infos.find((candidate) => candidate.id?.value === id);
  if (info === undefined) return undefined;
  const facts = frameworkFacts(info, {});
  return tables.framework.put({
    seq: newSeq(turn.state),
    id: id as FrameworkId,
    ...facts,
    registeredMs: turn.nowMs,
    reregisteredMs: turn.nowMs,
    connection: recoveredConnection(failoverTimeoutMs(turn, facts), turn.nowMs),
  });
}

/** Applies the agent's state of one run. */
function reconcileRun(
  turn: Turn,
  { agent, origin }: { readonly agent: AgentRow; readonly origin: Origin },
  framework: FrameworkRow,
  task: mesos.Task,
  run: number,
): void {
  const { tables } = turn.state;
  const known = tables.task.get(taskKey(framework.id, task.task_id.value));
  if (known === undefined && origin === "UNKNOWN") {
    adoptTask(turn, agent, framework, task, run);
    return;
  }
  if (known?.agentId !== agent.id || known.run !== run) {
    // The run is completed: the registration is stale, or the agent's disk is an old copy.
    if (!isTerminal(task.state)) killRun(turn, agent, task, run);
    return;
  }
  const end = [known.state, task.state].find(isTerminal);
  if (known.unreachableMs !== undefined || origin === "UNKNOWN") {
    // The agent reports an end with its own update, which needs acknowledging.
    if (end === undefined) reportReturned(turn, framework, known, task.state);
    else putTaskState(turn, { ...known, state: end, unreachableMs: undefined });
  } else if (!isTerminal(known.state) && known.state !== task.state) {
    putTaskState(turn, { ...known, state: task.state });
  }
}

/** Adopts an unknown task. If it has ended, the agent still has the unacknowledged update. */
function adoptTask(
  turn: Turn,
  agent: AgentRow,
  framework: FrameworkRow,
  task: mesos.Task,
  run: number,
): void {
  const ended = isTerminal(task.state);
  const resources = parseResources(task.resources);
  if (!resources.ok) {
    if (!ended) killRun(turn, agent, task, run);
    return;
  }
  const role = task.resources?.[0]?.allocation_info?.role ?? framework.roles[0] ?? "*";
  const row: TaskRow = {
    seq: newSeq(turn.state),
    frameworkId: framework.id,
    id: task.task_id.value as TaskId,
    agentId: agent.id,
    run,
    isAdopted: true,
    executorId: (task.executor_id?.value ?? task.task_id.value) as TaskRow["executorId"],
    // Agents omit the executor of a command task.
    ...(task.executor_id !== undefined && { hasOwnExecutor: true as const }),
    name: task.name,
    ...(task.user && { user: task.user }),
    role,
    resources: resources.value,
    state: task.state,
    statusState: ended ? "TASK_RUNNING" : task.state,
    statuses: [],
  };
  if (ended) putTaskState(turn, row);
  else reportReturned(turn, framework, row, task.state);
}

/** Drops the TASK_UNREACHABLE statuses, like Mesos, which takes the task from the agent's list. */
function reportReturned(
  turn: Turn,
  framework: FrameworkRow,
  task: TaskRow,
  state: mesos.TaskState,
): void {
  const statuses = statusTexts(task).filter(
    (text) => decodeStatus(text).state !== "TASK_UNREACHABLE",
  );
  const before = statuses.map(decodeStatus).findLast((status) => status.container_status);
  const returned = withStatus(turn, task, {
    container_status: before?.container_status,
    state,
    reason: "REASON_AGENT_REREGISTERED",
    message:
      `Agent ${turn.state.tables.agent.get(task.agentId)?.hostname ?? task.agentId} ` +
      "reconnected and still has the task",
  });
  const status = decodeStatus(statusTexts(returned).at(-1) ?? "");
  const timeline = extendTimeline(task, {
    ...status,
    healthy: lastStatus({ ...task, statuses })?.healthy,
  });
  putTaskState(turn, { ...task, state, statuses, timeline, unreachableMs: undefined });
  sendEvent(turn, framework, { type: "UPDATE", update: { status } });
}

/** The launch is about to be resent, so the task holds its resources again. */
function launchAgain(turn: Turn, task: TaskRow): void {
  const framework = turn.state.tables.framework.get(task.frameworkId);
  if (framework === undefined || task.state !== "TASK_UNREACHABLE") return;
  reportReturned(turn, framework, task, "TASK_STAGING");
}

/** Asks about runs that the agent did not name, unless their launch is still pending. */
function askAboutMissing(turn: Turn, agent: AgentRow, listed: ReadonlySet<string>): void {
  const waiting = new Set<number>();
  for (const row of turn.state.index.commandsOfAgent(agent.id)) {
    const { type } = row.command;
    if (type === "RUN_TASK" || type === "RUN_TASK_GROUP") waiting.add(row.seq);
  }
  const missing: RunKey[] = [];
  const resent: TaskRow[] = [];
  for (const task of turn.state.index.tasksOfAgent(agent.id)) {
    const { frameworkId, id: taskId, run } = task;
    if (isTerminal(task.state)) continue;
    if (waiting.has(run)) {
      launchAgain(turn, task);
      if (task.state === "TASK_UNREACHABLE") resent.push(task);
      continue;
    }
    if (!listed.has(runKey(frameworkId, taskId, run))) missing.push({ frameworkId, taskId, run });
  }
  // Other work may have taken their quota while the agent was unreachable.
  for (const task of resent) if (isOverLimit(turn, task)) dropUndelivered(turn, agent, [task.run]);
  if (missing.length > 0) enqueueCommand(turn, agent, { type: "RECONCILE_TASKS", runs: missing });
}

function isOverLimit({ state }: Turn, task: TaskRow): boolean {
  const [team, used] = [topRole(task.role), meteredIn(state.allocation.counted(task).resources)];
  const limits = Object.entries(state.tables.role.get(team)?.quota?.limits ?? {});
  return limits.some(
    ([kind, limit]) =>
      Object.hasOwn(used, kind) && state.allocation.roleUse().usedBy(team, kind) > limit,
  );
}

function killRun(turn: Turn, agent: AgentRow, task: mesos.Task, run: number): void {
  const frameworkId = task.framework_id.value as FrameworkId;
  const taskId = task.task_id.value as TaskId;
  enqueueCommand(turn, agent, { type: "KILL_TASK", frameworkId, taskId, run });
}
