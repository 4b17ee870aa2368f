/** Finds a task and its sandbox, and prints its output. */

import type { OutputStream } from "../../../../worker/protocol/files/task-output.ts";
import { shortId } from "../../../../worker/protocol/ids.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { sandboxPlace, type TaskIds } from "../../../../worker/sdk/task-io/task-output.ts";
import type { Result } from "../../../../worker/std/result.ts";
import type { CommandContext, Terminal } from "../command.ts";
import { fail, orFail } from "../command.ts";
import { lastOf, matching, type Noun, onlyOne } from "../lookup/names.ts";
import { aliasesOf, taskLabel } from "../lookup/task-aliases.ts";
import { paint, printable, warn } from "../terminal/print.ts";

/** How to choose among tasks that share a name. */
export type Several =
  /** Take the newest, which is harmless for commands that only read. */
  | "NEWEST"
  /** Fail, and list the candidates. */
  | "REFUSED";

const tasks: Noun<mesos.Task> = {
  noun: "task",
  list: "rimrock task list --all",
  idsOf: ({ task_id, framework_id }) => [
    task_id.value,
    // Ids contain no slash, so FRAMEWORK/TASK is unambiguous.
    `${shortId(framework_id.value)}/${task_id.value}`,
    `${framework_id.value}/${task_id.value}`,
  ],
  namesOf: ({ name }) => [name],
  aliasesOf,
  textOf: (task) => `${uniqueName(task)} (${task.state})`,
};

/** A name that is unique across frameworks. */
export function longName({ framework_id, task_id }: mesos.Task): string {
  return `${shortId(framework_id.value)}/${task_id.value}`;
}

/** Fails unless the word names one of `all`, which has the oldest first. Picks the newest. */
export function chooseTask(
  context: CommandContext,
  all: readonly mesos.Task[],
  word: string,
): mesos.Task {
  const found = orFail(pickTask(all, word, "NEWEST"));
  const others = runsOf(orFail(matching(word, all, tasks))).filter((task) => !isSame(task, found));
  // Mention the others only at a terminal, so that scripts get clean output.
  if (others.length > 0 && context.keyboard.size() !== undefined) {
    const list = lastOf(others.map(uniqueName), OTHERS_SHOWN);
    warn(
      context,
      `several tasks match "${word}"; using the newest, ${uniqueName(found)}. The others: ${list}`,
    );
  }
  return found;
}

const OTHERS_SHOWN = 5;

/** Distinguishes tasks with the same id in different frameworks. Commands accept this name. */
export function uniqueName(task: mesos.Task): string {
  return taskLabel(task) === task.task_id.value ? longName(task) : taskLabel(task);
}

/** Oldest first, as far as the master's lists show. */
export async function allTasks(operator: Operator): Promise<readonly mesos.Task[]> {
  const { get_tasks: answer = {} } = await operator.ask({ type: "GET_TASKS" });
  const { completed_tasks = [], unreachable_tasks = [], tasks = [] } = answer;
  return [...completed_tasks, ...unreachable_tasks, ...tasks];
}

export function namesAny(all: readonly mesos.Task[], word: string): boolean {
  return matching(word, all, tasks).ok;
}

export function pickTask(
  all: readonly mesos.Task[],
  word: string,
  several: Several,
): Result<mesos.Task, string> {
  const found = matching(word, all, tasks);
  if (!found.ok) return found;
  const runs = runsOf(found.value);
  const alive = runs.filter(({ state }) => !isTerminal(state));
  if (alive.length === 1) return onlyOne(word, alive, tasks);
  const isOneName =
    new Set(runs.map(({ name }) => name)).size === 1 ||
    new Set(runs.map(({ task_id }) => task_id.value)).size === 1;
  if (isOneName && (several === "NEWEST" || alive.length === 0)) {
    return onlyOne(word, newest(alive.length > 0 ? alive : runs), tasks);
  }
  return onlyOne(word, several === "REFUSED" && alive.length > 0 ? alive : runs, tasks);
}

/** Keeps the live or latest run of each task id in a framework. */
function runsOf(found: readonly mesos.Task[]): readonly mesos.Task[] {
  const byId = new Map<string, mesos.Task>();
  for (const task of found) {
    const key = `${task.framework_id.value} ${task.task_id.value}`;
    const before = byId.get(key);
    // Completed tasks come first, so a later entry is newer or alive.
    if (before === undefined || isTerminal(before.state)) byId.set(key, task);
  }
  return [...byId.values()];
}

/** Compares by the first known status. On a tie, the last one listed wins. */
function newest(several: readonly mesos.Task[]): readonly mesos.Task[] {
  const sinceOf = ({ statuses }: mesos.Task): number => statuses?.[0]?.timestamp ?? 0;
  const latest = Math.max(...several.map(sinceOf));
  return several.filter((task) => sinceOf(task) === latest).slice(-1);
}

export function isSame(a: mesos.Task, b: mesos.Task): boolean {
  return a.task_id.value === b.task_id.value && a.framework_id.value === b.framework_id.value;
}

/** Undefined if the task has not got a container. */
export function containerOf({ statuses = [] }: mesos.Task): mesos.ContainerID | undefined {
  return statuses.flatMap(({ container_status }) => container_status?.container_id ?? []).at(-1);
}

/** The sandbox's path in the agent's file API. */
export function sandboxOf(task: mesos.Task): string {
  return sandboxPlace(idsOf(task)).path;
}

export function idsOf(task: mesos.Task): TaskIds {
  const container = containerOf(task);
  return {
    id: task.task_id.value,
    framework: { id: task.framework_id.value },
    agent: { id: task.agent_id.value },
    executor_id: task.executor_id?.value,
    container_id: container?.value,
    parent_container_id: container?.parent?.value,
  };
}

/** Takes one stream of one task. */
export interface OutputSink {
  write(bytes: Uint8Array): void;
  /** Flushes an incomplete last line. */
  end(): void;
}

/** Shows a task's output as text, or as OUTPUT events with `--json`. */
export function outputSink(
  { terminal, json }: CommandContext,
  task: string,
  stream: OutputStream,
  prefix?: string,
): OutputSink {
  if (!json) return textSink(terminal, stream, prefix);
  const event = { event: "OUTPUT", task, stream };
  return eventSink((text) => terminal.out(`${JSON.stringify({ ...event, text })}\n`));
}

const LINE_FEED = 0x0a;

/** stdout goes to stdout and stderr to stderr. `prefix` undefined: the bytes as they are. */
export function textSink(
  terminal: Terminal,
  stream: OutputStream,
  prefix: string | undefined,
): OutputSink {
  const write = (text: string | Uint8Array): void =>
    stream === "stdout" ? terminal.out(text) : terminal.err(text);
  if (prefix === undefined) return { write, end: () => {} };
  const label = new TextEncoder().encode(paint(terminal, "cyan", `${printable(prefix)} | `));
  let held: Uint8Array[] = [];
  const writeLine = (): void => {
    write(Buffer.concat([label, ...held]));
    held = [];
  };
  return {
    write: (bytes) => {
      let from = 0;
      for (let at = bytes.indexOf(LINE_FEED); at >= 0; at = bytes.indexOf(LINE_FEED, from)) {
        held.push(bytes.subarray(from, at + 1));
        from = at + 1;
        writeLine();
      }
      if (from < bytes.length) held.push(bytes.slice(from));
    },
    end: () => {
      if (held.length === 0) return;
      held.push(Uint8Array.of(LINE_FEED));
      writeLine();
    },
  };
}

/** Emits whole characters, wherever the bytes were split. */
export function eventSink(emit: (text: string) => void): OutputSink {
  const decoder = new TextDecoder();
  const emitSome = (text: string): void => {
    if (text !== "") emit(text);
  };
  return {
    write: (bytes) => emitSome(decoder.decode(bytes, { stream: true })),
    end: () => emitSome(decoder.decode()),
  };
}

export interface Place {
  readonly agentId: string;
  /** The task's container. */
  readonly container: mesos.ContainerID;
}

export function placeOf(task: mesos.Task): Place {
  const { state, agent_id } = task;
  const name = taskLabel(task);
  if (isTerminal(state)) {
    fail(`task ${name} has exited (${state}); list its files with: rimrock files ls ${name}`);
  }
  const container = containerOf(task);
  if (container === undefined) {
    fail(`task ${name} is not running yet (${state}); try again after it has started`);
  }
  return { agentId: agent_id.value, container };
}
