/** How runs stop, end and are forgotten. */

import { formatSpan } from "../../../std/readable.ts";
import type { Announcement } from "../../core/contract.ts";
import { withoutContents } from "../launch.ts";
import type { RunsTurn } from "./kinds.ts";
import { instanceKey, isOver, type RunRow, type Stop } from "./rows.ts";
import { listedRun } from "./selectors.ts";
import type { State } from "./state.ts";

/** Ended runs that are kept. Their tasks stay in the cluster's history. */
export const ENDED_MAX = { runs: 1_000, tasks: 10_000 };

export function stopOverdue(turn: RunsTurn): void {
  for (;;) {
    const id = turn.state.deadlines.takeDue(turn.nowMs);
    if (id === undefined) return;
    const run = turn.state.run(id);
    const span = formatSpan((run.deadlineMs ?? turn.nowMs) - run.createdMs);
    stopRun(turn, run, { state: "TIMED_OUT", message: `Exceeded the time limit of ${span}` });
  }
}

export function stopRun(turn: RunsTurn, before: RunRow, stop: Stop): void {
  const { state } = turn;
  const run = state.runs.put({ ...before, stop });
  for (const instance of state.instancesOf(run)) {
    if (instance.state === "WAITING") state.instances.put({ ...instance, state: "KILLED" });
  }
  killTasks(turn, run);
  endIfDone(turn, run);
}

export function killTasks({ state }: RunsTurn, run: RunRow): void {
  for (const { launch } of state.instancesOf(run)) {
    for (const task of launch?.tasks ?? []) if (!isOver(task)) state.session.ledger.kill(task.id);
  }
}

export function endIfDone(turn: RunsTurn, before: RunRow): void {
  const { state } = turn;
  const { WAITING, RUNNING } = state.countsOf(before);
  if (before.endedMs !== undefined || WAITING + RUNNING > 0) return;
  makeRoomFor(state, before);
  const run = state.runs.put({ ...before, endedMs: turn.nowMs });
  state.definitions.put(run.id, withoutContents(state.definitionOf(run)));
  const { state: outcome, message = "" } = listedRun(state, run);
  const badEnd = outcome === "KILLED" ? "run.killed" : "run.failed";
  announce(turn, run, { type: outcome === "FINISHED" ? "run.finished" : badEnd, message });
}

export function announce(
  { effects }: RunsTurn,
  { id, role, owner, user }: RunRow,
  what: Pick<Announcement, "type" | "message">,
): void {
  effects.push({ type: "ANNOUNCE", announcement: { ...what, id, role, owner, user } });
}

/** The principal that has the most loses the run that ended first. */
function makeRoomFor(state: State, { tasks }: RunRow): void {
  const [runs, runTasks] = [state.ended.tally("runs"), state.ended.tally("runTasks")];
  while (runs.sum >= ENDED_MAX.runs || runTasks.sum + tasks > ENDED_MAX.tasks) {
    const full = runs.sum >= ENDED_MAX.runs ? runs : runTasks;
    const [owner] = [...full.entries()].sort(([, a], [, b]) => b - a)[0] ?? [];
    const id = state.endsOf(owner).takeDue(Infinity);
    if (id === undefined) return;
    const first = state.run(id);
    for (const instance of state.instancesOf(first)) state.instances.delete(instanceKey(instance));
    state.runs.delete(first.id);
    state.definitions.delete(first.id);
  }
}
