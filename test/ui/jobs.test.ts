import { expect, test } from "vitest";
import { principalOfBuiltIn } from "../../worker/api/built-ins.ts";
import { jobOf } from "../../worker/protocol/jobs/framework.ts";
import { layOutGraph } from "../../worker/ui/text/graph-layout.ts";
import { mainRun } from "../../worker/ui/text/jobs.ts";
import { startCluster } from "../frameworks/support/cluster.ts";
import { surveyOf } from "./surveyor.ts";

test("in every graph of five jobs, no job lies on another job or on a line", () => {
  for (let links = 0; links < 2 ** 10; links++) {
    let bit = 0;
    const nodes = [];
    for (const name of "abcde") {
      const above = nodes.filter(() => (links >> bit++) & 1);
      const depth = Math.max(0, ...above.map((parent) => parent.depth + 1));
      nodes.push({ name, depth, parents: ["hidden", ...above.map((parent) => parent.name)] });
    }
    const { placed, edges } = layOutGraph(nodes);
    const cells = new Set(placed.map(({ row, depth }) => `${row} ${depth}`));
    const crossed = placed.filter(({ row, depth }) =>
      edges.some(([from, to]) => row === from.row && from.depth < depth && depth < to.depth),
    );
    expect([cells.size, crossed], `links ${links}`).toEqual([5, []]);
  }
});

test("a job's page opens at the run that matters, not at due times that were skipped after it", () => {
  const chosen = (cause: string, ...states: string[]) =>
    mainRun(states.map((state, due) => ({ state, cause, due })))?.due;
  expect(chosen("schedule", "waiting", "skipped", "running")).toBe(2);
  expect(chosen("schedule", "waiting", "waiting", "failed")).toBe(1);
  expect(chosen("schedule", "skipped", "failed", "succeeded")).toBe(1);
  expect(chosen("parents", "skipped", "succeeded")).toBe(0);
});

test("a task leads to its job, unless another Chronos launched it", () => {
  const of = (principal: string) =>
    jobOf({ id: "ct:1000:2:a.b:", framework: { id: "f", name: "chronos", user: "", principal } });
  expect(of(principalOfBuiltIn("jobs"))).toEqual({ name: "a.b", dueMs: 1_000, attempt: 2 });
  expect(of("chronos")).toBeUndefined();
});

test("the overview names a failed job until it succeeds or a person pauses it", async () => {
  const cluster = await startCluster({ agents: 1 });
  const concernsAfter = async (verb: string, names: readonly string[]) => {
    for (const name of names) await cluster.request("POST", `/jobs/${verb}?name=${name}`, {});
    await cluster.settle();
    return (await surveyOf(cluster)).concerns;
  };
  expect((await surveyOf(cluster)).paths).not.toContain("/jobs");
  const names = [..."abcdefghijkl"];
  await cluster.request(
    "POST",
    "/jobs",
    names.map((name) => ({ name, cmd: "x", pauseAfterFailures: 2 })),
  );
  cluster.onLaunch = (task) => task.end("TASK_FAILED", "no database");
  const all = await concernsAfter("run", names);
  expect(all[0]).toMatchObject({
    what: "Job a has failed",
    why: expect.stringContaining("no database"),
  });
  expect(all.slice(10)).toMatchObject([{ what: "2 more jobs need attention" }]);
  await concernsAfter("pause", names.slice(1));
  expect(await concernsAfter("run", ["a"])).toMatchObject([
    { what: "Job a has failed 2 times in a row" },
  ]);
  await concernsAfter("resume", ["a"]);
  cluster.onLaunch = (task) => task.end("TASK_FINISHED");
  expect(await concernsAfter("run", ["a"])).toEqual([]);
});
