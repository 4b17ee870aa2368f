/** Prints the merged output of a run's instances. */

import type {
  LaunchedTask,
  ListedRun,
  RunInstance,
} from "../../../../worker/protocol/runs/runs.ts";
import { isFinal } from "../../../../worker/protocol/task-state.ts";
import { explainsExit } from "../../../../worker/protocol/tasks/exit-code.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { type CommandContext, CommandExit } from "../../toolkit/command.ts";
import { type LogChoice, showLogs } from "../../toolkit/tasks/task-logs.ts";
import { printable, warn } from "../../toolkit/terminal/print.ts";
import { locate, pollRun } from "./status.ts";

const PAGE_LENGTH = 200;
/** Each holds two connections. The output of further running tasks is shown later. */
const FOLLOWED_MAX = 100;
/** Ended tasks that are read at once, while following. */
const READ_AT_ONCE = 8;
/** When to first explain a wait, and how often to look for another reason. */
const EXPLAIN_MS = { first: 2_000, next: 30_000 };
const NEVER_STARTED: readonly mesos.TaskState[] = ["TASK_ERROR", "TASK_DROPPED"];

export interface OutputChoice extends LogChoice {
  /** Only the instances that have failed or were killed. */
  readonly failed?: boolean;
  readonly instance?: number;
  /** Also prints STATE events. */
  readonly showsStates?: boolean;
}

/** Returns 0 if all output was shown, and 1 if not. */
export async function printOutput(
  context: CommandContext,
  id: string,
  choice: OutputChoice,
  signal: AbortSignal,
): Promise<number> {
  const run = await context.operator.runs.get(id, { signal });
  const isOneProgram = run.instances === 1 || choice.instance || run.gang?.launcher;
  const reader = new OutputReader(context, run, { ...choice, isPrefixed: !isOneProgram }, signal);
  if (choice.follow) {
    const explain = waitExplainer(context, signal);
    await pollRun(context, id, signal, async (listed) => {
      await reader.read();
      await explain(listed);
    });
  } else await reader.read();
  const code = await reader.finish();
  if (reader.isEmpty && !choice.follow) {
    const lack = choice.failed ? "has no failed instances" : "has not started a task";
    const subject = choice.instance ? `instance ${choice.instance} of run ${id}` : `run ${id}`;
    warn(context, printable(`${subject} ${lack}. ${(!choice.failed && run.why) || ""}`.trim()));
    return choice.failed ? 0 : 1;
  }
  return code;
}

/** Waits until the run has a running task other than `previous`. Undefined if it ends first. */
export async function runningTask(
  context: CommandContext,
  id: string,
  signal: AbortSignal,
  { previous, explains }: { readonly previous?: mesos.Task; readonly explains?: true },
): Promise<mesos.Task | undefined> {
  const explain = explains ? waitExplainer(context, signal) : () => {};
  const found = new AbortController();
  let task: mesos.Task | undefined;
  await pollRun(context, id, AbortSignal.any([signal, found.signal]), async (listed) => {
    if (listed.counts.RUNNING === 0) return await explain(listed);
    const { tasks, frameworkId = "" } = await context.operator.runs.get(id, { signal });
    const [first] = tasks;
    if (first?.state !== "TASK_RUNNING" || first.id === previous?.task_id.value) return;
    task = await locate(context, first, frameworkId);
    found.abort();
  });
  return task;
}

/** Says why a run with no running instance is pending, whenever the reason changes. */
function waitExplainer(context: CommandContext, signal: AbortSignal) {
  const { clock } = context.operator;
  let dueMs = clock.now() + EXPLAIN_MS.first;
  let said: string | undefined;
  return async ({ id, counts }: ListedRun): Promise<void> => {
    if (counts.WAITING === 0 || counts.RUNNING > 0) dueMs = clock.now() + EXPLAIN_MS.first;
    if (clock.now() < dueMs) return;
    dueMs = clock.now() + EXPLAIN_MS.next;
    const { why } = await context.operator.runs.get(id, { signal });
    if (why && why !== said) warn(context, printable(`run ${id} is waiting. ${why}`));
    said = why;
  };
}

/** What is known about a task of an instance that has not ended. */
interface Seen {
  state?: mesos.TaskState;
  isShown: boolean;
  /** Set while its output is followed. */
  end?: () => void;
}

type Choice = OutputChoice & { readonly isPrefixed: boolean };

class OutputReader {
  readonly #context: CommandContext;
  readonly #run: ListedRun;
  readonly #choice: Choice;
  readonly #signal: AbortSignal;
  /** The instances up to `#last` that may print more, in order, with their tasks by id. */
  readonly #open = new Map<number, Map<string, Seen>>();
  readonly #followed = new Set<Promise<void>>();
  #last: number;
  #code = 0;
  #hasSkipped = false;
  isEmpty = true;

  constructor(context: CommandContext, run: ListedRun, choice: Choice, signal: AbortSignal) {
    this.#context = context;
    this.#run = run;
    this.#choice = choice;
    this.#signal = signal;
    this.#last = (choice.instance ?? 1) - 1;
  }

  /** Reads only the pages that have open or new instances. */
  async read(): Promise<void> {
    const { failed, follow, instance: only } = this.#choice;
    const state = failed && !follow ? "unsuccessful" : undefined;
    for (let after = 0; !this.#signal.aborted;) {
      after = ([...this.#open.keys()].find((number) => number > after) ?? this.#last + 1) - 1;
      if (after === only) return;
      const page = await this.#context.operator.runs.instances(this.#run.id, {
        state,
        cursor: String(after),
        limit: only ? 1 : PAGE_LENGTH,
        signal: this.#signal,
      });
      const instances = page.instances.filter(
        ({ number }) => number <= page.started && number === (only ?? number),
      );
      const unread = instances.filter(
        ({ number }) => number > this.#last || this.#open.has(number),
      );
      const work = async (): Promise<void> => {
        for (let next = unread.shift(); next && !this.#signal.aborted; next = unread.shift())
          await this.#readInstance(next, page.frameworkId ?? "");
      };
      await Promise.all(Array.from({ length: follow ? READ_AT_ONCE : 1 }, work));
      after = instances.at(-1)?.number ?? page.started;
      if (page.next === undefined || after >= page.started) return;
    }
  }

  async finish(): Promise<number> {
    for (const tasks of this.#open.values()) for (const seen of tasks.values()) seen.end?.();
    await Promise.all(this.#followed);
    return this.#code;
  }

  async #readInstance(instance: RunInstance, frameworkId: string): Promise<void> {
    const { number, state, tasks, earlierTasks } = instance;
    const { follow, failed } = this.#choice;
    const known = this.#open.get(number) ?? new Map<string, Seen>();
    this.#open.set(number, known);
    this.#last = Math.max(this.#last, number);
    const all = [...earlierTasks, ...tasks];
    const wanted = (follow && !failed) || tasks.length === 0 ? all : tasks;
    for (const task of failed && state !== "FAILED" && state !== "KILLED" ? [] : wanted) {
      const seen = known.get(task.id) ?? { isShown: false };
      known.set(task.id, seen);
      await this.#readTask(task, seen, frameworkId);
      if (seen.state !== task.state && follow) this.#report(instance, task);
      seen.state = task.state;
    }
    // A member that has ended starts again if its gang does.
    if (follow && (this.#run.gang || state === "WAITING" || state === "RUNNING")) return;
    for (const seen of known.values()) seen.end?.();
    this.#open.delete(number);
  }

  async #readTask(task: LaunchedTask, seen: Seen, frameworkId: string): Promise<void> {
    const isOver = isFinal(task.state);
    if (isOver) seen.end?.();
    if (seen.isShown || task.state === "TASK_STAGING" || NEVER_STARTED.includes(task.state)) return;
    const isLive = this.#choice.follow && !isOver;
    if (isLive && this.#followed.size >= FOLLOWED_MAX) {
      if (!this.#hasSkipped)
        warn(
          this.#context,
          `following ${FOLLOWED_MAX} tasks; the output of the others is shown later`,
        );
      this.#hasSkipped = true;
      return;
    }
    const target = await this.#locate(task, frameworkId);
    [seen.isShown, this.isEmpty] = [true, false];
    if (target === undefined) return;
    const ended = isLive
      ? new Promise<void>((resolve) => {
          seen.end = resolve;
        })
      : Promise.resolve();
    const prefix =
      this.#choice.isPrefixed || this.#isInGroup(task) ? this.#labelOf(task) : undefined;
    const wanted = { ...this.#choice, task: target, prefix, ended };
    const shown = showLogs(this.#context, wanted, this.#signal).then((code) => {
      this.#code ||= code;
      this.#followed.delete(shown);
    });
    if (isLive) this.#followed.add(shown);
    else await shown;
  }

  async #locate(task: LaunchedTask, frameworkId: string): Promise<mesos.Task | undefined> {
    return await locate(this.#context, task, frameworkId).catch((error: unknown) => {
      if (!(error instanceof CommandExit)) throw error;
      warn(this.#context, `cannot show the output of task ${task.id}: ${error.message}`);
      this.#code = 1;
      return undefined;
    });
  }

  /** Task ids are `RUN[.INSTANCE][_tryN][.TASK]`. */
  #labelOf({ id }: LaunchedTask): string {
    const label = id.slice(this.#run.id.length + 1);
    // Members are counted from 0.
    return this.#run.gang ? label.replace(/^\d+/, (number) => `member ${+number - 1}`) : label;
  }

  #isInGroup({ id }: LaunchedTask): boolean {
    return id.split(".").length > (this.#run.instances === 1 ? 1 : 2);
  }

  #report({ number, earlierTasks }: RunInstance, task: LaunchedTask): void {
    const { id, state, agent, message = null, reason = null } = task;
    if (this.#choice.showsStates) {
      const event = { event: "STATE", task: id, instance: String(number), state, agent: agent.id };
      this.#context.terminal.out(`${JSON.stringify({ ...event, reason, message })}\n`);
      return;
    }
    const isBad = isFinal(state) ? state !== "TASK_FINISHED" : state === "TASK_UNREACHABLE";
    const isRepeated = earlierTasks.includes(task);
    // Like a local command, a single task reports its own failure.
    const isPlain =
      state === "TASK_KILLED" ||
      (this.#run.instances === 1 && task.exitCode && !explainsExit(message ?? ""));
    if (reason === "GANG_ENDED" && state === "TASK_KILLED") return;
    if (!isBad || (isPlain && !isRepeated && !reason)) return;
    const what = reason === "PREEMPTED" ? "was preempted" : `is ${state}`;
    const more = `${message ? `: ${message}` : ""}${isRepeated ? "; queued again" : ""}`;
    warn(this.#context, printable(`task ${id} on ${agent.hostname} ${what}${more}`));
  }
}
