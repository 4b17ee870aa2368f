/** Decides what needs an operator's attention. */

import { agentLabel } from "../../protocol/ids.ts";
import { LIBMESOS_ADVICE, LIBMESOS_METRIC } from "../../protocol/libmesos.ts";
import {
  deadlineText,
  POLICY_MISSING,
  STARVED_MS,
  starvedText,
} from "../../protocol/records/alerts.ts";
import type { Counts, ListedAgent, ListedFramework } from "../../protocol/records/lists.ts";
import {
  type FactsOf,
  filledIn,
  PROBLEMS,
  type ProblemKind,
  type ProblemName,
} from "../../protocol/records/problems.ts";
import { type TaskRecord, type Time, timeOf } from "../../protocol/records/records.ts";
import type { RoleDocument } from "../../protocol/records/roles.ts";
import { statusText } from "../../protocol/records/status-text.ts";
import { runOf } from "../../protocol/runs/run-tasks.ts";
import { formatAmount, formatCount, formatSpan } from "../../std/readable.ts";
import { agentTrouble, agentWord } from "../views/agent.ts";

export type FaultyTask = Pick<
  TaskRecord,
  "id" | "run" | "name" | "state" | "framework" | "agent" | "status"
>;

export interface Concern {
  /** Its row in the table of problems. */
  readonly kind: ProblemName;
  readonly severity: "failed" | "away" | "waiting";
  /** A service fails its users, as when it has no ready instance. */
  readonly outage?: true;
  readonly what: string;
  readonly why: string;
  /** `why` has the status message of a task, which is not Rimrock's own text. */
  readonly isTaskMessage?: true;
  readonly since?: Time;
  /** When it stops being a problem, unless something fails again. */
  readonly until?: Time;
  /** The next step, and the words after `rimrock` that take it. */
  readonly next: string;
  readonly command: readonly string[];
  readonly about:
    | { readonly kind: "task"; readonly task: FaultyTask }
    | {
        readonly kind: "agent" | "framework" | "role" | "service" | "job" | "run";
        readonly id: string;
      }
    | {
        readonly kind:
          | "agents"
          | "fleets"
          | "frameworks"
          | "services"
          | "jobs"
          | "roles"
          | "history"
          | "hooks"
          | "tokens";
      };
}

type Details = Pick<Concern, "why" | "about" | "since" | "until" | "isTaskMessage">;

/** The kind's row gives the severity, the sentence and the advice. */
export function concern<K extends ProblemName>(
  kind: K,
  facts: FactsOf<K>,
  details: Details,
): Concern {
  const {
    severity,
    sentence,
    advice: [step, command],
  }: ProblemKind = PROBLEMS[kind];
  return {
    kind,
    ...(severity === "outage" ? { severity: "failed", outage: true } : { severity }),
    what: filledIn(sentence, facts),
    next: filledIn(step, facts),
    command: command.split(" ").map((word) => filledIn(word, facts)),
    ...details,
  };
}

/** The problems of a built-in framework's services or jobs, and how many are in each state. */
export interface Findings {
  /** The agents that the failing services use. */
  readonly agentIds?: readonly string[];
  readonly detachedVolumes?: number;
  readonly concerns: readonly Concern[];
  /** Absent if there are too many to count. */
  readonly states: Counts | undefined;
}

export function isRunning({ state }: FaultyTask): boolean {
  return state === "TASK_RUNNING";
}

const QUIET_MS = 60_000;

/**
 * When a series of failures, newest first, counts as over: after a quiet minute. What fails every
 * few minutes is quiet in between, so it must also outlast its latest interval by half.
 */
export function quietAtMs(failures: readonly FaultyTask[]): number {
  const [lastMs = 0, beforeMs = 0] = failures.map(({ status }) => Date.parse(status?.time ?? ""));
  return lastMs + Math.max(QUIET_MS, failures.length > 2 ? 1.5 * (lastMs - beforeMs) : 0);
}

/** The tasks of each owner, in their order. A task without an owner is left out. */
export function tasksBy(
  tasks: readonly FaultyTask[],
  ownerOf: (task: FaultyTask) => string | undefined,
): Map<string, FaultyTask[]> {
  const groups = new Map<string, FaultyTask[]>();
  for (const task of tasks) {
    const owner = task.state === "TASK_UNREACHABLE" ? undefined : ownerOf(task);
    if (owner !== undefined) groups.set(owner, [...(groups.get(owner) ?? []), task]);
  }
  return groups;
}

export function runConcerns(tasks: readonly FaultyTask[], nowMs: number): Concern[] {
  return [...tasksBy(tasks, runOf)].flatMap(([id, failures]): Concern[] => {
    const untilMs = quietAtMs(failures);
    if (failures.length < 2 || untilMs <= nowMs) return [];
    return [
      concern(
        "run.failing",
        { id, count: failures.length },
        {
          why: statusText(failures[0]?.status) ?? NO_MESSAGE,
          isTaskMessage: true,
          since: failures.at(-1)?.status?.time,
          until: timeOf(untilMs),
          about: { kind: "run", id },
        },
      ),
    ];
  });
}

export const NO_MESSAGE = "No error message was reported";

/** `tasks` are the recent faulty ones, newest first. Names that differ in a number count as one. */
export function taskConcerns(tasks: readonly FaultyTask[]): Concern[] {
  const groups = tasksBy(tasks, ({ framework, name, state }) =>
    JSON.stringify([framework.name, stemOf(name), state === "TASK_RUNNING"]),
  );
  return [...groups.values()]
    .sort((a, b) => b.length - a.length)
    .flatMap(([task, ...earlier]): Concern[] => {
      const isUnhealthy = task?.state === "TASK_RUNNING";
      if (task === undefined || (!isUnhealthy && earlier.length === 0)) return [];
      const { id, name, framework, status } = task;
      const failure = isUnhealthy
        ? `has ${formatCount(earlier.length + 1, "unhealthy instance")}`
        : `failed ${earlier.length + 1} times`;
      const facts = {
        id: `${framework.id}/${id}`,
        name: stemOf(name),
        framework: framework.name,
        failure,
      };
      const why = statusText(status) ?? NO_MESSAGE;
      const since = (earlier.at(-1) ?? task).status?.time;
      return [
        concern("task.failing", facts, {
          why,
          isTaskMessage: true,
          since,
          about: { kind: "task", task },
        }),
      ];
    });
}

export function stemOf(name: string): string {
  return name.replace(/[-_. #]?(?:[0-9a-f]{8}-[0-9a-f-]{27}|\d{1,20})$/, "") || name;
}

/** `agents` are the first of `count`. */
export function agentConcerns(agents: readonly ListedAgent[], count: number): Concern[] {
  if (count > agents.length) {
    const unready = agents.find((it) => agentWord(it) === "unready");
    const reason = unready ? `. On ${unready.hostname}: ${unready.obstacle}` : "";
    const why = `Including ${agents.map(agentLabel).join(", ")}${reason}`;
    const details = { why, since: agents[0]?.since, about: { kind: "agents" } } as const;
    return [concern("agents.many", { agents: formatCount(count, "agent") }, details)];
  }
  const nameOf = (agent: ListedAgent): string =>
    agents.some((it) => it !== agent && it.hostname === agent.hostname)
      ? agentLabel(agent)
      : agent.hostname;
  return agents.map((agent) => {
    const [{ id, since }, word] = [agent, agentWord(agent)];
    const facts = { id, name: nameOf(agent), stopped: word };
    const kind =
      word === "unready" || word === "unreachable" ? (`agent.${word}` as const) : "agent.away";
    return concern(kind, facts, {
      why: agentTrouble(agent) ?? "",
      since,
      about: { kind: "agent", id },
    });
  });
}

/** It wants offers, has declined none, and has had none for a while. */
export function isStarved(
  { state, roles, suppressed_roles, filters, offers, last_offer }: ListedFramework,
  nowMs: number,
): boolean {
  const wants = roles.some((role) => !suppressed_roles.includes(role) && !filters[role]);
  return (
    state === "CONNECTED" &&
    wants &&
    offers === 0 &&
    (!last_offer || nowMs - Date.parse(last_offer) > STARVED_MS)
  );
}

export function frameworkConcerns(
  frameworks: readonly ListedFramework[],
  nowMs: number,
): Concern[] {
  return frameworks.flatMap((framework): Concern | [] => {
    const { id, name, since, deadline, tasks, last_offer, lost } = framework;
    const [facts, about] = [{ id, name }, { kind: "framework", id } as const];
    if (lost)
      return concern("framework.lost", facts, {
        why: lost.message,
        since,
        until: lost.until,
        about,
      });
    if (deadline !== undefined) {
      const why = deadlineText(Date.parse(deadline) - nowMs, tasks);
      return concern("framework.disconnected", facts, { why, since, about });
    }
    if (!isStarved(framework, nowMs)) return [];
    const why = starvedText(framework.roles);
    return concern("framework.starved", facts, { why, since: last_offer ?? since, about });
  });
}

export function limitReached({ quota: { limit, consumed } }: RoleDocument): string | undefined {
  return Object.entries(limit).find(([kind, most]) => (consumed[kind] ?? 0) >= most)?.[0];
}

export function roleConcerns(roles: readonly RoleDocument[]): Concern[] {
  return roles.flatMap((role): Concern[] => {
    const { name, quota } = role;
    // A limit of 0 is a ban, and matters only if a framework starves by it.
    const kind = limitReached({
      ...role,
      quota: {
        ...quota,
        limit: Object.fromEntries(Object.entries(quota.limit).filter(([, most]) => most > 0)),
      },
    });
    if (kind === undefined) return [];
    const why =
      `${formatAmount(kind, quota.consumed[kind])} of ${formatAmount(kind, quota.limit[kind])} ` +
      `${kind} allocated`;
    return [concern("role.limit", { id: name }, { why, about: { kind: "role", id: name } })];
  });
}

export function policyConcerns(metrics: Readonly<Record<string, number>>): Concern[] {
  const details = { why: POLICY_MISSING, about: { kind: "roles" } } as const;
  return metrics["rimrock/policy/missing"] ? [concern("master.policy", {}, details)] : [];
}

export function libmesosConcerns(metrics: Readonly<Record<string, number>>): Concern[] {
  const details = { why: LIBMESOS_ADVICE, about: { kind: "frameworks" } } as const;
  return metrics[LIBMESOS_METRIC] ? [concern("framework.libmesos", {}, details)] : [];
}

/** Ten batches. */
const BEHIND_EVENTS = 20_000;

export function outboxConcerns(metrics: Readonly<Record<string, number>>): Concern[] {
  const of = (name: string): number => metrics[`rimrock/${name}`] ?? 0;
  if (!of("history/failing") && of("history/pending_events") <= BEHIND_EVENTS) return [];
  const waiting =
    `${formatCount(of("history/pending_events"), "event")} not written yet, the oldest for ` +
    `${formatSpan(of("history/oldest_pending_secs") * 1_000)}`;
  return [concern("master.history", {}, { why: waiting, about: { kind: "history" } })];
}
