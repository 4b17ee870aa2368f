/**
 * A task's statuses for the record. Mesos' own list keeps only the last of a repeated state, and
 * forgets TASK_UNREACHABLE when the task returns. From the first such loss on, the row also has a
 * timeline of all statuses. It stays in memory, so a status is one short line of wire numbers.
 */

import { enumRows } from "../../protocol/descriptors.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { defined } from "../../std/assert.ts";
import { cutText } from "../../std/cut-text.ts";
import { KEPT_STATUSES } from "../state/constants.ts";
import { statusTexts } from "../state/kept-statuses.ts";
import type { TaskRow, Timeline } from "../state/rows.ts";

/** Wire JSON has these fields in their decoded form, and parsing is far cheaper than decoding. */
export type StatusFields = Pick<
  mesos.TaskStatus,
  "state" | "source" | "reason" | "message" | "healthy" | "timestamp"
> & {
  readonly container_status?: Pick<mesos.ContainerStatus, "container_id">;
};

/** Beyond this length or `KEPT_STATUSES`, the oldest statuses after the first few go. */
const TIMELINE_LENGTH = 2_000;
const FIRST_KEPT = 4;
const MESSAGE_LENGTH = 200;

export function extendTimeline(task: TaskRow, status: StatusFields): Timeline {
  const lines = task.timeline?.text.split("\n") ?? listedStatuses(task).map(lineOf);
  const line = lineOf(status);
  // After a restart of the master, an agent may repeat an update.
  if (!lines.includes(line)) lines.push(line);
  const isLong = (): boolean =>
    lines.length > KEPT_STATUSES || lines.join("\n").length > TIMELINE_LENGTH;
  let leftOut = task.timeline?.leftOut ?? 0;
  for (; lines.length > FIRST_KEPT + 1 && isLong(); leftOut++) lines.splice(FIRST_KEPT, 1);
  return { text: lines.join("\n"), leftOut };
}

/** Oldest first. Those that Mesos' list still has are whole. */
export function everyStatus(task: TaskRow): readonly StatusFields[] {
  const listed = listedStatuses(task);
  if (task.timeline === undefined) return listed;
  const whole = new Map(listed.map((status) => [lineOf(status), status]));
  return task.timeline.text.split("\n").map((line) => whole.get(line) ?? statusIn(line));
}

function listedStatuses(task: TaskRow): readonly StatusFields[] {
  return statusTexts(task).map((text) => JSON.parse(text));
}

const states = numbering<mesos.TaskState>("mesos.v1.TaskState");
const sources = numbering<mesos.TaskStatusSource>("mesos.v1.TaskStatus.Source");
const reasons = numbering<mesos.TaskStatusReason>("mesos.v1.TaskStatus.Reason");

function lineOf({ timestamp = 0, state, source, reason, healthy, message }: StatusFields): string {
  return JSON.stringify([
    Math.round(timestamp * 1_000),
    states.numberOf(state),
    sources.numberOf(source),
    reasons.numberOf(reason),
    healthy,
    message && cutText(message, MESSAGE_LENGTH),
  ]);
}

function statusIn(line: string): StatusFields {
  const [timeMs, state, source, reason, healthy, message] = JSON.parse(line);
  return {
    timestamp: timeMs / 1_000,
    state: defined(states.nameOf(state), "a stored state is known"),
    source: sources.nameOf(source),
    reason: reasons.nameOf(reason),
    healthy: healthy ?? undefined,
    message: message ?? undefined,
  };
}

function numbering<Name extends string>(type: string) {
  const numbers = defined(enumRows[type], `${type} is an enum of the wire tables`);
  // The type of the names is generated from the same rows.
  const names = new Map(Object.entries(numbers).map(([name, number]) => [number, name as Name]));
  return {
    numberOf: (name: Name | undefined) => (name === undefined ? undefined : numbers[name]),
    nameOf: (number: number) => names.get(number),
  };
}
