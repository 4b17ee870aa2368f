/** What will become of a run's unreachable instances. */

import type { UnreachableAttempt } from "../../../protocol/runs/batch.ts";
import { type Action, actionAfter } from "../../core/attempts.ts";
import { type Outlook, shownAbsence, waitEndMs } from "../../core/unreachable.ts";
import { type Instance, type RunRow, waitSecondsOf } from "./rows.ts";
import type { State } from "./state.ts";

export function isStopping(run: RunRow, { launch }: Instance): boolean {
  return (run.stop ?? run.gangEnd ?? launch?.isKilled) !== undefined;
}

export function actionAfterAbsence(run: RunRow, instance: Instance): Action {
  if (isStopping(run, instance)) return "END";
  const history = { ...instance, mayHaveRun: true };
  return actionAfter(run.gang ? "gang" : "run", "UNREACHABLE", run, history);
}

export function whyHeld(state: State, run: RunRow): string | undefined {
  if (run.imported !== "HELD" || (state.countsOf(run).WAITING === 0 && !state.overdue.has(run.id)))
    return undefined;
  return (
    "The run was imported from a backup, and its waiting instances may have run since the export. " +
    `To start them anyway, run: rimrock runs retry ${run.id}`
  );
}

/** Describes an unreachable instance, if there is one: the first that may need a person. */
export function unreachableOf(state: State, run: RunRow): UnreachableAttempt | undefined {
  const absent = state.indexed(state.absent, run);
  const instance = absent.find(({ launch }) => !launch?.absence?.awaitsFleet) ?? absent[0];
  if (instance?.launch?.absence === undefined) return undefined;
  return shownAbsence(instance.launch.site, instance.launch.absence, outlookOf(run, instance));
}

function outlookOf(run: RunRow, instance: Instance): Outlook | undefined {
  const atMs = waitEndMs(instance.launch?.absence, waitSecondsOf(run));
  const { deadlineMs = Infinity } = run;
  if (!run.stop && deadlineMs < (atMs ?? Infinity))
    return { atMs: deadlineMs, outcome: "given up" };
  if (atMs === undefined) return undefined;
  return { atMs, outcome: actionAfterAbsence(run, instance) === "END" ? "given up" : "replaced" };
}
