/** Prints the output of one task or of several, for the commands that show logs. */

import { outputStreams } from "../../../worker/protocol/files/task-output.ts";
import type { TaskRecord } from "../../../worker/protocol/records/records.ts";
import { serviceOf, taskIdPrefixOf } from "../../../worker/protocol/services/framework.ts";
import { isTerminal } from "../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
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
import { partsOf, TASK_HELP, taskLabel } from "../toolkit/lookup/task-aliases.ts";
import { lookUpTask } from "../toolkit/lookup/task-lookup.ts";
import { untilInterrupted } from "../toolkit/tasks/log-view.ts";
import {
  hasStarted,
  type LogChoice,
  showLogs,
  startLogs,
  type Wanted,
} from "../toolkit/tasks/task-logs.ts";
import { failIfNamedRunWaits, failIfWaiting, untilLaunched } from "../toolkit/tasks/waiting-run.ts";
import { errorText } from "../toolkit/terminal/error-line.ts";
import { printable, warn } from "../toolkit/terminal/print.ts";

export const logFlags = {
  follow: { kind: "switch", short: "f", help: "stream new output" },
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
  description: `Prints the task's stdout to stdout and its stderr to stderr, merged in the order of their
times. If the task's files or its machine are gone, prints the last part of the output from the
cluster's storage bucket, if one is configured. Exits with 0 if all output was shown, 1 if not,
and 130 after Ctrl-C. For a project, such as /shop, prints the output of all its services.

-f follows what you name: a task until it exits, a job or a run through its retries, and a
service through its restarts, updates and moves, one instance at a time.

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
  if (task instanceof CommandExit || mayNameGroup(word, task)) {
    const code = await showGroupLogs(context, word, choice);
    if (code !== undefined) return code;
  }
  if (task instanceof CommandExit) {
    await failIfNamedRunWaits(context, word);
    throw task;
  }
  return await untilInterrupted(context, async (signal) => {
    if (!choice.follow) return await showLogs(context, { ...choice, task }, signal);
    const { followLaunches } = await import("../toolkit/tasks/follow-launches.ts");
    return await followLaunches(context, word, { ...choice, task }, signal);
  });
}

/** A group's name is also the start of its tasks' ids, and may be a service's short name. */
function mayNameGroup(word: string, task: mesos.Task): boolean {
  // No group has the ID of a service, but an ended task's service may have been deleted.
  if (task.state === "TASK_RUNNING" && partsOf(task.task_id.value)?.service === `/${word}`)
    return false;
  return taskLabel(task).includes(`/${word}/`);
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

/** Each task that is followed holds two connections, and costs a request every other second. */
export const TASKS_MAX = 20;
const GROUP_TASKS_MAX = 100;
const LOOKUPS_AT_ONCE = 8;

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
  /** They have ended. */
  readonly earlier: Tasks;
  current(): Promise<Tasks>;
  /** How many to follow at once. */
  readonly most: number;
}

/** Returns the exit code. */
export async function showLaunches(
  context: CommandContext,
  { earlier, current, most }: Launches,
  { signal, ...choice }: Choice,
): Promise<number> {
  const seen = new Set(earlier.map(([id]) => id));
  const unseen = async (): Promise<Tasks> => (await current()).filter(([id]) => !seen.has(id));
  const lookUp = async (tasks: Tasks, own: LogChoice): Promise<readonly Wanted[]> => {
    const found: Wanted[] = [];
    for (let at = 0; at < tasks.length && !signal.aborted; at += LOOKUPS_AT_ONCE) {
      const batch = tasks
        .slice(at, at + LOOKUPS_AT_ONCE)
        .map(async ([id, prefix]) => ({ ...own, prefix, task: await lookUpTask(context, id) }));
      found.push(...(await Promise.all(batch)));
    }
    return found;
  };
  let past = await lookUp(earlier, { ...choice, follow: false });
  if (!choice.follow) {
    const all = [...past, ...(await lookUp(await unseen(), choice))];
    return Math.max(0, ...(await Promise.all(await startLogs(context, all, signal))));
  }
  let open = 0;
  let first: ReadonlyMap<string, string> | undefined;
  for await (const _ of changes(context.operator, ["service", "task"], signal)) {
    try {
      const tasks = await unseen();
      first ??= new Map(tasks);
      const fresh = (await lookUp(tasks.slice(0, most - open), choice)).map((wanted) => {
        const id = wanted.task.task_id.value;
        seen.add(id);
        if (first?.has(id)) return wanted;
        warn(context, printable(`following a new launch of ${taskLabel(wanted.task)}`));
        // Tasks that start later are shown from their first line.
        return { ...wanted, tail: undefined };
      });
      const all = [...past, ...fresh];
      past = [];
      open += fresh.length;
      const codes = await startLogs(context, all, signal);
      for (const [at, { task, follow }] of all.entries())
        void codes[at]?.then((code) => {
          if (follow) open--;
          // A task whose agent or master did not answer is tried again in the next round.
          if (code !== 0 && !isTerminal(task.state)) seen.delete(task.task_id.value);
        });
    } catch (error) {
      if (!SchedulerError.is(error) || !error.retryable) throw error;
    }
  }
  return 0;
}

/** Each costs several requests to its agent. */
const LAUNCHES_MAX = 200;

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
