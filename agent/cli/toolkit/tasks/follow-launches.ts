/** Follows the output of a service, job or run from each of its tasks to the next. */

import { parseTaskId } from "../../../../worker/protocol/jobs/framework.ts";
import type { TaskRecord } from "../../../../worker/protocol/records/records.ts";
import type { ServiceInstance } from "../../../../worker/protocol/services/answers.ts";
import { taskIdPrefixOf } from "../../../../worker/protocol/services/framework.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { sleep } from "../../../../worker/sdk/clock.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";
import { stateWord } from "../../../../worker/sdk/views/states.ts";
import type { CommandContext } from "../command.ts";
import { partsOf, serviceNamed, taskLabel } from "../lookup/task-aliases.ts";
import { candidatesFor, lookUpTask } from "../lookup/task-lookup.ts";
import { printable, warn } from "../terminal/print.ts";
import { hasStarted, STATE_POLL_MS, showLogs, type Wanted } from "./task-logs.ts";

/** After the output has ended, the master soon learns of the exit. */
const EXIT_POLL_MS = 200;
/** In an update, a replacement starts before its predecessor ends, by at most the deadline. */
const OVERLAP_MS = 600_000;
/** A run's task is `RUN[.INSTANCE][_tryN][.TASK]`. */
const RUN_ID = /^[\w-]+-[\da-f]{8}(?=$|\.|_try)/;

/** What the user named, if that can outlive a task. */
interface Workload {
  readonly name: string;
  /** Occurs in the IDs of its tasks. */
  readonly text: string;
  owns(taskId: string): boolean;
  /** Whether no task will follow `last`. Throws NOT_FOUND if the workload was deleted. */
  isOver(last: TaskRecord | undefined): Promise<boolean>;
}

/** `word` has led to `first.task`. Returns the exit code. */
export async function followLaunches(
  context: CommandContext,
  word: string,
  first: Wanted,
  signal: AbortSignal,
): Promise<number> {
  const workload = await workloadOf(context, word, first.task);
  if (workload === undefined) return await showLogs(context, first, signal);
  const launches = new Launches(context, workload, signal);
  let worst = 0;
  for (let wanted = first; ;) {
    const { task } = wanted;
    const [drained, replaced] = [new AbortController(), new AbortController()];
    let hasEnded = isTerminal(task.state);
    const ending = launches.endOf(task.task_id.value, drained.signal);
    const ended = Promise.allSettled([ending]).then(([result]) => {
      hasEnded = true;
      if (result.status === "rejected" || result.value?.state === "TASK_UNREACHABLE")
        replaced.abort();
    });
    const own = AbortSignal.any([signal, replaced.signal]);
    const code = await showLogs(context, { ...wanted, ended }, own);
    worst ||= code;
    if (code !== 0 && !hasEnded) return code;
    drained.abort();
    const last = await ending;
    const next = await launches.after(last, taskLabel(task));
    if (next === undefined) return worst;
    // An instance that ran all along joins at the point where the last one left.
    const isOld = isEarlier(next, last) || ranBeside(next, last);
    const sinceMs = isOld ? Date.parse(last?.status?.time ?? "") : first.sinceMs;
    wanted = { ...first, task: await lookUpTask(context, next.id), tail: undefined, sinceMs };
    const where = next.agent.hostname ?? next.agent.id;
    warn(context, printable(`now following task ${taskLabel(wanted.task)} on ${where}`));
  }
}

class Launches {
  readonly #context: CommandContext;
  readonly #workload: Workload;
  readonly #signal: AbortSignal;
  readonly #seen = new Set<string>();

  constructor(context: CommandContext, workload: Workload, signal: AbortSignal) {
    this.#context = context;
    this.#workload = workload;
    this.#signal = signal;
  }

  /** Waits until the task has ended, or is unreachable and replaced. Undefined: it is forgotten. */
  async endOf(id: string, drained: AbortSignal): Promise<TaskRecord | undefined> {
    const { records, clock } = this.#context.operator;
    const either = AbortSignal.any([this.#signal, drained]);
    this.#seen.add(id);
    for (let soonMs = EXIT_POLL_MS; !this.#signal.aborted;) {
      try {
        const [task] = (await records.search("tasks", { id })).tasks;
        if (task === undefined || isTerminal(task.state)) return task;
        if (task.state === "TASK_UNREACHABLE" && (await this.#successor(task))) return task;
      } catch (error) {
        if (!isTransient(error)) throw error;
      }
      if (drained.aborted) {
        await sleep(clock, soonMs, this.#signal);
        soonMs = Math.min(2 * soonMs, STATE_POLL_MS);
      } else await sleep(clock, STATE_POLL_MS, either);
    }
    return undefined;
  }

  /** Waits for the next task. Undefined if there will be none. */
  async after(last: TaskRecord | undefined, label: string): Promise<TaskRecord | undefined> {
    const { name, isOver } = this.#workload;
    const say = (text: string): void => warn(this.#context, printable(text));
    for (let hasSaid = false; !this.#signal.aborted;) {
      try {
        // A task that starts and ends between these two requests is still found.
        const isLast = await isOver(last);
        const next = await this.#successor(last);
        if (isLast && next === undefined) break;
        const state = last ? stateWord(last.state) : "unknown";
        const what = last?.state === "TASK_UNREACHABLE" ? `is ${state}` : `has ended (${state})`;
        if (!hasSaid) say(`task ${label} ${what}; waiting for the next task of ${name}`);
        hasSaid = true;
        if (next) return next;
      } catch (error) {
        if (SchedulerError.is(error, "NOT_FOUND")) {
          say(`${name} no longer exists`);
          break;
        }
        if (!isTransient(error)) throw error;
      }
      await sleep(this.#context.operator.clock, STATE_POLL_MS, this.#signal);
    }
    return undefined;
  }

  /** The first later launch. After a kill, such as by scaling down, an earlier one will do. */
  async #successor(last: TaskRecord | undefined): Promise<TaskRecord | undefined> {
    const { text, owns } = this.#workload;
    const { tasks } = await this.#context.operator.records.search("tasks", { text, limit: 1_000 });
    const endedAt = last?.status?.time;
    const fitting = tasks
      .filter((it) => owns(it.id) && !this.#seen.has(it.id) && hasStarted(it))
      .filter(({ state, status }) =>
        isTerminal(state)
          ? endedAt !== undefined && (status?.time ?? "") >= endedAt
          : state !== "TASK_UNREACHABLE",
      );
    const later = fitting.findLast((it) => !isEarlier(it, last) && !ranBeside(it, last));
    return later ?? fitting.find((it) => last?.state === "TASK_KILLED" && !isTerminal(it.state));
  }
}

function isEarlier({ launched = "" }: TaskRecord, other: TaskRecord | undefined): boolean {
  return launched < (other?.launched ?? "");
}

/** Whether it started so long before the other's end that it is no replacement. */
function ranBeside({ launched = "" }: TaskRecord, other: TaskRecord | undefined): boolean {
  return Date.parse(launched) < Date.parse(other?.status?.time ?? "") - OVERLAP_MS;
}

function isTransient(error: unknown): boolean {
  return SchedulerError.is(error) && error.retryable;
}

/** Undefined if `word` names only the task. */
async function workloadOf(
  { operator }: CommandContext,
  word: string,
  task: mesos.Task,
): Promise<Workload | undefined> {
  const id = task.task_id.value;
  const parts = partsOf(id);
  if (parts && word !== id) {
    const { service, container, instance } = parts;
    // The usual names need no request, which would delay the first output.
    const isWhole =
      service.endsWith(`/${word}`) ||
      serviceNamed(task, word) !== undefined ||
      serviceNamed(task, (await candidatesFor(operator, word)).alias) !== undefined;
    return {
      name: isWhole ? `service ${service}` : `instance ${taskLabel(task)}`,
      text: isWhole ? taskIdPrefixOf(service) : instance,
      owns: (other) =>
        partsOf(other)?.service === service && partsOf(other)?.container === container,
      isOver: async () => {
        if (isWhole)
          return /^(completed|failed)$/.test((await operator.services.get(service)).state);
        const all = await allPages<"instances", ServiceInstance>("instances", (page) =>
          operator.services.instances(service, page),
        );
        return !all.some((it) => it.id === instance && it.state !== "exited");
      },
    };
  }
  const job = parseTaskId(id);
  if (job && word !== id) {
    const { name, dueMs, instance } = job;
    return {
      name: `job ${name}`,
      text: `ct:${dueMs}:`,
      owns: (other) =>
        parseTaskId(other)?.name === name && parseTaskId(other)?.instance === instance,
      isOver: async (last) =>
        last?.state === "TASK_FINISHED" ||
        (await operator.jobs.getRun(name, new Date(dueMs).toISOString())).ended !== undefined,
    };
  }
  const [run] = RUN_ID.exec(id) ?? [];
  if (run === undefined || (word === id && word !== run)) return undefined;
  const withoutTry = (taskId: string): string => taskId.slice(run.length).replace(/_try\d+/, "");
  return {
    name: `run ${run}`,
    text: run,
    owns: (other) => other.startsWith(run) && withoutTry(other) === withoutTry(id),
    isOver: async (last) => {
      if (last?.state === "TASK_FINISHED") return true;
      // Any framework's task may have such an ID.
      const found = await operator.runs.get(run).catch((error: unknown) => {
        if (!SchedulerError.is(error) || error.retryable) throw error;
      });
      return found === undefined || found.ended !== undefined;
    },
  };
}
