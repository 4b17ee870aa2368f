/** Each state has a word and a mark. Marks differ in shape, so colour is never the only sign. */

import type { Counts } from "../../protocol/records/lists.ts";
import { formatNumber } from "../../std/readable.ts";

export type Mark =
  "waiting" | "running" | "unhealthy" | "done" | "killed" | "failed" | "away" | "idle" | "skipped";

export interface StateView {
  readonly mark: Mark;
  readonly meaning: string;
}

/** By the API's name, in the order in which help and filters list them. */
export type StateViews<State extends string = string> = Readonly<Record<State, StateView>>;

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
  off: "idle",
  killed: "killed",
  deactivated: "killed",
  removed: "killed",
  failed: "failed",
  timed_out: "failed",
  error: "failed",
  dropped: "failed",
  obstructed: "failed",
};

/** The API's names that people see as another word. JSON output keeps the API's. */
const WORDS: Readonly<Record<string, string>> = {
  cancelled: "canceled",
  left: "stopped",
  // A count by state cannot tell the two apart. For one agent, use `agentWord`.
  obstructed: "unready or disconnected",
};

/** Takes the state of any object, and returns it in lowercase. */
export function stateWord(state: string): string {
  const name = plainName(state);
  return WORDS[name] ?? name.replaceAll("_", " ");
}

/** Without `states`, takes the state of a task, run, agent or framework. */
export function stateMark(state: string, states?: StateViews): Mark {
  return states?.[state]?.mark ?? MARKS[plainName(state)] ?? "away";
}

/** The value of a `state` filter that selects this state. */
export function filterWord(state: string): string {
  return state === "OBSTRUCTED" ? "unready" : stateWord(state).replaceAll(" ", "_");
}

/** "2 waiting, 1 running". Empty if none of the states in `order` occurs. */
export function stateCounts(
  counts: Counts,
  order: readonly string[] = Object.keys(counts),
): string {
  return order
    .flatMap((state) => (counts[state] ? `${formatNumber(counts[state])} ${stateWord(state)}` : []))
    .join(", ");
}

/** The section of a list's `--help` that explains its states. */
export function statesHelp(states: StateViews): string {
  const width = Math.max(...Object.keys(states).map((state) => stateWord(state).length));
  const lines = Object.entries(states).map(
    ([state, { meaning }]) => `  ${stateWord(state).padEnd(width)}  ${meaning}`,
  );
  return `States:\n${lines.join("\n")}`;
}

function plainName(state: string): string {
  return state.toLowerCase().replace(/^task_/, "");
}
