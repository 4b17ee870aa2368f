/** A task with a restart policy starts again if its framework does not answer in time. */
import { expect, test } from "vitest";
import type { RecoveredContainer } from "../../../agent/containerizer/containerizer.ts";
import { NO_TRACE } from "../../../agent/core/recovery.ts";
import { imagesToRestart } from "../../../agent/core/restarts.ts";
import { outlivesMachine } from "../../../agent/core/rows.ts";
import { save } from "../../../agent/core/state.ts";
import { principalOfBuiltIn } from "../../../worker/api/built-ins.ts";
import type * as link from "../../../worker/protocol/link/messages.ts";
import type { RestartPolicy } from "../../../worker/protocol/rimrock/checks.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { Bench, exited, framework, PID, running, states, statuses, task, types } from "./bench.ts";

const DAY_MS = 86_400_000;
const framework_id = { value: "f1" };

function service(policy: Partial<RestartPolicy> = {}, more: Partial<mesos.TaskInfo> = {}): Bench {
  const rimrock_terms = { restart: { mode: "always", ...policy } };
  return running({ task: task("t1", { rimrock_terms, ...more }) });
}

function reboot(bench: Bench): void {
  bench.crash([], { hasMachineRestarted: true });
}

function pending({ state }: Bench): mesos.TaskState[] {
  return [...state.update.values()].map((row) => row.state);
}

function setPolicy(bench: Bench, policy: RestartPolicy): mesos.TaskStatus[] {
  const data = Buffer.from(JSON.stringify({ task: { value: "t1" }, policy }));
  const framework_message = { framework_id, executor_id: { value: "t1" }, data };
  return statuses([
    ...bench.commands({ type: "FRAMEWORK_MESSAGE", framework_message }),
    ...bench.reportsDone(),
  ]);
}

test("a task without a policy reports its end at once, with nothing added", () => {
  const bench = running({ task: task("t1", { rimrock_terms: { endless: true, budget: "b" } }) });
  const [end, ...rest] = statuses(bench.ended(1, exited(3)));
  expect([end?.state, end?.rimrock, rest]).toEqual(["TASK_FAILED", undefined, []]);
  expect(types(bench.pass(DAY_MS))).not.toContain("LAUNCH");
});

test("an acknowledgement in time gets the real end, and nothing restarts after that", () => {
  const bench = service();
  const sent = statuses(bench.ended(1, exited(3)));
  expect(sent).toMatchObject([{ state: "TASK_RUNNING", rimrock: { restart: { down: true } } }]);
  bench.reportDone();
  expect(statuses(sent.flatMap((it) => bench.acknowledge(it)))).toMatchObject([
    { state: "TASK_FAILED", message: "Command exited with status 3" },
  ]);
  reboot(bench);
  expect(types(bench.pass(DAY_MS))).not.toContain("LAUNCH");
});

test("without one it restarts after 3 s, and a late acknowledgement ends nothing", () => {
  const bench = service();
  const sent = statuses(bench.ended(1, exited(3)));
  bench.reportDone();
  expect(bench.tasks()[0]?.task.state).toBe("TASK_STARTING");
  expect(types(bench.pass(2_999))).not.toContain("LAUNCH");
  expect(types(bench.pass(1))).toEqual(["REMOVE", "LAUNCH"]);
  expect(statuses(bench.started(1)).map((it) => [it.state, it.rimrock?.restart])).toEqual([
    ["TASK_RUNNING", { count: 1, last_end: "Command exited with status 3" }],
  ]);
  bench.ended(1, exited(4));
  for (const status of sent) bench.acknowledge(status);
  expect(types(bench.pass(3_000))).toContain("LAUNCH");
});

const STEPS = ["ended", "held", "relaunching", "removed", "started"] as const;

function crashAt(bench: Bench, step: (typeof STEPS)[number]): void {
  const containerId = bench.containerOf(1);
  if (step !== "ended") bench.ended(1, exited(3));
  if (STEPS.indexOf(step) > 1) bench.pass(3_000);
  const termination = step === "removed" ? NO_TRACE : exited(3);
  const found: RecoveredContainer =
    step === "started"
      ? { containerId, state: "RUNNING", pid: PID }
      : { containerId, state: "ENDED", termination };
  bench.crash([found]);
}

test.each(STEPS)("an agent that is killed when the task is %s runs one copy", (step) => {
  const bench = service();
  crashAt(bench, step);
  const launches = [...bench.effects, ...bench.pass(60_000)].filter((it) => it.type === "LAUNCH");
  expect(launches).toMatchObject(step === "started" ? [] : [{ restart: {} }]);
  bench.started(1);
  expect(states(bench.register())).toEqual(["TASK_RUNNING"]);
});

test.each(STEPS.slice(0, -1))("in mode crash, a new agent reports a task that is %s", (step) => {
  const bench = service({ mode: "crash" });
  crashAt(bench, step);
  expect(types([...bench.effects, ...bench.pass(60_000)])).not.toContain("LAUNCH");
  expect(pending(bench).at(-1)).toBe("TASK_FAILED");
});

const ENDINGS: readonly link.Command[] = [
  { type: "KILL_TASK", kill_task: { framework_id, task_id: { value: "t1" }, run_number: 1n } },
  { type: "DRAIN", drain: { config: {} } },
  { type: "SHUTDOWN_FRAMEWORK", shutdown_framework: { framework_id } },
  { type: "SHUTDOWN" },
];

test.each(ENDINGS)("$type cancels restarts at every step, even across a power cut", (command) => {
  for (const steps of [0, 1, 2]) {
    const bench = service();
    if (steps > 0) bench.ended(1, exited(3));
    if (steps > 1) bench.pass(3_000);
    bench.commands({ ...command, number: 2n });
    expect(bench.state.changes.some(outlivesMachine)).toBe(true);
    reboot(bench);
    expect(types([...bench.effects, ...bench.pass(60_000)])).not.toContain("LAUNCH");
    expect(bench.runRow(1)?.stage.state ?? "ENDED").toBe("ENDED");
  }
});

test.each([
  [6, true],
  [8, false],
  [-1, false],
])("a boot %d days after the last contact starts the task: %s", (days, starts) => {
  const bench = service();
  bench.pass(30 * DAY_MS);
  bench.commands();
  bench.nowMs += days * DAY_MS;
  reboot(bench);
  expect(types(bench.pass(9_999))).not.toContain("LAUNCH");
  expect(types(bench.pass(1)).includes("LAUNCH")).toBe(starts);
});

test("a day's crash loop backs off and leaves bounded state", () => {
  const bench = service({ backoff_seconds: 1, backoff_factor: 2, max_delay_seconds: 60 });
  const delays: number[] = [];
  for (const endMs = bench.nowMs + DAY_MS; bench.nowMs < endMs; bench.started(1)) {
    bench.ended(1, exited(1));
    let seconds = 1;
    while (seconds < 100 && !types(bench.pass(1_000)).includes("LAUNCH")) seconds++;
    delays.push(seconds);
  }
  expect([...delays.slice(0, 7), delays.at(-1)]).toEqual([3, 3, 4, 8, 16, 32, 60, 60]);
  expect(JSON.stringify(save(bench.state)).length).toBeLessThan(4_000);
  bench.pass(60_000);
  bench.ended(1, exited(1));
  expect(types(bench.pass(3_000))).toContain("LAUNCH");
});

test("a first launch that fails is reported, and a restart that fails is repeated", () => {
  const first = new Bench();
  first.run(1, task("t1", { rimrock_terms: { restart: { mode: "always" } } }), framework("f1"));
  const failure = { kind: "NOT_STARTED", message: "no" } as const;
  expect(states(first.ended(1, failure))).toEqual(["TASK_FAILED"]);
  const bench = service();
  for (const end of [exited(1), failure]) {
    bench.ended(1, end);
    expect(types(bench.pass(3_000))).toContain("LAUNCH");
  }
});

test("a task that was launched without a policy takes the newest that it is sent", () => {
  const bench = running();
  setPolicy(bench, { mode: "always", number: 2 });
  const confirmed = setPolicy(bench, { mode: "never", number: 1 }).at(-1);
  expect(confirmed?.rimrock?.restart).toEqual({ count: 0, policy_number: 2 });
  reboot(bench);
  expect(types(bench.pass(10_000))).toContain("LAUNCH");
});

test.each(["never", "of a later release"])("the mode '%s' restarts nothing", (mode) => {
  expect(states(service({ mode }).ended(1, exited(1)))).toEqual(["TASK_FAILED"]);
});

test("the image of a task that is down is protected from collection", () => {
  const image = { type: "DOCKER", docker: { name: "web:1" } } as const;
  const bench = service({}, { container: { type: "MESOS", mesos: { image } } });
  bench.input({ type: "FETCHED", containerId: bench.containerOf(1) });
  bench.started(1);
  bench.ended(1, exited(1));
  expect(imagesToRestart(bench.state)).toEqual(["web:1"]);
});

test.each([
  [principalOfBuiltIn("services"), [{ count: 0 }]],
  ["another", []],
])("an upgraded agent tells %s of a task without a policy: %j", (principal, told) => {
  const bench = running({ framework: { ...framework("f1"), principal } });
  bench.crash([{ containerId: bench.containerOf(1), state: "RUNNING", pid: PID }]);
  expect(statuses(bench.register()).map((it) => it.rimrock?.restart)).toEqual(told);
  bench.ended(1, exited(1));
  expect(pending(bench).at(-1)).toBe("TASK_FAILED");
});

const ON_FAILURE = { mode: "never", failure_mode: "always" };

test("with a failure mode, a task that exits with 0 ends, and one that fails restarts", () => {
  expect(states(service(ON_FAILURE).ended(1, exited(0)))).toEqual(["TASK_FINISHED"]);
  const bench = service({ ...ON_FAILURE, max_restarts: 1 });
  bench.ended(1, exited(3));
  expect(types(bench.pass(3_000))).toContain("LAUNCH");
  bench.started(1);
  bench.ended(1, exited(3));
  expect(types(bench.pass(DAY_MS))).not.toContain("LAUNCH");
  expect(pending(bench).at(-1)).toBe("TASK_FAILED");
});

test("a service restarts after a power cut that has emptied the record of its start", () => {
  const bench = service();
  const termination = { kind: "NOT_STARTED", message: "The record is empty" };
  const found = { containerId: bench.containerOf(1), state: "ENDED", termination };
  bench.crash([found], { hasMachineRestarted: true });
  expect(types(bench.pass(60_000))).toContain("LAUNCH");
});

test.each([true, false])("exit code 0 is a loss only after a reboot (%s)", (isReboot) => {
  const bench = service(ON_FAILURE);
  const found = { containerId: bench.containerOf(1), state: "ENDED", termination: exited(0) };
  bench.crash([found], { hasMachineRestarted: isReboot });
  expect(types(bench.pass(60_000)).includes("LAUNCH")).toBe(isReboot);
  expect(pending(bench).includes("TASK_FINISHED")).toBe(!isReboot);
});
