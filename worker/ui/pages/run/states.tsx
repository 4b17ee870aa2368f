/** The states of a run and of its tasks. */
import { shownState } from "../../../protocol/run-text.ts";
import type { LaunchedTask, ListedRun } from "../../../protocol/runs.ts";
import { State } from "../../parts/state.tsx";
import { outcomeOf } from "../../text/runs.ts";

export function RunBadge({ run }: { readonly run: ListedRun }) {
  const state = shownState(run);
  return <State state={state} word={state === "WAITING" ? "pending" : undefined} />;
}

export function Outcome({ task }: { readonly task: LaunchedTask }) {
  return <State state={task.state} {...outcomeOf(task)} />;
}
