/** Cuts the log into batches for the database. */
import { historyKindOf } from "../../../protocol/records/history.ts";
import type { EventLog, LogLine } from "../../store/event-log.ts";

/** The events of the log, of any type, that one batch holds or skips. */
export const BATCH_EVENTS = 4_000;
/** Characters. Turns wait while a batch is made. */
const BATCH_LENGTH = 1_000_000;

interface Batch {
  /** As JSON. */
  readonly events: readonly string[];
  /** The last event that it holds or skips. */
  readonly last: number;
}

export function isForDatabase({ type }: LogLine): boolean {
  return historyKindOf(type) !== undefined || type === "usage.recorded";
}

/** Holds only durable events: a crash would give the numbers of others away again. */
export function batchAfter(log: EventLog, number: number): Batch {
  const events: string[] = [];
  let [last, length] = [number, 0];
  for (const line of log.after(number)) {
    last = line.number;
    if (isForDatabase(line)) {
      events.push(line.text);
      length += line.text.length;
    }
    if (length >= BATCH_LENGTH || last - number >= BATCH_EVENTS) break;
  }
  return { events, last };
}
