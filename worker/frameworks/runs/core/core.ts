/**
 * The pure core of runs. An instance starts at most once: its launch is stored before it is sent,
 * and is repeated only if the master shows that it never reached an agent.
 */

import { scheduler } from "../../core/scheduler.ts";
import { createRun, killRun } from "./commands.ts";
import { killTasks, stopOverdue } from "./endings.ts";
import type { RunsKinds } from "./kinds.ts";
import { launchWaiting } from "./offers.ts";
import { State } from "./state.ts";
import { applyUpdate, askAboutUnreachable } from "./updates.ts";

export const runsCore = scheduler<RunsKinds>({
  load: (stored) => new State(stored),
  dueTimes: ({ deadlines, questions }) => [deadlines.nextDueMs(), questions.nextDueMs()],
  demand: ({ roles }) => ({
    roles: [...roles.keys()],
    wanting: [...roles].filter(([, { waiting }]) => waiting.size > 0).map(([role]) => role),
  }),
  begin(turn) {
    // An offer may arrive before a timer that is already due.
    stopOverdue(turn);
    return turn;
  },
  onCommand: (turn, caller, command) =>
    command.type === "CREATE"
      ? createRun(turn, caller, command)
      : killRun(turn, caller, command.id),
  onTimer: askAboutUnreachable,
  onRestart(turn) {
    for (const run of turn.state.runs.values()) if (run.stop) killTasks(turn, run);
  },
  onUpdate: applyUpdate,
  usesOffers: "LAST",
  onOffers: launchWaiting,
});
