/** Prints the output of one task or of several, for the commands that show logs. */

import { shortId } from "../../../worker/protocol/ids.ts";
import type { TaskRecord } from "../../../worker/protocol/records/records.ts";
import { serviceOf, taskIdPrefixOf } from "../../../worker/protocol/services/framework.ts";
import { type OutputStream, outputStreams } from "../../../worker/protocol/task-output.ts";
import { isTerminal } from "../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { pause } from "../../../worker/sdk/back-off.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { readMarks } from "../../../worker/sdk/task-io/rotated-log.ts";
import {
  findOutput,
  type KeptOutput,
  outputPlace,
} from "../../../worker/sdk/task-io/task-output.ts";
import { MOMENT_FORM, parseMomentMs } from "../../../worker/std/moment.ts";
import {
  type CommandContext,
  CommandExit,
  defineCommand,
  type FlagValues,
  failUsage,
} from "../toolkit/command.ts";
import { changes } from "../toolkit/list/changes.ts";
import { groupNotice, servicesInGroup, shortMatches } from "../toolkit/lookup/names.ts";
import { TASK_HELP, taskLabel } from "../toolkit/lookup/task-aliases.ts";
import { isAlive, lookUpTask } from "../toolkit/lookup/task-lookup.ts";
import type { TimeChoice } from "../toolkit/tasks/log-view.ts";
import { type LogView, lastLines, printLog, untilInterrupted } from "../toolkit/tasks/log-view.ts";
import { idsOf, outputSink } from "../toolkit/tasks/task-place.ts";
import { failIfNamedRunWaits, failIfWaiting, untilLaunched } from "../toolkit/tasks/waiting-run.ts";
import { errorText } from "../toolkit/terminal/error-line.ts";
import { printable, warn } from "../toolkit/terminal/print.ts";

/** How often to ask the master whether a followed task still runs. */
const STATE_POLL_MS = 2_000;
const EXIT_POLL_MS = 50;
/** A task that wrote only in its first seconds needs no recorded times. */
const BRIEF_MS = 5_000;

export const logFlags = {
  follow: { kind: "switch", short: "f", help: "stream new output until the task exits" },
  stdout: { kind: "switch", help: "show only stdout" },
  stderr: { kind: "switch", help: "show only stderr" },
  all: { kind: "switch", help: "show stdout and stderr (the default, except with --json)" },
  since: {
    kind: "text",
    placeholder: "TIME",
    help: "only lines written since TIME (a timestamp, or an age like 10m)",
  },
  timestamps: { kind: "switch", short: "t", help: "prefix each line with the time it was written" },
  tail: {
    kind: "integer",
    placeholder: "N",
    help: "show only the last N lines of each stream",
    minimum: 0,
  },
} as const;

export const logs = defineCommand({
  name: "logs",
  summary: "Show the output of a running or finished task",
  description: `Prints the task's stdout to stdout and its stderr to stderr. -f keeps following across log
rotation. If the task's files or its machine are gone, prints the last part of the output from
the cluster's storage bucket, if one is configured. Exits with 0 if all output was shown, 1 if
not, and 130 after Ctrl-C. For a group, such as /shop, prints the output of all its services.

${TASK_HELP}`,
  flags: logFlags,
  operands: { kind: "words", placeholder: "TASK" },
  examples: [
    "rimrock logs web",
    "rimrock logs -f --tail 100 web",
    "rimrock logs --since 10m -t /shop/db/0",
    "rimrock logs --json web",
  ],
  run: async (values, context) => {
    const [word, extra] = context.operands.words;
    if (word === undefined || extra !== undefined) {
      const problem =
        word === undefined
          ? "specify a task, service or job; see: rimrock task list"
          : `unexpected argument "${extra}": specify only one task`;
      failUsage(`${problem}\nRun "rimrock logs --help" for usage.`);
    }
    return showLogsOf(context, word, logChoice(values, context));
  },
});

/** `word` names a task or a group. Returns the exit code. */
export async function showLogsOf(
  context: CommandContext,
  word: string,
  choice: LogChoice,
): Promise<number> {
  await (choice.follow ? untilLaunched : failIfWaiting)(context, word);
  const task = await lookUpTask(context, word).catch((error: unknown) => {
    if (error instanceof CommandExit && word !== "") return error;
    throw error;
  });
  // A group's name is also the start of its tasks' ids, and may be a service's short name.
  if (task instanceof CommandExit || taskLabel(task).includes(`/${word}/`)) {
    const code = await showGroupLogs(context, word, choice);
    if (code !== undefined) return code;
  }
  if (task instanceof CommandExit) {
    await failIfNamedRunWaits(context, word);
    throw task;
  }
  return await untilInterrupted(context, (signal) =>
    showLogs(context, { ...choice, task }, signal),
  );
}

export interface LogChoice extends TimeChoice {
  readonly streams: readonly OutputStream[];
  readonly follow: boolean;
  readonly tail: number | undefined;
}

/** With `--json` both streams would share our stdout, so stderr must be asked for. */
export function logChoice(
  { stdout, stderr, all, follow, tail, since, timestamps }: FlagValues<typeof logFlags>,
  { json }: Pick<CommandContext, "json">,
): LogChoice {
  if (all && (stdout || stderr))
    failUsage(`use either --all or --${stdout ? "stdout" : "stderr"}, not both`);
  const named = outputStreams.filter((stream) => ({ stdout, stderr })[stream]);
  const usual = json && !all ? (["stdout"] as const) : outputStreams;
  const sinceMs =
    since === undefined
      ? undefined
      : (parseMomentMs(since, Date.now()) ??
        failUsage(`--since must be ${MOMENT_FORM}, not "${since}"`));
  return { streams: named.length > 0 ? named : usual, follow, tail, sinceMs, timestamps };
}

interface Wanted extends LogChoice {
  readonly task: mesos.Task;
  /** Begins each line. */
  readonly prefix?: string;
  /** For a caller that watches the task itself. */
  readonly ended?: Promise<void>;
}

/** Returns the exit code. */
export async function showLogs(
  context: CommandContext,
  wanted: Wanted,
  signal: AbortSignal,
): Promise<number> {
  const drained = new AbortController();
  const ended = wanted.follow
    ? (wanted.ended ?? endOf(context, wanted.task, { signal, drained: drained.signal }))
    : Promise.resolve();
  const shown = wanted.streams.map((stream) =>
    showStream(context, wanted, stream, { ended, signal }),
  );
  const problems = (await Promise.all(shown)).flatMap((problem) => problem ?? []);
  for (const problem of problems) warn(context, problem);
  if (problems.length > 0) return 1;
  // The agent may report the exit before the master does, and the next command asks the master.
  drained.abort();
  if (wanted.ended === undefined) await ended;
  return 0;
}

/** Returns the problem, or undefined if all that is left of the stream was shown. */
async function showStream(
  context: CommandContext,
  wanted: Wanted,
  stream: OutputStream,
  { ended, signal }: Pick<LogView, "ended" | "signal">,
): Promise<string | undefined> {
  const { follow, tail } = wanted;
  const task = idsOf(wanted.task);
  const what = printable(
    `the ${stream} of task ${taskLabel(wanted.task)} on agent ${shortId(task.agent.id)}`,
  );
  const sink = outputSink(context, task.id, stream, wanted.prefix);
  const onGap = (): void =>
    warn(
      context,
      `part of the ${stream} is missing: the agent has deleted the oldest log files ` +
        "(the agent option --max-log-files sets how many are kept)",
    );
  try {
    const kept = await keptInstead(context, wanted, stream, signal);
    if (kept === undefined) {
      await printLog(context.operator, outputPlace(task, stream), {
        follow,
        tail,
        sink,
        times: await timesOf(context, wanted, { stream, what }),
        ended,
        signal,
        onGap,
      });
      return undefined;
    }
    const cut = kept.skippedBytes > 0 ? `, without the first ${kept.skippedBytes} bytes` : "";
    warn(
      context,
      `${what} is no longer available from the agent; showing the copy in the storage bucket${cut}`,
    );
    if (needsTimes(wanted))
      warn(
        context,
        "the copy in the storage bucket has no timestamps, so --since and --timestamps are ignored",
      );
    sink.write(lastLines(kept.data, tail));
    return undefined;
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    if (signal.aborted) return undefined;
    if (error.code !== "NOT_FOUND") return `cannot read ${what}: ${errorText(error)}`;
    return `${what} was not found: the task never started, or the agent has deleted its old files`;
  } finally {
    sink.end();
  }
}

function needsTimes({ sinceMs, timestamps }: TimeChoice): boolean {
  return sinceMs !== undefined || timestamps === true;
}

async function timesOf(
  context: CommandContext,
  wanted: Wanted,
  { stream, what }: { readonly stream: OutputStream; readonly what: string },
): Promise<LogView["times"]> {
  if (!needsTimes(wanted)) return undefined;
  const { task, follow, sinceMs, timestamps } = wanted;
  const marks = await readMarks(context.operator, outputPlace(idsOf(task), stream)).catch(
    (error) => {
      // Following waits for a task that has no sandbox yet.
      if (follow && SchedulerError.is(error, "NOT_FOUND")) return [];
      throw error;
    },
  );
  const startedMs = (task.statuses?.[0]?.timestamp ?? 0) * 1_000;
  if (marks.length === 1 && (marks[0]?.timeMs ?? 0) - startedMs > BRIEF_MS)
    warn(
      context,
      `no timestamps were recorded for ${what}; its existing lines all show the time of the last write`,
    );
  return { marks, sinceMs, timestamps };
}

/** Undefined: read the sandbox. */
async function keptInstead(
  { operator }: CommandContext,
  { task, follow }: Wanted,
  stream: OutputStream,
  signal: AbortSignal,
): Promise<KeptOutput | undefined> {
  if (!isTerminal(task.state)) return undefined;
  try {
    const found = await findOutput(operator, idsOf(task), stream, { signal });
    return found.source === "BUCKET" ? found : undefined;
  } catch (error) {
    // Following waits a while for an agent that is away.
    if (follow && SchedulerError.is(error) && error.status === 503) return undefined;
    throw error;
  }
}

/**
 * Resolves when the task has ended or the master no longer knows it. Asks sooner once `drained`
 * aborts, which means that the output has ended.
 */
async function endOf(
  { operator }: CommandContext,
  task: mesos.Task,
  { signal, drained }: { readonly signal: AbortSignal; readonly drained: AbortSignal },
): Promise<void> {
  if (isTerminal(task.state)) return;
  const either = AbortSignal.any([signal, drained]);
  for (let soonMs = EXIT_POLL_MS; ; ) {
    if (drained.aborted) {
      await pause(soonMs, signal);
      soonMs = Math.min(2 * soonMs, STATE_POLL_MS);
    } else await pause(STATE_POLL_MS, either);
    // An unreachable master does not mean that the task has ended.
    if (signal.aborted || !(await isAlive(operator, task).catch(() => true))) return;
  }
}

/** Each task that is followed holds two connections, and costs a request every other second. */
export const TASKS_MAX = 20;
const GROUP_TASKS_MAX = 100;

/** Task id → the prefix of its lines. */
export type Tasks = readonly (readonly [string, string])[];

export type Choice = LogChoice & { readonly signal: AbortSignal };

/** Returns the exit code, or undefined if `group` names no group. */
export async function showGroupLogs(
  context: CommandContext,
  group: string,
  choice: LogChoice,
): Promise<number | undefined> {
  const { operator } = context;
  const serviceIds = await servicesInGroup(operator, group);
  if (serviceIds.length === 0) return undefined;
  const { ids } = await shortMatches(operator, group);
  if (ids.length > 0) warn(context, groupNotice(group, ids));
  const base = `/${group}/`.replace(/\/+/g, "/");
  const labeled = ({ id }: TaskRecord) =>
    [id, taskLabel({ task_id: { value: id } }).slice(base.length)] as const;
  /** The tasks that had ended before the first round, except the last one of an idle service. */
  let past: ReadonlySet<string> | undefined;
  const current = async (): Promise<Tasks> => {
    const all: TaskRecord[] = [];
    const older: TaskRecord[] = [];
    for (const id of await servicesInGroup(operator, group)) {
      // A pod's tasks are named after its containers, so search by the start of the ID.
      const text = taskIdPrefixOf(id);
      const { tasks } = await operator.records.search("tasks", { text, limit: GROUP_TASKS_MAX });
      const own = tasks.filter((it) => it.id.startsWith(text) && hasStarted(it));
      const ended = own.filter(({ state }) => isTerminal(state));
      older.push(...ended.slice(ended.length === own.length ? 1 : 0));
      all.push(...own.reverse());
    }
    past ??= new Set(older.map(({ id }) => id));
    const shown = all.filter(({ id }) => !past?.has(id));
    return shown.map(labeled);
  };
  const { sinceMs } = choice;
  const ended = sinceMs === undefined ? [] : await pastLaunches(context, serviceIds, sinceMs);
  const all = { earlier: ended.map(labeled), current, most: GROUP_TASKS_MAX };
  return await untilInterrupted(context, (signal) =>
    showLaunches(context, all, { ...choice, signal }),
  );
}

interface Launches {
  /** They have ended, and come first. */
  readonly earlier: Tasks;
  current(): Promise<Tasks>;
  /** How many to follow at once. */
  readonly most: number;
}

/** Returns the exit code. */
export async function showLaunches(
  context: CommandContext,
  { earlier, current, most }: Launches,
  choice: Choice,
): Promise<number> {
  const code = await showAll(context, earlier, { ...choice, follow: false });
  const shown = new Set(earlier.map(([id]) => id));
  const others = async (): Promise<Tasks> => (await current()).filter(([id]) => !shown.has(id));
  if (choice.follow) return await followAll(context, others, choice, most);
  return code | (await showAll(context, await others(), choice));
}

async function showAll(context: CommandContext, tasks: Tasks, { signal, ...choice }: Choice) {
  let code = 0;
  for (const [taskId, prefix] of tasks) {
    if (signal.aborted) break;
    const task = await lookUpTask(context, taskId);
    code |= await showLogs(context, { ...choice, task, prefix }, signal);
  }
  return code;
}

async function followAll(
  context: CommandContext,
  current: () => Promise<Tasks>,
  { signal, ...choice }: Choice,
  most: number,
): Promise<number> {
  const seen = new Set<string>();
  let open = 0;
  // Tasks that start later are shown from their first line.
  let first: ReadonlyMap<string, string> | undefined;
  for await (const _ of changes(context.operator, ["service", "task"], signal)) {
    try {
      const tasks = await current();
      first ??= new Map(tasks);
      const fresh = tasks.filter(([taskId]) => !seen.has(taskId));
      for (const [taskId, prefix] of fresh.slice(0, most - open)) {
        const task = await lookUpTask(context, taskId);
        seen.add(taskId);
        open++;
        const tail = first.has(taskId) ? choice.tail : undefined;
        // A task whose agent or master did not answer is tried again in the next round.
        // Each has its own signal, because Node warns of more than ten listeners on one.
        void showLogs(context, { ...choice, tail, task, prefix }, AbortSignal.any([signal])).then(
          (code) => {
            open--;
            if (code !== 0 && !isTerminal(task.state)) seen.delete(taskId);
          },
        );
      }
    } catch (error) {
      if (!SchedulerError.is(error) || !error.retryable) throw error;
    }
  }
  return 0;
}

/** Each costs several requests to its agent. */
const LAUNCHES_MAX = 200;

function hasStarted({ state, status }: TaskRecord): boolean {
  const isRefused = state === "TASK_ERROR" || state === "TASK_DROPPED";
  return (
    !isRefused && state !== "TASK_STAGING" && status?.reason !== "REASON_TASK_KILLED_DURING_LAUNCH"
  );
}

/** Those that have ended since `sinceMs`, oldest first. Warns if it leaves some out. */
export async function pastLaunches(
  context: CommandContext,
  serviceIds: readonly string[],
  sinceMs: number,
): Promise<readonly TaskRecord[]> {
  const { records } = context.operator;
  const found = new Map<string, TaskRecord>();
  for (const id of serviceIds) {
    const query = { text: taskIdPrefixOf(id), limit: 1_000 };
    // The master keeps a limited number of ended tasks, and the history may lag behind it.
    const [recent, older] = await Promise.all([
      records.search("tasks", query),
      records
        .history("tasks", { ...query, since: new Date(sinceMs).toISOString() })
        .catch((error) => {
          if (!SchedulerError.is(error)) throw error;
          warn(context, `older launches of ${id} may be missing: ${errorText(error)}`);
          return undefined;
        }),
    ]);
    for (const task of [...(older?.tasks ?? []), ...recent.tasks])
      if (serviceOf(task) === id) found.set(task.id, task);
  }
  const ended = [...found.values()]
    .filter((it) => isTerminal(it.state) && hasStarted(it))
    .filter(({ status }) => status === undefined || Date.parse(status.time) >= sinceMs)
    .sort((a, b) => (a.launched ?? "").localeCompare(b.launched ?? ""));
  const first = ended.at(-LAUNCHES_MAX);
  if (first && ended.length > LAUNCHES_MAX)
    warn(
      context,
      `showing only the last ${LAUNCHES_MAX} launches, from ${first.launched}; for earlier ones, see: rimrock history tasks`,
    );
  return ended.slice(-LAUNCHES_MAX);
}
