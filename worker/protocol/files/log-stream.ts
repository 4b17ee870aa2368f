/**
 * READ_FILE as a stream of a growing, rotated log. The request differs only in its `Accept` header,
 * which every release of the control plane passes on. An older agent answers with JSON instead.
 *
 * The response is RecordIO. Each record is a `LogProgress` as a line of JSON, followed by the data.
 */
import { encodeRecord } from "../wire/record-io.ts";
import { decodeUtf8, encodeUtf8 } from "../wire/utf8.ts";

export const LOG_TYPE = "application/vnd.rimrock.log";
/**
 * Asks for one record of `LOG_TYPE` for each log, with a `start`. It is a type of its own, because
 * an older agent would ignore new parameters of `LOG_TYPE`, and send the whole log.
 */
const LOG_START_TYPE = "application/vnd.rimrock.log-start";
/** The most data in one record. With its header, it fits one piece of a relayed response. */
export const LOG_PIECE_BYTES = 255 * 1024;
/** A stream without new data repeats its position this often. */
export const LOG_HEARTBEAT_MS = 20_000;

/** A place in a log that stays valid when the log is rotated, and when the agent restarts. */
export interface LogPosition {
  /**
   * The ID of the rotated file after which `offset` counts. Empty: it counts from the start of the
   * oldest file. Undefined: from the start of the newest.
   */
  readonly after?: string | undefined;
  readonly offset: number;
  /** A digest of the last bytes before `offset`, which shows whether they are still there. */
  readonly check?: string | undefined;
}

export interface LogRequest extends LogPosition {
  /** Keeps the response open at the end of the log. */
  readonly waits: boolean;
}

/** The part of a log that a reader wants. */
export interface LogView {
  /** Lines; undefined: all. */
  readonly tail?: number | undefined;
  readonly sinceMs?: number | undefined;
  /** With a task's stdout, also its stderr. A second call would wait for the agent's next poll. */
  readonly withStderr?: boolean;
}

/** What a reader would otherwise learn from a listing, the samples and a search for the tail. */
export interface LogStart {
  /** Where the record's data begins, from the start of the oldest file. */
  readonly offset: number;
  /** The log's marks from shortly before `offset` on, as `marksText` writes them. */
  readonly times: string;
}

/** MORE: there is unread data. CURRENT: there is none yet. EXITED: there will be none. */
const STATES = ["MORE", "CURRENT", "EXITED"] as const;

export interface LogProgress {
  /** After the record's data. */
  readonly position: LogPosition;
  readonly state: (typeof STATES)[number];
  /** Output before the record's data was deleted unread. */
  readonly hasGap: boolean;
  readonly start?: LogStart | undefined;
}

export interface LogRecord extends LogProgress {
  readonly data: Uint8Array;
}

/** Stays the same when the file gets its next number. */
export function rotatedFileId(file: { readonly mtimeNs: bigint; readonly size: bigint }): string {
  return `${file.mtimeNs}_${file.size}`;
}

/** The `Accept` header. The offset travels in the call. */
export function logAccept({ after, check, waits }: LogRequest): string {
  return acceptOf(LOG_TYPE, { after, check, wait: waits });
}

export function logStartAccept({ tail, sinceMs, withStderr }: LogView): string {
  return acceptOf(LOG_START_TYPE, { tail, since: sinceMs, stderr: withStderr });
}

function acceptOf(type: string, values: object): string {
  const parameters = Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : `;${name}="${value}"`,
  );
  return `${type}${parameters.join("")}, application/json`;
}

/** Undefined unless the header names `LOG_TYPE`. */
export function readLogAccept(accept: string | undefined, offset: number): LogRequest | undefined {
  const parameter = parametersOf(accept, LOG_TYPE);
  if (parameter === undefined) return undefined;
  const waits = parameter("wait") === "true";
  return { after: parameter("after"), offset, check: parameter("check"), waits };
}

/** Undefined unless the header names `LOG_START_TYPE`. */
export function readLogStartAccept(accept: string | undefined): LogView | undefined {
  const parameter = parametersOf(accept, LOG_START_TYPE);
  if (parameter === undefined) return undefined;
  const [tail, sinceMs] = ["tail", "since"]
    .map(parameter)
    .map((text) => (text === undefined ? undefined : Number(text)));
  return { tail, sinceMs, withStderr: parameter("stderr") === "true" };
}

function parametersOf(
  accept: string | undefined,
  wanted: string,
): ((name: string) => string | undefined) | undefined {
  const ranges = accept?.split(",").map((range) => range.split(";").map((part) => part.trim()));
  const parts = ranges?.find(([type]) => type?.toLowerCase() === wanted);
  if (parts === undefined) return undefined;
  return (name) =>
    parts
      .find((part) => part.startsWith(`${name}=`))
      ?.slice(name.length + 1)
      .replaceAll('"', "");
}

const LINE_FEED = 0x0a;
/** IDs and digests go back into a header. */
const WORD = /^[\w-]{0,64}$/;

const isOffset = (value: number): boolean => Number.isSafeInteger(value) && value >= 0;

export function encodeLogRecord({ data, ...progress }: LogRecord): Uint8Array {
  const line = encodeUtf8(`${JSON.stringify(progress)}\n`);
  const content = new Uint8Array(line.length + data.length);
  content.set(line);
  content.set(data, line.length);
  return encodeRecord(content);
}

/** Takes the content of one record. Undefined if it is malformed. */
export function decodeLogRecord(content: Uint8Array): LogRecord | undefined {
  const end = content.indexOf(LINE_FEED);
  if (end < 0) return undefined;
  try {
    const line = decodeUtf8(content.subarray(0, end)) ?? "";
    const { position, state, hasGap, start } = JSON.parse(line);
    const { after, offset, check } = position;
    const isValid =
      STATES.includes(state) &&
      isOffset(offset) &&
      (start === undefined || (isOffset(start.offset) && typeof start.times === "string")) &&
      [after, check ?? ""].every((word) => typeof word === "string" && WORD.test(word));
    if (!isValid) return undefined;
    const data = content.subarray(end + 1);
    return { position: { after, offset, check }, state, hasGap: hasGap === true, start, data };
  } catch {
    return undefined;
  }
}
