/**
 * Receives a log that its agent pushes (`protocol/files/log-stream.ts`). Whenever a response ends
 * or breaks off, the next request continues from the last record that was yielded.
 */
import {
  decodeLogRecord,
  LOG_PIECE_BYTES,
  LOG_TYPE,
  type LogPosition,
  type LogRecord,
  type LogView,
  logAccept,
  logStartAccept,
} from "../../protocol/files/log-stream.ts";
import { type OutputMark, parseMarks } from "../../protocol/files/output-times.ts";
import { RecordDecoder } from "../../protocol/wire/record-io.ts";
import { SchedulerError } from "../error.ts";
import type { Operator } from "../operator.ts";
import { type AgentPlace, openAnswer } from "./agent-files.ts";
import type { RotatedFile } from "./rotated-log.ts";

/** Leaves room for the marks of a `LogStart`. */
const RECORD_BYTES = 16 * LOG_PIECE_BYTES;

/** The first piece of a `LogView`, and all that is needed to date it and to continue after it. */
export interface FirstPiece extends LogRecord {
  /** Where the data begins, as the marks count. */
  readonly offset: number;
  /** The last one is the log's end. An empty log has none. */
  readonly marks: readonly OutputMark[];
}

/**
 * One for each log, in one request. None if the agent is too old, leaves a long search to the
 * client, or lacks a file. Throws a `SchedulerError`.
 */
export async function readFirstPieces(
  operator: Operator,
  place: AgentPlace,
  { signal, ...view }: LogView & { readonly signal: AbortSignal },
): Promise<readonly FirstPiece[]> {
  const request = { offset: 0, accept: logStartAccept(view), signal };
  const records = await openRecords(operator, place, request).catch((error: unknown) => {
    // The other log may exist. Plain reads report which one is missing.
    if (!SchedulerError.is(error, "NOT_FOUND")) throw error;
  });
  const pieces: FirstPiece[] = [];
  for await (const record of records ?? []) {
    if (record.start === undefined) throw invalidRecord(place);
    pieces.push({ ...record, offset: record.start.offset, marks: parseMarks(record.start.times) });
  }
  return pieces;
}

export class LogStream {
  readonly #operator: Operator;
  readonly #place: AgentPlace;
  readonly #onGap: () => void;
  #position: LogPosition;
  /** That of the last response's last record. UNSUPPORTED: the agent is too old to push logs. */
  state: LogRecord["state"] | "UNSUPPORTED" | undefined;

  constructor(
    operator: Operator,
    options: AgentPlace & { readonly position: LogPosition; readonly onGap: () => void },
  ) {
    this.#operator = operator;
    this.#place = options;
    this.#onGap = options.onGap;
    this.#position = options.position;
  }

  get position(): LogPosition {
    return this.#position;
  }

  /**
   * Sends one request, and yields the data of each record, which may be empty. Throws a
   * `SchedulerError`, after which it may be called again.
   */
  async *next(options: {
    readonly waits: boolean;
    readonly signal: AbortSignal;
  }): AsyncGenerator<Uint8Array, void> {
    this.state = undefined;
    const records = await openRecords(this.#operator, this.#place, {
      offset: this.#position.offset,
      accept: logAccept({ ...this.#position, waits: options.waits }),
      signal: options.signal,
    });
    if (records === undefined) this.state = "UNSUPPORTED";
    for await (const record of records ?? []) {
      this.#position = record.position;
      this.state = record.state;
      if (record.hasGap) this.#onGap();
      yield record.data;
    }
  }
}

/** Yields at least one record, or throws. Undefined if the agent responds with another type. */
async function openRecords(
  operator: Operator,
  place: AgentPlace,
  request: { readonly offset: number; readonly accept: string; readonly signal: AbortSignal },
): Promise<AsyncGenerator<LogRecord, void> | undefined> {
  // The length applies only to an older agent, whose response is of no use here.
  const read_file = { path: place.path, offset: BigInt(request.offset), length: 0n };
  const call = { type: "READ_FILE", read_file } as const;
  const answer = await openAnswer(operator, place.agentId, { ...request, call });
  if (answer.type === LOG_TYPE) return recordsOf(answer.bytes, place);
  answer.close();
  return undefined;
}

async function* recordsOf(
  body: AsyncIterable<Uint8Array>,
  place: AgentPlace,
): AsyncGenerator<LogRecord, void> {
  const decoder = new RecordDecoder(RECORD_BYTES);
  let record: LogRecord | undefined;
  for await (const bytes of body) {
    const { records, error } = decoder.push(bytes);
    for (const content of records) {
      record = decodeLogRecord(content);
      if (record === undefined) throw invalidRecord(place);
      yield record;
    }
    if (error !== undefined) throw invalidRecord(place);
  }
  if (record === undefined || !decoder.end().ok)
    throw new SchedulerError("UNAVAILABLE", `the connection to agent ${place.agentId} was lost`);
}

function invalidRecord({ agentId, path }: AgentPlace): SchedulerError {
  return new SchedulerError("PROTOCOL", `agent ${agentId} sent an invalid log record for ${path}`);
}

/** Those of `rotated` (newest first) that precede the position's offset. */
export function filesBefore(
  { after }: LogPosition,
  rotated: readonly RotatedFile[],
): readonly RotatedFile[] {
  if (after === undefined) return rotated;
  const at = rotated.findIndex(({ id }) => id === after);
  return at < 0 ? [] : rotated.slice(at);
}
