/** Passes news on to children. It only marks their entries; `parents.ts` decides about them. */

import type { RunInput } from "../../../protocol/jobs/job.ts";
import { inventDueMs, newRun, putWaiting, reopen } from "./entries.ts";
import { followersOf, mayHaveFollowed } from "./graph.ts";
import type { JobsTurn } from "./kinds.ts";
import type { EndedRun, JobRow, LiveFacts, Run, RunName } from "./rows.ts";

export function passes({ rules }: JobRow, { state }: Run): boolean {
  return state === "SUCCEEDED" || (state === "FAILED" && rules.softError);
}

/** What a child learns from the end of its parent's run. */
interface News {
  readonly passed: readonly string[];
  readonly input: RunInput | undefined;
}

/** A child also carries the parameters that it does not declare, since its own children may. */
function inheritedFrom({ input: { parameters = {} } = {} }: EndedRun): RunInput | undefined {
  return Object.keys(parameters).length > 0 ? { parameters } : undefined;
}

export function informChildren(turn: JobsTurn, ended: EndedRun): void {
  const { state } = turn;
  const { dueMs } = ended;
  const parent = state.job(ended.name);
  const passed = passes(parent, ended) ? [parent.name] : [];
  const news = { passed, input: inheritedFrom(ended) };
  for (const child of followersOf(state, parent)) {
    const entry = state.entry({ name: child.name, dueMs });
    if (entry?.state === "WAITING" && entry.wait.for === "PARENTS")
      mark(turn, { ...entry, input: entry.input ?? news.input }, [...entry.wait.passed, ...passed]);
    else if (child.rules.when === "each") countSuccess(turn, child, news);
    else if (!entry && mayHaveFollowed(child, dueMs)) recheckFrom(turn, [child.name]);
    else if (!entry) open(turn, child, dueMs, news);
  }
}

/** The descendants that were skipped because of this entry wait for their parents again. */
export function reopenDescendants(turn: JobsTurn, { name: first, dueMs }: RunName): void {
  const { state } = turn;
  const reopened = [state.job(first)];
  for (const parent of reopened) {
    for (const child of followersOf(state, parent)) {
      const entry = state.entry({ name: child.name, dueMs });
      if (entry?.state !== "SKIPPED" || !entry.reason.startsWith("PARENT_")) continue;
      mark(turn, reopen(turn, entry), []);
      reopened.push(child);
    }
  }
}

/** An entry that these jobs or their descendants wait for may no longer come. */
export function recheckFrom(turn: JobsTurn, names: readonly string[]): void {
  const { state } = turn;
  if (state.runs.size === 0) return;
  const found = new Set(names);
  for (const name of found) {
    for (const child of state.childrenOf(name)) found.add(child);
    for (const run of state.liveRunsOf(name)) {
      if (run.state === "WAITING" && run.wait.for === "PARENTS") mark(turn, run, run.wait.passed);
    }
  }
}

function countSuccess(turn: JobsTurn, child: JobRow, news: News): void {
  if (news.passed.length === 0) return;
  const passed = [...new Set([...(child.passed ?? []), ...news.passed])];
  const isComplete = child.rules.parents?.every((name) => passed.includes(name));
  turn.state.changeJob(child.name, { passed: isComplete ? undefined : passed });
  if (isComplete) open(turn, child, inventDueMs(turn, child), { ...news, passed });
}

function open(turn: JobsTurn, { name }: JobRow, dueMs: number, { passed, input }: News): void {
  const seed = { name, dueMs, trigger: "PARENTS", readyMs: turn.nowMs, input } as const;
  mark(turn, newRun(turn.state, seed), passed);
}

function mark(turn: JobsTurn, run: LiveFacts, passed: readonly string[]): void {
  putWaiting(turn, run, { for: "PARENTS", passed, isChecked: false });
}
