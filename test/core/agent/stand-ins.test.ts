/** A task whose crash was reported runs again if the control plane fails before the next launch. */
import { expect, test } from "vitest";
import { awaitingSuccessors } from "../../../agent/core/stand-ins.ts";
import { exited, framework, PID, running, statuses, task, types } from "./bench.ts";

const ports = (port) => ({
  name: "ports",
  type: "RANGES",
  ranges: { range: [{ begin: port, end: port }] },
});
const resources = [ports(31_000n)];
const shared_volumes = [{ id: "data", role: "r", path: "data", read_only: false }];

/** The framework has acknowledged that the task is down. `end` is its terminal update. */
function crashed(policy = {}) {
  const restart = { mode: "always", allows_stand_in: true, backoff_seconds: 5, ...policy };
  const bench = running({
    task: task("web.1", { resources, rimrock_terms: { restart, shared_volumes } }),
  });
  const containerId = bench.containerOf(1);
  const [down] = statuses(bench.ended(1, exited(3)));
  bench.reportDone();
  const [end] = statuses(bench.acknowledge(down));
  bench.reportDone();
  const hear = (successor) => bench.input({ type: "SUCCESSOR", containerId, successor });
  return { bench, end, hear, containerId };
}

function withStandIn() {
  const it = crashed();
  it.bench.acknowledge(it.end);
  it.bench.pass(5_000);
  it.hear("UNKNOWN");
  it.bench.started(1);
  return it;
}

test.each([true, false])(
  "it starts after the backoff, unreported (end acknowledged: %s)",
  (isAcknowledged) => {
    const { bench, end, hear } = crashed();
    if (isAcknowledged) bench.acknowledge(end);
    bench.pass(4_999);
    expect(types(hear("UNKNOWN"))).not.toContain("LAUNCH");
    bench.pass(1);
    expect(types(hear("UNKNOWN"))).toContain("LAUNCH");
    bench.started(1);
    bench.ended(1, exited(3));
    expect(types(bench.pass(60_000))).toContain("LAUNCH");
    expect(bench.tasks()).toEqual([]);
    const pending = [...bench.state.update.values()].map(({ state }) => state);
    expect(pending).toEqual(isAcknowledged ? [] : ["TASK_FAILED"]);
    bench.acknowledge(end);
    expect(bench.runRow(1)?.isStandIn).toBe(true);
  },
);

test.each([{ allows_stand_in: false }, { allows_stand_in: undefined }])("%j has none", (policy) => {
  const { bench, hear } = crashed(policy);
  bench.pass(60_000);
  expect([awaitingSuccessors(bench.state), types(hear("UNKNOWN"))]).toEqual([[], []]);
});

test("it ends without an update once its successor has started elsewhere", () => {
  const { bench, hear } = withStandIn();
  expect(types(hear("NOT_PENDING"))).toContain("TERMINATE");
  expect(statuses(bench.ended(1, exited(0)))).toEqual([]);
  expect(types(bench.pass(60_000))).not.toContain("LAUNCH");
  expect(awaitingSuccessors(bench.state)).toEqual([]);
});

const launchOf = (id, more = {}) => ({
  type: "RUN_TASK",
  number: 2n,
  run_task: { framework: framework("f1"), task: task(id, more) },
});
const CONFLICTS = [
  ["its successor", launchOf("web.2")],
  ["a task with its port", launchOf("other.1", { resources })],
  ["a task with its volume", launchOf("other.1", { rimrock_terms: { shared_volumes } })],
  ["a drain", { type: "DRAIN", number: 2n, drain: { config: {} } }],
  ["an operation on volumes", { type: "APPLY_OPERATION", number: 2n }],
];

test.each(CONFLICTS)("%s waits until the stand-in has ended", (_, command) => {
  const { bench } = withStandIn();
  const effects = types(bench.commands(command));
  expect(effects.filter((type) => type !== "SET_TIMER")).toEqual(["TERMINATE"]);
  expect(bench.ended(1, exited(0))).toContainEqual({ type: "POLL", acknowledgedCommand: 2n });
});

test.each(CONFLICTS)("after %s, no stand-in starts", (_, command) => {
  const { bench, hear } = crashed();
  bench.commands(command);
  bench.pass(60_000);
  expect(types(hear("UNKNOWN"))).not.toContain("LAUNCH");
});

test("an unrelated launch or a repeated command does not prevent it", () => {
  const { bench, hear } = crashed();
  const other = launchOf("other.1", { resources: [ports(31_001n)] });
  expect(types(bench.commands({ ...launchOf("web.1"), number: 1n }, other))).toContain("LAUNCH");
  bench.pass(5_000);
  expect(types(hear("UNKNOWN"))).toContain("LAUNCH");
});

test("any launch waits for it, and no call that arrives meanwhile is lost", () => {
  const { bench } = withStandIn();
  expect(types(bench.commands(launchOf("other.1")))).not.toContain("LAUNCH");
  const call = { type: "CALL", call: { call_id: "c", volume: {} } };
  bench.input({ type: "COMMANDS", commands: [call], pollStands: true });
  const effects = types(bench.ended(1, exited(0)));
  expect(effects).toEqual(expect.arrayContaining(["LAUNCH", "CALL", "POLL"]));
});

test("a restarted agent still ends it before its successor", () => {
  const { bench, containerId } = withStandIn();
  bench.crash([{ containerId, state: "RUNNING", pid: PID }]);
  bench.register();
  expect(types(bench.commands(launchOf("web.2")))).not.toContain("LAUNCH");
  expect(types(bench.ended(1, exited(0)))).toContain("LAUNCH");
});
