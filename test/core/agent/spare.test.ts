/** The preemption of tasks that starve on spare CPUs. */
import { expect, test } from "vitest";
import { exited, running, signaled, statuses, task, types } from "./bench.ts";
import { withTask } from "./executor-bench.ts";

const PREEMPTED = {
  state: "TASK_KILLED",
  source: "SOURCE_AGENT",
  reason: "REASON_CONTAINER_PREEMPTED",
};
const starve = (bench, containerId) => bench.input({ type: "STARVED", containerId });
const newest = ({ state }) => JSON.parse([...state.update.values()].at(-1).status);

test.each([signaled("SIGTERM", 15), exited(0)])("a starved task ends as preempted: %o", (end) => {
  const bench = running();
  expect(types(starve(bench, bench.containerOf(1)))).toContain("TERMINATE");
  // An earlier release knows this cause.
  expect(bench.runRow(1).stage.cause).toBe("KILLED");
  expect(statuses(bench.ended(1, end))).toMatchObject([PREEMPTED]);
});

test("the agent does not restart it", () => {
  const bench = running({ task: task("t1", { rimrock_terms: { restart: { mode: "always" } } }) });
  starve(bench, bench.containerOf(1));
  expect(statuses(bench.ended(1, exited(1)))).toMatchObject([PREEMPTED]);
});

test("a kill in progress is not turned into a preemption", () => {
  const bench = running();
  bench.kill(2, 1);
  starve(bench, bench.containerOf(1));
  expect(statuses(bench.ended(1, exited(1)))[0].reason).toBeUndefined();
});

test.each([
  ["reports the kill", (bench) => bench.update(bench.status("t1", "TASK_KILLED")), PREEMPTED],
  ["is destroyed", (bench) => bench.executorEnded(signaled("SIGKILL", 9)), PREEMPTED],
  [
    "finishes its task in time",
    (bench) => bench.update(bench.status("t1", "TASK_FINISHED")),
    { state: "TASK_FINISHED" },
  ],
])("a starved custom executor is shut down, and %s", (_rule, end, expected) => {
  const bench = withTask();
  starve(bench, bench.container);
  expect(bench.executorRow().process.state).toBe("TERMINATING");
  end(bench);
  expect(newest(bench)).toMatchObject(expected);
});
