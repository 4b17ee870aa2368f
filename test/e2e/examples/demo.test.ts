import { afterEach, expect, test } from "vitest";
import { runsAllCases } from "../../support/repetitions.ts";
import { endEverything, rimrock, startCluster, succeed } from "../harness.ts";

afterEach(endEverything);

test("the demo of tasks spreads its tasks evenly, follows one, and reports how each ended", async () => {
  const demo = rimrock(["demo", "tasks"]);
  expect(await demo.ended, demo.err.join("\n")).toBe(0);
  const out = demo.out.join("\n");
  expect(out.match(/^launched 10 tasks on agent /gm)).toHaveLength(2);
  expect(out).toContain("task-20-prints | lift-off");
  expect(out).toMatch(/^task-07-fails +TASK_FAILED +\S+ +3 +no such luck$/m);
  expect(out).toMatch(/^task-13-killed +TASK_KILLED /m);
});

if (runsAllCases)
  test("on a named cluster, the plain demo runs those tasks, and --json lists their results", async () => {
    const { url } = await startCluster();
    const { out } = await succeed(rimrock(["demo", "--master", url, "--json"]));
    const results = JSON.parse(out.join("\n"));
    expect(results).toHaveLength(20);
    expect(results).toContainEqual(
      expect.objectContaining({ task: "task-07-fails", exit_code: 3 }),
    );
  });
