/**
 * Status updates: each is a row from the moment it is made until its uuid is acknowledged.
 * `report.ts` sends them.
 */
import type { ExecutorId, FrameworkId } from "../../worker/protocol/ids.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { encodeBase64 } from "../../worker/protocol/wire/base64.ts";
import { encodeJson } from "../../worker/protocol/wire/json.ts";
import type { RunKey, RunRow, UpdateRow } from "./rows.ts";
import { type AgentState, newSeq, newUuid, type StepContext } from "./state.ts";
import { aliveStatus, type StatusFacts } from "./status.ts";
import { decodeStored } from "./stored.ts";

/** Which task and run an update is about; the run need not be here. */
export interface UpdateSubject extends RunKey {
  readonly frameworkId: FrameworkId;
  /** Set if the run is known here. */
  readonly executorId?: ExecutorId;
  readonly traceparent?: string;
  /** Its statuses are not reported. */
  readonly isStandIn?: true;
}

/** Makes an update, to be reported with the next report. Returns the status as JSON. */
export function addUpdate(
  state: AgentState,
  context: StepContext,
  subject: UpdateSubject,
  facts: StatusFacts,
): string {
  return putUpdate(state, context, subject, {
    ...facts,
    task_id: { value: subject.taskId },
    timestamp: context.wallMs / 1000,
  });
}

/** Stores the run, and reports it with another TASK_RUNNING. */
export function reportRunning(
  state: AgentState,
  context: StepContext,
  run: RunRow,
  facts: Partial<StatusFacts>,
): RunRow {
  const status = { ...aliveStatus(state, run, "TASK_RUNNING"), ...facts };
  return state.run.put(withRepeatedStatus(run, addUpdate(state, context, run, status)));
}

/** Like `addUpdate`, for a complete status. Adds a uuid if it has none. */
export function putUpdate(
  state: AgentState,
  context: StepContext,
  subject: UpdateSubject,
  facts: mesos.TaskStatus,
): string {
  const seq = newSeq(state);
  const uuid = facts.uuid ?? newUuid(context, seq);
  const agentId = state.agent.get("agent")?.id;
  const status: mesos.TaskStatus = {
    ...facts,
    ...(agentId === undefined ? {} : { agent_id: { value: agentId } }),
    ...(subject.executorId === undefined ? {} : { executor_id: { value: subject.executorId } }),
    uuid,
  };
  const text = encodeJson("mesos.v1.TaskStatus", status);
  if (subject.isStandIn) return text;
  const key = encodeBase64(uuid);
  const { frameworkId, taskId, runNumber, traceparent } = subject;
  state.update.put({
    seq,
    frameworkId,
    taskId,
    runNumber,
    uuid: key,
    state: facts.state,
    status: text,
    ...(traceparent && { traceparent }),
  });
  state.updateTimers.set(key, context.nowMs);
  return text;
}

/** Forgets the update with this uuid; returns it, or undefined when there is none. */
export function takeUpdate(state: AgentState, uuid: string): UpdateRow | undefined {
  const row = state.update.get(uuid);
  state.update.delete(uuid);
  state.updateTimers.delete(uuid);
  state.updateIntervals.delete(uuid);
  return row;
}

/** Forgets all updates that `matches` chooses. */
export function dropUpdates(state: AgentState, matches: (row: UpdateRow) => boolean): void {
  for (const row of [...state.update.values()]) if (matches(row)) takeUpdate(state, row.uuid);
}

/** Resends the unacknowledged updates of one framework, or of all, at once. */
export function resumeUpdates(
  state: AgentState,
  context: StepContext,
  frameworkId?: FrameworkId,
): void {
  for (const row of state.update.values()) {
    if (frameworkId !== undefined && row.frameworkId !== frameworkId) continue;
    state.updateTimers.set(row.uuid, context.nowMs);
    state.updateIntervals.delete(row.uuid);
  }
}

/** Appends a status to the run's history. */
export function withStatus(run: RunRow, status: string): RunRow {
  if (run.status === undefined) return { ...run, status };
  return { ...run, status, earlierStatuses: [...(run.earlierStatuses ?? []), run.status] };
}

/** Like `withStatus`, but replaces the last status if it has the same state. */
export function withRepeatedStatus(run: RunRow, status: string): RunRow {
  const isAgain = run.status !== undefined && stateIn(run.status) === stateIn(status);
  return isAgain ? { ...run, status } : withStatus(run, status);
}

function stateIn(status: string): mesos.TaskState {
  return decodeStored("mesos.v1.TaskStatus", status).state;
}
