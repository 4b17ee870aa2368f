/** How people see a detached run. */

import { interactiveCommand } from "../../protocol/runs/interactive-run.ts";
import type { ListedRun, Run, RunState } from "../../protocol/runs/runs.ts";
import { filterWord, stateCounts } from "./states.ts";
import { applicable, type Next, type TableView } from "./view.ts";

/** A run is WAITING as long as one instance is, but it shows as running while others run. */
export function shownState({ state, counts }: ListedRun): RunState {
  return state === "WAITING" && counts.RUNNING > 0 ? "RUNNING" : state;
}

/** As the CLI prints it: "WAITING", "TIMED_OUT". */
export function runStateText(run: ListedRun): string {
  return filterWord(shownState(run)).toUpperCase();
}

export const runTable = {
  columns: {
    ID: ({ id }) => id,
    STATE: runStateText,
    INSTANCES: ({ counts }) => stateCounts(counts),
    TEAM: ({ role }) => role,
  },
  wide: {
    NUMBER: ({ number }) => String(number ?? "-"),
    OWNER: ({ owner = "-" }) => owner,
    MESSAGE: ({ message = "-" }) => message,
  },
} satisfies TableView<ListedRun>;

export function runSteps(run: Run): readonly Next[] {
  const { id, ended, tasks } = run;
  const logs = `runs logs ${ended ? "" : "-f "}${id}`;
  return [
    ...applicable([[!ended || tasks.length > 0, logs, "show its output"]]),
    ...afterFailure(run),
    ...applicable([
      [!ended, `runs wait ${id}`, "wait for its exit code"],
      [!ended, `runs kill ${id}`, "stop it"],
    ]),
  ];
}

export function afterFailure(run: ListedRun & Pick<Run, "definition">): readonly Next[] {
  const { id, ended, counts, definition } = run;
  if (interactiveCommand(definition)) return [];
  const canRetry = ended && counts.FAILED + counts.KILLED > 0;
  return applicable([
    [counts.FAILED > 0, `runs logs --failed ${id}`, "show the output of the failures"],
    [canRetry, `runs retry ${id}`, "run the failed and killed instances again"],
  ]);
}
