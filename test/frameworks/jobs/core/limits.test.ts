/** The bare core, because these states are too large to check after every step. */
import { expect, test, vi } from "vitest";
import { MemoryTexts } from "../../../../agent/testing/hosts/texts.ts";
import type { Input } from "../../../../worker/frameworks/core/contract.ts";
import { Store } from "../../../../worker/frameworks/host/store.ts";
import { jobsCore } from "../../../../worker/frameworks/jobs/core/core.ts";
import type { JobsKinds } from "../../../../worker/frameworks/jobs/core/kinds.ts";
import { CROWDED_WAIT_MS, LIVE_MAX } from "../../../../worker/frameworks/jobs/core/limits.ts";
import { JOB_DEFAULTS } from "../../../../worker/frameworks/jobs/model/job-schema.ts";
import type { Job } from "../../../../worker/protocol/jobs/job.ts";
import { at } from "./scene.ts";

const schedule = { cron: "* * * * * *" };

/** The jobs are named by their index. */
function afterOutage(jobs: readonly Partial<Job>[], steps: number) {
  const texts = new MemoryTexts();
  const state = jobsCore.load(new Store(texts));
  const step = (nowMs: number, input: Input<JobsKinds>) =>
    texts.transaction(() => jobsCore.step(state, { nowMs, seed: 1, input }));
  const saves = jobs.map((job, n) => ({ job: { ...JOB_DEFAULTS, name: String(n), ...job } }));
  step(at(0), { type: "COMMAND", caller: {}, command: { type: "SAVE_ALL", saves } });
  for (let left = steps; left > 0; left--) step(at(1_000), { type: "TIMER_DUE" });
  return { state, step };
}

test("the backlogs of some jobs leave room for the others", () => {
  const { state } = afterOutage([...Array(6).fill({ schedule, missed: "all" }), { schedule }], 7);
  expect(["4", "5", "6"].map((name) => state.liveCountOf(name))).toEqual([1_000, 10, 1]);
});

test("the outage of a parent with many children fits into memory", () => {
  const { state } = afterOutage([{ schedule }, ...Array(200).fill({ parents: ["0"] })], 1);
  expect(state.job("0").lastDueMs).toBe(at(1_000));
  expect(state.runs.size).toBeLessThan(LIVE_MAX);
});

test("while memory is full of runs, a due time waits on disk and is then skipped", () => {
  const { state, step } = afterOutage([{ schedule: { cron: "0 1 * * *" } }], 0);
  // Making that many runs would take seconds.
  vi.spyOn(state.runs, "size", "get").mockReturnValue(LIVE_MAX);
  state.usage.holdings.add(undefined, { jobRuns: LIVE_MAX }, 1);
  const run = { name: "0", dueMs: at(3_600) };
  const lastMs = run.dueMs + CROWDED_WAIT_MS;
  step(lastMs - 1, { type: "TIMER_DUE" });
  expect([state.entry(run), jobsCore.nextDueMs(state)]).toEqual([undefined, lastMs]);
  const { effects } = step(lastMs, { type: "TIMER_DUE" });
  expect(state.entry(run)).toMatchObject({
    reason: "MISSED",
    message: expect.stringContaining("active runs"),
  });
  expect(effects).toMatchObject([{ announcement: { type: "job.missed" } }]);
});
