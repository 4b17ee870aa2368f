/** Rimrock's own calls that read, apart from the two large ones: `why/` and `what-if/`. */

import type { rimrockCalls } from "../../../api/master-calls.ts";
import type * as rimrock from "../../../protocol/rimrock/operator.ts";
import { isTerminal } from "../../../protocol/task-state.ts";
import { shownTaskInfo } from "../../../protocol/tasks/confidential.ts";
import { renderForDocuments } from "../../../resources/render.ts";
import { err, ok } from "../../../std/result.ts";
import { policies } from "../../allocator/policies/index.ts";
import { agentAttributes, standingOf } from "../../facts/agent.ts";
import { isOff } from "../../facts/parked.ts";
import type { AuditRow } from "../../state/audit-rows.ts";
import { AUDIT_ENTRIES_MAX } from "../../state/constants.ts";
import type { AgentRow } from "../../state/rows.ts";
import type { MasterState } from "../../state/state.ts";
import { decodeStored } from "../../state/stored.ts";
import { taskKey } from "../../state/tables.ts";
import type { Steps } from "./names.ts";
import type { WhatIfFacts } from "./what-if/what-if.ts";
import type { WhyFacts } from "./why/why.ts";

export type CallsOfKind<K> = {
  [T in rimrock.CallType]: (typeof rimrockCalls)[T]["kind"] extends K ? T : never;
}[rimrock.CallType];

/** An answer before the edge adds its sentences. */
export interface RimrockFacts extends rimrock.Answer {
  readonly why?: WhyFacts;
  readonly what_if?: WhatIfFacts;
}

export type RimrockReading = Steps<RimrockFacts>;

export function* getPolicy({ tables }: MasterState): RimrockReading {
  const { policy = "", sharing = {} } = tables.cluster.get("cluster") ?? {};
  const secondsOf = (ms: number | undefined) => ms && ms / 1_000;
  const settings = {
    reclaim_after_seconds: secondsOf(sharing.reclaimAfterMs),
    min_run_time_seconds: secondsOf(sharing.minRunMs),
    half_life_seconds: secondsOf(sharing.halfLifeMs),
  };
  yield;
  return ok({ policy: { policy, policies: Object.keys(policies), ...settings } });
}

/** Lists the roles whose priority is not 0. */
export function* getPriorities({ tables }: MasterState): RimrockReading {
  const priorities: rimrock.RolePriority[] = [];
  for (const { name: role, priority } of tables.role.values()) {
    if (priority !== undefined) priorities.push({ role, priority });
  }
  yield;
  return ok({ priorities: { priorities } });
}

/** The default page size of the audit log. */
const ENTRIES = 100;

/** Returns the audit log, newest first. `before` is the number of the last entry seen. */
export function* getAudit(
  { tables }: MasterState,
  _nowMs: number,
  { get_audit: asked = {} }: rimrock.Call,
): RimrockReading {
  const { limit = ENTRIES, before } = asked;
  const known = tables.audit
    .rows()
    .filter(({ seq }) => before === undefined || BigInt(seq) < before)
    .toReversed();
  const entries = known.slice(0, limit).map(entryMessage);
  yield;
  return ok({ audit: { entries, kept_most: AUDIT_ENTRIES_MAX } });
}

function entryMessage({ seq, atMs, leftOut, ...entry }: AuditRow): rimrock.AuditEntry {
  return {
    number: BigInt(seq),
    time: atMs / 1_000,
    ...entry,
    ...(leftOut !== undefined && { changes_left_out: leftOut }),
  };
}

/** Returns a live task's command, without its environment, which may hold passwords. */
export function* getTaskCommand(
  { tables, cold }: MasterState,
  _nowMs: number,
  { get_task_command: asked }: rimrock.Call,
): RimrockReading {
  const { framework_id: frameworkId = "", task_id: taskId = "" } = asked ?? {};
  const task = tables.task.get(taskKey(frameworkId, taskId));
  if (task === undefined) return err({ code: "TASK_NOT_ALIVE", frameworkId, taskId });
  const body = cold.get("taskBody", task.seq);
  yield;
  const { command, executor } =
    body === undefined ? {} : shownTaskInfo(decodeStored("mesos.v1.TaskInfo", body));
  const { shell = true, value, arguments: words = [] } = command ?? executor?.command ?? {};
  return ok({ task_command: { shell, ...(value !== undefined && { value }), arguments: words } });
}

/** The newest unavailable agents are listed, the others only counted. */
const LISTED_MAX = 1_000;
/** Rows read between two pauses. */
const ROWS_AT_ONCE = 256;

/** Lists the agents that cannot start tasks. Mesos' lists omit unreachable agents. */
export function* getUnavailableAgents(state: MasterState): RimrockReading {
  const found: { readonly agent: AgentRow; readonly absence: Absence }[] = [];
  let passed = 0;
  for (const agent of state.tables.agent.rows()) {
    const absence = absenceOf(agent);
    if (absence !== undefined) found.push({ agent, absence });
    if (++passed % ROWS_AT_ONCE === 0) yield;
  }
  found.sort((a, b) => b.absence.sinceMs - a.absence.sinceMs);
  const agents: rimrock.UnavailableAgent[] = [];
  for (const { agent, absence } of found.slice(0, LISTED_MAX)) {
    agents.push(unavailableAgent(state, agent, absence));
    yield;
  }
  return ok({ unavailable_agents: { agents, left_out: found.length - agents.length } });
}

interface Absence {
  readonly state: rimrock.AgentAbsence;
  readonly sinceMs: number;
  readonly why?: string;
}

/** Returns undefined for a healthy agent, even if an operator has taken it out of service. */
function absenceOf({ connection }: AgentRow): Absence | undefined {
  if (connection.state === "UNREACHABLE") {
    return { state: "UNREACHABLE", sinceMs: connection.sinceMs };
  }
  const standing = standingOf(connection);
  if (standing === undefined || standing.state === "READY") return undefined;
  const { state, sinceMs } = standing;
  const why =
    state === "LEFT"
      ? "the agent process was stopped; any remaining tasks keep running"
      : standing.obstacle;
  return { state, sinceMs, why };
}

function unavailableAgent(
  { index }: MasterState,
  agent: AgentRow,
  { state, sinceMs, why }: Absence,
): rimrock.UnavailableAgent {
  const { id, hostname, ip, service, version, registeredMs, total } = agent;
  const tasks = index.tasksOfAgent(id).filter((task) => !isTerminal(task.state));
  return {
    id,
    hostname,
    ip,
    state,
    since: sinceMs / 1_000,
    ...(isOff(agent) ? { off: true } : why !== undefined && { why }),
    ...(agent.fleet && { fleet: agent.fleet.name }),
    service: service.state,
    version,
    registered: registeredMs / 1_000,
    tasks: tasks.length,
    resources: renderForDocuments(total),
    attributes: agentAttributes(agent) ?? [],
  };
}
