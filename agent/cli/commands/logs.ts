import type { OutputStream } from "../../../worker/protocol/task-output.ts";
import { isTerminal } from "../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { pause } from "../../../worker/sdk/back-off.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";
import { findOutput, type KeptOutput, outputPlace } from "../../../worker/sdk/task-output.ts";
import {
  type CommandContext,
  defineCommand,
  type FlagValues,
  failUsage,
} from "../toolkit/command.ts";
import { type LogView, lastLines, printLog, untilInterrupted } from "../toolkit/log-view.ts";
import { printable, warn } from "../toolkit/print.ts";
import { isAlive, lookUpTask } from "../toolkit/task-lookup.ts";
import { idsOf, outputSink } from "../toolkit/task-place.ts";
import { failIfWaiting, untilLaunched } from "../toolkit/waiting-run.ts";

/** How often to ask the master whether a followed task still runs. */
const STATE_POLL_MS = 2_000;

export const logFlags = {
  follow: { kind: "switch", short: "f", help: "follow the output until the task ends" },
  stderr: { kind: "switch", help: "its stderr instead" },
  all: { kind: "switch", help: "show both stdout and stderr, each on its own stream" },
  tail: {
    kind: "integer",
    placeholder: "N",
    help: "begin with the last N lines of each",
    minimum: 0,
  },
} as const;

export const logs = defineCommand({
  name: "logs",
  summary: "Show the output of a running or ended task",
  description: `Shows the stdout file in the task's sandbox. With -f, follows it until the
task ends, even if the agent rotates the file. TASK is a task's id, its name, or an id
prefix. If the sandbox or its machine is gone, shows the tail that the cluster's bucket
has kept. The exit code is 0 when all of it was shown, 1 when not, 130 after Ctrl-C.`,
  flags: logFlags,
  operands: { kind: "words", placeholder: "TASK" },
  examples: ["rimrock logs web", "rimrock logs -f --tail 100 --all web", "rimrock logs --json web"],
  run: async (values, context) => {
    const [word, extra] = context.operands.words;
    if (word === undefined || extra !== undefined) {
      const problem = word === undefined ? "of which task?" : `"${extra}" is one task too many`;
      failUsage(`${problem}\n(more: rimrock logs --help)`);
    }
    const choice = logChoice(values);
    await (values.follow ? untilLaunched : failIfWaiting)(context, word);
    const task = await lookUpTask(context, word);
    return await untilInterrupted(context, (signal) =>
      showLogs(context, { ...choice, task }, signal),
    );
  },
});

export interface LogChoice {
  readonly streams: readonly OutputStream[];
  readonly follow: boolean;
  readonly tail: number | undefined;
}

export function logChoice({ stderr, all, follow, tail }: FlagValues<typeof logFlags>): LogChoice {
  if (stderr && all) failUsage("--all shows stderr too; leave --stderr out");
  return { streams: all ? ["stdout", "stderr"] : [stderr ? "stderr" : "stdout"], follow, tail };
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
  const ended = wanted.follow
    ? (wanted.ended ?? endOf(context, wanted.task, signal))
    : Promise.resolve();
  const shown = wanted.streams.map((stream) =>
    showStream(context, wanted, stream, { ended, signal }),
  );
  const problems = (await Promise.all(shown)).flatMap((problem) => problem ?? []);
  for (const problem of problems) warn(context, problem);
  return problems.length === 0 ? 0 : 1;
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
  const what = printable(`the ${stream} of ${task.id} on agent ${task.agent.id}`);
  const sink = outputSink(context, task.id, stream, wanted.prefix);
  const onGap = (): void =>
    warn(
      context,
      `part of the ${stream} is not shown: its agent had removed it already ` +
        "(--max-log-files says how many older files it keeps)",
    );
  try {
    const kept = await keptInstead(context, wanted, stream, signal);
    if (kept === undefined) {
      await printLog(context.operator, outputPlace(task, stream), {
        follow,
        tail,
        sink,
        ended,
        signal,
        onGap,
      });
      return undefined;
    }
    const cut = kept.skippedBytes > 0 ? `, without the first ${kept.skippedBytes} bytes` : "";
    warn(context, `${what} is out of reach; this is its kept tail from the bucket${cut}`);
    sink.write(lastLines(kept.data, tail));
    return undefined;
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    if (signal.aborted) return undefined;
    if (error.code !== "NOT_FOUND") return `${what} cannot be shown: ${error.message}`;
    return `${what} is not there (any more): the agent removes old sandboxes, or it never ran`;
  } finally {
    sink.end();
  }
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

/** Resolves when the task has ended or the master no longer knows it. */
async function endOf(
  { operator }: CommandContext,
  task: mesos.Task,
  signal: AbortSignal,
): Promise<void> {
  if (isTerminal(task.state)) return;
  for (;;) {
    await pause(STATE_POLL_MS, signal);
    // An unreachable master does not mean that the task has ended.
    if (signal.aborted || !(await isAlive(operator, task).catch(() => true))) return;
  }
}
