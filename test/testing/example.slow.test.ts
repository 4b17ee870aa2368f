/** The example queue's own suite passes, and finds the bugs that are planted in the queue. */
import { expect, test } from "vitest";
import { queueBugs } from "../mutants/queue-bugs.ts";
import { FAULTS_MAX, huntBug, runQueueSuite } from "../mutants/queue-suite.ts";

test("the example queue passes its tests under node --test", async () => {
  const seeds = 20 * Number(process.env.RIMROCK_SEARCH ?? 1);
  const { passed, failed, output } = await runQueueSuite({ seeds });
  expect(failed, output).toEqual([]);
  expect(passed, output).toContain("the guarantee holds, whatever breaks");
});

test.each(queueBugs)("everySeed finds and shrinks a planted bug: $name", async (bug) => {
  const { found, output } = await huntBug(bug);
  expect(found?.faults, output).toBeLessThanOrEqual(FAULTS_MAX);
});
