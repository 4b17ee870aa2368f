/** The master's side of the label `rimrock.skip_starting`. */
import { expect, test, vi } from "vitest";
import { KEPT_STATUS_LENGTH } from "../../../worker/core/state/constants.ts";
import { everyStatus } from "../../../worker/core/task/timeline.ts";
import { skippingStarting } from "../../../worker/protocol/tasks/skip-starting.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { defined } from "../../../worker/std/assert.ts";
import { play } from "../../scenarios/play.ts";
import { subscribeAs } from "../../scenarios/raw-calls.ts";
import { World } from "../../scenarios/world.ts";

const PLAIN = { user: "u", name: "f1", failover_timeout: 600 };
const ACKNOWLEDGED = "a1 <- ACKNOWLEDGE t1";

function sent(state: string): string {
  return `f1 <- UPDATE t1 TASK_${state} (acknowledge)`;
}

/** A framework whose task `t1` has been sent to its agent. */
function launched(info: mesos.FrameworkInfo = skippingStarting(PLAIN)) {
  const world = new World();
  subscribeAs(world, "f1", { framework_info: info });
  play(world, "agent a1 cpus=2 mem=64");
  play(world, "accept f1 o1 launch t1 cpus=2 mem=64");
  const agent = defined(world.agents.get("a1"), "the agent has registered");
  const id = { value: world.frameworkId("f1") };

  /** One report. Each name has one uuid, so naming it again is a resend. A digit may follow. */
  function report(states: readonly string[], starting: Partial<mesos.TaskStatus> = {}): string[] {
    const stateOf = (name = "") => `TASK_${name.replace(/\d$/, "")}` as mesos.TaskState;
    const updates = states.map((name) => ({
      framework_id: id,
      run_number: world.runs.get("f1/t1")?.run ?? 0n,
      latest_state: stateOf(states.at(-1)),
      status: {
        task_id: { value: "t1" },
        agent_id: { value: agent.id },
        state: stateOf(name),
        uuid: world.uuids.get(name) ?? world.newUuid(name),
        ...(name === "STARTING" && starting),
      },
    }));
    const sender = { agent_id: { value: agent.id }, session_id: agent.sessionId };
    const lines = world.relay("a1", {
      type: "REPORT",
      report: { ...sender, report_number: 1, updates },
    });
    return lines.filter((line) => !line.includes("OFFERS"));
  }

  return {
    world,
    report,
    acknowledge: () => play(world, "acknowledge f1 t1"),
    recorded: () =>
      world.host.state.tables.task
        .rows()
        .flatMap(everyStatus)
        .map(({ state }) => state),
    restart() {
      play(world, "evict");
      subscribeAs(world, "f1", { framework_info: { ...info, id } });
    },
  };
}

test("a framework that asks gets TASK_RUNNING at once, and the task keeps both statuses", () => {
  const { report, acknowledge, recorded } = launched();
  expect(report(["STARTING", "RUNNING"])).toEqual([ACKNOWLEDGED, sent("RUNNING")]);
  expect(recorded()).toEqual(["TASK_STARTING", "TASK_RUNNING"]);
  expect(acknowledge()).toEqual([ACKNOWLEDGED]);
});

test.each([
  ["no label", PLAIN],
  ["false", { ...PLAIN, labels: { labels: [{ key: "rimrock.skip_starting", value: "false" }] } }],
])("a framework with %s gets every update", (_, info) => {
  const { report, acknowledge } = launched(info);
  expect(report(["STARTING", "RUNNING"])).toEqual([sent("STARTING")]);
  expect(acknowledge()).toEqual([ACKNOWLEDGED, sent("RUNNING")]);
});

test("operators see the skipped update", () => {
  const { world, report } = launched();
  play(world, "watch op");
  expect(report(["STARTING", "RUNNING"]).filter((line) => line.startsWith("op"))).toEqual([
    expect.stringContaining("TASK_STARTING"),
    expect.stringContaining("TASK_RUNNING"),
  ]);
});

test("a task that has already ended still reports TASK_RUNNING first", () => {
  const { report, acknowledge } = launched();
  expect(report(["STARTING", "RUNNING", "FINISHED"])).toEqual([ACKNOWLEDGED, sent("RUNNING")]);
  expect(acknowledge()).toEqual([ACKNOWLEDGED, sent("FINISHED")]);
});

test("TASK_STARTING is delivered if the task never runs", () => {
  expect(launched().report(["STARTING", "FAILED"])).toEqual([sent("STARTING")]);
});

test("a TASK_STARTING that came alone must be acknowledged", () => {
  const { report, acknowledge } = launched();
  expect(report(["STARTING"])).toEqual([sent("STARTING")]);
  expect(report(["STARTING", "RUNNING"])).toEqual([]);
  expect(acknowledge()).toEqual([ACKNOWLEDGED, sent("RUNNING")]);
});

test.each([
  ["data", { data: new Uint8Array(1) }],
  ["a long message", { message: "x".repeat(KEPT_STATUS_LENGTH) }],
])("a TASK_STARTING with %s is delivered", (_, starting) => {
  expect(launched().report(["STARTING", "RUNNING"], starting)).toEqual([sent("STARTING")]);
});

test("a resent report is acknowledged again, and recorded once", () => {
  const { world, report, recorded } = launched();
  report(["STARTING", "RUNNING"]);
  expect(report(["STARTING", "RUNNING"])).toEqual([ACKNOWLEDGED]);
  play(world, "tick 10secs");
  expect(report(["STARTING", "RUNNING"])).toEqual([ACKNOWLEDGED, sent("RUNNING")]);
  expect(recorded()).toEqual(["TASK_STARTING", "TASK_RUNNING"]);
});

test("a resent TASK_STARTING does not follow a TASK_RUNNING that waits for a slow reader", () => {
  const { world, report, acknowledge, recorded } = launched();
  const hasRoom = vi.spyOn(world.host.state.outflow, "hasRoom").mockReturnValue(false);
  expect(report(["STARTING", "RUNNING"])).toEqual([ACKNOWLEDGED]);
  report(["STARTING", "RUNNING"]);
  hasRoom.mockRestore();
  expect(play(world, "tick 1secs")).toContain(sent("RUNNING"));
  expect(acknowledge()).toEqual([ACKNOWLEDGED]);
  expect(recorded()).toEqual(["TASK_STARTING", "TASK_RUNNING"]);
});

test("an executor's several TASK_STARTING do not follow TASK_RUNNING when they are resent", () => {
  const { report, acknowledge } = launched();
  const states = ["STARTING", "STARTING2", "RUNNING"];
  expect(report(states)).toContain(sent("RUNNING"));
  report(states);
  expect(acknowledge()).toEqual([ACKNOWLEDGED]);
});

test.each([
  [["STARTING", "RUNNING"], [sent("RUNNING")], []],
  [["STARTING"], [], []],
  [["STARTING", "FINISHED"], [sent("FINISHED")], ["TASK_FINISHED"]],
])("after a restart that lost the acknowledgement, %j is skipped again", (again, lines, later) => {
  const { report, restart, recorded } = launched();
  report(["STARTING", "RUNNING"]);
  restart();
  expect(report(again)).toEqual([ACKNOWLEDGED, ...lines]);
  expect(recorded()).toEqual(["TASK_STARTING", "TASK_RUNNING", ...later]);
});

test("a TASK_STARTING that was delivered before a restart is recorded once", () => {
  const { report, restart, recorded } = launched();
  report(["STARTING"]);
  restart();
  expect(report(["STARTING", "RUNNING"])).toEqual([ACKNOWLEDGED, sent("RUNNING")]);
  expect(recorded()).toEqual(["TASK_STARTING", "TASK_RUNNING"]);
});

test("a disconnected framework gets TASK_RUNNING when it returns", () => {
  const { world, report } = launched();
  play(world, "close f1");
  expect(report(["STARTING", "RUNNING"])).toEqual([ACKNOWLEDGED]);
  const framework_info = defined(world.frameworks.get("f1"), "it has subscribed").info;
  expect(subscribeAs(world, "f1", { framework_info })).toContain(sent("RUNNING"));
});
