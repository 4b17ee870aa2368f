import { isTerminal } from "../../worker/protocol/task-state.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import type { AgentPlace } from "../../worker/sdk/agent-files.ts";
import { pause } from "../../worker/sdk/back-off.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import type { Operator } from "../../worker/sdk/operator.ts";
import { type FollowOptions, followFile } from "../../worker/sdk/sandbox.ts";
import { type CommandContext, defineCommand, failUsage } from "./command.ts";
import { EXIT_INTERRUPTED } from "./exit-code.ts";
import { warn } from "./print.ts";
import { readPieces } from "./read-pieces.ts";
import {
  allTasks,
  findTask,
  isSame,
  type OutputStream,
  outputSink,
  sandboxOf,
} from "./task-place.ts";

const POLL_MS = { initial: 100, max: 1_000 };
/** How long to wait for an unreachable agent after the task has ended. */
const GRACE_MS = 15_000;
/** How often to ask the master whether a followed task still runs. */
const STATE_POLL_MS = 2_000;

export const logs = defineCommand({
  name: "logs",
  summary: "Show the output of a running or ended task",
  description: `Shows the stdout file in the task's sandbox. With -f, follows it until the
task ends, even if the agent rotates the file. TASK is a task's id, its name, or an id
prefix. The exit code is 0 when all of it was shown, 1 when not, 130 after Ctrl-C.`,
  flags: {
    follow: { kind: "switch", short: "f", help: "follow the output until the task ends" },
    stderr: { kind: "switch", help: "its stderr instead" },
    all: { kind: "switch", help: "show both stdout and stderr, each on its own stream" },
    tail: {
      kind: "integer",
      placeholder: "N",
      help: "begin with the last N lines of each",
      minimum: 0,
    },
  },
  operands: { kind: "words", placeholder: "TASK" },
  examples: ["rimrock logs web", "rimrock logs -f --tail 100 --all web", "rimrock logs --json web"],
  run: async (values, context) => {
    const [word, extra] = context.operands.words;
    if (word === undefined || extra !== undefined) {
      const problem = word === undefined ? "of which task?" : `"${extra}" is one task too many`;
      failUsage(`${problem}\n(more: rimrock logs --help)`);
    }
    if (values.stderr && values.all) failUsage("--all shows stderr too; leave --stderr out");
    const task = await findTask(context, word);
    const streams = values.all
      ? (["stdout", "stderr"] as const)
      : ([values.stderr ? "stderr" : "stdout"] as const);
    return await show(context, { task, streams, ...values });
  },
});

interface Wanted {
  readonly task: mesos.Task;
  readonly streams: readonly OutputStream[];
  readonly follow: boolean;
  readonly tail: number | undefined;
}

async function show(context: CommandContext, wanted: Wanted): Promise<number> {
  const leave = new AbortController();
  const over = new AbortController();
  const offInterrupt = context.onInterrupt(() => leave.abort());
  const ended = wanted.follow ? endOf(context, wanted.task, over.signal) : Promise.resolve();
  try {
    const shown = wanted.streams.map((stream) =>
      showStream(context, wanted, stream, { ended, signal: leave.signal }),
    );
    const problems = (await Promise.all(shown)).flatMap((problem) => problem ?? []);
    for (const problem of problems) warn(context, problem);
    if (leave.signal.aborted) return EXIT_INTERRUPTED;
    return problems.length === 0 ? 0 : 1;
  } finally {
    over.abort();
    offInterrupt();
  }
}

/** Returns the problem, or undefined if the whole stream was shown. */
async function showStream(
  context: CommandContext,
  wanted: Wanted,
  stream: OutputStream,
  { ended, signal }: Pick<FollowOptions, "ended" | "signal">,
): Promise<string | undefined> {
  const { operator } = context;
  const { task, tail } = wanted;
  const agentId = task.agent_id.value;
  const path = `${sandboxOf(task)}/${stream}`;
  const sink = outputSink(context, task.task_id.value, stream);
  try {
    const { offset, size } =
      tail === undefined
        ? { offset: 0, size: undefined }
        : await findTail(operator, { agentId, path }, tail);
    if (!wanted.follow) {
      const range = { from: offset, to: size };
      for await (const { data } of readPieces(operator, { agentId, path }, range)) {
        if (signal.aborted) break;
        sink.write(data);
      }
      return undefined;
    }
    const onGap = (): void =>
      context.terminal.err(
        `rimrock: part of the ${stream} is not shown: its agent had removed it already ` +
          "(--max-log-files says how many older files it keeps)\n",
      );
    const times = { pollMs: POLL_MS, graceMs: GRACE_MS };
    const follow = { agentId, path, offset, ...times, ended, signal, onGap };
    for await (const bytes of followFile(operator, follow)) sink.write(bytes);
    return undefined;
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    const what = `the ${stream} of ${task.task_id.value} on agent ${agentId}`;
    if (error.code !== "NOT_FOUND") return `${what} cannot be shown: ${error.message}`;
    return `${what} is not there (any more): the agent removes old sandboxes, or it never ran`;
  } finally {
    sink.end();
  }
}

/** Resolves when the task has ended or the master no longer knows it. */
async function endOf(
  { operator }: CommandContext,
  task: mesos.Task,
  signal: AbortSignal,
): Promise<void> {
  if (isTerminal(task.state)) return;
  while (!signal.aborted) {
    await pause(STATE_POLL_MS, signal);
    const now = await allTasks(operator).catch(() => undefined);
    // An unreachable master does not mean that the task has ended.
    if (now === undefined) continue;
    const same = now.filter((other) => isSame(other, task));
    if (!same.some(({ state }) => !isTerminal(state))) return;
  }
}

const PIECE_BYTES = 64 * 1024;
const LINE_FEED = 0x0a;

interface Tail {
  /** Bytes before the last lines. */
  readonly offset: number;
  /** The file's size at the time of the search. */
  readonly size: number;
}

/** Finds the last `lines` lines. An unterminated last line counts too. */
export async function findTail(
  operator: Operator,
  { agentId, path }: AgentPlace,
  lines: number,
): Promise<Tail> {
  const { size } = await operator.readFile(agentId, { path, offset: 0, length: 0 });
  let left = lines;
  // A newline in the last byte does not start another line.
  let end = size - 1;
  if (lines === 0) return { offset: size, size };
  while (end > 0) {
    const offset = Math.max(0, end - PIECE_BYTES);
    const { data } = await operator.readFile(agentId, { path, offset, length: end - offset });
    for (let at = data.length - 1; at >= 0; at--) {
      if (data[at] !== LINE_FEED) continue;
      left--;
      if (left === 0) return { offset: offset + at + 1, size };
    }
    end = offset;
  }
  return { offset: 0, size };
}
