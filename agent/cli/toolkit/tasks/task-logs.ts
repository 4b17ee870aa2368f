/** Prints the output of tasks, with their streams merged in the order of their times. */

import type { OutputStream } from "../../../../worker/protocol/files/task-output.ts";
import { shortId } from "../../../../worker/protocol/ids.ts";
import type { TaskRecord } from "../../../../worker/protocol/records/records.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { pause } from "../../../../worker/sdk/back-off.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { type FirstPiece, readFirstPieces } from "../../../../worker/sdk/task-io/log-stream.ts";
import {
  type DatedBytes,
  mergeByTime,
  withLinePrefix,
  withoutStalls,
} from "../../../../worker/sdk/task-io/log-times.ts";
import { type LogOptions, lastLines, readLog } from "../../../../worker/sdk/task-io/read-log.ts";
import { readMarks } from "../../../../worker/sdk/task-io/rotated-log.ts";
import {
  findOutput,
  type KeptOutput,
  lostWithMachine,
  outputPlace,
} from "../../../../worker/sdk/task-io/task-output.ts";
import { abortable } from "../../../../worker/sdk/transport.ts";
import type { CommandContext } from "../command.ts";
import { taskLabel } from "../lookup/task-aliases.ts";
import { isAlive } from "../lookup/task-lookup.ts";
import { errorText } from "../terminal/error-line.ts";
import { printable, warn } from "../terminal/print.ts";
import { idsOf, type OutputSink, outputSink } from "./task-place.ts";

/** How often to ask the master whether a followed task still runs. */
export const STATE_POLL_MS = 2_000;
const EXIT_POLL_MS = 50;
/** A task that wrote only in its first seconds needs no recorded times. */
const BRIEF_MS = 5_000;

export interface LogChoice {
  readonly streams: readonly OutputStream[];
  readonly follow: boolean;
  readonly tail: number | undefined;
  readonly sinceMs?: number;
  readonly timestamps?: boolean;
  /** The command has just started the task, so there is no earlier output to put in order. */
  readonly isFromStart?: boolean;
}

export interface Wanted extends LogChoice {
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
  const codes = await startLogs(context, [wanted], signal);
  return (await Promise.all(codes))[0] ?? 0;
}

/**
 * Prints what the tasks have written so far, merged by time. Then returns the exit code of each
 * task, which resolves when the rest of its output was followed.
 */
export async function startLogs(
  context: CommandContext,
  all: readonly Wanted[],
  interrupt: AbortSignal,
): Promise<readonly Promise<number>[]> {
  const isOneOfMany = all.length > 1;
  const tasks = all.map((wanted) => {
    // Each has its own signal, because Node warns of more than ten listeners on one.
    const signal = AbortSignal.any([interrupt]);
    const drained = new AbortController();
    const ended = wanted.follow
      ? (wanted.ended ?? endOf(context, wanted.task, { signal, drained: drained.signal }))
      : Promise.resolve();
    const problems: string[] = [];
    const isMerged = !wanted.isFromStart && (isOneOfMany || wanted.streams.length > 1);
    let asked: Promise<readonly FirstPiece[]> | undefined;
    const logs = wanted.streams.map((stream, at) => {
      const firstPiece = async (): Promise<FirstPiece | undefined> => {
        asked ??= firstPiecesOf(context, wanted, { signal, isOneOfMany });
        return (await asked)[at];
      };
      const reading = { stream, ended, signal, isOneOfMany, isMerged, problems, firstPiece };
      const log = readStream(context, wanted, reading);
      const sink = outputSink(context, wanted.task.task_id.value, stream, wanted.prefix);
      const isImpatient = wanted.follow && isMerged;
      return toSink(isImpatient ? withoutStalls(context.operator.clock, log) : log, sink);
    });
    return { wanted, logs, problems, drained, ended };
  });
  const merged = tasks.flatMap(({ wanted, logs }) => (wanted.isFromStart ? [] : logs));
  for await (const { sink, data } of mergeByTime(merged)) sink.write(data);
  return tasks.map(async ({ wanted, logs, problems, drained, ended }) => {
    const printRest = async (log: AsyncIterable<Piece>): Promise<void> => {
      for await (const { sink, data } of log) if (data.length > 0) sink.write(data);
    };
    await Promise.all(logs.map(printRest));
    for (const problem of new Set(problems)) warn(context, problem);
    if (problems.length > 0) return 1;
    // The agent may report the exit before the master does, and the next command asks the master.
    drained.abort();
    if (wanted.ended === undefined) await ended;
    return 0;
  });
}

type Piece = DatedBytes & { readonly sink: OutputSink };

async function* toSink(
  log: AsyncIterable<DatedBytes>,
  sink: OutputSink,
): AsyncGenerator<Piece, void> {
  for await (const piece of log) yield { ...piece, sink };
  sink.end();
}

interface Reading extends Pick<LogOptions, "ended" | "signal" | "isOneOfMany"> {
  readonly stream: OutputStream;
  readonly isMerged: boolean;
  /** Gets a message unless all that is left of the stream was read. */
  readonly problems: string[];
  firstPiece(): Promise<FirstPiece | undefined>;
}

async function* readStream(
  context: CommandContext,
  wanted: Wanted,
  reading: Reading,
): AsyncGenerator<DatedBytes, void> {
  const { follow, tail, sinceMs, timestamps, task } = wanted;
  const { stream, ended, signal, isOneOfMany, problems } = reading;
  const what = printable(
    `the ${stream} of task ${taskLabel(task)} on agent ${shortId(task.agent_id.value)}`,
  );
  const onGap = (): void =>
    warn(
      context,
      `part of the ${stream} is missing: the agent has deleted the oldest log files ` +
        "(the agent option --max-log-files sets how many are kept)",
    );
  try {
    if (signal.aborted) return;
    const kept = await keptInstead(context, wanted, stream, signal);
    if (kept === undefined) {
      const start = await startOf(context, wanted, { ...reading, what });
      const options = { ...start, follow, tail, sinceMs, ended, signal, onGap, isOneOfMany };
      const log = readLog(context.operator, outputPlace(idsOf(task), stream), options);
      return yield* timestamps
        ? withLinePrefix(log, (ms) => `${new Date(ms).toISOString()} `)
        : log;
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
    // The copy was made when the task ended.
    const timeMs = (task.statuses?.at(-1)?.timestamp ?? 0) * 1_000;
    yield { timeMs, data: lastLines(kept.data, tail) };
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    if (!signal.aborted) problems.push(await problemOf(context, task, { error, what }));
  }
}

async function problemOf(
  { operator }: CommandContext,
  task: mesos.Task,
  { error, what }: { readonly error: SchedulerError; readonly what: string },
): Promise<string> {
  // Below, a machine that an operator has removed is named by its hostname.
  const lost = error.serverCode !== "AGENT_NOT_FOUND" && lostWithMachine(error);
  if (lost) return printable(`the output of task ${taskLabel(task)} is not available. ${lost}`);
  if (error.code !== "NOT_FOUND") return `cannot read ${what}: ${errorText(error)}`;
  const id = task.agent_id.value;
  const found = await operator.records.search("agents", { id }).catch((failure: unknown) => {
    // The error of the read is the one to report.
    if (!SchedulerError.is(failure)) throw failure;
  });
  const agent = found?.agents[0];
  if (found && (!agent || agent.state === "GONE" || agent.state === "REMOVED"))
    return printable(
      `the output of task ${taskLabel(task)} is no longer available: its machine ` +
        `${agent?.hostname ?? shortId(id)} was removed from the cluster, and no storage bucket has a copy`,
    );
  return `${what} was not found: the task never started, or the agent has deleted its old files`;
}

function needsTimes({ sinceMs, timestamps }: LogChoice): boolean {
  return sinceMs !== undefined || timestamps === true;
}

/** In the order of `streams`, which has stdout first. */
async function firstPiecesOf(
  { operator }: CommandContext,
  { task, streams: [stream, other], follow, tail, sinceMs }: Wanted,
  { signal, isOneOfMany }: Pick<Reading, "signal" | "isOneOfMany">,
): Promise<readonly FirstPiece[]> {
  // The rest of each long log would hold one of its agent's few streams until its turn comes.
  if (stream === undefined || (isOneOfMany && !follow)) return [];
  const view = { tail, sinceMs, withStderr: other === "stderr", signal };
  return await readFirstPieces(operator, outputPlace(idsOf(task), stream), view);
}

type Start = Pick<LogOptions, "first" | "marks">;

async function startOf(
  context: CommandContext,
  wanted: Wanted,
  { stream, isMerged, firstPiece, what, signal }: Reading & { readonly what: string },
): Promise<Start> {
  const { task, follow, tail } = wanted;
  const place = outputPlace(idsOf(task), stream);
  const isAsked = needsTimes(wanted);
  const isDated = isAsked || isMerged;
  if (follow && !isDated && tail === undefined) return {};
  const read = async (): Promise<Start> => {
    const first = await firstPiece();
    return {
      first,
      marks: isDated ? (first?.marks ?? (await readMarks(context.operator, place))) : [],
    };
  };
  const { first, marks = [] } = await abortable(read(), signal).catch((error): Start => {
    if (signal.aborted) return {};
    // Following waits for a task that has no sandbox yet, and for an unreachable agent.
    if (follow && SchedulerError.is(error, isAsked ? "NOT_FOUND" : undefined)) return {};
    throw error;
  });
  const startedMs = (task.statuses?.[0]?.timestamp ?? 0) * 1_000;
  if (isAsked && marks.length === 1 && (marks[0]?.timeMs ?? 0) - startedMs > BRIEF_MS)
    warn(
      context,
      `no timestamps were recorded for ${what}; its existing lines all show the time of the last write`,
    );
  return { first, marks };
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
    const isAway = SchedulerError.is(error) && error.status === 503 && !lostWithMachine(error);
    if (follow && isAway) return undefined;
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
  for (let soonMs = EXIT_POLL_MS; ;) {
    if (drained.aborted) {
      await pause(soonMs, signal);
      soonMs = Math.min(2 * soonMs, STATE_POLL_MS);
    } else await pause(STATE_POLL_MS, either);
    // An unreachable master does not mean that the task has ended.
    if (signal.aborted || !(await isAlive(operator, task).catch(() => true))) return;
  }
}

export function hasStarted({ state, status }: TaskRecord): boolean {
  const isRefused = state === "TASK_ERROR" || state === "TASK_DROPPED";
  return (
    !isRefused && state !== "TASK_STAGING" && status?.reason !== "REASON_TASK_KILLED_DURING_LAUNCH"
  );
}
