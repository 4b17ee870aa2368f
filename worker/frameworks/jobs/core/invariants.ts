/** What holds between any two steps. Tests and the simulator check it; it reads every job. */

import type { TotalName } from "../../../api/totals.ts";
import { isFinal } from "../../../protocol/task-state.ts";
import { assert } from "../../../std/assert.ts";
import { isSameJson } from "../../../std/plain-json.ts";
import { cycleAbove, isExpected, parentOf } from "./graph.ts";
import { wakeMsOf } from "./job-table.ts";
import { hasTurn } from "./queue.ts";
import { isTroubled, type JobRow, type LiveRun, runKey } from "./rows.ts";
import { liveTaskOf, type State } from "./state.ts";
import { successesAbove } from "./successes.ts";

const ALL = { limit: Infinity };

export function checkInvariants(state: State): void {
  const jobs = state.jobs.page(ALL);
  const names = jobs.map(({ name }) => name);
  const edges = jobs.flatMap(
    ({ name, rules }) => rules.parents?.map((it) => `${it} ${name}`) ?? [],
  );
  const wakes = jobs.flatMap((job) => {
    const atMs = wakeMsOf(job);
    return atMs === undefined ? [] : { atMs, name: job.name };
  });
  const troubled = jobs.filter(isTroubled).map(({ name }) => name);
  assert(jobs.length === state.jobCount, "the roles count all jobs");
  const held = (name: TotalName): number => state.usage.holdings.tally(name).sum;
  assert(held("jobs") === jobs.length, "the principals count all jobs");
  assert(held("jobRuns") === state.runs.size, "the principals count all live runs");
  assert(isSameJson(names, state.definitions.keys(ALL)), "each job has one definition");
  assert(isSameJson(edges.sort(), state.edges.keys(ALL)), "the edges are the jobs' parents");
  assert(
    isSameJson(
      wakes.sort((a, b) => a.atMs - b.atMs),
      state.jobs.agenda(Infinity),
    ),
    "the agenda has each job's next time",
  );
  assert(isSameJson(troubled, state.jobs.troubled(ALL)), "the troubled jobs are listed");
  assert(cycleAbove(state, names) === undefined, "no job is its own ancestor");
  for (const job of jobs) checkJob(state, job);
  for (const run of state.runs.values()) checkRun(state, run);
  const seqs = state.runs.rows().map(({ seq }) => seq);
  assert(
    seqs.every((seq, at) => seq > (seqs[at - 1] ?? 0)),
    "the runs are in the order that a reload gives them",
  );
}

function checkJob(
  state: State,
  { name, rules, lines, lastDueMs = -1, nextDueMs = Infinity }: JobRow,
): void {
  assert(lastDueMs < nextDueMs, `the schedule of ${name} moves forward`);
  assert(
    state.history.keys({ ...ALL, prefix: `${name} ` }).length === lines,
    `${name} counts its lines`,
  );
  const runs = state.liveRunsOf(name);
  const waits = runs.map((run) => run.state === "WAITING" && run.wait.for);
  const turns = runs.filter(hasTurn).length;
  const isExclusive = rules.overlap !== "allow";
  if (isExclusive && waits.includes("OFFER"))
    assert(turns === 1, `${name} starts one run at a time`);
  if (waits.includes("EARLIER_RUN"))
    assert(
      isExclusive && turns + state.straysOf(name).length > 0,
      `${name} has an earlier run to wait for`,
    );
}

function checkRun(state: State, run: LiveRun): void {
  const [key, job, task] = [runKey(run), state.job(run.name), liveTaskOf(run)];
  assert(state.history.get(key) === undefined, `${key} has one entry`);
  assert(
    run.attempts.every((each) => each === task || isFinal(each.state)),
    `${key} has one task at a time`,
  );
  const { name, dueMs, instance, progress } = run;
  if (instance) assert(state.runs.has(runKey({ name, dueMs })), `${key} belongs to a live run`);
  if (progress) {
    const { opened, succeeded, failed, killed } = progress;
    const live = state.instancesOf(run).length;
    assert(live > 0, `${key} has an instance to wait for`);
    const skipped = successesAbove(run.successes, opened);
    assert(
      opened + skipped === live + succeeded + failed + killed,
      `${key} counts each instance once`,
    );
  }
  if (task) assert(state.session.ledger.has(task.taskId), `the ledger has the task of ${key}`);
  if (run.state !== "WAITING" || run.wait.for !== "PARENTS" || !run.wait.isChecked) return;
  const parents = state.parentsOf(run.name).flatMap((name) => parentOf(state, job, name) ?? []);
  assert(
    parents.some((parent) => isExpected(state, parent, run.dueMs)),
    `${key} has a parent to wait for`,
  );
}
