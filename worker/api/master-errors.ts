/**
 * Why the master refuses a call: one table per family, with code, status and sentence. The core
 * reports a `CallError`, a code with the facts that its row takes, and the edge looks the row up.
 */

import { describeOperationError, type OperationError } from "../operation/operation-error.ts";
import { shortId } from "../protocol/ids.ts";
import type { TaskState } from "../protocol/v1/mesos.ts";
import type { Resources } from "../resources/resource.ts";
import { describeTextError, formatResources, type TextError } from "../resources/text.ts";
import { aclErrors, admissionErrors, credentialErrors, machineErrors } from "./access-errors.ts";
import { type ErrorAnswer, type ErrorOf, errorAnswer, withStatus } from "./answer.ts";
import { fleetErrors } from "./fleet-errors.ts";
import { hookErrors } from "./hook-errors.ts";
import { requestErrors } from "./request-errors.ts";
import { secretErrors } from "./secret-errors.ts";

type Framework = { frameworkId: string };
type Agent = { agentId: string };
/** A master of an earlier release sends no hostname. */
type NamedAgent = Agent & { hostname?: string };
type Role = { role: string };

/** Any call can meet these. */
export const commonErrors = {
  NOT_AUTHORIZED: requestErrors.NOT_AUTHORIZED,
  ...secretErrors,
  ...admissionErrors,
  ...withStatus(501, {
    CALL_NOT_SERVED: ({ callType }: { callType: string }) =>
      `This master does not support the ${callType} call yet.`,
  }),
};

/** The first two sentences are Mesos', because clients match on them. */
export const frameworkErrors = {
  ...withStatus(403, { FRAMEWORK_NOT_SUBSCRIBED: (_: Framework) => "Framework is not subscribed" }),
  ...withStatus(409, {
    FRAMEWORK_BUILT_IN: ({ frameworkId, name }: Framework & { name: string }) =>
      `Framework ${frameworkId} is built in and cannot be torn down. To stop its tasks, ` +
      `delete its ${name}.`,
  }),
  ...withStatus(400, {
    FRAMEWORK_NOT_FOUND: (_: Framework) => "Framework cannot be found",
    PRINCIPAL_MISMATCH: ({ frameworkId, principal }: Framework & { principal: string }) =>
      `Framework ${frameworkId} does not belong to the principal '${principal}'. Use the ` +
      "credentials of the framework's owner.",
    STREAM_ID_MISSING: ({ frameworkId }: Framework) =>
      `Calls from framework ${frameworkId} must include the 'Mesos-Stream-Id' header from ` +
      "its SUBSCRIBE response.",
    STREAM_ID_MISMATCH: ({ frameworkId, streamId }: Framework & { streamId: string }) =>
      `The stream ${streamId} is not the current subscription of framework ${frameworkId}. ` +
      "Subscribe again, or exit if another scheduler instance has taken over.",
    REQUEST_INVALID: ({ problem }: { problem: string }) =>
      `The claims and budgets were not changed: ${problem}.`,
    FRAMEWORK_INVALID: ({ problem }: { problem: string }) =>
      `The framework cannot be updated: ${problem}.`,
  }),
};

export const roleErrors = withStatus(400, {
  ROLE_INVALID: ({ role, problem }: Role & { problem: string }) =>
    `The role '${role}' ${problem}. Rename it and send the call again.`,
  WEIGHT_INVALID: ({ role, weight }: Role & { weight: number }) =>
    `The weight of role '${role}' is ${weight}; set a number above 0.`,
  PRIORITY_INVALID: ({ role, priority, most }: Role & { priority: number; most: number }) =>
    `The priority of team '${role}' is ${priority}; set a whole number from ${-most} to ` +
    `${most}. Teams with a higher priority get resources first.`,
  NOTICE_INVALID: ({ role, seconds, most }: Role & { seconds: number; most: number }) =>
    `The preemption notice of role '${role}' is ${seconds} seconds; set 0 to ${most} seconds.`,
  PERSON_LIMIT_INVALID: ({ role, problem }: Role & { problem: string }) =>
    `The limit for each person in team '${role}' ${problem}.`,
});

export const policyErrors = withStatus(400, {
  POLICY_SETTING_INVALID: ({ field, problem }: { field: string; problem: string }) =>
    `The policy's ${field} ${problem}.`,
  POLICY_UNKNOWN: (error: { policy: string; known: readonly string[]; meant?: string }) => {
    const { policy, known, meant } = error;
    const hint = meant === undefined ? "" : ` Did you mean '${meant}'?`;
    return `There is no allocation policy '${policy}'.${hint} Valid policies: ${known.join(", ")}.`;
  },
});

export const isolationErrors = withStatus(400, {
  ISOLATION_INVALID: ({ problem }: { problem: string }) => problem,
});

type Limit = Role & { kind: string; limit: number };
type QuotaValue = Role & { part: "guarantees" | "limits"; kind: string; value: number };

const units = (thousandths: number): number => thousandths / 1_000;

const overCapacity = (error: { kind: string; guaranteed: number; capacity: number }): string =>
  `The guarantees of all teams would total ${units(error.guaranteed)} ${error.kind}, but the ` +
  `cluster has only ${units(error.capacity)}. Lower the guarantees, add agents, or set ` +
  "'force'.";

export const quotaErrors = {
  ...withStatus(400, {
    QUOTA_ROLE_NESTED: ({ role }: Role) =>
      `Quotas can be set only on top-level roles, and '${role}' is a subrole. Set the quota ` +
      "on its top-level role; all subroles share it.",
    QUOTA_NOTHING_TO_LEND: ({ role }: Role) =>
      `Role '${role}' has no guarantee to lend. Set a guarantee too, or do not lend.`,
    QUOTA_ROLE_TWICE: ({ role }: Role) =>
      `The role '${role}' is listed twice. List each role only once.`,
    QUOTA_VALUE_INVALID: ({ role, part, kind, value, most }: QuotaValue & { most?: number }) =>
      `Invalid ${part} for team '${role}': ${kind} is ${value}; set a number of ` +
      `${most === undefined ? "0 or more" : `at most ${most}`}.`,
    QUOTA_GUARANTEE_ABOVE_LIMIT: (error: Limit & { guarantee: number }) =>
      `The ${error.kind} guarantee of role '${error.role}' (${units(error.guarantee)}) would ` +
      `exceed its limit (${units(error.limit)}). Raise the limit or lower the guarantee.`,
    QUOTA_LIMIT_BELOW_CONSUMPTION: (error: Limit & { consumed: number }) =>
      `Team '${error.role}' is already allocated ${units(error.consumed)} ${error.kind}, ` +
      `more than the new limit of ${units(error.limit)}. Stop some of its tasks first, or ` +
      "set 'force'.",
    QUOTA_EXCEEDS_CAPACITY: overCapacity,
    QUOTA_REQUEST_INVALID: ({ role, problem }: Role & { problem: string }) =>
      `The guarantee for role '${role}' ${problem}.`,
    QUOTA_ALREADY_SET: ({ role }: Role) =>
      `Role '${role}' already has a quota. Change it with UPDATE_QUOTA, or remove it first.`,
    QUOTA_NOT_SET: ({ role }: Role) =>
      `Role '${role}' has no quota. To list the quotas, use GET_QUOTA.`,
  }),
  ...withStatus(409, { QUOTA_REQUEST_EXCEEDS_CAPACITY: overCapacity }),
};

/** At least one of the two is not empty. */
export type MachineName = { readonly hostname: string; readonly ip: string };
type Machine = { machine: MachineName };

const machine = ({ machine: { hostname, ip } }: Machine): string =>
  `The machine '${[hostname, ip].filter((part) => part !== "").join(" / ")}'`;

/** Windows are counted from 0. */
export const maintenanceErrors = withStatus(400, {
  WINDOW_WITHOUT_MACHINES: ({ window }: { window: number }) =>
    `Maintenance window ${window} has no machines. Add a machine, or remove the window.`,
  WINDOW_DURATION_NEGATIVE: ({ window }: { window: number }) =>
    `Maintenance window ${window} has a negative duration. Set a duration of 0 or more.`,
  MACHINES_MISSING: () =>
    "No machine was specified. Specify at least one by its hostname and IP address.",
  MACHINE_UNNAMED: () =>
    "A machine has neither a hostname nor an IP address. Set both to the values that its " +
    "agent registered with.",
  MACHINE_IP_INVALID: ({ ip }: { ip: string }) => `'${ip}' is not a valid IPv4 address (a.b.c.d).`,
  MACHINE_NAMED_TWICE: (error: Machine) =>
    `${machine(error)} is listed twice. List each machine only once.`,
  MACHINE_DOWN_DROPPED: (error: Machine) =>
    `${machine(error)} is down for maintenance, so it cannot be removed from the schedule. ` +
    "End its maintenance first, with 'rimrock maintenance stop' (STOP_MAINTENANCE).",
  MACHINE_NOT_SCHEDULED: (error: Machine) =>
    `${machine(error)} is not in the maintenance schedule. Add it first, with ` +
    "'rimrock maintenance schedule' (UPDATE_MAINTENANCE_SCHEDULE).",
  MACHINE_IS_DOWN: (error: Machine) => `${machine(error)} is already down for maintenance.`,
  MACHINE_NOT_DOWN: (error: Machine) =>
    `${machine(error)} is not down for maintenance. To list the machines that are down, use ` +
    "'rimrock maintenance status' (GET_MAINTENANCE_STATUS).",
  MACHINE_AGENT_DRAINING: (error: Machine & Agent) =>
    `${machine(error)} cannot be scheduled for maintenance while its agent ${error.agentId} ` +
    "is draining. Reactivate the agent first.",
});

/** Suggests the nearest name, or else the command and the call that list all names. */
export function nameHint(noun: "framework" | "agent" | "team", meant?: string): string {
  if (meant !== undefined) return `Did you mean '${meant}'?`;
  const call = noun === "team" ? "GET_ROLES" : `GET_${noun.toUpperCase()}S`;
  return `To list the ${noun}s, use 'rimrock ${noun} list' (${call}).`;
}

const nameOf = ({ agentId, hostname }: NamedAgent): string => hostname ?? agentId;

const noSuchAgent = ({ agentId }: Agent): string =>
  `There is no agent '${agentId}' in this cluster. ${nameHint("agent")}`;

/** Draining, deactivating and removing agents. */
export const serviceErrors = {
  ...withStatus(400, {
    AGENT_UNKNOWN: noSuchAgent,
    AGENT_IN_MAINTENANCE: (agent: NamedAgent) =>
      `Agent ${nameOf(agent)} cannot be drained, because its machine is scheduled for ` +
      "maintenance. Remove the machine from the schedule first.",
    AGENT_CANNOT_DRAIN: (agent: NamedAgent) =>
      `Agent ${nameOf(agent)} does not support draining (capability AGENT_DRAINING). Upgrade ` +
      "the agent first.",
    GRACE_PERIOD_NEGATIVE: (_: Agent) =>
      "The grace period is negative. Set it to 0 or more, or omit it.",
    DRAIN_TIME_INVALID: ({ field, most }: { readonly field: string; readonly most: number }) =>
      `The drain's ${field} must be between 0 and ${most}.`,
    AGENT_ACTIVE: (agent: NamedAgent) =>
      `Agent ${nameOf(agent)} is already active, so there is nothing to reactivate.`,
    AGENT_PARKED: (agent: NamedAgent) =>
      `The fleet of agent ${nameOf(agent)} has drained it to stop its machine, and reactivates ` +
      "it when the machine is switched on. To keep machines on, raise the fleet's 'min'.",
    AGENT_STILL_DRAINING: (agent: NamedAgent) =>
      `Agent ${nameOf(agent)} is still draining: it has unfinished tasks or operations. ` +
      "Reactivate it when 'rimrock agent list' (GET_AGENTS) shows it as DRAINED.",
  }),
  // Only MARK_AGENT_GONE answers 404.
  ...withStatus(404, { AGENT_NOT_FOUND: noSuchAgent }),
};

/** For calls that the master would relay to an agent. */
const stoppedMachineErrors = {
  ...withStatus(404, {
    AGENT_DELETED: ({ agentId, fleet }: Agent & { readonly fleet: string }) =>
      `The machine of agent ${shortId(agentId)}, in fleet ${fleet}, has been deleted.`,
  }),
  ...withStatus(503, {
    AGENT_OFF: ({ agentId, fleet }: Agent & { readonly fleet: string }) =>
      `The machine of agent ${shortId(agentId)} was switched off by its fleet, ${fleet}.`,
  }),
};

/** Agents act on these codes: AGENT_GONE makes them exit. */
export const registrationErrors = {
  ...withStatus(400, {
    AGENT_INVALID: ({ field, message }: { field: string; message: string }) =>
      `The agent cannot register: '${field}' ${message}`,
  }),
  ...withStatus(403, {
    AGENT_GONE: ({ agentId }: Agent) =>
      `An operator marked agent ${agentId} as permanently gone, so it cannot register again. ` +
      "To join as a new agent, start it with an empty work directory.",
    AGENT_MACHINE_DOWN: ({ hostname, ip }: MachineName) =>
      `The machine ${hostname} / ${ip} is down for maintenance. Its agents can register ` +
      "again after 'rimrock maintenance stop' (STOP_MAINTENANCE).",
  }),
};

export const operationErrors = {
  ...withStatus(400, {
    AGENT_UNKNOWN: noSuchAgent,
    OPERATION_MALFORMED: ({ reason }: { reason: OperationError }) =>
      `Failed to validate master::Call: ${describeOperationError(reason)}.`,
    OPERATION_INVALID: ({ reason, ...agent }: NamedAgent & { reason: OperationError }) =>
      `Agent ${nameOf(agent)}: ${describeOperationError(reason)}.`,
  }),
  ...withStatus(409, {
    RESOURCES_NOT_FREE: (error: NamedAgent & { free: Resources; needed: Resources }) =>
      `Insufficient resources on agent ${nameOf(error)}: the operation needs ` +
      `${formatResources(error.needed)}, but the agent has ${formatResources(error.free)} free, ` +
      "including resources currently offered to frameworks. Stop some of its tasks, or request less.",
  }),
};

export const taskErrors = withStatus(400, {
  /** `state` is known until the framework acknowledges the task's end. */
  TASK_NOT_ALIVE: (error: Framework & { taskId: string; state?: TaskState }) =>
    error.state === undefined
      ? `The framework ${error.frameworkId} has no active task '${error.taskId}'.`
      : `The task '${error.taskId}' has already exited (${error.state}).`,
});

type UnknownName = { name: string; meant?: string };
type AmbiguousName = { name: string; ids: readonly string[] };

/** The names and amounts in a WHY or a WHAT_IF. */
export const questionErrors = withStatus(400, {
  QUESTION_EMPTY: () =>
    "The request is empty. Specify a framework, a role, an agent, or resources to explain.",
  FRAMEWORK_NAME_UNKNOWN: ({ name, meant }: UnknownName) =>
    `There is no framework '${name}'. ${nameHint("framework", meant)}`,
  AGENT_NAME_UNKNOWN: ({ name, meant }: UnknownName) =>
    `There is no agent '${name}'. ${nameHint("agent", meant)}`,
  ROLE_NAME_UNKNOWN: ({ name, meant }: UnknownName) =>
    `There is no team '${name}': it has no work, quota or other settings. ${nameHint("team", meant)}`,
  FRAMEWORK_NAME_AMBIGUOUS: ({ name, ids }: AmbiguousName) =>
    `Several frameworks are named '${name}'. Use one of their IDs: ${ids.join(", ")}.`,
  AGENT_NAME_AMBIGUOUS: ({ name, ids }: AmbiguousName) =>
    `Several agents match '${name}'. Use one of their IDs: ${ids.join(", ")}.`,
  FRAMEWORK_COMPLETED: ({ frameworkId }: Framework) =>
    `The framework ${frameworkId} was removed, so it no longer receives offers. Its ` +
    "scheduler must subscribe as a new framework, without an ID.",
  AGENT_MARKED_GONE: ({ agentId }: Agent) =>
    `An operator marked agent ${agentId} as permanently gone. To join as a new agent, start ` +
    "it with an empty work directory.",
  SHAPE_UNREADABLE: ({ text, error }: { text: string; error: TextError }) =>
    `'${text}' is not a valid resource list: ${describeTextError(error)}. Example: ` +
    "cpus:2;mem:512.",
  SHAPE_RESERVED: ({ text }: { text: string }) =>
    `'${text}' includes a reservation. Give only amounts, and specify the role separately; ` +
    "that role's reserved resources are then included.",
  SHAPE_EMPTY: ({ text }: { text: string }) =>
    `'${text}' contains no resources. Give amounts, such as cpus:2;mem:512.`,
});

type TrialPart = "agents" | "tasks" | "changes" | "rows" | "offers";

export const trialErrors = withStatus(400, {
  TRIAL_CLAIM_INVALID: ({ problem }: { problem: string }) => `A claim in 'services' ${problem}.`,
  TRIAL_TOO_LARGE: ({ what, count, most }: { what: TrialPart; count: number; most: number }) => {
    const aboutCluster: { [P in TrialPart]?: string } = {
      rows:
        `The cluster is too large for a what-if simulation: it has ${count} agents, tasks ` +
        `and offers, and the limit is ${most}. Use 'rimrock why' instead.`,
      offers:
        `Cannot run a what-if simulation while frameworks have not responded to ${count} ` +
        `resource offers; the limit is ${most}. Try again when there are fewer.`,
    };
    const aboutTrial =
      `Too many ${what} for one what-if simulation: ${count}, and the limit is ${most}. ` +
      "Simulate fewer.";
    return aboutCluster[what] ?? aboutTrial;
  },
  TRIAL_EMPTY: () =>
    "There is nothing to simulate. Specify quotas, weights, priorities, new agents, tasks, " +
    "or agents to remove or drain.",
  TRIAL_FRAMEWORK_AWAY: ({ frameworkId }: Framework) =>
    `The framework ${frameworkId} is disconnected, so it receives no offers. Simulate the ` +
    "tasks for a role instead of a framework.",
  TRIAL_ROLE_NOT_SUBSCRIBED: ({ frameworkId, role }: Framework & Role) =>
    `The framework ${frameworkId} is not subscribed to the role '${role}'. Specify one of ` +
    "its roles, or omit the framework.",
  TRIAL_FRAMEWORK_REFUSED: ({ role }: Role) =>
    `Cannot simulate tasks in the role '${role}': the master would reject a framework in ` +
    "that role. Try another role.",
});

export const callErrors = {
  ...commonErrors,
  ...frameworkErrors,
  ...roleErrors,
  ...policyErrors,
  ...isolationErrors,
  ...quotaErrors,
  ...maintenanceErrors,
  ...serviceErrors,
  ...registrationErrors,
  ...machineErrors,
  ...stoppedMachineErrors,
  ...operationErrors,
  ...taskErrors,
  ...questionErrors,
  ...aclErrors,
  ...hookErrors,
  ...fleetErrors,
  ...trialErrors,
  ...credentialErrors,
};

export type CallError = ErrorOf<typeof callErrors>;
export type RoleError = ErrorOf<typeof roleErrors>;
export type QuotaError = ErrorOf<typeof quotaErrors>;
export type MaintenanceError = ErrorOf<typeof maintenanceErrors>;

export function refusedCall(error: CallError): ErrorAnswer {
  return errorAnswer(callErrors, error);
}
