/** The states of a run and of its tasks. */

import type { LaunchedTask, ListedRun } from "../../../protocol/runs/runs.ts";
import { shownState } from "../../../sdk/views/run.ts";
import { State } from "../../parts/state.tsx";
import { outcomeOf } from "../../text/runs.ts";

export function RunBadge({ run }: { readonly run: ListedRun }) {
  return <State state={shownState(run)} />;
}

export function Outcome({ task }: { readonly task: LaunchedTask }) {
  return <State state={task.state} {...outcomeOf(task)} />;
}
