/**
 * Receives a log that its agent pushes (`protocol/log-stream.ts`). Whenever a response ends or
 * breaks off, the next request continues from the last record that was yielded.
 */
import {
  decodeLogRecord,
  LOG_PIECE_BYTES,
  LOG_TYPE,
  type LogPosition,
  type LogRecord,
  logAccept,
} from "../../protocol/log-stream.ts";
import { RecordDecoder } from "../../protocol/wire/record-io.ts";
import { SchedulerError } from "../error.ts";
import type { Operator } from "../operator.ts";
import { type AgentPlace, openAnswer } from "./agent-files.ts";
import type { RotatedFile } from "./rotated-log.ts";

const RECORD_BYTES = 2 * LOG_PIECE_BYTES;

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
    const { agentId, path } = this.#place;
    this.state = undefined;
    // The length applies only to an older agent, whose response is of no use here.
    const read_file = { path, offset: BigInt(this.#position.offset), length: 0n };
    const answer = await openAnswer(this.#operator, agentId, {
      call: { type: "READ_FILE", read_file },
      accept: logAccept({ ...this.#position, waits: options.waits }),
      signal: options.signal,
    });
    if (answer.type !== LOG_TYPE) {
      answer.close();
      this.state = "UNSUPPORTED";
      return;
    }
    const decoder = new RecordDecoder(RECORD_BYTES);
    const invalid = (): SchedulerError =>
      new SchedulerError("PROTOCOL", `agent ${agentId} sent an invalid log record for ${path}`);
    for await (const bytes of answer.bytes) {
      const { records, error } = decoder.push(bytes);
      for (const content of records) {
        const record = decodeLogRecord(content);
        if (record === undefined) throw invalid();
        this.#position = record.position;
        this.state = record.state;
        if (record.hasGap) this.#onGap();
        yield record.data;
      }
      if (error !== undefined) throw invalid();
    }
    if (this.state === undefined || !decoder.end().ok)
      throw new SchedulerError("UNAVAILABLE", `the connection to agent ${agentId} was lost`);
  }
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
