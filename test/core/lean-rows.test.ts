import { expect, test } from "vitest";
import { MemoryCells } from "../../agent/testing/hosts/cells.ts";
import { packStatuses, statusTexts } from "../../worker/core/state/kept-statuses.ts";
import { whatIf } from "../../worker/core/what-if.ts";
import { BusyMaster } from "../bench/scale/busy-master.ts";
import { fc } from "../support/search.ts";

const pieces = ['"value":"', '"timestamp":', '"', "\\", ",", "}", "0", "12", "$&", "é", "\t", "\n"];
const text = fc.array(fc.constantFrom(...pieces), { maxLength: 6 }).map((all) => all.join(""));
const status = fc.oneof(
  text,
  fc.record({ value: text, uuid: text, message: text }).map((each) => JSON.stringify(each)),
);

test("packed statuses are read and stored as they were, whatever they contain", () => {
  const tasks = fc.record({
    id: text,
    agentId: text,
    statuses: fc.array(status, { maxLength: 7 }),
  });
  fc.assert(
    fc.property(tasks, (task) => {
      const statuses = packStatuses(task, (pattern) => pattern);
      expect(statusTexts({ statuses })).toEqual(task.statuses);
      expect(JSON.stringify(statuses)).toBe(JSON.stringify(task.statuses));
    }),
  );
});

function withEightTasks(cells = new MemoryCells()): BusyMaster {
  const master = new BusyMaster(cells);
  master.register(8, { withKeys: true });
  master.launch(1);
  return master;
}

test("running tasks share resources and the pattern of their statuses, also after a restart", () => {
  const cells = new MemoryCells();
  for (const { state } of [withEightTasks(cells), new BusyMaster(cells)]) {
    const tasks = state.tables.task.rows();
    const patterns = tasks.map(({ statuses }) => "pattern" in statuses && statuses.pattern);
    expect([...new Set(patterns)]).toEqual([expect.stringContaining("TASK_RUNNING")]);
    expect(new Set(tasks.map(({ resources }) => resources)).size).toBe(4);
    expect(state.tables.update.size).toBe(0);
  }
});

test("acknowledgements are forgotten with their task, but not when its end is only tried", () => {
  const { state } = withEightTasks();
  const teardown = { framework_id: { value: state.tables.framework.rows()[0]?.id ?? "" } };
  const input = { type: "OPERATOR_CALL", call: { type: "TEARDOWN", teardown } } as const;
  const stamped = { turn: 1, nowMs: state.startedMs, seed: 1, principal: {}, input };
  expect(whatIf(state, stamped, () => state.acknowledged.size)).toBe(0);
  expect(state.acknowledged.size).toBe(8);
});
