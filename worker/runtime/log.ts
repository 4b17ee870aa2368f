/** The control plane's log: one JSON object a line. */

import type { LogFields } from "../std/log-line.ts";

const METHODS = { info: "log", warn: "warn", error: "error" } as const;

export type LogLevel = keyof typeof METHODS;

export function writeLog(level: LogLevel, message: string, fields?: LogFields): void {
  console[METHODS[level]](
    JSON.stringify({ time: new Date().toISOString(), level, message, ...fields }),
  );
}
