/** An event in one line, for people. It contains users' text as they wrote it. */

import { formatCount, formatSpan } from "../../std/readable.ts";
import { isBuiltIn } from "../access/built-in-principal.ts";
import { GPU_FAILURES_ATTRIBUTE } from "../agents/gpu-attributes.ts";
import { shortId } from "../ids.ts";
import { JOBS_FRAMEWORK, jobOf } from "../jobs/framework.ts";
import { SERVICES_FRAMEWORK, serviceOf } from "../services/framework.ts";
import { DISK_PRESSURE_ATTRIBUTE } from "./agent-state.ts";
import { claimSize, claimSubject, type PreemptionRecord } from "./claims.ts";
import type { EventBody, Quota } from "./events.ts";
import { HOOK_ADVICE, TOKEN_ADVICE, takeOverCommand, tokenLabel } from "./expiry.ts";
import type { HookRecord } from "./hooks.ts";
import type {
  AgentRecord,
  AgentRef,
  Amounts,
  AuditRecord,
  FrameworkRef,
  TaskRecord,
} from "./records.ts";

/** The other verbs read well as they are. */
const PHRASES: Readonly<Record<string, string>> = {
  staging: "was launched",
  starting: "is starting",
  running: "is running",
  killing: "is being killed",
  killed: "was killed",
  error: "was rejected as invalid",
  lost: "is lost",
  dropped: "could not be launched",
  unreachable: "is unreachable",
  gone: "is gone",
  gone_by_operator: "was marked gone",
  unknown: "is in an unknown state",
  completed: "has terminated and was archived",
  reregistered: "registered again",
  returned: "is available again",
  updated: "changed",
  added: "joined",
  removed: "was removed",
  obstructed: "cannot start tasks",
  disk_freed: "has free disk space again",
  deactivated: "was deactivated",
  reactivated: "was reactivated",
  draining: "is draining",
  drained: "is drained",
  reserved: "has a new reservation",
  unreserved: "released a reservation",
  pending: "is pending",
  scheduled: "was scheduled",
  made: "received",
};

const CLAIM_PHRASES: Readonly<Record<string, string>> = {
  added: "entered the queue",
  holding: "began to hold resources",
  impossible: "cannot be scheduled",
  served: "got its resources",
  withdrawn: "left the queue",
};

export function describeEvent(event: EventBody): string {
  const [subject = "", verb = ""] = event.type.split(".");
  const phrase = PHRASES[verb] ?? verb;
  if ("task" in event && event.preemption) return describePreemption(event.task, event.preemption);
  if ("task" in event) return describeTask(event.task, phrase);
  if ("fleet" in event) return event.message;
  if ("message" in event && event.message) return event.message;
  if (event.type === "agent.disk_filling")
    return `The disk of agent ${nameOf(event.agent)} is ${event.agent.attributes[DISK_PRESSURE_ATTRIBUTE]} % full`;
  if (event.type === "agent.down") return describeFault(event.agent);
  if (event.type === "agent.up") return describeFaultEnd(event.agent);
  if ("agent" in event)
    return explained(`Agent ${nameOf(event.agent)} ${phrase}`, event.agent.obstacle);
  if ("framework" in event) {
    const action = verb === "updated" ? "changed its settings" : phrase;
    return `Framework ${frameworkName(event.framework)} ${action}`;
  }
  if ("definition" in event) {
    const { id, message } = event.definition;
    // Only a service's id, which is a path, cannot occur in a message by chance.
    if (subject === "service" && message.includes(id)) return message;
    return explained(`${subject.charAt(0).toUpperCase()}${subject.slice(1)} ${id}`, message);
  }
  if ("claim" in event) {
    const { claim, reason = claimSize(claim) } = event;
    return explained(`${claimSubject(claim)} ${CLAIM_PHRASES[verb] ?? phrase}`, reason);
  }
  if ("audit" in event) return describeAudit(event.audit);
  if ("hook" in event) return describeHook(event.hook, verb);
  if (event.type === "token.resolved")
    return `${tokenLabel(event.token)} was revoked or has expired`;
  if ("token" in event)
    return `${tokenLabel(event.token)} expires at ${event.token.expires}. ${TOKEN_ADVICE}`;
  if ("usage" in event)
    return `Resource usage was recorded for the hour starting at ${event.usage.rows[0]?.hour}`;
  if ("machine" in event)
    return `Maintenance of ${event.machine.hostname || event.machine.ip} ${phrase}`;
  if ("executor" in event) {
    const { id, framework, agent } = event.executor;
    return `Executor ${id} of framework ${framework.name} ${verb === "added" ? "was launched" : "exited"} on ${nameOf(agent)}`;
  }
  if ("offers" in event) {
    const { framework, count, resources } = event.offers;
    const offers = formatCount(count, "resource offer");
    return verb === "rescinded"
      ? `The master withdrew ${offers} from framework ${framework.name}: ${describeAmounts(resources)}`
      : `Framework ${framework.name} ${phrase} ${offers}: ${describeAmounts(resources)}`;
  }
  if ("inverse_offer" in event) {
    const { framework, agent } = event.inverse_offer;
    return `Framework ${framework.name} ${phrase} the planned maintenance of ${nameOf(agent)}`;
  }
  if ("operation" in event) {
    const { type, agent, message } = event.operation;
    return explained(`Resource operation ${type} on ${nameOf(agent)} ${phrase}`, message);
  }
  if (event.type === "preemptible.changed") {
    const { notice_seconds: seconds } = event.after;
    return seconds === undefined
      ? `Team ${event.role} is no longer set to be preemptible`
      : `Team ${event.role} is preemptible, with a notice of ${formatSpan(seconds * 1_000)}`;
  }
  if (!("after" in event)) return `The ${subject} ${phrase}`;
  const owner = "role" in event ? ` of team ${event.role}` : "";
  return `The ${subject}${owner} changed from ${describeValue(event.before)} to ${describeValue(event.after)}`;
}

function describeFault(agent: AgentRecord): string {
  const name = `Agent ${nameOf(agent)}`;
  if (agent.state === "UNREACHABLE") return explained(`${name} is unreachable`, agent.obstacle);
  return agent.state === "OBSTRUCTED"
    ? explained(`${name} cannot start tasks`, agent.obstacle)
    : explained(`${name} has withdrawn GPUs`, agent.attributes[GPU_FAILURES_ATTRIBUTE]);
}

function describeFaultEnd(agent: AgentRecord): string {
  const state = ["GONE", "REMOVED", "STOPPED"].includes(agent.state) ? agent.state : agent.service;
  const phrase = GPU_FAILURES_ATTRIBUTE in agent.attributes ? "can start tasks" : "is healthy";
  return state === "ACTIVE"
    ? `Agent ${nameOf(agent)} ${phrase} again`
    : `The alert for agent ${nameOf(agent)} has ended: it is ${state.toLowerCase()}`;
}

function describeTask(task: TaskRecord, phrase: string): string {
  const { agent, status } = task;
  const health = status?.healthy === undefined ? undefined : `${status.healthy ? "" : "un"}healthy`;
  return explained(`${taskName(task)} on ${nameOf(agent)} ${phrase}`, status?.message || health);
}

function describePreemption(task: TaskRecord, { claim, ground }: PreemptionRecord): string {
  const role = claim ? `team ${claim.role}` : "its team";
  const reasons = {
    GUARANTEE: `${role} was below its quota guarantee`,
    PRIORITY: `${role} has a higher priority than team ${task.role}`,
    SHARE: `${role} was below its fair share`,
    SPARE: "it ran on spare CPUs",
  };
  return explained(
    `${taskName(task)} on ${nameOf(task.agent)} was preempted for ${claim?.name ?? "other work"}`,
    reasons[ground],
  );
}

/** Names a built-in framework's task by its service or job. */
function taskName(task: TaskRecord): string {
  const service = serviceOf(task);
  if (service !== undefined) return `Task of service ${service}`;
  const job = jobOf(task);
  if (job !== undefined) return `Task of job ${job.name}`;
  const { name, id, framework } = task;
  return `Task ${name || id} of framework ${framework.name}`;
}

/** The names of the built-in frameworks do not say what they run. */
function frameworkName(framework: Pick<FrameworkRef, "name" | "principal">): string {
  const { name } = framework;
  const kind = name === SERVICES_FRAMEWORK ? "services" : name === JOBS_FRAMEWORK ? "jobs" : "runs";
  return isBuiltIn(framework) ? `${name} (the built-in scheduler for ${kind})` : name;
}

function describeHook({ name, disabled, expires }: HookRecord, verb: string): string {
  if (verb === "disabled") return explained(`Webhook ${name} was disabled`, disabled?.reason);
  if (verb === "resolved") return `The alert for webhook ${name} has ended`;
  if (verb !== "expiring") return `Webhook ${name} was ${verb}`;
  return (
    `Webhook ${name} stops at ${expires}, when its owner's token expires. ` +
    `${HOOK_ADVICE}: rimrock ${takeOverCommand(name).join(" ")}`
  );
}

function describeAudit({ principal, call, refusal, changes }: AuditRecord): string {
  const what = `API call ${call}${principal === undefined ? "" : ` by ${principal}`}`;
  if (refusal !== undefined) return `${what} was denied: ${refusal}`;
  return explained(what, [...new Set(changes.map((it) => shownChange(it).subject))].join(", "));
}

/** An audited change as people read it: an agent by its short id, and `service` as its state. */
export function shownChange<C extends { subject: string; field: string }>(change: C): C {
  const [kind, id = ""] = change.subject.split(" ");
  if (kind !== "agent") return change;
  const field = change.field === "service" ? "state" : change.field;
  return { ...change, subject: `agent ${shortId(id)}`, field };
}

function describeValue(value: string | number | Quota): string {
  if (typeof value !== "object") return String(value);
  const lent = value.lends ? ", lent when unused" : "";
  return `(guarantees ${describeAmounts(value.guarantees)}${lent}; limits ${describeAmounts(value.limits)})`;
}

function describeAmounts(amounts: Amounts): string {
  return (
    Object.entries(amounts)
      .map((entry) => entry.join(" "))
      .join(", ") || "none"
  );
}

function nameOf({ id, hostname }: AgentRef): string {
  return hostname || id;
}

function explained(sentence: string, cause: string | undefined): string {
  return cause ? `${sentence}: ${cause}` : sentence;
}
