import { expect, test } from "vitest";
import { shownRun } from "../../../../worker/frameworks/jobs/api/shapes.ts";
import { parseJob } from "../../../../worker/frameworks/jobs/model/definition.ts";
import { at, EVERY_10_S, startScene } from "./scene.ts";

async function begin(definitions, options?) {
  const scene = await startScene(definitions, options);
  const { cluster } = scene;
  const launched = [];
  const onLaunch = cluster.onLaunch;
  const variable = ({ info }, wanted) =>
    info.command.environment.variables.find(({ name }) => name === wanted)?.value;
  const numberOf = (task) => Number(variable(task, "RIMROCK_RUN_INSTANCE"));
  cluster.onLaunch = (task) => {
    const names = ["RIMROCK_RUN_INSTANCE", "RIMROCK_RUN_PARAMETER", "CHRONOS_JOB_RUN_ATTEMPT"];
    launched.push(names.flatMap((name) => variable(task, name) ?? []).join(" "));
    onLaunch(task);
  };
  const instance = (number) => cluster.tasks().find((task) => numberOf(task) === number);
  return {
    ...scene,
    launched,
    instance,
    running: () => cluster.tasks().map(numberOf).sort(),
    shown: () => shownRun(scene.state(), scene.history()[0]),
    async run(name = "a") {
      await scene.command({ type: "RUN", name });
      await cluster.advance(1_000);
    },
    finish(number, status = 0) {
      if (status === 0) instance(number).end("TASK_FINISHED");
      else instance(number).end("TASK_FAILED", `Command exited with status ${status}`);
      return cluster.advance(2_000);
    },
  };
}

test("a run succeeds when all its instances have, each with its parameter and its own retries", async () => {
  const job = { each: ["x", "y", "z"], parallel: 2, retries: 1, backoff: { seconds: 0 } };
  const scene = await begin([job, { name: "child", parents: ["a"] }]);
  await scene.run();
  expect(scene.shown()).toMatchObject({
    state: "running",
    why: "3 instances: 2 running, 1 waiting.",
  });
  await scene.save([{ ...job, each: ["other"] }]);
  await scene.finish(1, 3);
  await scene.finish(2, 3);
  scene.cluster.restartFramework("jobs");
  await scene.cluster.restartMaster();
  await scene.cluster.advance(10_000);
  await scene.finish(1);
  await scene.finish(3);
  expect(scene.lines("child")).not.toContain("RUNNING");
  await scene.finish(2);
  expect(scene.launched.slice(0, 5)).toEqual(["1 x 0", "2 y 0", "1 x 1", "2 y 1", "3 z 0"]);
  expect(scene.shown()).toMatchObject({ state: "succeeded", exit_code: 0 });
  expect(scene.shown().attempts.map(({ number }) => number)).toEqual([0, 1, 2, 3, 4]);
  expect(scene.lines("child")).toBe("0 RUNNING");
  expect(scene.state().parameters.keys({ limit: 9 })).toEqual([]);
});

test("a failed instance lets the others finish, and a retry repeats the run under new task ids", async () => {
  const scene = await begin([{ instances: 2 }]);
  await scene.run();
  await scene.finish(1, 7);
  await scene.finish(2);
  expect(scene.shown()).toMatchObject({
    state: "failed",
    exit_code: 7,
    why: "1 of 2 instances failed. Instance 1: Command exited with status 7",
    instances: { total: 2, succeeded: 1, failed: 1 },
  });
  expect(scene.state().job("a").counters.errorCount).toBe(1);
  await scene.command({ type: "RESTART", name: "a", dueMs: scene.history()[0].dueMs });
  await scene.cluster.advance(2_000);
  expect(scene.started).toEqual(["a 0", "a 0 #1", "a 0 #2", "a 0 #3"]);
});

test("more instances than have rows run once each", async () => {
  const scene = await begin([{ instances: 130, cpus: 0.5 }]);
  await scene.run();
  expect(scene.state().runs.size).toBeLessThanOrEqual(1 + 16 + 100);
  while (scene.cluster.tasks().length > 0) {
    for (const task of scene.cluster.tasks()) task.end("TASK_FINISHED");
    await scene.cluster.advance(2_000);
  }
  expect(scene.launched).toEqual(Array.from({ length: 130 }, (_, index) => `${index + 1} 0`));
  expect(scene.lines()).toBe("0 SUCCEEDED");
});

test("killing, replacing and deleting stop every instance", async () => {
  const scene = await begin([
    { instances: 5, parallel: 2, schedule: EVERY_10_S, overlap: "replace" },
  ]);
  await scene.to(22);
  expect([scene.lines(), scene.running()]).toEqual(["10 KILLED, 20 waits:INSTANCES", [1, 2]]);
  await scene.command({ type: "KILL", name: "a", dueMs: at(20) });
  expect([scene.lines(), scene.running()]).toEqual(["10 KILLED, 20 KILLED", []]);
  await scene.to(32);
  await scene.command({ type: "DELETE", name: "a" });
  expect([scene.state().runs.size, scene.running(), scene.launched.length]).toEqual([0, [], 6]);
});

test("a run whose instances have not begun is skipped as a whole", async () => {
  const job = { instances: 3, schedule: EVERY_10_S, startDeadlineSeconds: 5 };
  const scene = await begin([job], { agents: 0 });
  await scene.to(16);
  expect([scene.lines(), scene.state().runs.size]).toEqual(["10 DEADLINE", 0]);
});

test("runs start by highPriority, then priority, then age", async () => {
  const jobs = [
    { name: "a" },
    { name: "same" },
    { name: "low", priority: -1 },
    { name: "high", priority: 5 },
    { name: "flagged", highPriority: true },
  ];
  const scene = await begin(jobs.map((job) => ({ ...job, cpus: 8 })));
  for (const { name } of jobs) await scene.run(name);
  while (scene.cluster.tasks().length > 0) {
    scene.cluster.tasks()[0].end("TASK_FINISHED");
    await scene.cluster.advance(2_000);
  }
  const order = scene.started.map((text) => text.split(" ")[0]);
  expect(order).toEqual(["a", "flagged", "high", "same", "low"]);
  expect(scene.lines()).toBe("0 SUCCEEDED");
});

test.each([
  [{ instances: 0 }, "instances"],
  [{ each: [] }, "must not be empty"],
  [{ each: ["a"], instances: 2 }, "is 2, but 'each' has 1"],
  [{ parallel: 2 }, "needs 'instances' or 'each'"],
  [{ priority: 1.5 }, "priority"],
  [{ placement: "tight" }, "placement"],
  [{ instances: 2, chronos: { reportsResult: true } }, "must be 1"],
])("%j is rejected", (fields, message) => {
  expect(JSON.stringify(parseJob({ name: "a", cmd: "work", ...fields }, 0).error)).toContain(
    message,
  );
});
