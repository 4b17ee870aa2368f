/**
 * The pure core of runs. An attempt starts at most once: its launch is stored before it is sent,
 * and is repeated only if the master shows that it never reached an agent. An instance gets another
 * attempt only after the last one has ended, or has been given up as unreachable.
 */

import { scheduler } from "../../core/scheduler.ts";
import { endDeferrals, updateRun } from "./changes.ts";
import { createRun, killInstance, killRun, retryRun } from "./commands.ts";
import { endAlerts, killLaunch, killTasks, stopOverdue, stopUnmet } from "./endings.ts";
import { holdImported } from "./import.ts";
import { checkWatchers } from "./instance-dependencies.ts";
import { endBackoffs } from "./instances.ts";
import { interrupt } from "./interruptions.ts";
import type { RunsKinds } from "./kinds.ts";
import { hearAllTerms, hearTerms, launchWaiting, type TermsTurn, wishesOf } from "./offers.ts";
import { stopSidecars } from "./sidecars.ts";
import { State } from "./state.ts";
import { endWaits } from "./unreachable.ts";
import { applyUpdate, askAboutUnreachable } from "./updates.ts";

export const runsCore = scheduler<RunsKinds, TermsTurn>({
  load: (stored) => new State(stored),
  dueTimes: ({
    deadlines,
    startTimes,
    questions,
    retryTimes,
    waitEnds,
    unmet,
    checks,
    archive,
  }) => [
    deadlines.nextDueMs(),
    startTimes.nextDueMs(),
    questions.nextDueMs(),
    retryTimes.nextDueMs(),
    waitEnds.nextDueMs(),
    unmet.nextDueMs(),
    checks.nextDueMs(),
    archive.needsSweep ? 0 : undefined,
  ],
  demand: ({ roles, spareRuns }) => ({
    roles: [...roles.keys()],
    wanting: [...roles].filter(([, { waiting }]) => waiting.size > 0).map(([role]) => role),
    wantsSpare: spareRuns.size > 0,
  }),
  wishes: wishesOf,
  begin(turn) {
    // An offer may arrive before a timer that is already due.
    stopOverdue(turn);
    return { ...turn, hasAllTerms: false };
  },
  onCommand(turn, caller, command) {
    if (command.type === "CREATE") return createRun(turn, caller, command);
    if (command.type === "UPDATE") return updateRun(turn, caller, command);
    if (command.type === "KILL_INSTANCE") return killInstance(turn, caller, command);
    if (command.type === "SIGNAL" || command.type === "REQUEUE")
      return interrupt(turn, caller, command);
    return (command.type === "KILL" ? killRun : retryRun)(turn, caller, command.id);
  },
  onTimer(turn) {
    askAboutUnreachable(turn);
    endDeferrals(turn);
    endBackoffs(turn);
    endWaits(turn);
    checkWatchers(turn);
    stopUnmet(turn);
    turn.state.archive.sweep();
  },
  onRestart(turn, { isImported }) {
    if (isImported) holdImported(turn);
    for (const run of turn.state.runs.values()) if (run.stop || run.gangEnd) killTasks(turn, run);
    for (const it of turn.state.instances.rows()) {
      if (it.launch?.isKilled ?? it.launch?.isRequeued) killLaunch(turn.state, it);
      else stopSidecars(turn.state, it);
    }
  },
  onUpdate: applyUpdate,
  onEvent: hearAllTerms,
  usesOffers: "LAST",
  beforeOffers: hearTerms,
  onOffers: launchWaiting,
  finish(turn, reply) {
    const { state, nowMs } = turn;
    endAlerts(turn);
    state.pastUse.record(nowMs);
    const isWaiting = (role: string): boolean => Boolean(state.roles.get(role)?.waiting.size);
    state.personLimits.reviveFreed(state.session, isWaiting);
    return reply;
  },
});
