/**
 * Why the master refuses a call: one table per family, with code, status and sentence. The core
 * reports a `CallError`, a code with the facts that its row takes, and the edge looks the row up.
 */

import { describeOperationError, type OperationError } from "../operation/operation-error.ts";
import type { TaskState } from "../protocol/v1/mesos.ts";
import type { Resources } from "../resources/resource.ts";
import { describeTextError, formatResources, type TextError } from "../resources/text.ts";
import { aclErrors, admissionErrors, credentialErrors, machineErrors } from "./access-errors.ts";
import { type ErrorAnswer, type ErrorOf, errorAnswer, withStatus } from "./answer.ts";
import { hookErrors } from "./hook-errors.ts";
import { requestErrors } from "./request-errors.ts";
import { secretErrors } from "./secret-errors.ts";

type Framework = { frameworkId: string };
type Agent = { agentId: string };
type Role = { role: string };

/** Any call can meet these. */
export const commonErrors = {
  NOT_AUTHORIZED: requestErrors.NOT_AUTHORIZED,
  ...secretErrors,
  ...admissionErrors,
  ...withStatus(501, {
    CALL_NOT_SERVED: ({ callType }: { callType: string }) =>
      `The call ${callType} is not served by this master yet.`,
  }),
};

/** The first two sentences are Mesos', because clients match on them. */
export const frameworkErrors = {
  ...withStatus(403, { FRAMEWORK_NOT_SUBSCRIBED: (_: Framework) => "Framework is not subscribed" }),
  ...withStatus(409, {
    FRAMEWORK_BUILT_IN: ({ frameworkId, name }: Framework & { name: string }) =>
      `Framework ${frameworkId} is built in, and would return at once. To end its tasks, delete its ${name}.`,
  }),
  ...withStatus(400, {
    FRAMEWORK_NOT_FOUND: (_: Framework) => "Framework cannot be found",
    PRINCIPAL_MISMATCH: ({ frameworkId, principal }: Framework & { principal: string }) =>
      `Framework ${frameworkId} belongs to another principal than '${principal}'. ` +
      "Use its credentials.",
    STREAM_ID_MISSING: ({ frameworkId }: Framework) =>
      `Calls of framework ${frameworkId} need the header 'Mesos-Stream-Id' that the answer to ` +
      "its SUBSCRIBE carried.",
    STREAM_ID_MISMATCH: ({ frameworkId, streamId }: Framework & { streamId: string }) =>
      `The stream ${streamId} is not the one that framework ${frameworkId} is subscribed with ` +
      "now. Subscribe again, or stop: another instance may have taken over.",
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
    `The priority of role '${role}' is ${priority}; set a whole number from ${-most} to ${most}, ` +
    "higher ones come first.",
});

export const policyErrors = withStatus(400, {
  POLICY_UNKNOWN: (error: {
    policy: string;
    known: readonly string[];
    meant?: string | undefined;
  }) => {
    const { policy, known, meant } = error;
    const hint = meant === undefined ? "" : ` Did you mean '${meant}'?`;
    return `There is no allocation policy '${policy}'.${hint} There are: ${known.join(", ")}.`;
  },
});

export const isolationErrors = withStatus(400, {
  ISOLATION_INVALID: ({ problem }: { problem: string }) => problem,
});

type Limit = Role & { kind: string; limit: number };
type QuotaValue = Role & { part: "guarantees" | "limits"; kind: string; value: number };

const units = (thousandths: number): number => thousandths / 1_000;

const overCapacity = (error: { kind: string; guaranteed: number; capacity: number }): string =>
  `All roles together would be guaranteed ${units(error.guaranteed)} of ${error.kind}, but the ` +
  `cluster has ${units(error.capacity)}. Guarantee less, add agents, or set 'force'.`;

export const quotaErrors = {
  ...withStatus(400, {
    QUOTA_ROLE_NESTED: ({ role }: Role) =>
      `'${role}' is below another role. Set the quota of the role at its top; the roles below ` +
      "share it.",
    QUOTA_ROLE_TWICE: ({ role }: Role) =>
      `The role '${role}' is named twice. Name every role once.`,
    QUOTA_VALUE_INVALID: ({ role, part, kind, value, most }: QuotaValue & { most?: number }) =>
      `The ${part} of role '${role}' have ${value} of ${kind}; ` +
      `set a number of ${most === undefined ? "0 or more" : `at most ${most}`}.`,
    QUOTA_GUARANTEE_ABOVE_LIMIT: (error: Limit & { guarantee: number }) =>
      `Role '${error.role}' would be guaranteed ${units(error.guarantee)} of ${error.kind} and ` +
      `limited to ${units(error.limit)}. Raise the limit or lower the guarantee.`,
    QUOTA_LIMIT_BELOW_CONSUMPTION: (error: Limit & { consumed: number }) =>
      `Role '${error.role}' already has ${units(error.consumed)} of ${error.kind}, more than ` +
      `the limit of ${units(error.limit)}. Free some of it first, or set 'force'.`,
    QUOTA_EXCEEDS_CAPACITY: overCapacity,
    QUOTA_REQUEST_INVALID: ({ role, problem }: Role & { problem: string }) =>
      `The guarantee for role '${role}' ${problem}.`,
    QUOTA_ALREADY_SET: ({ role }: Role) =>
      `Role '${role}' has a quota already. Change it with UPDATE_QUOTA, or remove it first.`,
    QUOTA_NOT_SET: ({ role }: Role) =>
      `Role '${role}' has no quota. GET_QUOTA lists the roles that have one.`,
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
    `Window ${window} of the schedule has no machines. Name some, or leave it out.`,
  WINDOW_DURATION_NEGATIVE: ({ window }: { window: number }) =>
    `Window ${window} of the schedule has a negative duration. Set one from 0.`,
  MACHINES_MISSING: () => "No machine is named. Name at least one by its host name and its ip.",
  MACHINE_UNNAMED: () =>
    "A machine has neither a host name nor an ip. Set both as its agent registered them.",
  MACHINE_IP_INVALID: ({ ip }: { ip: string }) =>
    `'${ip}' is not the IPv4 address of a machine (a.b.c.d).`,
  MACHINE_NAMED_TWICE: (error: Machine) =>
    `${machine(error)} is named twice. Name every machine once.`,
  MACHINE_DOWN_DROPPED: (error: Machine) =>
    `${machine(error)} is down, so it has to stay in the schedule. Bring it up with ` +
    "STOP_MAINTENANCE first.",
  MACHINE_NOT_SCHEDULED: (error: Machine) =>
    `${machine(error)} is not in the maintenance schedule. Add it with ` +
    "UPDATE_MAINTENANCE_SCHEDULE first.",
  MACHINE_IS_DOWN: (error: Machine) => `${machine(error)} is down already.`,
  MACHINE_NOT_DOWN: (error: Machine) =>
    `${machine(error)} is not down. GET_MAINTENANCE_STATUS lists those that are.`,
  MACHINE_AGENT_DRAINING: (error: Machine & Agent) =>
    `On ${machine(error)} the agent ${error.agentId} is being drained. Reactivate it before its ` +
    "machine is scheduled for maintenance.",
});

/** Suggests the nearest name, or else the command and the call that list all names. */
export function nameHint(noun: "framework" | "agent" | "role", meant?: string): string {
  if (meant !== undefined) return `Did you mean '${meant}'?`;
  return `'rimrock ${noun} list' (GET_${noun.toUpperCase()}S) shows those that there are.`;
}

const noSuchAgent = ({ agentId }: Agent): string =>
  `There is no agent '${agentId}' in this cluster. ${nameHint("agent")}`;

/** Draining, deactivating and removing agents. */
export const serviceErrors = {
  ...withStatus(400, {
    AGENT_UNKNOWN: noSuchAgent,
    AGENT_IN_MAINTENANCE: ({ agentId }: Agent) =>
      `The machine of agent ${agentId} is scheduled for maintenance. Take it out of the schedule ` +
      "before the agent is drained.",
    AGENT_CANNOT_DRAIN: ({ agentId }: Agent) =>
      `Agent ${agentId} lacks the capability AGENT_DRAINING. Update it first.`,
    GRACE_PERIOD_NEGATIVE: (_: Agent) =>
      "The grace period is negative. Set one from 0, or leave it out.",
    DRAIN_TIME_INVALID: ({ field, most }: { readonly field: string; readonly most: number }) =>
      `The drain's ${field} must be between 0 and ${most}.`,
    AGENT_ACTIVE: ({ agentId }: Agent) =>
      `Agent ${agentId} is not deactivated, so there is nothing to reactivate.`,
    AGENT_STILL_DRAINING: ({ agentId }: Agent) =>
      `Agent ${agentId} is still being drained: tasks or operations are left on it. ` +
      "Reactivate it when GET_AGENTS shows it as DRAINED.",
  }),
  // Only MARK_AGENT_GONE answers 404.
  ...withStatus(404, { AGENT_NOT_FOUND: noSuchAgent }),
};

/** Agents act on these codes: AGENT_GONE makes them exit. */
export const registrationErrors = {
  ...withStatus(400, {
    AGENT_INVALID: ({ field, message }: { field: string; message: string }) =>
      `The agent cannot register: '${field}' ${message}`,
  }),
  ...withStatus(403, {
    AGENT_GONE: ({ agentId }: Agent) =>
      `An operator marked agent ${agentId} gone: it may not come back. Start it with an empty ` +
      "work directory, as a new agent.",
    AGENT_MACHINE_DOWN: ({ hostname, ip }: MachineName) =>
      `The machine ${hostname} / ${ip} is down for maintenance. Agents may register there again ` +
      "after STOP_MAINTENANCE.",
  }),
};

export const operationErrors = {
  ...withStatus(400, {
    AGENT_UNKNOWN: noSuchAgent,
    OPERATION_MALFORMED: ({ reason }: { reason: OperationError }) =>
      `Failed to validate master::Call: ${describeOperationError(reason)}.`,
    OPERATION_INVALID: ({ agentId, reason }: Agent & { reason: OperationError }) =>
      `Agent ${agentId}: ${describeOperationError(reason)}.`,
  }),
  ...withStatus(409, {
    RESOURCES_NOT_FREE: (error: Agent & { free: Resources; needed: Resources }) =>
      `Agent ${error.agentId} has ${formatResources(error.free)} free, also without offers, ` +
      `which does not contain ${formatResources(error.needed)}. End tasks on it, or ask for less.`,
  }),
};

export const taskErrors = withStatus(400, {
  /** `state` is known until the framework acknowledges the task's end. */
  TASK_NOT_ALIVE: (error: Framework & { taskId: string; state?: TaskState }) =>
    error.state === undefined
      ? `The framework ${error.frameworkId} has no task '${error.taskId}' that is alive.`
      : `The task '${error.taskId}' has ended already: ${error.state}.`,
});

type UnknownName = { name: string; meant?: string };
type AmbiguousName = { name: string; ids: readonly string[] };

/** The names and amounts in a WHY or a WHAT_IF. */
export const questionErrors = withStatus(400, {
  QUESTION_EMPTY: () => "Nothing is asked about. Name a framework, a role, an agent, or resources.",
  FRAMEWORK_NAME_UNKNOWN: ({ name, meant }: UnknownName) =>
    `There is no framework '${name}'. ${nameHint("framework", meant)}`,
  AGENT_NAME_UNKNOWN: ({ name, meant }: UnknownName) =>
    `There is no agent '${name}'. ${nameHint("agent", meant)}`,
  ROLE_NAME_UNKNOWN: ({ name, meant }: UnknownName) =>
    `No framework subscribes to the role '${name}', and no operator has set anything for it. ` +
    nameHint("role", meant),
  FRAMEWORK_NAME_AMBIGUOUS: ({ name, ids }: AmbiguousName) =>
    `Several frameworks are called '${name}'. Name one by its id: ${ids.join(", ")}.`,
  AGENT_NAME_AMBIGUOUS: ({ name, ids }: AmbiguousName) =>
    `Several agents go by '${name}'. Name one by its id: ${ids.join(", ")}.`,
  FRAMEWORK_COMPLETED: ({ frameworkId }: Framework) =>
    `The framework ${frameworkId} was removed: it is offered nothing any more. It has to ` +
    "subscribe without an id, as a new one.",
  AGENT_MARKED_GONE: ({ agentId }: Agent) =>
    `An operator marked the agent ${agentId} gone. Start it with an empty work directory, as a ` +
    "new agent.",
  SHAPE_UNREADABLE: ({ text, error }: { text: string; error: TextError }) =>
    `'${text}' is no list of resources: ${describeTextError(error)}. ` +
    "One looks like cpus:2;mem:512.",
  SHAPE_RESERVED: ({ text }: { text: string }) =>
    `'${text}' names a reservation. Name amounts only, and the role beside them: what is ` +
    "reserved for it counts.",
  SHAPE_EMPTY: ({ text }: { text: string }) =>
    `There is nothing in '${text}'. Name amounts, such as cpus:2;mem:512.`,
});

type TrialPart = "agents" | "tasks" | "changes" | "rows" | "offers";

export const trialErrors = withStatus(400, {
  TRIAL_TOO_LARGE: ({ what, count, most }: { what: TrialPart; count: number; most: number }) => {
    const aboutCluster: { [P in TrialPart]?: string } = {
      rows:
        `The cluster has ${count} agents, tasks and offers; trials are made up to ${most}, so ` +
        "that nobody waits for them. Ask 'why' instead.",
      offers:
        `${count} offers are outstanding, and the trial would take them all back; it is made up ` +
        `to ${most}, so that nobody waits for it. Try when there are fewer.`,
    };
    const aboutTrial = `${count} ${what} are too many for one trial: at most ${most}. Try fewer.`;
    return aboutCluster[what] ?? aboutTrial;
  },
  TRIAL_EMPTY: () =>
    "Nothing is to be tried. Name quotas, weights, priorities, agents, tasks, or agents that are " +
    "gone or drained.",
  TRIAL_FRAMEWORK_AWAY: ({ frameworkId }: Framework) =>
    `The framework ${frameworkId} is not connected, so it gets no offers. Try the tasks without ` +
    "a framework, for a role.",
  TRIAL_ROLE_NOT_SUBSCRIBED: ({ frameworkId, role }: Framework & Role) =>
    `The framework ${frameworkId} does not subscribe to the role '${role}'. Name one of its ` +
    "roles, or leave the framework out.",
  TRIAL_FRAMEWORK_REFUSED: ({ role }: Role) =>
    `A framework for the role '${role}' was not let in. Try another role.`,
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
  ...operationErrors,
  ...taskErrors,
  ...questionErrors,
  ...aclErrors,
  ...hookErrors,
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
