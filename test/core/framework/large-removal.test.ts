import { expect, test } from "vitest";
import {
  REMOVED_RUNS_PER_TURN as PORTION,
  REMOVAL_PAUSE_MS,
} from "../../../worker/core/state/constants.ts";
import type { StreamId } from "../../../worker/protocol/ids.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { registerRequest } from "../../bench/inputs.ts";
import { MasterHost } from "../../support/master-host.ts";

const infoOf = (value: string): mesos.FrameworkInfo => ({
  id: { value },
  user: "root",
  name: value,
});

/** Each agent brings so many tasks of a framework, all in one executor. */
function hostWith(...agents: (readonly [framework: string, tasks: number])[]): MasterHost {
  const host = new MasterHost();
  for (const [n, [value, length]] of agents.entries()) {
    const [framework_id, agent_id, executor_id] = [{ value }, { value: `a${n}` }, { value: "e" }];
    const common = {
      framework_id,
      agent_id,
      executor_id,
      name: "t",
      state: "TASK_RUNNING",
    } as const;
    const tasks = Array.from({ length }, (_, at) => ({
      task: { ...common, task_id: { value: `t${n}-${at}` } },
      run_number: BigInt(at + 1),
    }));
    const executors = [{ framework_id, executor: { executor_id } }];
    const { agent_info, ...rest } = registerRequest(n);
    const runs = { tasks, executors, frameworks: [infoOf(value)], last_command: BigInt(length) };
    const request = { ...rest, ...runs, agent_info: { ...agent_info, id: agent_id } };
    host.apply({ type: "AGENT_REGISTER", request });
  }
  return host;
}

function tearDown(host: MasterHost): void {
  const teardown = { framework_id: { value: "f" } };
  host.apply({ type: "OPERATOR_CALL", call: { type: "TEARDOWN", teardown } });
}

function pass(host: MasterHost, durationMs: number): void {
  host.nowMs += durationMs;
  host.apply({ type: "TIMER_DUE" });
}

function left({ state: { tables } }: MasterHost) {
  return { runs: tables.task.size + tables.executor.size, frameworks: tables.framework.size };
}

test("a framework that fits one portion is removed in the turn of its teardown", () => {
  const host = hostWith(["f", PORTION - 1]);
  expect(left(host)).toEqual({ runs: PORTION, frameworks: 1 });
  tearDown(host);
  expect(left(host)).toEqual({ runs: 0, frameworks: 0 });
});

test("a larger one goes in portions, across a restart, and cannot return meanwhile", () => {
  const host = hostWith(["f", PORTION + 1], ["f", 1], ["other", 1]);
  tearDown(host);
  expect(left(host)).toEqual({ runs: 6, frameworks: 2 });
  host.evict();
  const call = { type: "SUBSCRIBE", subscribe: { framework_info: infoOf("f") } } as const;
  const { effects } = host.apply({ type: "SUBSCRIBE", streamId: "s" as StreamId, call });
  expect(effects[1]).toMatchObject({ event: { error: { message: "Framework has been removed" } } });
  expect(host.nextDueMs()).toBe(host.nowMs + REMOVAL_PAUSE_MS);
  pass(host, REMOVAL_PAUSE_MS);
  expect(left(host)).toEqual({ runs: 2, frameworks: 1 });
  const { command, completedFramework } = host.state.tables;
  expect(completedFramework.has("f")).toBe(true);
  expect(command.rows().map((row) => `${row.agentId} ${row.command.type}`)).toEqual([
    "a0 SHUTDOWN_FRAMEWORK",
    "a1 SHUTDOWN_FRAMEWORK",
  ]);
});

test("frameworks that time out together are not all removed in one turn", () => {
  const host = hostWith(["f", PORTION - 1], ["g", PORTION - 1], ["h", 1]);
  pass(host, 3_600_000);
  expect(left(host)).toEqual({ runs: 2, frameworks: 1 });
  pass(host, 0);
  expect(left(host)).toEqual({ runs: 0, frameworks: 0 });
});
