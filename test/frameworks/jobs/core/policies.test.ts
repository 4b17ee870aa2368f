import { expect, test } from "vitest";
import { at, EVERY_10_S as schedule, startScene } from "./scene.ts";

test("a job every second runs sixty times in a minute, each at its due time", async () => {
  const s = await startScene([{ schedule: "* * * * * *" }]);
  s.cluster.onLaunch = (task) =>
    void s.cluster.site.clock.after(300, () => task.end("TASK_FINISHED"));
  await s.to(60.5);
  expect(
    s
      .history()
      .map(({ state, dueMs, attempts }) => [state, dueMs, ...attempts.map((it) => it.launchedMs)]),
  ).toEqual(Array.from({ length: 60 }, (_, n) => ["SUCCEEDED", at(n + 1), at(n + 1)]));
});

test.each([
  ["skip", "10 SUCCEEDED, 20 OVERLAP, 30 OVERLAP, 40 OVERLAP"],
  ["queue", "10 SUCCEEDED, 20 RUNNING, 30 waits:EARLIER_RUN, 40 OVERLAP"],
  ["replace", "10 KILLED, 20 KILLED, 30 KILLED, 40 SUCCEEDED"],
  ["allow", "10 SUCCEEDED, 20 RUNNING, 30 RUNNING, 40 RUNNING"],
] as const)("overlap: %s", async (overlap, lines) => {
  const s = await startScene([{ schedule, overlap, queueLimit: 2 }]);
  await s.to(42);
  await s.end();
  expect(s.lines()).toBe(lines);
});

test("a replacement starts only after the old task has ended", async () => {
  const s = await startScene([{ schedule, overlap: "replace" }]);
  s.cluster.onKill = () => {};
  await s.to(32);
  expect(s.started).toEqual(["a 10"]);
  await s.end("a", "TASK_KILLED");
  expect(s.lines()).toBe("10 KILLED, 20 MISSED, 30 RUNNING");
});

test.each([
  ["latest", "120 MISSED, 240 RUNNING"],
  ["all", "120 RUNNING, 240 waits:EARLIER_RUN"],
  ["none", "120 MISSED, 240 MISSED"],
] as const)("missed: %s, after an outage and without agents", async (missed, lines) => {
  const jobs = [{ schedule: "*/2 * * * *", missed }];
  const [down, empty] = [await startScene(jobs), await startScene(jobs, { agents: 0 })];
  await down.downTo(310);
  await empty.to(310);
  await empty.cluster.addAgent();
  expect([down.lines(), empty.lines()]).toEqual([lines, lines]);
});

test("the due times of a long outage or pause are all counted, in few lines", async () => {
  const s = await startScene([{ schedule: "* * * * * *" }], { agents: 0 });
  await s.downTo(1_000);
  await s.command({ type: "PAUSE", name: "a", paused: true });
  await s.to(1_110);
  expect(s.history()).toHaveLength(201);
  expect(s.history().filter((line) => "stretch" in line)).toMatchObject([
    { dueMs: at(1), reason: "MISSED", stretch: { count: 900, lastDueMs: at(900) } },
    { dueMs: at(1_100), reason: "PAUSED", stretch: { count: 11, lastDueMs: at(1_110) } },
  ]);
});

test("a history keeps its latest 1,000 lines, and forgets the keys of older ones", async () => {
  const s = await startScene([{ schedule: "* * * * * *" }], { agents: 0 });
  await s.command({ type: "RUN", name: "a", key: "k" });
  await s.command({ type: "KILL", name: "a" });
  for (let round = 1; round <= 11; round++) await s.downTo(round * 100);
  expect([s.history().length, s.history()[0]?.dueMs]).toEqual([1_001, at(100)]);
  expect(s.state().requests.keys({ limit: 1 })).toEqual([]);
});

test("retries back off, and a run that uses them up counts as one error", async () => {
  const s = await startScene([{ retries: 2, backoff: { seconds: 5 } }]);
  s.cluster.onLaunch = (task) => task.end("TASK_FAILED", "Command exited with status 3");
  await s.command({ type: "RUN", name: "a" });
  await s.to(60);
  expect(s.history()).toMatchObject([
    {
      state: "FAILED",
      trigger: "HAND",
      attempts: [0, 5, 15].map((second) => ({ launchedMs: at(second), exitCode: 3 })),
    },
  ]);
  expect(s.state().job("a").counters).toMatchObject({ errorCount: 1, lastErrorMs: at(15) });
});

test.each([
  [{ state: "TASK_KILLED" }, "10 KILLED"],
  [{ state: "TASK_KILLED", reason: "REASON_AGENT_DRAINING" }, "10 RUNNING"],
  [{ state: "TASK_GONE" }, "10 RUNNING"],
  [{ state: "TASK_FAILED", reason: "REASON_MAX_COMPLETION_TIME_REACHED" }, "10 waits:RETRY"],
] as const)("after %o the line is %s", async (status, lines) => {
  const s = await startScene([{ schedule, retries: 1 }]);
  await s.to(11);
  s.task().report(status);
  await s.to(13);
  expect(s.lines()).toBe(lines);
});

test("a task that outlives its time limit is killed, and has failed", async () => {
  const s = await startScene([{ timeLimitSeconds: 5 }]);
  await s.command({ type: "RUN", name: "a" });
  expect(s.task().info.max_completion_time).toEqual({ nanoseconds: 5_000_000_000n });
  await s.to(66);
  expect(s.history()).toMatchObject([
    { state: "FAILED", message: expect.stringContaining("time limit") },
  ]);
});

test("a deadline skips a run that has not started, unless a person asked for it", async () => {
  const s = await startScene([{ schedule, startDeadlineSeconds: 3 }], { agents: 0 });
  await s.to(12);
  await s.command({ type: "RUN", name: "a" });
  expect(s.lines()).toBe("10 waits:OFFER, 12 waits:EARLIER_RUN");
  await s.to(19);
  expect(s.lines()).toBe("10 DEADLINE, 12 waits:OFFER");
});

test.each([
  ["latest", "20 OUTSIDE_HOURS, 40 RUNNING"],
  ["all", "20 RUNNING, 40 waits:EARLIER_RUN"],
  ["none", "20 OUTSIDE_HOURS, 40 OUTSIDE_HOURS"],
] as const)("runs wait for the allowed hours, without an alarm: %s", async (missed, lines) => {
  const allowedHours = { from: "00:01", to: "00:02" };
  const s = await startScene([
    { schedule: "20,40 * * * * *", missed, allowedHours, alarms: { lateSeconds: 5 } },
  ]);
  await s.to(59);
  expect(s.started).toEqual([]);
  await s.to(61);
  expect([s.lines(), s.alarms]).toEqual([lines, []]);
});

test("an offer that comes after the allowed hours starts only what a person asks for", async () => {
  const s = await startScene(
    [{ schedule: "30 0 * * * *", allowedHours: { from: "00:00", to: "00:01" } }],
    { agents: 0 },
  );
  await s.to(60);
  await s.command({ type: "RUN", name: "a" });
  await s.cluster.addAgent();
  await s.to(62);
  expect(s.lines()).toBe("30 waits:HOURS, 60 RUNNING");
});

test("a paused job runs only by hand, and catches up nothing", async () => {
  const s = await startScene([{ schedule, missed: "all", pauseAfterFailures: 1 }]);
  await s.to(11);
  await s.end("a", "TASK_FAILED");
  await s.to(21);
  await s.command({ type: "RUN", name: "a" });
  await s.end();
  await s.command({ type: "PAUSE", name: "a", paused: false });
  await s.to(30);
  expect(s.lines()).toBe("10 FAILED, 20 PAUSED, 21 SUCCEEDED, 30 RUNNING");
});

test("high priority goes first, and a run that fits nowhere holds up no other", async () => {
  const s = await startScene([
    { name: "a", schedule, cpus: 99, highPriority: true },
    { name: "b", schedule, cpus: 8 },
    { name: "c", schedule, cpus: 8, highPriority: true },
  ]);
  await s.to(11);
  await s.end("c");
  await s.save([{ name: "a", schedule }]);
  await s.end("b");
  expect(s.started).toEqual(["c 10", "b 10", "a 10"]);
});

test("a changed schedule does not repeat a due time, and an ended one leaves no timer", async () => {
  const s = await startScene([{ schedule: "R1/2026-01-05T00:00:00Z/PT5S" }]);
  await s.end();
  await s.save([{ schedule: "R2/2026-01-05T00:00:00Z/PT5S" }]);
  await s.to(30);
  expect([s.started, s.state().jobs.nextWakeMs]).toEqual([["a 0", "a 5"], undefined]);
});

test("a key starts one run", async () => {
  const s = await startScene([{ overlap: "allow" }]);
  const run = { type: "RUN", name: "a", key: "k" } as const;
  for (const key of ["k", "k", "other"]) await s.command({ ...run, key });
  expect(await s.command({ ...run, input: { arguments: ["x"] } })).toMatch(/^409/);
  expect(s.history()).toHaveLength(2);
});

test.each([
  [0, "0 SUCCEEDED"],
  [1, "0 FAILED"],
])("a job that reports its result stays open until it sends %i", async (statusCode, lines) => {
  const s = await startScene([{ chronos: { reportsResult: true } }]);
  await s.command({ type: "RUN", name: "a" });
  const report = { type: "REPORT", taskId: s.task().id, statusCode } as const;
  await s.end();
  expect(s.lines()).toBe("0 RUNNING");
  await s.command(report);
  expect(await s.command(report)).toMatch(/^404/);
  expect(s.lines()).toBe(lines);
});
