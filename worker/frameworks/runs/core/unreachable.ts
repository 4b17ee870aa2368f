/** Gives up the attempts whose agents stay unreachable, by the rules of `core/unreachable.ts`. */

import type { Placement } from "../../../sdk/placement/placer.ts";
import { defined } from "../../../std/assert.ts";
import { unknownResultText, usableFromMs } from "../../core/unreachable.ts";
import { endIfDone } from "./endings.ts";
import { endMember } from "./gangs.ts";
import { extendWait, repeated, saveInstance } from "./instances.ts";
import type { RunsTurn } from "./kinds.ts";
import { actionAfterAbsence, isStopping } from "./outlook.ts";
import { type InstanceRow, isOver, type RunRow, type TaskEntry } from "./rows.ts";

export function endWaits(turn: RunsTurn): void {
  const { state, nowMs } = turn;
  for (;;) {
    const instance = state.instances.get(state.waitEnds.takeDue(nowMs) ?? "");
    if (instance?.launch?.absence === undefined) return;
    const run = state.run(instance.runId);
    // A gang that cannot start again needs no room, only a sign that the outage is not general.
    const isHopeless =
      run.gang &&
      actionAfterAbsence(run, instance) === "END" &&
      state.absent.get(run.id).size < state.countsOf(run).RUNNING;
    if (isHopeless || isStopping(run, instance)) giveUp(turn, run, instance);
    else {
      const absence = { ...instance.launch.absence, isOverdue: true } as const;
      state.instances.put({ ...instance, launch: { ...instance.launch, absence } });
    }
    state.session.revive(run.role);
  }
}

/** There is room for the first overdue instance. Returns it as pending, if it is to start there. */
export function takeOverdue(
  turn: RunsTurn,
  run: RunRow,
  placements: readonly Placement[],
): InstanceRow | undefined {
  const { state, nowMs } = turn;
  const overdue = state.indexed(state.overdue, run);
  const fromMs = usableFromMs(state.session.batch, placements);
  if (fromMs <= nowMs) return giveUp(turn, run, defined(overdue[0], "an instance is overdue"));
  for (const instance of overdue) extendWait(state, instance, fromMs);
  return undefined;
}

/** Returns the instance if it is pending now. A gang must first stop its other members. */
function giveUp(turn: RunsTurn, run: RunRow, before: InstanceRow): InstanceRow | undefined {
  const { state, nowMs } = turn;
  if (run.gang) endMember(turn, { before, after: before }, { mayHaveRun: true });
  else {
    const launch = defined(before.launch, "an unreachable instance is launched");
    const tasks = launch.tasks.map((task): TaskEntry => {
      if (isOver(task)) return task;
      state.orphans.add(run, task.id, launch.site.agentId);
      return {
        ...task,
        isAbandoned: true,
        endedMs: nowMs,
        message: unknownResultText(launch.site),
      };
    });
    const after = {
      ...before,
      launch: { ...launch, tasks, absence: undefined, askAtMs: undefined },
    };
    const action = actionAfterAbsence(run, before);
    // The wait has served as its backoff.
    if (action !== "END")
      return state.instances.put({ ...repeated(turn, after, action), retryAtMs: undefined });
    saveInstance(state, { ...after, state: isStopping(run, before) ? "KILLED" : "FAILED" });
  }
  endIfDone(turn, state.run(run.id));
  return undefined;
}
