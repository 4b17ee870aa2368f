/**
 * `GET /runs/ID/log`: a run's log as plain text, from its agent or else from the bucket. The Worker
 * holds one record at a time. A client that accepts `LOG_TYPE` gets the records of
 * `protocol/files/log-stream.ts` instead, and can then resume after old files were deleted.
 */

import type { Answer } from "../../api/answer.ts";
import { logErrors } from "../../api/output-errors.ts";
import { anyText, oneOf, truth, wholeNumber } from "../../api/parameters.ts";
import { requestErrors } from "../../api/request-errors.ts";
import { CALL_NAME_HEADER } from "../../ports/ports.ts";
import {
  decodeLogRecord,
  encodeLogRecord,
  LOG_PIECE_BYTES,
  LOG_TYPE,
  type LogPosition,
  type LogRecord,
  logAccept,
  readLogAccept,
} from "../../protocol/files/log-stream.ts";
import { ATTEMPT_HEADER, outputStreams, SKIPPED_HEADER } from "../../protocol/files/task-output.ts";
import type { RunLogParameters } from "../../protocol/http/cluster.ts";
import { RUN_INSTANCES_MAX } from "../../protocol/runs/runs.ts";
import { RecordDecoder } from "../../protocol/wire/record-io.ts";
import { encodeUtf8 } from "../../protocol/wire/utf8.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { err, type Result } from "../../std/result.ts";
import type { EdgeAnswer, EdgeContext } from "../context.ts";
import { type Handler, readQuery } from "../handler.ts";
import {
  findSource,
  findTail,
  type LogSource,
  readFile,
  Tail,
  unreachable,
} from "./run-log-source.ts";
import { OUTPUT_HEADERS, readKept } from "./task-output.ts";

/** A busy agent responds at once instead of waiting for output. */
const PAUSE_MS = 1_000;
/** The platform limits the calls of one request, and a reader that has left may go unnoticed. */
const ROUNDS_MAX = 200;
const GAP = encodeUtf8("\n[rimrock: a part of this log is no longer kept]\n");

const count = wholeNumber({ min: 0, max: Number.MAX_SAFE_INTEGER });
const parameters = {
  stream: oneOf(outputStreams),
  instance: wholeNumber({ min: 1, max: RUN_INSTANCES_MAX }),
  attempt: wholeNumber({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  task: anyText,
  offset: count,
  tail: count,
  follow: truth,
};

interface Reading {
  readonly context: EdgeContext;
  readonly runtime: Runtime;
  readonly query: RunLogParameters;
  readonly source: LogSource;
  readonly wantsRecords: boolean;
}

export function runLogRoute(runtime: Runtime): Handler<"GET /runs/:id/log"> {
  return async (context) => {
    const given = readQuery(context, parameters);
    if (!given.ok) return given.error;
    const { value: query } = given;
    const { offset = 0, tail } = query;
    if (tail !== undefined && query.offset !== undefined)
      return requestErrors.PARAMETER_INVALID("tail", {
        text: String(tail),
        wanted: "either 'tail' or 'offset'",
      });
    const found = await findSource(context, query);
    if (!found.ok) return found.error;
    const { value: source } = found;
    const accepted = readLogAccept(context.req.header("Accept"), offset);
    const reading = { context, runtime, query, source, wantsRecords: accepted !== undefined };
    const start = tail === undefined ? undefined : await findTail(context, source, tail);
    const { after = "", check } = accepted ?? {};
    const position = start?.ok ? { after: "", offset: start.value } : { after, offset, check };
    const first = start?.ok === false ? start : await open(reading, position);
    if (!first.ok) return await withoutAgent(reading, position, first.error);
    // The local front door uses this name to report a reader that has left.
    const call = first.value.headers.get(CALL_NAME_HEADER);
    const body = streamOf(reading, recordsOf(reading, first.value), first.value);
    const headers = { ...headersOf(reading), ...(call && { [CALL_NAME_HEADER]: call }) };
    return new Response(body, { headers });
  };
}

async function open(
  { context, query, source }: Reading,
  position: LogPosition,
): Promise<Result<Response, Answer>> {
  const accept = logAccept({ ...position, waits: query.follow === true && !source.hasEnded });
  const file = { path: source.path, offset: position.offset, length: 0, accept };
  const answer = await readFile(context, source, file);
  if (!answer.ok || answer.value.headers.get("Content-Type") === LOG_TYPE) return answer;
  await answer.value.body?.cancel();
  return err(logErrors.LOG_AGENT_TOO_OLD(source.task.agent.hostname));
}

/** Throws unless it reaches the end, so that the client sees a broken response. */
async function* recordsOf(start: Reading, first: Response): AsyncGenerator<LogRecord, void> {
  const { context, runtime, query } = start;
  for (let [reading, response, round] = [start, first, 1]; ; round++) {
    const decoder = new RecordDecoder(2 * LOG_PIECE_BYTES);
    let last: LogRecord | undefined;
    for await (const bytes of response.body ?? []) {
      const { records, error } = decoder.push(bytes);
      for (const content of records) {
        last = decodeLogRecord(content);
        if (last === undefined) throw new Error("the agent sent an invalid log record");
        // The agent does not see every end.
        if (last.state === "CURRENT" && reading.source.hasEnded)
          last = { ...last, state: "EXITED" };
        yield last;
      }
      if (error !== undefined) throw new Error("the agent sent an invalid log record");
    }
    if (last === undefined) break;
    if (last.state === "EXITED" || (last.state === "CURRENT" && !query.follow)) return;
    if (round === ROUNDS_MAX) break;
    if (last.state === "CURRENT") {
      await new Promise<void>((resolve) => runtime.after(PAUSE_MS, resolve));
      const found = await findSource(context, { ...query, attempt: start.source.attempt });
      if (!found.ok) break;
      reading = { ...start, source: found.value };
    }
    const next = await open(reading, last.position);
    if (!next.ok) break;
    response = next.value;
  }
  throw new Error(`the log of ${start.source.what} was interrupted`);
}

/** Reads a record only when the client has taken the one before. */
function streamOf(
  reading: Reading,
  records: AsyncGenerator<LogRecord, void>,
  first: Response,
): ReadableStream<Uint8Array> {
  let isCanceled = false;
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    for (;;) {
      const { value: record } = await records.next();
      if (isCanceled) return;
      if (record === undefined) return controller.close();
      const bytes = encoded(reading, record);
      if (bytes.length > 0) return controller.enqueue(bytes);
    }
  };
  const cancel = (): void => {
    isCanceled = true;
    // A generator that has not started cannot release the agent's response.
    const released = first.body?.locked ? records.return() : first.body?.cancel();
    released?.catch(() => {});
  };
  return new ReadableStream({ pull, cancel }, { highWaterMark: 0 });
}

function encoded({ wantsRecords }: Reading, record: LogRecord): Uint8Array<ArrayBuffer> {
  if (wantsRecords) return new Uint8Array(encodeLogRecord(record));
  const note = record.hasGap ? GAP : [];
  const bytes = new Uint8Array(note.length + record.data.length);
  bytes.set(note);
  bytes.set(record.data, note.length);
  return bytes;
}

function headersOf({ source, wantsRecords }: Reading): Readonly<Record<string, string>> {
  return {
    ...OUTPUT_HEADERS,
    ...(wantsRecords && { "Content-Type": LOG_TYPE }),
    // Proxies would otherwise hold new lines back, to compress or to buffer them.
    "Cache-Control": "no-store, no-transform",
    "X-Accel-Buffering": "no",
    [ATTEMPT_HEADER]: String(source.attempt),
  };
}

/** Serves the bucket's copy, or says why there is no log. */
async function withoutAgent(
  reading: Reading,
  position: LogPosition,
  failure: Answer,
): Promise<EdgeAnswer> {
  const { context, query, source } = reading;
  const { task, framework, what } = source;
  if (![404, 503, 504].includes(failure.status)) return failure;
  const code = "code" in failure ? failure.code : undefined;
  const isRemoved = code === "AGENT_NOT_FOUND" || code === "AGENT_DELETED";
  if (!source.hasEnded)
    return failure.status === 404 && !isRemoved ? logErrors.LOG_NOT_STARTED(what) : failure;
  const ids = { agent: task.agent.id, framework, task: task.id, container: task.containerId };
  const name = { ...ids, cluster: context.var.entry.id, stream: query.stream ?? "stdout" };
  // A position in a rotated file means nothing in the copy.
  const kept = position.after ? undefined : await readKept(context, name);
  if (kept?.ok) {
    const { data, skippedBytes } = kept.value;
    const { tail, offset = 0 } = query;
    const from =
      tail === undefined ? offset - skippedBytes : new Tail(data.length, tail).prepend(data).start;
    const end = { after: "", offset: skippedBytes + data.length };
    const record = { position: end, state: "EXITED", hasGap: from < 0 } as const;
    const headers = { ...headersOf(reading), [SKIPPED_HEADER]: String(skippedBytes) };
    const body = encoded(reading, { ...record, data: data.subarray(Math.max(0, from)) });
    return { status: 200, headers, body };
  }
  if (kept?.error.code === "BUCKET_FAILED") return kept.error;
  const { hostname } = task.agent;
  if (code === "AGENT_OFF") return logErrors.LOG_MACHINE_OFF(what, hostname);
  if (failure.status !== 404) return unreachable(source);
  const fate = code === "AGENT_DELETED" ? "deleted" : "removed";
  const why = isRemoved
    ? `its machine ${hostname} was ${fate}, and no storage bucket has a copy`
    : "the task never started, or the agent has deleted its old files";
  return logErrors.LOG_GONE(what, why);
}
