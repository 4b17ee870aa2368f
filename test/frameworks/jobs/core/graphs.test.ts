import { expect, test } from "vitest";
import { at, startScene } from "./scene.ts";

const schedule = "10 0 * * * *";
const diamond = [
  { name: "d", parents: ["b", "c"] },
  { name: "b", parents: ["a"] },
  { name: "c", parents: ["a"] },
  { name: "a", schedule },
  { name: "e", parents: ["d"] },
];

test.each(["RESTART", "MARK_SUCCESS"] as const)(
  "%s of a failed node runs only what it held up",
  async (type) => {
    const s = await startScene(diamond);
    await s.to(11);
    for (const name of ["a", "b"]) await s.end(name);
    await s.end("c", "TASK_FAILED");
    expect(["d", "e"].map(s.lines)).toEqual(["10 PARENT_FAILED", "10 PARENT_SKIPPED"]);
    expect(await s.command({ type, name: "b", dueMs: at(10) })).toMatch(/^409/);
    await s.command({ type, name: "c", dueMs: at(10) });
    s.cluster.restartFramework("jobs");
    if (type === "RESTART") await s.end("c");
    await s.end("d");
    expect(s.started.filter((it) => it !== "c 10 #1")).toEqual([
      "a 10",
      "b 10",
      "c 10",
      "d 10",
      "e 10",
    ]);
  },
);

test.each([
  ["all", "TASK_FINISHED", "10 waits:PARENTS", "10 RUNNING"],
  ["all", "TASK_FAILED", "10 PARENT_FAILED", "10 PARENT_FAILED"],
  ["any", "TASK_FINISHED", "10 RUNNING", "10 RUNNING"],
  ["any", "TASK_FAILED", "10 waits:PARENTS", "10 RUNNING"],
] as const)("when: %s, after %s and a success", async (when, end, first, second) => {
  const s = await startScene([
    { schedule },
    { name: "b", schedule },
    { name: "c", parents: ["a", "b"], when },
  ]);
  await s.to(11);
  await s.end("a", end);
  expect(s.lines("c")).toBe(first);
  await s.end("b");
  expect(s.lines("c")).toBe(second);
});

test("a run that supersedes another is stored after the child's line that this opens", async () => {
  const s = await startScene([
    { schedule: "10,20 0 * * * *", cpus: 1_000 },
    { name: "b", schedule },
    { name: "c", parents: ["a", "b"], when: "any" },
  ]);
  await s.to(21);
  const live = s.state().runs.rows();
  expect(live.map(({ name }) => name)).toEqual(["b", "c", "a"]);
});

test("a child waits for a parent whose own parent still runs, but not for one that is not due", async () => {
  const s = await startScene([
    { schedule, softError: true },
    { name: "root", schedule },
    { name: "far", parents: ["root"] },
    { name: "other", schedule: "@daily" },
    { name: "x", parents: ["a", "far"] },
    { name: "y", parents: ["a", "other"] },
  ]);
  await s.to(11);
  await s.end("a", "TASK_FAILED");
  expect(["x", "y"].map(s.lines)).toEqual(["10 waits:PARENTS", "10 PARENT_NOT_DUE"]);
  await s.command({ type: "DELETE", name: "root" });
  expect(s.lines("x")).toBe("10 PARENT_NOT_DUE");
});

test("when: each counts successes across restarts, so A, A, B, B starts the child once", async () => {
  const s = await startScene([{ name: "c", parents: ["a", "b"], when: "each" }]);
  await s.save([{}, { name: "b" }]);
  for (const name of ["a", "a", "b", "b"]) {
    await s.command({ type: "MARK_SUCCESS", name });
    s.cluster.restartFramework("jobs");
  }
  expect([s.lines("c"), s.state().job("c").passed]).toEqual(["0 RUNNING", ["b"]]);
});

test("a cycle is refused by name, with all that was sent beside it", async () => {
  const s = await startScene(diamond);
  expect(await s.save([{ name: "new" }, { parents: ["d"] }])).toBe(
    "400 The parent jobs form a cycle: a → b → d → a.",
  );
  expect(s.state().jobCount).toBe(5);
  expect(await s.save([{ name: "d", parents: ["e"] }, { name: "e" }])).toBeUndefined();
});

test("a graph has at most 1,000 jobs, saved or named", async () => {
  const s = await startScene([]);
  const jobs = Array.from({ length: 10 }, (_, n) => ({
    name: `child-${n}`,
    parents: ["a", ...Array.from({ length: n === 0 ? 98 : 99 }, (_, m) => `p-${n}-${m}`)],
  }));
  expect(await s.save(jobs)).toBeUndefined();
  expect(await s.save([{ name: "more", parents: ["a"] }])).toMatch(
    /^409 The dependency graph of 'more'/,
  );
});

test("children inherit the parents of a deleted job, also for the run that waits", async () => {
  const s = await startScene(diamond);
  await s.to(11);
  for (const name of ["a", "b"]) await s.end(name);
  await s.command({ type: "DELETE", name: "c" });
  await s.to(15);
  expect(s.state().definitionOf("d").parents).toEqual(["b", "a"]);
  expect(s.cluster.tasks()).toEqual([s.task("d")]);
});

test("an older due time does not replace a newer one when the parents end out of order", async () => {
  const s = await startScene([
    { schedule: "10,20 0 * * * *", overlap: "allow" },
    { name: "b", parents: ["a"], overlap: "replace" },
  ]);
  await s.to(21);
  for (const task of s.cluster.tasks().toReversed()) {
    task.end("TASK_FINISHED");
    await s.cluster.advance(2_000);
  }
  expect([s.lines("b"), s.started.at(-1)]).toEqual(["10 OVERLAP, 20 RUNNING", "b 20"]);
});

const DAY = { DAY: { default: "today" } };
const dayOf = (task) =>
  task.info.command.environment.variables.find(({ name }) => name === "DAY")?.value;

test.each(["all", "each"] as const)(
  "descendants inherit parameters with when: %s",
  async (when) => {
    const s = await startScene([
      { parameters: DAY },
      { name: "b", parents: ["a"], when },
      { name: "c", parents: ["b"], parameters: DAY },
    ]);
    for (const [parameters, day] of [
      [{ DAY: "monday" }, "monday"],
      [{}, "today"],
    ] as const) {
      await s.command({ type: "RUN", name: "a", input: { parameters, arguments: ["x"] } });
      await s.end("a");
      expect([dayOf(s.task("b")), s.task("b").info.command?.value]).toEqual([undefined, "work"]);
      await s.end("b");
      expect(dayOf(s.task("c"))).toBe(day);
      await s.end("c");
    }
  },
);

test("a child does not run its command with an inherited value outside its choices", async () => {
  const parameters = { DAY: { default: "today", choices: ["today"] } };
  const s = await startScene([{ parameters: DAY }, { name: "b", parents: ["a"], parameters }]);
  await s.command({ type: "RUN", name: "a", input: { parameters: { DAY: "monday" } } });
  await s.end("a");
  expect(dayOf(s.task("b"))).toBeUndefined();
  expect(s.task("b").info.command?.value).toMatch(/^echo .*parameter DAY.*exit 2$/);
});
