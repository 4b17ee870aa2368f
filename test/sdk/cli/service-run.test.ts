import { expect, test } from "vitest";
import { run } from "../../../agent/cli/commands/service/run.ts";
import { systemClock } from "../../../worker/sdk/clock.ts";
import { SchedulerError } from "../../../worker/sdk/error.ts";

test.each([
  ["was never attached", "TASK_STARTING", 404, "did not start"],
  ["was seen running", "TASK_RUNNING", 404, "may have run in part"],
  ["lost the response to its attach", "TASK_STARTING", undefined, "may have run in part"],
])("a one-off task that %s says whether it may have run", async (_what, first, status, text) => {
  let state = first;
  const operator = {
    clock: systemClock,
    services: { run: async () => ({ task_name: "t" }) },
    records: {
      search: async () => ({ tasks: [{ id: "t", agent: {}, framework: {}, state }] }),
    },
    openAgentStream: async () => {
      state = "TASK_FAILED";
      throw new SchedulerError(status ? "NOT_FOUND" : "UNAVAILABLE", "no stream", { status });
    },
  };
  const operands = { words: ["/db"] };
  const context = {
    operator,
    operands,
    keyboard: {},
    environment: {},
    onInterrupt: () => () => {},
  };
  await expect(run.run({ env: [] }, context)).rejects.toThrow(text);
});
