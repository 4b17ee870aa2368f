/** Each state has a word and a mark. Marks differ in shape, so colour is never the only sign. */

import { agentStateWord } from "../../protocol/records/agent-state.ts";

export type Mark =
  | "waiting"
  | "running"
  | "unhealthy"
  | "done"
  | "killed"
  | "failed"
  | "away"
  | "idle"
  | "skipped";

export interface ProgressPart {
  readonly mark: Mark;
  readonly count: number;
  /** Follows the count: "3 failed". */
  readonly label: string;
}

const MARKS: Readonly<Record<string, Mark>> = {
  waiting: "waiting",
  staging: "waiting",
  starting: "waiting",
  killing: "waiting",
  draining: "waiting",
  running: "running",
  active: "running",
  connected: "running",
  unhealthy: "unhealthy",
  finished: "done",
  drained: "done",
  killed: "killed",
  deactivated: "killed",
  removed: "killed",
  failed: "failed",
  "timed out": "failed",
  error: "failed",
  dropped: "failed",
  unready: "failed",
};

/** Takes the state of a task, an agent or a framework. */
export function stateWord(state: string): string {
  return agentStateWord({ state })
    .replace(/^task_/, "")
    .replaceAll("_", " ");
}

export function stateMark(state: string): Mark {
  return MARKS[stateWord(state)] ?? "away";
}
