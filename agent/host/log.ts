/** Logs each important event as one timestamped line on stderr. */

import { traceFields } from "../../worker/protocol/trace.ts";
import { fieldsText, type LogFields, withoutControls } from "../../worker/std/log-line.ts";
import type { Change } from "../../worker/std/table.ts";
import type { RunRow, UpdateRow } from "../core/rows.ts";
import { decodeStored } from "../core/stored.ts";

export type Log = (message: string, fields?: LogFields) => void;

/** `json`: one object per line, for machines that read logs. */
export function stderrLog({ json, copy }: { json: boolean; copy?: (line: string) => void }): Log {
  return (given, fields = {}) => {
    const time = new Date().toISOString();
    // The message may quote several lines, such as a proxy's page or a task's output.
    const message = given.trim().replace(/\s*[\r\n]+\s*/g, " ");
    // The message already says what the other fields hold.
    const ids = fieldsText({ request_id: fields.request_id, trace_id: fields.trace_id });
    const line = json ? JSON.stringify({ time, message, ...fields }) : `${time} ${message}${ids}`;
    const shown = withoutControls(line);
    process.stderr.write(`${shown}\n`);
    copy?.(shown);
  };
}

/** The log's lines about tasks, read from the Changes: when one runs, and how it ended. */
export function taskLines(changes: readonly Change[]): Parameters<Log>[] {
  const lines: Parameters<Log>[] = [];
  for (const { table, before, after } of changes) {
    // The rows of this table are of this type.
    if (table === "run" && before && after)
      lines.push(...restartLines(before as RunRow, after as RunRow));
    if (table !== "update" || before !== undefined || after === undefined) continue;
    // The rows of this table are of this type.
    const { taskId, frameworkId, state, status, traceparent } = after as UpdateRow;
    if (state === "TASK_STARTING") continue;
    const { message, reason, healthy } = decodeStored("mesos.v1.TaskStatus", status);
    // Check results concern only the framework, and may change every time.
    if (reason === "REASON_TASK_CHECK_STATUS_UPDATED") continue;
    const isHealth = reason === "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED";
    const what = isHealth ? (healthy === true ? "healthy" : "unhealthy") : state;
    const why = message === undefined ? "" : `: ${message}`;
    lines.push([
      `task ${taskId} of ${frameworkId} is ${what}${why}`,
      { task_id: taskId, framework_id: frameworkId, state, ...traceFields({ traceparent }) },
    ]);
  }
  return lines;
}

function restartLines(before: RunRow, { restart, taskId, frameworkId }: RunRow): Parameters<Log>[] {
  if (!restart?.count || restart.count === before.restart?.count) return [];
  const why = restart.lastEnd ?? "another container of its pod has exited";
  const line = `restarting task ${taskId} of ${frameworkId}, because the control plane is not responding: ${why}`;
  return [[line, { task_id: taskId, framework_id: frameworkId }]];
}
