/**
 * Tasks, agents, frameworks and the like as events, lists and history show them: plain JSON without
 * secrets. They are stored in this form, so a field may be added but never renamed.
 */
import type * as mesos from "../v1/mesos.ts";

/** ISO 8601 in UTC with milliseconds, so that texts sort like times. */
export type Time = string;

/** Scalar resources by name, in Mesos' units: cores and megabytes. */
export type Amounts = Readonly<Record<string, number>>;

/** `user` and `principal` decide who may see the framework and its tasks. */
export interface FrameworkRef {
  readonly id: string;
  readonly name: string;
  readonly user: string;
  readonly principal?: string | undefined;
}

export interface AgentRef {
  readonly id: string;
  /** Absent if the master does not know the agent. */
  readonly hostname?: string | undefined;
}

export interface StatusRecord {
  readonly time: Time;
  readonly state: mesos.TaskState;
  readonly source?: mesos.TaskStatusSource | undefined;
  readonly reason?: mesos.TaskStatusReason | undefined;
  readonly message?: string | undefined;
  readonly healthy?: boolean | undefined;
  /** As a shell reports it: 128 + n for signal n. */
  readonly exit_code?: number | undefined;
}

/** What a task's processes took in all. */
export interface TaskUse {
  readonly cpu_seconds: number;
  /** The most CPUs of any sample, which is usually a minute's mean. Absent without a sample. */
  readonly cpu_peak?: number | undefined;
  /** Megabyte-seconds. Memory is absent if the task ended before it could be measured. */
  readonly mem_seconds?: number | undefined;
  /** Megabytes. */
  readonly mem_peak?: number | undefined;
  /** The time in which its GPUs computed, summed. Absent if they do not report it. */
  readonly gpu_seconds?: number | undefined;
}

export interface TaskRecord {
  readonly id: string;
  /** Orders launches and tells apart those with one id. Absent if the launch was refused. */
  readonly run?: number | undefined;
  readonly name: string;
  readonly state: mesos.TaskState;
  readonly role: string;
  readonly framework: FrameworkRef;
  readonly agent: AgentRef;
  /** Absent if it is the framework's. */
  readonly user?: string | undefined;
  /** The principal for which a built-in framework has launched it. */
  readonly author?: string | undefined;
  /** Absent for a command task. */
  readonly executor_id?: string | undefined;
  readonly container_id?: string | undefined;
  /** The executor's container, if the task has one of its own inside it. */
  readonly parent_container_id?: string | undefined;
  readonly resources: Amounts;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /** Absent if the master has neither seen the launch nor a status. */
  readonly launched?: Time | undefined;
  /** The latest status with the task's state, if one has arrived. */
  readonly status?: StatusRecord | undefined;
  /** Oldest first. Of all events only `task.completed` has them. */
  readonly statuses?: readonly StatusRecord[] | undefined;
  /** How many statuses after the first few did not fit. */
  readonly statuses_left_out?: number | undefined;
  readonly used?: TaskUse | undefined;
}

export const agentStates = [
  "ACTIVE",
  "DEACTIVATED",
  "DRAINING",
  "DRAINED",
  "OBSTRUCTED",
  "STOPPED",
  "UNREACHABLE",
  "GONE",
  "REMOVED",
] as const;
export type AgentState = (typeof agentStates)[number];

export interface DrainRecord {
  readonly started: Time;
  /** Set while services move to other agents, and jobs and runs finish: the deadline for that. */
  readonly moving_until?: Time | undefined;
  /** When the longest grace period ends, if one was set. An agent that was away ends later. */
  readonly deadline?: Time | undefined;
  readonly mark_gone: boolean;
}

export interface AgentRecord {
  readonly id: string;
  readonly hostname: string;
  /** The agent's own trouble if it has any, else `service`. */
  readonly state: AgentState;
  /** What operators have decided. */
  readonly service: "ACTIVE" | "DEACTIVATED" | "DRAINING" | "DRAINED";
  /** While `service` is DRAINING or DRAINED. */
  readonly drain?: DrainRecord | undefined;
  /** When `state` began, where known. */
  readonly since?: Time | undefined;
  /** Why an obstructed agent cannot start tasks, or why an unreachable one cannot return. */
  readonly obstacle?: string | undefined;
  /** The fleet that starts and stops its machine. */
  readonly fleet?: string | undefined;
  /** Its fleet has switched the machine off. `state` is then DRAINED. */
  readonly off?: true | undefined;
  readonly ip: string;
  readonly version: string;
  readonly registered: Time;
  readonly region?: string | undefined;
  readonly zone?: string | undefined;
  readonly attributes: Readonly<Record<string, string>>;
  readonly total: Amounts;
  /** By role. */
  readonly reserved: Readonly<Record<string, Amounts>>;
}

export const frameworkStates = ["CONNECTED", "DISCONNECTED", "RECOVERED", "REMOVED"] as const;

export interface FrameworkRecord extends FrameworkRef {
  readonly state: (typeof frameworkStates)[number];
  readonly since: Time;
  readonly registered: Time;
  /** When the master removes a framework that stays away. */
  readonly deadline?: Time | undefined;
  readonly roles: readonly string[];
  readonly suppressed_roles: readonly string[];
  readonly hostname?: string | undefined;
  readonly webui_url?: string | undefined;
}

export interface OperationRecord {
  readonly uuid: string;
  readonly id?: string | undefined;
  readonly type: string;
  readonly state: mesos.OperationState;
  readonly message?: string | undefined;
  /** Absent if an operator asked for it. */
  readonly framework?: FrameworkRef | undefined;
  readonly agent: AgentRef;
  /** The roles that its resources are reserved for. */
  readonly roles: readonly string[];
  readonly resources: Amounts;
}

export interface AuditRecord {
  readonly time: Time;
  readonly call: string;
  readonly principal?: string | undefined;
  readonly source?: string | undefined;
  readonly credential?: string | undefined;
  readonly refusal?: string | undefined;
  readonly changes: readonly AuditedChange[];
  readonly left_out?: number | undefined;
}

/** The last moment of the year 9999. Later times have another format. */
const LATEST_MS = 253_402_300_799_999;

/** Takes any number: executors write their own timestamps. */
export function timeOf(ms: number): Time {
  const wholeMs = Math.trunc(Math.min(Math.max(ms || 0, 0), LATEST_MS));
  const restMs = wholeMs % 60_000;
  if (wholeMs - restMs !== minute.startMs) {
    minute.startMs = wholeMs - restMs;
    minute.text = new Date(wholeMs).toISOString().slice(0, -"00.000Z".length);
  }
  const digits = String(restMs).padStart(5, "0");
  return `${minute.text}${digits.slice(0, 2)}.${digits.slice(2)}Z`;
}

/** Formatting a date is slow, and the times in a turn's events are mostly of one minute. */
const minute = { startMs: -1, text: "" };

/** `before` is absent for a new value, `after` for a removed one. */
export interface AuditedChange {
  readonly subject: string;
  readonly field: string;
  readonly before?: string | undefined;
  readonly after?: string | undefined;
}

/** What a caller has changed in a built-in framework, on its way to the audit log. */
export interface AuditedCommand {
  readonly atMs: number;
  readonly principal?: string | undefined;
  readonly source?: string | undefined;
  readonly credential?: string | undefined;
  readonly call: string;
  readonly changes: readonly AuditedChange[];
  readonly leftOut: number;
}
