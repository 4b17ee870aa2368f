/** A setup file. Gives `results.ts` each file's CPU time, and the logs at its first failure. */
import { afterAll, afterEach, type RunnerTask } from "vitest";
import { readLogs, startKeepingLogs } from "../support/evidence.ts";
import { CpuMeter } from "./cpu-meter.ts";

const SAMPLE_MS = 500;

const meter = new CpuMeter(process.pid);
const startSeconds = meter.sample();
const timer = setInterval(() => meter.sample(), SAMPLE_MS).unref();
startKeepingLogs();

const hasFailed = (task: RunnerTask): boolean =>
  task.result?.state === "fail" || ("tasks" in task && task.tasks.some(hasFailed));

afterEach(({ task }) => {
  if (hasFailed(task)) task.file.meta.logs ??= readLogs();
});

// biome-ignore lint/correctness/noEmptyPattern: vitest requires a pattern for the fixtures.
afterAll(({}, file) => {
  timer.close();
  file.meta.cpuSeconds = meter.sample() - startSeconds;
  if (hasFailed(file)) file.meta.logs ??= readLogs();
});
