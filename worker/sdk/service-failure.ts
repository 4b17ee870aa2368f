/** Why a service fails: which failure matters now, and what its task wrote last. */

import { type OutputStream, outputStreams } from "../protocol/files/task-output.ts";
import type { TaskRecord } from "../protocol/records/records.ts";
import type { Failure, Service } from "../protocol/services/answers.ts";
import { SchedulerError } from "./error.ts";
import type { CallOptions } from "./master-client.ts";
import { reasonOf } from "./operation.ts";
import type { Operator } from "./operator.ts";
import { bodyOf } from "./task-io/bursts.ts";
import { byTime, type DatedBytes, LineDates } from "./task-io/log-times.ts";
import { listRotated, readMarks } from "./task-io/rotated-log.ts";
import { findOutput, lostWithMachine } from "./task-io/task-output.ts";
import { abortable } from "./transport.ts";
import { hasCrashed } from "./views/service.ts";

const RECENT_FAILURE_MS = 600_000;
/** Of each stream, so that a busy stdout cannot displace the error. */
const LINES = 10;
const STACK_FRAME = /^\s+at /;
const ERROR_NAME = /^[\w$.]*(?:Error|Exception)\b/;
const TAIL_BYTES = 8_192;
/** An unreachable agent must not hold up a page or a command. */
const WAIT_MS = 5_000;

type Failing = Pick<Service, "state" | "version" | "restarts" | "last_failure" | "last_deployment">;

/** The last failure, if it may explain the service's state, restarts or rollback. */
export function currentFailure(service: Failing, nowMs: number): Failure | undefined {
  const { state, version, restarts, last_failure: failure, last_deployment: last } = service;
  if (hasCrashed(state) || state === "failed") return failure;
  if (!failure || nowMs - Date.parse(failure.at) >= RECENT_FAILURE_MS) return undefined;
  // The message of a refused launch, such as a missing secret, is untrue once a task runs.
  const hasRestarted = restarts && failure.state !== "TASK_ERROR";
  const isUnready = state === "degraded" || state === "deploying" || state === "waiting";
  return hasRestarted || last?.rolls_back || (isUnready && failure.at >= version)
    ? failure
    : undefined;
}

export interface OutputLine {
  readonly stream: OutputStream;
  readonly text: string;
}

/** The result of `lastOutput`. `why` is a sentence. */
export type LastOutput =
  | { readonly state: "READ"; readonly lines: readonly OutputLine[] }
  | { readonly state: "UNAVAILABLE"; readonly why: string };

/**
 * Returns the last ten lines of a task's stdout and of its stderr, merged by time, from its agent
 * or the output bucket. If they start within a stack trace, its message comes first. The task may
 * still run. Gives up after 5 s.
 */
export async function lastOutput(
  operator: Operator,
  taskId: string,
  options: CallOptions & { readonly framework?: string | undefined } = {},
): Promise<LastOutput> {
  const limit = new AbortController();
  const cancel = operator.clock.after(WAIT_MS, () => limit.abort());
  const signal = AbortSignal.any([limit.signal, options.signal ?? []].flat());
  try {
    return await abortable(readOutput(operator, taskId, { ...options, signal }), signal);
  } catch (error) {
    if (signal.aborted) return unavailable("The task's agent did not respond in time.");
    if (!SchedulerError.is(error)) throw error;
    const lost = lostWithMachine(error);
    if (lost) return unavailable(lost);
    if (error.code === "NOT_FOUND")
      return unavailable("The task never started, or its agent no longer has its files.");
    return unavailable(reasonOf(error));
  } finally {
    cancel();
  }
}

function unavailable(why: string): LastOutput {
  return { state: "UNAVAILABLE", why };
}

async function readOutput(
  operator: Operator,
  id: string,
  { framework, signal }: { readonly framework?: string | undefined; readonly signal: AbortSignal },
): Promise<LastOutput> {
  const { records } = operator;
  const task =
    (await records.search("tasks", { framework, id, limit: 1 }, { signal })).tasks[0] ??
    (await records.history("tasks", { framework, task: id }, { signal })).tasks[0];
  if (task === undefined) return unavailable("The cluster no longer has a record of the task.");
  if (task.state === "TASK_ERROR") return unavailable("The task never started.");
  const streams = outputStreams.map(async (stream) => {
    const lines = (await tailOf(operator, task, stream, signal)).flatMap(({ timeMs, data }) => {
      const texts = new TextDecoder()
        .decode(data)
        .replace(/\r?\n$/, "")
        .split(/\r?\n/);
      return texts.map((text) => ({ timeMs, stream, text }));
    });
    return lastLinesOf(lines.slice(0, lines.findLastIndex(({ text }) => text.trim()) + 1));
  });
  const merged = (await Promise.all(streams)).flat().sort(byTime);
  return { state: "READ", lines: merged.map(({ stream, text }) => ({ stream, text })) };
}

/** Node and Java print an error's message before its stack frames, which can fill all the lines. */
function lastLinesOf<Line extends OutputLine>(lines: readonly Line[]): readonly Line[] {
  const [earlier, last] = [lines.slice(0, -LINES), lines.slice(-LINES)];
  const isFrame = ({ text }: Line): boolean => STACK_FRAME.test(text);
  if (last[0] === undefined || !isFrame(last[0])) return last;
  const before = earlier.slice(0, earlier.findLastIndex((it) => !isFrame(it)) + 1);
  // A message can have several lines, of which the first names the error.
  const own = before.slice(before.findLastIndex(isFrame) + 1).filter(({ text }) => text.trim());
  const message = own.findLast(({ text }) => ERROR_NAME.test(text)) ?? own.at(-1);
  if (message === undefined) return last;
  const gap = message === earlier.at(-1) ? [] : [{ ...message, text: "…" }];
  return [message, ...gap, ...last];
}

async function tailOf(
  operator: Operator,
  task: TaskRecord,
  stream: OutputStream,
  signal: AbortSignal,
): Promise<readonly DatedBytes[]> {
  const found = await findOutput(operator, task, stream, { signal });
  if (found.source === "BUCKET") return [{ timeMs: 0, data: found.data.slice(-TAIL_BYTES) }];
  // The log may have been rotated just before the task ended.
  const older = found.size < TAIL_BYTES ? await listRotated(operator, { ...found, signal }) : [];
  const parts: Uint8Array[] = [];
  for (const { path, size } of [...older.slice(0, 1), found]) {
    const tail = { path, offset: Math.max(0, size - TAIL_BYTES), length: TAIL_BYTES };
    parts.push((await operator.readFile(found.agentId, tail, { signal })).data);
  }
  const [bytes, marks] = [bodyOf(parts), await readMarks(operator, found)];
  const offset = (marks.at(-1)?.size ?? 0) - bytes.length;
  return new LineDates().cut(bytes, { offset, marks, nowMs: operator.clock.now() });
}
