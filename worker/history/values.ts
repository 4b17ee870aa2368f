/** Makes users' values fit for PostgreSQL: a single refused row would block the outbox for good. */
import { type SQL, sql } from "drizzle-orm";

/** An index entry holds about 2,700 bytes. */
const KEY_LENGTH = 256;

/** Replaces NUL and halves of surrogate pairs, which PostgreSQL's texts cannot hold. */
export function storableText(text: string): string {
  return text.replace(/[\0\p{Surrogate}]/gu, "\ufffd");
}

/** Does the same to every text and key within what `JSON.stringify` has written. */
export function storableJson(json: string): string {
  // `JSON.stringify` escapes a surrogate only if it stands alone.
  return json.replace(/\\(?:\\|u0000|ud[89a-f]..)/g, (found) =>
    found === "\\\\" ? found : "\ufffd",
  );
}

export function keyOf(text: string): string {
  return storableText(text.slice(0, KEY_LENGTH));
}

/** A timestamp as a `Time`, whatever the session's time zone and date style. */
export function isoTime(timestamp: SQL): SQL {
  return sql`to_char(${timestamp} at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`;
}
