/**
 * Pushes a log to its reader as the task writes it (`protocol/files/log-stream.ts`). A response
 * may end after any record: the reader then asks again, from that record's position.
 */
import { statSync, watch } from "node:fs";
import { basename, dirname } from "node:path";
import { fileErrors } from "../../worker/api/agent-errors.ts";
import { type Answer, answerOf, errorAnswer } from "../../worker/api/answer.ts";
import {
  encodeLogRecord,
  LOG_HEARTBEAT_MS,
  LOG_TYPE,
  type LogRecord,
  type LogRequest,
  type LogView,
} from "../../worker/protocol/files/log-stream.ts";
import { outputStreams } from "../../worker/protocol/files/task-output.ts";
import { ok, type Result } from "../../worker/std/result.ts";
import type { AgentState } from "../core/state.ts";
import type { FilesError, FilesRoot } from "../host/files.ts";
import type { CallStream } from "../host/link/linked-call.ts";
import { type LogFile, type LogPiece, LogReader } from "../host/output/log-reader.ts";
import type { LogWatch } from "../host/upkeep/upkeep.ts";
import { ignoreErrors } from "../system/files.ts";

/** Half of the calls that a relay allows one agent. Further readers get one record per request. */
export const STREAMS_MAX = 32;
/** Each new request is authorized again, and lets another reader have the stream's place. */
const STREAM_MS = 300_000;
/** For file systems that do not report changes. */
const POLL_MS = 1_000;
/** Each record is a request to the relay, so the lines of a talkative task are sent together. */
const RECORD_PAUSE_MS = { least: 50, perStream: 20 };

type Logs = Pick<LogWatch, "betweenRotations" | "listen">;

interface Read {
  readonly record: LogRecord;
  readonly newest: LogFile;
}

export class LogStreams {
  readonly #state: AgentState;
  readonly #logs: Logs;
  #streams = 0;

  constructor(state: AgentState, logs: Logs) {
    this.#state = state;
    this.#logs = logs;
  }

  async answer(root: FilesRoot, path: string, request: LogRequest): Promise<Answer | CallStream> {
    const reader = new LogReader(root, path, request);
    const first = await this.#read(reader);
    if (!first.ok) return errorAnswer(fileErrors, first.error);
    // The link needs fewer requests for a response that is complete.
    if (isLast(first.value.record, request) || this.#streams >= STREAMS_MAX)
      return answerOf(LOG_TYPE, encodeLogRecord(first.value.record));
    return {
      status: 200,
      headers: { "Content-Type": LOG_TYPE },
      pieces: (signal) => this.#stream(reader, first.value, { ...request, signal }),
    };
  }

  /**
   * One record for each log, from the start of `view`. Undefined: the client has to use plain
   * reads, which also report any error.
   */
  async answerStart(root: FilesRoot, path: string, view: LogView): Promise<Answer | undefined> {
    // Whoever may read a task's stdout may read its stderr.
    const isBoth = view.withStderr && path.endsWith("/stdout");
    const records: Uint8Array[] = [];
    for (const each of isBoth ? [path, path.replace(/stdout$/, "stderr")] : [path]) {
      const reader = new LogReader(root, each, { after: "", offset: 0 });
      const piece = await this.#logs.betweenRotations(() => reader.readStart(view));
      if (!piece.ok || piece.value === undefined) return undefined;
      records.push(encodeLogRecord(this.#recordOf(piece.value)));
    }
    return answerOf(LOG_TYPE, Buffer.concat(records));
  }

  async *#stream(
    reader: LogReader,
    first: Read,
    { waits, signal }: { readonly waits: boolean; readonly signal: AbortSignal },
  ): AsyncGenerator<Uint8Array, void> {
    if (this.#streams >= STREAMS_MAX) return yield encodeLogRecord(first.record);
    this.#streams++;
    const alarm = new Alarm();
    const hasExited = (): boolean => this.#hasExited(first.newest);
    const wake = (): void => alarm.ring();
    signal.addEventListener("abort", wake);
    const stopListening = this.#logs.listen({
      onExit: () => hasExited() && wake(),
      beforeDrop: (drop) => reader.beforeDrop(drop),
    });
    try {
      const endMs = performance.now() + STREAM_MS;
      let sentMs = Number.NEGATIVE_INFINITY;
      for (let { record, newest } = first; !signal.aborted;) {
        const isOver = isLast(record, { waits }) || performance.now() >= endMs;
        const isNews = record.data.length > 0 || record.hasGap;
        if (isNews || isOver || performance.now() - sentMs >= LOG_HEARTBEAT_MS) {
          yield encodeLogRecord(record);
          sentMs = performance.now();
        }
        if (isOver) return;
        const mayWait = (): boolean =>
          record.state === "CURRENT" && !signal.aborted && !hasExited();
        const { least, perStream } = RECORD_PAUSE_MS;
        if (isNews && mayWait()) await alarm.sleep(Math.max(least, perStream * this.#streams));
        if (mayWait()) await untilChanged(newest, alarm);
        const next = await this.#read(reader);
        // The reader's next request gets the error, if it lasts.
        if (!next.ok) return;
        ({ record, newest } = next.value);
      }
    } finally {
      this.#streams--;
      stopListening();
      signal.removeEventListener("abort", wake);
    }
  }

  async #read(reader: LogReader): Promise<Result<Read, FilesError>> {
    const piece = await this.#logs.betweenRotations(() => reader.read());
    if (!piece.ok) return piece;
    return ok({ record: this.#recordOf(piece.value), newest: piece.value.newest });
  }

  #recordOf({ isAtEnd, newest, ...rest }: LogPiece): LogRecord {
    const hasExited = this.#hasExited(newest);
    // The task may have written its last lines during the read.
    const hasMore = !isAtEnd || (hasExited && hasChanged(newest));
    return { ...rest, state: hasMore ? "MORE" : hasExited ? "EXITED" : "CURRENT" };
  }

  /** False for every file but the stdout or stderr of a task with its own container. */
  #hasExited({ path }: LogFile): boolean {
    if (!outputStreams.some((name) => name === basename(path))) return false;
    const { run, completedRun, executor } = this.#state;
    const folder = basename(dirname(path));
    const isWriter = ({ containerId }: { readonly containerId: string }): boolean =>
      containerId === folder;
    if ([...executor.values()].some(isWriter)) return false;
    const writer = [...run.values()].find(isWriter);
    return writer ? writer.stage.state === "ENDED" : [...completedRun.values()].some(isWriter);
  }
}

function isLast({ state }: LogRecord, { waits }: Pick<LogRequest, "waits">): boolean {
  return state === "EXITED" || (state === "CURRENT" && !waits);
}

/** Returns after `POLL_MS` at the latest. */
async function untilChanged(file: LogFile, alarm: Alarm): Promise<void> {
  const ring = (): void => alarm.ring();
  const watcher = ignoreErrors(() =>
    watch(file.path, { persistent: false }, ring).on("error", ring),
  );
  // The task may have written before the watch began.
  if (!hasChanged(file)) await alarm.sleep(POLL_MS);
  watcher?.close();
}

/** False if the file cannot be examined. */
function hasChanged({ path, inode, size }: LogFile): boolean {
  const now = ignoreErrors(() => statSync(path, { bigint: true }));
  return now !== undefined && (now.ino !== inode || Number(now.size) !== size);
}

/** A sleep that can be cut short. */
class Alarm {
  #wake: (() => void) | undefined;

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#wake = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  ring(): void {
    this.#wake?.();
  }
}
