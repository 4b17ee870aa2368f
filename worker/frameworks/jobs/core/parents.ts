/** Decides whether a child runs for a due time, waits on, or is skipped. */

import { assert } from "../../../std/assert.ts";
import { passes } from "./children.ts";
import { skip } from "./endings.ts";
import { putWaiting } from "./entries.ts";
import { isExpected, parentOf } from "./graph.ts";
import type { JobsTurn } from "./kinds.ts";
import { STEP_ENTRIES } from "./limits.ts";
import { admit } from "./queue.ts";
import { isLive, type JobRow, type LiveRun, type SkipReason } from "./rows.ts";
import type { State } from "./state.ts";

type Verdict = "PASSED" | "OPEN" | { readonly reason: SkipReason; readonly message: string };

export function checkChildren(turn: JobsTurn): void {
  const { runs, unchecked } = turn.state;
  for (let left = STEP_ENTRIES; left > 0; left--) {
    const run = runs.get(unchecked.takeDue(Infinity) ?? "");
    if (run === undefined) return;
    checkParents(turn, run);
  }
}

function checkParents(turn: JobsTurn, run: LiveRun): void {
  assert(run.state === "WAITING" && run.wait.for === "PARENTS", "an unchecked run awaits parents");
  const { state, nowMs } = turn;
  const job = state.job(run.name);
  const { parents = [], when } = job.rules;
  const known = run.wait.passed;
  const verdicts = parents.map((name) =>
    known.includes(name) ? "PASSED" : verdictOf(state, job, name, run.dueMs),
  );
  const passed = parents.filter((_, at) => verdicts[at] === "PASSED");
  const refusals = verdicts.filter((verdict) => typeof verdict === "object");
  const refusal = refusals.find(({ reason }) => reason === "PARENT_FAILED") ?? refusals[0];
  const needed = when === "any" ? 1 : parents.length;
  if (parents.length === 0) skip(turn, run, "PARENT_NOT_DUE", "The job no longer has parent jobs");
  else if (passed.length >= needed)
    admit(
      turn,
      { ...run, readyMs: nowMs, expectedMs: nowMs, wait: { for: "EARLIER_RUN" } },
      "ON_TIME",
    );
  else if (refusal && parents.length - refusals.length < needed)
    skip(turn, run, refusal.reason, refusal.message);
  else putWaiting(turn, run, { for: "PARENTS", passed, isChecked: true });
}

function verdictOf(state: State, child: JobRow, name: string, dueMs: number): Verdict {
  const because = (reason: SkipReason, what: string) => ({
    reason,
    message: `Parent job ${name} ${what}`,
  });
  const parent = parentOf(state, child, name);
  if (parent === undefined) return because("PARENT_NOT_DUE", "does not exist");
  const entry = state.entry({ name, dueMs });
  if (entry === undefined)
    return isExpected(state, parent, dueMs)
      ? "OPEN"
      : because("PARENT_NOT_DUE", "has no run for this scheduled time");
  if (isLive(entry)) return "OPEN";
  if (passes(parent, entry)) return "PASSED";
  if (entry.state === "SKIPPED") return because("PARENT_SKIPPED", "was skipped");
  return because("PARENT_FAILED", entry.state === "FAILED" ? "failed" : "was killed");
}
