/** The fields of a structured log line, and their form for human readers. */

export type LogFields = Readonly<Record<string, string | number | undefined>>;

/** ` name=value` for each field that has a value. Quotes keep a value from posing as a field. */
export function fieldsText(fields: LogFields): string {
  return Object.entries(fields)
    .filter(([, value]) => value !== undefined)
    .map(
      ([name, value]) =>
        ` ${name}=${/^[\w./:@-]+$/.test(String(value)) ? value : JSON.stringify(value)}`,
    )
    .join("");
}

/** Escapes control characters, which could command a terminal. */
export function withoutControls(line: string): string {
  return line.replace(
    /\p{Cc}/gu,
    (found) => `\\u${found.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
