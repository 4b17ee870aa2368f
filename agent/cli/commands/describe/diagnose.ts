/** The output of `rimrock why NAME`: whether an object is healthy, why not, and what to do next. */

import { shortId } from "../../../../worker/protocol/ids.ts";
import { reasonText } from "../../../../worker/protocol/records/status-text.ts";
import type { UnreachableAttempt } from "../../../../worker/protocol/runs/batch.ts";
import type { Run } from "../../../../worker/protocol/runs/runs.ts";
import { actionText } from "../../../../worker/protocol/services/action-text.ts";
import type { ListedService, Service } from "../../../../worker/protocol/services/answers.ts";
import { serviceOf } from "../../../../worker/protocol/services/framework.ts";
import { instanceName } from "../../../../worker/protocol/services/instance-name.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { hostLabels } from "../../../../worker/sdk/placement/failure-text.ts";
import { shownState } from "../../../../worker/sdk/views/run.ts";
import {
  failureLine,
  leadingService,
  serviceSteps,
  surplusText,
} from "../../../../worker/sdk/views/service.ts";
import { stateWord } from "../../../../worker/sdk/views/states.ts";
import { taskReasons, taskState } from "../../../../worker/sdk/views/task.ts";
import { applicable, type Next } from "../../../../worker/sdk/views/view.ts";
import { formatCount } from "../../../../worker/std/readable.ts";
import { type CommandContext, fail } from "../../toolkit/command.ts";
import { findTask } from "../../toolkit/lookup/task-lookup.ts";
import {
  counted,
  firstRows,
  type Page,
  printable,
  printPage,
} from "../../toolkit/terminal/print.ts";
import { poolFacts } from "../service/pool.ts";
import { type Found, runOn } from "./find.ts";
import { instancesNamed, type Kind, servicesOf } from "./kinds.ts";

interface Diagnosis {
  /** If it differs from the ID that was found. */
  readonly name?: string;
  readonly state: string;
  /** If people see another word than the `state` of `--json`. */
  readonly word?: string;
  readonly healthy: boolean;
  readonly reason: string | undefined;
  readonly facts?: Page["facts"];
  /** Replaces facts in `--json`, where programs expect codes instead of words. */
  readonly codes?: Page["facts"];
  readonly rows?: Page["tables"][number];
  /** Replaces the rows in `--json`, as `codes` replaces facts. */
  readonly codeRows?: Page["tables"][number]["rows"];
  readonly next: readonly Next[];
}

type Diagnoser = (context: CommandContext, id: string) => Promise<Diagnosis>;

export async function diagnose(context: CommandContext, found: Found): Promise<number> {
  const { kind, id } = found;
  if (kind === "agent" || kind === "framework" || kind === "role") {
    const note =
      found.state === "ACTIVE" ? `: ${found.fault ?? "healthy, and accepts new tasks"}` : "";
    const title = `${kind} ${found.names?.[1]?.[0] ?? id} is ${found.word ?? found.state}${note}`;
    if (found.state && !context.json) context.terminal.out(`${printable(title)}\n\n`);
    return await runOn(context, `why ${kind}`, { words: [id] });
  }
  if (kind === "claim") return await runOn(context, "claim show", { words: [id] });
  if (kind === "secret" || kind === "hook")
    fail(`"rimrock why" does not apply to a ${kind}. Run: rimrock describe ${kind} ${id}`);
  const diagnosis = await DIAGNOSERS[kind](context, id);
  const { name = id, state, healthy, reason, facts, codes, rows, next } = diagnosis;
  const { word = stateWord(state), codeRows = rows?.rows ?? [] } = diagnosis;
  const commands = next.map(([command, purpose]) => ({ command: `rimrock ${command}`, purpose }));
  const details = Object.values({ ...facts, ...codes }).filter(Boolean);
  return printPage(
    {
      title: `${kind === "group" ? "project" : kind} ${name} ${verbFor(state)} ${word}${healthy ? ": no problems found" : ""}`,
      facts: { [healthy ? "status" : "reason"]: reason, ...facts },
      tables: rows ? [{ ...rows, rows: firstRows(rows.rows) }] : [],
      next,
      json: {
        // Scripts know this state by its released name.
        ...{ kind, name, state: state === "waiting" ? "pending" : state, healthy, reason },
        details: [...details, ...codeRows.map((row) => row.filter(Boolean).join(": "))],
        next: commands,
      },
    },
    context,
  );
}

function verbFor(state: string): string {
  if (/^(failed|finished|succeeded|timed out)$/.test(state)) return "has";
  return /^(killed|cancelled|superseded|dropped)$/.test(state) ? "was" : "is";
}

const DIAGNOSERS: {
  readonly [K in Exclude<
    Kind,
    "agent" | "framework" | "role" | "secret" | "hook" | "claim"
  >]: Diagnoser;
} = {
  service: async ({ operator: { services } }, id) => {
    const service = await services.get(id);
    const { last_deployment: last } = service;
    if (last?.rolls_back === undefined)
      return ofService(service, last?.state === "failed" ? last.why : undefined);
    const { deployments } = await services.history(id, { limit: 2 });
    const { why = "" } = deployments.find((it) => it.id === last.rolls_back) ?? {};
    return ofService(service, `The last update was rolled back. ${why}`.trim());
  },
  group: async ({ operator }, id) => {
    const services = (await servicesOf(operator, id)).filter((it) => it.id.startsWith(`${id}/`));
    const shown = services.filter((it) => !isHealthy(it));
    const troubled = shown.filter(hasProblem);
    const isSuspended = services.every(({ state }) => state === "suspended");
    const reasonOf = ({ why, warnings }: ListedService): string => why ?? warnings?.[0] ?? "";
    const state = isSuspended ? "suspended" : troubled.length === 0 ? "running" : "degraded";
    const leading = leadingService(services)?.state ?? "running";
    return {
      state,
      // A service that runs may still have a problem, such as requests that fail.
      word: stateWord(leading === "running" ? state : leading),
      healthy: shown.length === 0,
      reason: `Services with problems: ${troubled.length} of ${services.length}.`,
      rows: {
        title: "services",
        rows: shown.map((it) => [it.id, stateWord(it.state), reasonOf(it)]),
      },
      codeRows: shown.map((it) => [it.id, it.state, reasonOf(it)]),
      next: applicable([
        [troubled[0], `why service ${troubled[0]?.id}`, "explain this service"],
        [true, `service list --project ${id}`, "list the project's services"],
      ]),
    };
  },
  instance: async ({ operator }, id) => {
    const [found] = await instancesNamed(operator, id);
    const { service, instance } = found ?? fail(`instance ${id} no longer exists`);
    const { state, why, hostname, tasks } = instance;
    // An instance that keeps crashing looks healthy between its crashes.
    const trouble = state === "running" ? (await operator.services.get(service)).why : undefined;
    return {
      state: stateWord(state),
      healthy: state === "running" && !trouble,
      facts: { service: trouble },
      reason: why ?? (hostname && `The instance is ${state} on ${hostname}.`),
      rows: { title: "tasks", rows: tasks.map((task) => [task.id, task.state]) },
      next: applicable([
        [tasks[0], `service logs ${service} ${instanceName(instance)}`, "show its output"],
        [state !== "running" || trouble, `why service ${service}`, "explain its service"],
      ]),
    };
  },
  deployment: async ({ operator }, id) => {
    const { state, why, author, started, ended, services } = await operator.services.deployment(id);
    return {
      state: state === "running" ? "in progress" : state,
      healthy: state === "succeeded",
      reason: why,
      facts: { started: author ? `${started} by ${author}` : started, finished: ended },
      rows: {
        title: "services",
        rows: services.map((it) => [it.id, actionText(it.action)]),
      },
      next: applicable([
        [!ended, `service wait ${id}`, "follow the deployment"],
        [services[0], `why service ${services[0]?.id}`, "explain this service"],
      ]),
    };
  },
  job: async ({ operator }, id) => {
    const {
      state,
      why,
      paused,
      last_run: last,
      next_due,
      counts,
      unreachable,
      impaired,
    } = await operator.jobs.get(id);
    const isFailing = counts.failed_in_a_row > 0;
    // The reason of a job that runs may only report its progress.
    const isBlocked = state === "waiting" || (state !== "running" && why !== undefined);
    const idle = next_due ? `The next run is scheduled for ${next_due}.` : "No run is scheduled.";
    const usual = state === "running" ? `${counted(counts.running, "run")} in progress.` : idle;
    return {
      state: stateWord(state),
      healthy: !isFailing && !paused && !unreachable && !impaired && !isBlocked,
      reason: why ?? (paused ? "Scheduled runs are skipped until the job is resumed." : usual),
      facts: { "last run": last && `${stateWord(last.state)}, scheduled for ${last.due}` },
      codes: { "last run": last && `${last.state}, scheduled for ${last.due}` },
      next: applicable([
        freeingStep(unreachable),
        [paused, `job resume ${id}`, "resume the job"],
        [last?.started, `job logs ${id}`, "show the output of the last run"],
        [last?.state === "failed", `job retry ${id}`, "retry the failed run"],
        [state === "waiting", ...CAPACITY],
        [true, `job show ${id}`, "show the schedule and the run history"],
      ]),
    };
  },
  run: async ({ operator }, id) => {
    const run = await operator.runs.get(id);
    const { state, why, message, tasks, counts, instances, unreachable } = run;
    const task = tasks.find((it) => it.state === "TASK_FAILED") ?? tasks[0];
    const done = `Instances running: ${counts.RUNNING} of ${instances}.`;
    const trouble = state === "RUNNING" ? taskTrouble(run) : undefined;
    return {
      state: stateWord(state),
      word: stateWord(shownState(run)),
      healthy: state === "FINISHED" || (state === "RUNNING" && !why && !message && !trouble),
      reason:
        why ?? message ?? trouble ?? (state === "FINISHED" ? "All its tasks succeeded." : done),
      next: applicable([
        [task, `logs ${task?.id}`, "show the output"],
        freeingStep(unreachable),
        [counts.WAITING > 0, ...CAPACITY],
        [why, `runs kill ${id}`, "cancel the run"],
        [true, `runs show ${id}`, "list its tasks"],
      ]),
    };
  },
  task: async (context, id) => {
    const { task_id, state, statuses = [], agent_id } = await findTask(context, id);
    const { message, reason, healthy } = statuses.at(-1) ?? {};
    const shown = taskState({ state, status: { healthy } });
    const isUnhealthy = shown === "UNHEALTHY";
    const trouble =
      shown === "RUNNING" ? await ownerTrouble(context.operator, task_id.value) : undefined;
    const isGood = shown === "FINISHED" || (shown === "RUNNING" && !trouble);
    return {
      name: task_id.value,
      state: stateWord(shown),
      healthy: isGood,
      reason: isUnhealthy ? "The task is failing its health check." : taskReasons[state] || message,
      facts: {
        message: isUnhealthy || taskReasons[state] ? message : undefined,
        service: trouble,
        cause: reason && reasonText(reason),
      },
      codes: { cause: reason },
      next: applicable([
        [true, `logs ${id}`, "show its output"],
        [!isGood, `task show ${id}`, "show its status history"],
        [!isGood, `agent show ${shortId(agent_id.value)}`, "check its machine"],
      ]),
    };
  },
  volume: async ({ operator }, id) => {
    const { state, why, service, shared_by } = await operator.volumes.get(id);
    return {
      state,
      healthy: state === "in-use" && why === undefined,
      reason: why ?? VOLUME_STATES[state].replace("SERVICE", service),
      next: applicable([
        [state === "detached" && !shared_by, `volume attach ${id}`, `attach it to ${service}`],
        [
          state === "idle" || state === "creating",
          `why service ${shared_by?.[0] ?? service}`,
          "explain its service",
        ],
        [true, `volume show ${id}`, "show its size and agent"],
      ]),
    };
  },
};

/** Only its service knows that a running task is frozen, is not ready, or follows many crashes. */
async function ownerTrouble(
  { records, services }: Operator,
  id: string,
): Promise<string | undefined> {
  const { tasks } = await records.search("tasks", { id, fields: ["id", "framework"] });
  const group = tasks[0] && serviceOf(tasks[0]);
  // The list, unlike the service's own route, has no error for a deleted service.
  return group && (await services.list({ group, limit: 1 })).services[0]?.why;
}

/** A run counts an instance as running from its launch, and between its failures. */
function taskTrouble({ tasks, earlierTasks = [] }: Run): string | undefined {
  const live = tasks.filter(({ ended }) => ended === undefined);
  const unready = live.find(({ state }) => state !== "TASK_RUNNING");
  if (unready) return taskReasons[unready.state];
  const failed = earlierTasks.filter(
    (it) => it.state === "TASK_FAILED" && live.some(({ instance }) => instance === it.instance),
  );
  return failed.length > 1 ? `It is retrying after ${failed.length} failed attempts.` : undefined;
}

/** All its instances may be ready while it keeps crashing, or while its requests fail. */
function hasProblem({ state, why, warnings = [] }: ListedService): boolean {
  if (state === "suspended") return false;
  return warnings.length > 0 || (state === "running" ? why !== undefined : state !== "completed");
}

function isHealthy(service: ListedService): boolean {
  const { state, counts } = service;
  return !hasProblem(service) && (state === "running" ? counts.ready > 0 : state === "completed");
}

function freeingStep(unreachable: UnreachableAttempt | undefined): [unknown, ...Next] {
  const command = unreachable?.command?.join(" ") ?? "";
  return [command, command, "stop waiting, if the machine is gone for good"];
}

const CAPACITY: Next = ["agent list", "show each agent's total and allocated resources"];

const VOLUME_STATES = {
  "in-use": "An instance of SERVICE has the volume mounted.",
  idle: "The instance of SERVICE that owns the volume is stopped or waiting.",
  kept: "SERVICE was removed. It gets the volume back when it is deployed again.",
  detached: "The volume is detached: it keeps its data, but no instance of SERVICE uses it.",
  creating: "The volume has not been created on its agent yet.",
} as const;

/** `setback`: why its last deployment did not succeed. */
function ofService(service: Service, setback: string | undefined): Diagnosis {
  const { id, state, why, counts, warnings = [], obstacles } = service;
  const { last_failure: failure } = service;
  const ready =
    state === "completed"
      ? "The step has nothing left to run."
      : `Instances ready: ${counts.ready} of ${counts.wanted}.`;
  return {
    state: stateWord(state),
    healthy: isHealthy(service),
    reason: why ?? (state === "suspended" ? "The service is scaled to 0 instances." : ready),
    facts: {
      ready: why && `${counts.ready} of ${formatCount(counts.wanted, "instance")}`,
      note: surplusText(counts),
      ...poolFacts(service.pool),
      warning: warnings.join(" "),
      "last deployment": setback,
      "last failure": failure && failureLine(failure),
    },
    rows: {
      title: "placement failures",
      rows: obstacles.map((it) => [
        counted(it.agents, "agent"),
        it.reason,
        hostLabels(it).join(", "),
      ]),
    },
    next: [
      ...applicable([
        [state === "waiting", ...CAPACITY],
        [state === "waiting", "apply -f FILE", "deploy it with fewer resources or constraints"],
        [setback, `service show ${id}`, "list its deployments and versions"],
      ]),
      ...serviceSteps(service),
    ],
  };
}
