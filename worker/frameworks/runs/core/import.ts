/** A backup does not know what ran after it was made, so its pending work waits for a person. */

import { isFinal } from "../../../protocol/task-state.ts";
import type * as mesos from "../../../protocol/v1/mesos.ts";
import { raiseAlert } from "./endings.ts";
import type { RunsTurn } from "./kinds.ts";
import { whyHeld } from "./outlook.ts";
import type { RunRow } from "./rows.ts";

export function holdImported(turn: RunsTurn): void {
  const { state } = turn;
  for (const run of state.runs.rows().filter(({ endedMs }) => endedMs === undefined)) {
    if (state.countsOf(run).WAITING > 0 || run.gangEnd) hold(turn, run);
    else state.runs.put({ ...run, imported: "RUNNING" });
  }
}

/** A task that has ended unseen may have succeeded, so it is not retried automatically. */
export function holdIfUnseen(turn: RunsTurn, run: RunRow, status: mesos.TaskStatus): void {
  const isUnseen = status.reason === "REASON_RECONCILIATION" && isFinal(status.state);
  if (run.imported === "RUNNING" && isUnseen && status.state !== "TASK_FINISHED") hold(turn, run);
}

function hold(turn: RunsTurn, before: RunRow): void {
  const run = turn.state.runs.put({ ...before, imported: "HELD" });
  const message = whyHeld(turn.state, run);
  if (message) raiseAlert(turn, run.id, message);
}
