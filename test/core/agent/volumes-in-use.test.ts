/** A persistent volume keeps its owner while another task uses it. */
import { expect, test } from "vitest";
import type { Effect } from "../../../agent/core/effect.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { Bench, exited, framework, task, volume } from "./bench.ts";

const inUse = (effects: readonly Effect[]): unknown[] =>
  effects.flatMap((effect) => (effect.type === "LAUNCH" ? [effect.volumesInUse] : []));
const having = (id: string, ...resources: mesos.Resource[]) => task(id, { resources });
const shared = { ...volume("v"), shared: {} };

test("a shared volume counts as used by who came before, until that one has ended", () => {
  const bench = new Bench();
  const resources = [shared, volume("w"), volume("x")];
  const info = { type: "RESERVE" } as const;
  const apply_operation = { operation_uuid: new Uint8Array(16), info, resources };
  bench.commands({ type: "APPLY_OPERATION", number: 1n, apply_operation });
  expect(inUse(bench.run(2, having("t1", shared)))).toEqual([undefined]);
  expect(inUse(bench.run(3, having("t2", shared, volume("w"))))).toEqual([["r/s v"]]);
  expect(inUse(bench.run(4, having("t3", volume("x"))))).toEqual([undefined]);
  bench.started(2);
  bench.ended(2, exited(0));
  bench.started(3);
  bench.ended(3, exited(0));
  expect(inUse(bench.run(5, having("t4", shared)))).toEqual([undefined]);
});

test("a group's volume is its first task's", () => {
  const bench = new Bench();
  const executor: mesos.ExecutorInfo = {
    ...{ type: "DEFAULT", executor_id: { value: "e" }, resources: [volume("v")] },
  };
  const run_task_group = {
    ...{ framework: framework("f1"), executor },
    task_group: { tasks: [having("a"), having("b")] },
  };
  const effects = bench.commands({ type: "RUN_TASK_GROUP", number: 1n, run_task_group });
  expect(inUse(effects)).toEqual([undefined, ["r/s v"]]);
});
