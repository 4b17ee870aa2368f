import { expect, test } from "vitest";
import { HookScene } from "../../../records/hook-scene.ts";
import { EVERY_10_S as schedule, startScene } from "./scene.ts";

test("alarms about timing stand until a run has no trouble", async () => {
  const s = await startScene([{ schedule, alarms: { lateSeconds: 2, longSeconds: 5 } }], {
    agents: 0,
  });
  await s.to(13);
  await s.cluster.addAgent();
  await s.to(31);
  await s.end();
  expect(s.state().jobs.troubled({ limit: 9 })).toEqual(["a"]);
  await s.to(41);
  await s.end();
  expect(s.alarms).toEqual(["12 job.late", "18 job.long", "20 job.missed", "41 job.recovered"]);
  expect(s.history()[0]?.isLate).toBe(true);
});

test.each([{}, { schedule: "0 3 1 * *" }, { instances: 2 }])(
  "without another run soon, alarms about timing end with their cause: %j",
  async (fields) => {
    const alarms = { lateSeconds: 2, longSeconds: 5 };
    const s = await startScene([{ ...fields, alarms }], { agents: 0 });
    await s.command({ type: "RUN", name: "a" });
    await s.to(10);
    await s.cluster.addAgent();
    await s.to(20);
    for (const task of s.cluster.tasks()) task.end("TASK_FINISHED");
    await s.to(30);
    expect(s.alarms).toEqual(["2 job.late", "10 job.recovered", "15 job.long", "20 job.recovered"]);
  },
);

test("a missed run's alarm ends with the next success, also of the run in its way", async () => {
  const s = await startScene([{ schedule: "10,20 0 0 * * *" }]);
  await s.to(30);
  await s.end();
  expect(s.alarms).toEqual(["20 job.missed", "30 job.recovered"]);
});

test("an alarm ends when it is turned off, and the alert with the last alarm", async () => {
  const s = await startScene([{ alarms: { silentSeconds: 60 } }]);
  await s.command({ type: "RUN", name: "a" });
  await s.end("a", "TASK_FAILED");
  await s.to(70);
  await s.save([{}]);
  await s.to(80);
  await s.save([{ alarms: { failures: 0 } }]);
  expect(s.alarms).toEqual(["0 job.failing", "60 job.silent", "80 job.recovered"]);
});

test("failing is announced at its threshold, and again after a recovery", async () => {
  const s = await startScene([{ alarms: { failures: 2 } }]);
  for (const result of "---+--") {
    await s.command({ type: "RUN", name: "a" });
    await s.end("a", result === "+" ? "TASK_FINISHED" : "TASK_FAILED");
  }
  expect(s.alarms).toEqual(["1 job.failing", "3 job.recovered", "5 job.failing"]);
});

test("silence counts from the last success, and is repeated hourly until a person pauses the job", async () => {
  const s = await startScene([{ alarms: { silentSeconds: 60 } }], { agents: 0 });
  await s.to(40);
  await s.command({ type: "MARK_SUCCESS", name: "a" });
  await s.to(4_000);
  await s.command({ type: "PAUSE", name: "a", paused: true });
  await s.to(8_000);
  expect(s.alarms).toEqual([
    "100 job.silent",
    "3700 job.silent",
    "4000 job.paused",
    "4000 job.recovered",
  ]);
});

test("an alarm reaches a webhook", async () => {
  const scene = await HookScene.start();
  await scene.add("pager", { types: ["job.silent"] });
  await scene.site.json("/jobs", {
    body: { name: "backup", cmd: "work", alarms: { silentSeconds: 60 } },
  });
  await scene.pass(61_000);
  await scene.sent("pager");
  expect(scene.messages("pager")).toMatchObject([
    { type: "job.silent", definition: { id: "backup" } },
  ]);
});
