import { expect, test } from "vitest";
import { exported, importInto } from "../../support/backup.ts";
import { at, EVERY_10_S, startScene } from "./scene.ts";

const once = "10 0 * * * *";

test.each(["call", "answer", "object", "master"])(
  "a run starts once, at whichever exchange the %s is lost",
  async (lost) => {
    // The last round loses nothing, because the run needs fewer calls.
    let count = 0;
    for (let nth = 1; ; nth++) {
      const s = await startScene([{ schedule: once }]);
      const { cluster } = s;
      const { onLaunch } = cluster;
      cluster.onLaunch = (task) => {
        onLaunch(task);
        task.end("TASK_FAILED", "Command exited with status 3");
      };
      count = 0;
      cluster.network = async (call) => {
        if (++count !== nth) return call();
        if (lost !== "call") await call();
        if (lost === "object") cluster.restartFramework("jobs");
        if (lost === "master") cluster.plane.master.evict();
        throw new Error("the call was lost");
      };
      await s.to(60);
      expect(s.started).toHaveLength(1);
      expect(s.history()).toMatchObject([
        { state: "FAILED", message: "Command exited with status 3", attempts: [{ exitCode: 3 }] },
      ]);
      expect(s.state().job("a").counters.errorCount).toBe(1);
      if (count < nth) break;
    }
    expect(count).toBeGreaterThanOrEqual(4);
  },
);

test.each([
  [{ timeLimitSeconds: 200 }, 299, "1 FAILED, 301 RUNNING", "a 301"],
  [{ timeLimitSeconds: 200, retries: 1 }, 259, "1 RUNNING, 301 OVERLAP", "a 1 #1"],
  [{ overlap: "replace" }, 299, "1 KILLED, 301 RUNNING", "a 301"],
] as const)("with %o a job goes on without an unreachable agent", async (job, at, lines, next) => {
  const s = await startScene([{ schedule: "1 */5 * * * *", ...job }], { agents: 2 });
  await s.to(2);
  const old = s.task();
  old.agent.disconnect();
  await s.to(at);
  expect(s.started).toEqual(["a 1"]);
  s.cluster.restartFramework("jobs");
  await s.cluster.restartMaster();
  await s.to(305);
  expect([s.lines(), s.started]).toEqual([lines, ["a 1", next]]);
  expect(s.history()[0].attempts[0].message).toMatch(/Result unknown.*unreachable/);
  old.agent.reconnect();
  await s.to(310);
  expect([old.state, s.lines(), s.state().strays.size]).toEqual(["TASK_KILLED", lines, 0]);
});

test("a launch that a dead machine may still start is not repeated after the time limit", async () => {
  const s = await startScene([{ timeLimitSeconds: 30, retries: 3 }]);
  s.cluster.agents[0].disconnect();
  await s.command({ type: "RUN", name: "a" });
  await s.cluster.addAgent();
  await s.to(200);
  expect([s.lines(), s.started]).toEqual(["0 FAILED", []]);
  await s.command({ type: "RUN", name: "a" });
  expect(s.started).toEqual(["a 200"]);
});

test("a deleted job's task on a dead machine does not block a new job that replaces it", async () => {
  const job = { schedule: "1 */5 * * * *", overlap: "replace" } as const;
  const s = await startScene([job], { agents: 2 });
  await s.to(2);
  s.task().agent.disconnect();
  await s.to(100);
  await s.command({ type: "DELETE", name: "a" });
  await s.save([job]);
  await s.to(305);
  expect(s.started).toEqual(["a 1", "a 301"]);
});

test.each([
  ["returns", "a 120"],
  ["is marked gone", "a 60 #1"],
])("a run on an unreachable agent holds up its job until that %s", async (way, next) => {
  const s = await startScene([{ schedule: "* * * * *", overlap: "queue" }], { agents: 2 });
  await s.to(61);
  const { agent } = s.task();
  agent.disconnect();
  await s.end();
  await s.to(200);
  expect(s.started).toEqual(["a 60"]);
  const gone = { type: "MARK_AGENT_GONE", mark_agent_gone: { agent_id: { value: agent.id } } };
  if (way === "returns") agent.reconnect();
  else await s.cluster.request("POST", "/api/v1", gone);
  await s.to(205);
  expect(s.started).toEqual(["a 60", next]);
});

test("a run that keeps losing its machine fails in the end", async () => {
  const s = await startScene([{ schedule: once }]);
  s.cluster.onLaunch = (task) => task.end("TASK_GONE");
  await s.to(40);
  expect(s.history()).toMatchObject([{ state: "FAILED", launches: 11 }]);
});

test("a job that is deleted and saved again waits for its old task, whose kill is repeated", async () => {
  const s = await startScene([{ schedule: EVERY_10_S }]);
  const { onKill } = s.cluster;
  await s.to(11);
  s.cluster.onKill = () => {};
  await s.command({ type: "DELETE", name: "a" });
  await s.save([{ schedule: "20 0 * * * *" }]);
  await s.to(21);
  expect(s.lines()).toBe("20 waits:EARLIER_RUN");
  s.cluster.onKill = onKill;
  s.cluster.restartFramework("jobs");
  await s.to(45);
  expect([s.lines(), s.cluster.tasks().length]).toEqual(["20 RUNNING", 1]);
});

test("an import repeats nothing that may have run since the export", async () => {
  const s = await startScene([
    { schedule: "* * * * *", overlap: "queue", missed: "all", retries: 1 },
  ]);
  await s.to(121);
  const file = await exported(s.cluster);
  await s.end();
  await s.end();
  await s.to(181);
  s.cluster.onKill = () => {};
  await s.command({ type: "DELETE", name: "a" });
  await importInto(s.cluster, file);
  await s.to(290);
  expect(s.lines()).toBe("60 FAILED, 120 MISSED, 180 MISSED, 240 waits:EARLIER_RUN");
  await s.end();
  expect(s.started).toEqual(["a 60", "a 120", "a 180", "a 240"]);
});

test("a restore of the master leaves jobs as they are now", async () => {
  const s = await startScene([{ schedule: "* * * * *" }]);
  await s.to(61);
  const then = new Date(Date.now() - 1_000);
  s.cluster.plane.recovery.mark(then.toISOString());
  await s.end();
  await s.to(121);
  await s.cluster.site.json("/restore", { body: { to: then.getTime() / 1_000 } });
  await s.to(230);
  await s.end();
  expect(s.lines()).toBe("60 SUCCEEDED, 120 SUCCEEDED, 180 OVERLAP");
  expect([s.started, s.state().job("a").nextDueMs]).toEqual([["a 60", "a 120"], at(240)]);
});

test.each([
  ["returns", "10 RUNNING", 2],
  ["stays away", "10 waits:OFFER", 1],
])("a reconciliation reports a drain's kill first, and the agent %s", async (way, line, tasks) => {
  const s = await startScene([{ schedule: once }]);
  await s.to(11);
  const task = s.task();
  s.cluster.loseCalls(Infinity);
  task.report({ state: "TASK_KILLED", reason: "REASON_AGENT_DRAINING" });
  await s.to(12);
  task.agent.disconnect();
  await s.cluster.restartMaster();
  s.cluster.loseCalls(0);
  await s.to(40);
  expect(s.history()).toMatchObject([{ attempts: [{ state: "TASK_KILLED" }] }]);
  if (way === "returns") task.agent.reconnect();
  await s.to(120);
  expect([s.lines(), s.started.length]).toEqual([line, tasks]);
});

test.each([
  ["its agent returns", "RUNNING", 1],
  ["a person kills it", "KILLED", 0],
])("a run that the master has forgotten stays open until %s", async (_, state, tasks) => {
  const s = await startScene([{ schedule: "10 0 0 5 1 *" }]);
  await s.to(11);
  const { agent } = s.task();
  agent.disconnect();
  await s.to(100);
  // The master forgets an agent after two weeks, which pass quickly while the objects are down.
  for (const object of [s.cluster.plane.master, s.cluster.plane.framework("jobs")]) {
    object.downUntilMs = at(15 * 86_400);
    object.evict();
  }
  await s.to(15 * 86_400);
  await s.cluster.addAgent();
  await s.cluster.advance(5_000);
  expect(s.history()).toMatchObject([{ state: "RUNNING", attempts: [{ state: "TASK_UNKNOWN" }] }]);
  if (state === "KILLED") await s.command({ type: "KILL", name: "a" });
  expect(s.lines()).toBe(`10 ${state}`);
  agent.reconnect();
  await s.cluster.advance(5_000);
  expect([s.started, s.cluster.tasks().length]).toEqual([["a 10"], tasks]);
  if (state === "RUNNING") await s.end();
  expect(s.lines()).toBe(state === "RUNNING" ? "10 SUCCEEDED" : "10 KILLED");
});
