/** Finds the launches of services that have ended, for `--since`. */

import type { TaskRecord } from "../../../../worker/protocol/records/records.ts";
import { serviceOf, taskIdPrefixOf } from "../../../../worker/protocol/services/framework.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { CommandContext } from "../command.ts";
import { errorText } from "../terminal/error-line.ts";
import { warn } from "../terminal/print.ts";

/** Each costs several requests to its agent. */
const LAUNCHES_MAX = 200;

export function hasStarted({ state, status }: TaskRecord): boolean {
  const isRefused = state === "TASK_ERROR" || state === "TASK_DROPPED";
  return (
    !isRefused && state !== "TASK_STAGING" && status?.reason !== "REASON_TASK_KILLED_DURING_LAUNCH"
  );
}

/** Those that have ended since `sinceMs`, oldest first. Warns if it leaves some out. */
export async function pastLaunches(
  context: CommandContext,
  serviceIds: readonly string[],
  sinceMs: number,
): Promise<readonly TaskRecord[]> {
  const { records } = context.operator;
  const found = new Map<string, TaskRecord>();
  for (const id of serviceIds) {
    const query = { text: taskIdPrefixOf(id), limit: 1_000 };
    // The master keeps a limited number of ended tasks, and the history may lag behind it.
    const [recent, older] = await Promise.all([
      records.search("tasks", query),
      records
        .history("tasks", { ...query, since: new Date(sinceMs).toISOString() })
        .catch((error) => {
          if (!SchedulerError.is(error)) throw error;
          warn(context, `older launches of ${id} may be missing: ${errorText(error)}`);
          return undefined;
        }),
    ]);
    for (const task of [...(older?.tasks ?? []), ...recent.tasks])
      if (serviceOf(task) === id) found.set(task.id, task);
  }
  const ended = [...found.values()]
    .filter((it) => isTerminal(it.state) && hasStarted(it))
    .filter(({ status }) => status === undefined || Date.parse(status.time) >= sinceMs)
    .sort((a, b) => (a.launched ?? "").localeCompare(b.launched ?? ""));
  const first = ended.at(-LAUNCHES_MAX);
  if (first && ended.length > LAUNCHES_MAX)
    warn(
      context,
      `showing only the last ${LAUNCHES_MAX} launches, from ${first.launched}; for earlier ones, see: rimrock history tasks`,
    );
  return ended.slice(-LAUNCHES_MAX);
}
