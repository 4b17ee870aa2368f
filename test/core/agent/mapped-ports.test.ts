import { describe, expect, test } from "vitest";
import type { Effect } from "../../../agent/core/effect.ts";
import { busyPortsOf } from "../../../worker/protocol/agents/busy-ports.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { exited, framework, states, statuses, task, types } from "./bench.ts";
import { ExecutorBench, info, names } from "./executor-bench.ts";

const resources: mesos.Resource[] = [
  { name: "ports", type: "RANGES", ranges: { range: [{ begin: 31_000n, end: 31_000n }] } },
];
const port_mappings = [{ host_port: 31_000, container_port: 80 }];
const container = { type: "MESOS", network_infos: [{ name: "lan", port_mappings }] } as const;
const mapping = { command: undefined, executor: { ...info, container } };

const busyPorts = (effects: readonly Effect[]) => statuses(effects).flatMap(busyPortsOf);

/** A custom executor that maps the port of its only task, which has finished. */
function idleExecutor(): ExecutorBench {
  const bench = new ExecutorBench();
  bench.run(1, task("first", { ...mapping, resources }));
  bench.executorStarted();
  bench.subscribe();
  bench.update(bench.status("first", "TASK_FINISHED"));
  bench.reportsDone();
  return bench;
}

describe("a host port that an executor maps", () => {
  test("must be its own or its first tasks'", () => {
    const effects = new ExecutorBench().run(1, task("t", mapping));
    expect(statuses(effects)[0]?.message).toContain("the host port 31000 is not among");
    expect(types(effects)).not.toContain("LAUNCH");
  });

  test("is refused to other tasks while its task runs, even if they do not say that they use it", () => {
    const bench = new ExecutorBench();
    const executor = { type: "DEFAULT", executor_id: { value: "pod" }, container } as const;
    const task_group = { tasks: [task("short", { resources }), task("long")] };
    const run_task_group = { framework: framework("f1"), executor, task_group };
    bench.commands({ type: "RUN_TASK_GROUP", number: 1n, run_task_group });
    const end = (id: string): void => {
      for (const { taskId, containerId } of [...bench.state.run.values()]) {
        if (taskId !== id) continue;
        bench.input({ type: "CONTAINER_STARTED", containerId, pid: 1 });
        bench.input({ type: "CONTAINER_ENDED", containerId, termination: exited(0) });
      }
      bench.reportsDone();
    };
    expect(busyPorts(bench.run(2, task("early", { resources })))).toEqual([31_000]);
    end("short");
    const custom = task("custom", { command: undefined, executor: info, resources });
    expect(busyPorts(bench.run(3, custom))).toEqual([31_000]);
    expect(types(bench.run(4, task("late", { resources })))).toContain("LAUNCH");
  });

  test("is refused to other tasks until a custom executor ends, even an idle one", () => {
    const bench = idleExecutor();
    expect(busyPorts(bench.run(2, task("early", { resources })))).toEqual([31_000]);
    bench.executorEnded();
    expect(types(bench.run(3, task("late", { resources })))).toContain("LAUNCH");
  });

  test("does not keep a running executor from getting more tasks, with or without that port", () => {
    const bench = idleExecutor();
    expect(names(bench.run(2, task("without", mapping)))).toEqual(["LAUNCH"]);
    expect(names(bench.run(3, task("with", { ...mapping, resources })))).toEqual(["LAUNCH"]);
  });
});

test("the networks of a custom executor's task are left to that executor", () => {
  const effects = new ExecutorBench().run(1, task("t", { ...mapping, executor: info, container }));
  expect(states(effects)).toEqual([]);
  expect(types(effects)).toContain("LAUNCH");
});
