import { describe, expect, test } from "vitest";
import type { CheckKind, CheckResult } from "../../../agent/core/check-plan.ts";
import type { Effect } from "../../../agent/core/effect.ts";
import type { Gauge } from "../../../worker/protocol/rimrock/checks.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { Bench, framework, PID, reported, signaled, statuses, task, types } from "./bench.ts";

const command: mesos.CheckInfo = {
  type: "COMMAND",
  command: { command: { value: "true" } },
  delay_seconds: 1,
  interval_seconds: 2,
};
const health: mesos.HealthCheck = {
  type: "TCP",
  tcp: { port: 80 },
  delay_seconds: 1,
  interval_seconds: 2,
  grace_period_seconds: 0,
};
const exit = (code: number): CheckResult => ({ kind: "EXIT_CODE", code });
const refused: CheckResult = { kind: "CONNECTION", succeeded: false, why: "connection refused" };
const connected: CheckResult = { kind: "CONNECTION", succeeded: true };

/** A task with these checks, running; its first updates are acknowledged. */
function running(more: Partial<mesos.TaskInfo>): Bench {
  const bench = new Bench();
  bench.run(1, task("t1", more), framework("f1", "TASK_KILLING_STATE"));
  settle(bench, bench.started(1));
  return bench;
}

function settle(bench: Bench, effects: readonly Effect[]): void {
  const sent = statuses([...effects, ...bench.reportsDone()]);
  for (const status of sent) bench.acknowledge(status);
}

const made = (effects: readonly Effect[]) =>
  effects.flatMap((effect) => (effect.type === "CHECK" ? [effect.kind] : []));

/** Completes the running check and returns the reported statuses. */
function done(bench: Bench, kind: CheckKind, result: CheckResult): mesos.TaskStatus[] {
  const effects = bench.input({
    type: "CHECK_DONE",
    containerId: bench.containerOf(1),
    kind,
    result,
  });
  const sent = statuses(effects);
  settle(bench, effects);
  bench.effects = effects;
  return sent;
}

/** The next one comes to this. */
function next(bench: Bench, kind: CheckKind, result: CheckResult): mesos.TaskStatus[] {
  expect(made(bench.pass(2_000))).toContain(kind);
  return done(bench, kind, result);
}

describe("a check", () => {
  test("is made after its delay, and again its interval after the last one ended", () => {
    const bench = running({ check: command });
    expect(made(bench.pass(999))).toEqual([]);
    const effects = bench.pass(1);
    expect(made(effects)).toEqual(["CHECK"]);
    expect(effects.find(({ type }) => type === "CHECK")).toMatchObject({ pid: PID });
    expect(made(bench.pass(10_000))).toEqual([]);
    done(bench, "CHECK", exit(0));
    expect(made(bench.pass(1_999))).toEqual([]);
    expect(made(bench.pass(1))).toEqual(["CHECK"]);
  });

  test("has Mesos' times where none are given, and never more than ten a second", () => {
    const { delay_seconds: _, interval_seconds: __, ...plain } = command;
    const bench = running({ check: plain });
    expect(made(bench.pass(14_999))).toEqual([]);
    expect(made(bench.pass(1))).toEqual(["CHECK"]);
    const fast = new Bench();
    fast.run(1, task("t1", { check: { ...plain, delay_seconds: 0, interval_seconds: 0 } }));
    expect(made(fast.started(1))).toEqual(["CHECK"]);
    done(fast, "CHECK", exit(0));
    expect(made(fast.pass(99))).toEqual([]);
    expect(made(fast.pass(1))).toEqual(["CHECK"]);
  });

  test("is in every status, empty before its first outcome", () => {
    const bench = new Bench();
    bench.run(1, task("t1", { check: command }));
    const sent = statuses(bench.started(1));
    expect(sent.map(({ check_status }) => check_status)).toEqual([
      { type: "COMMAND", command: {} },
      { type: "COMMAND", command: {} },
    ]);
  });

  test("is reported when it differs from what was reported last, and never kills", () => {
    const bench = running({ check: command });
    bench.pass(1_000);
    expect(done(bench, "CHECK", exit(0))).toMatchObject([
      {
        state: "TASK_RUNNING",
        source: "SOURCE_EXECUTOR",
        reason: "REASON_TASK_CHECK_STATUS_UPDATED",
        check_status: { type: "COMMAND", command: { exit_code: 0 } },
      },
    ]);
    expect(next(bench, "CHECK", exit(0))).toEqual([]);
    for (let at = 0; at < 10; at++) next(bench, "CHECK", exit(at));
    const [status] = next(bench, "CHECK", { kind: "NONE", why: "took too long" });
    expect(status?.check_status).toEqual({ type: "COMMAND", command: {} });
    expect(bench.runRow(1)?.stage.state).toBe("RUNNING");
    expect(bench.runRow(1)?.earlierStatuses).toHaveLength(1);
  });

  const outcomes: [mesos.CheckInfo, CheckResult, mesos.CheckStatusInfo][] = [
    [
      { type: "HTTP", http: { port: 80 } },
      { kind: "STATUS_CODE", code: 503 },
      { type: "HTTP", http: { status_code: 503 } },
    ],
    [{ type: "TCP", tcp: { port: 80 } }, refused, { type: "TCP", tcp: { succeeded: false } }],
    [{ type: "TCP", tcp: { port: 80 } }, connected, { type: "TCP", tcp: { succeeded: true } }],
  ];
  test.each(outcomes)("%j reports its outcome as it is", (check, result, expected) => {
    const bench = running({ check });
    bench.pass(15_000);
    expect(done(bench, "CHECK", result)[0]?.check_status).toEqual(expected);
  });
});

describe("a health check", () => {
  test("reports each failure, the first success, and each success after a failure", () => {
    const bench = running({ health_check: health });
    bench.pass(1_000);
    const sent = [
      done(bench, "HEALTH", connected),
      next(bench, "HEALTH", connected),
      next(bench, "HEALTH", refused),
      next(bench, "HEALTH", refused),
      next(bench, "HEALTH", connected),
    ];
    expect(sent.map((all) => all.map(({ healthy }) => healthy))).toEqual([
      [true],
      [],
      [false],
      [false],
      [true],
    ]);
    expect(sent[3]?.[0]).toMatchObject({
      state: "TASK_RUNNING",
      reason: "REASON_TASK_HEALTH_CHECK_STATUS_UPDATED",
      message: "Health check failed (2 in a row): connection refused",
    });
  });

  test("kills after as many failures in a row as asked, and the end says unhealthy", () => {
    const bench = running({ health_check: { ...health, consecutive_failures: 2 } });
    bench.pass(1_000);
    done(bench, "HEALTH", refused);
    next(bench, "HEALTH", connected);
    next(bench, "HEALTH", refused);
    expect(types(bench.effects)).not.toContain("TERMINATE");
    next(bench, "HEALTH", refused);
    expect(types(bench.effects)).toContain("TERMINATE");
    expect(made(bench.pass(60_000))).toEqual([]);
    const [ended] = statuses(bench.ended(1, signaled("SIGTERM", 15)));
    expect(ended).toMatchObject({ state: "TASK_KILLED", healthy: false });
    expect(ended?.reason).toBeUndefined();
  });

  test("does not count failures within the grace period, until the first success", () => {
    const bench = running({ health_check: { ...health, grace_period_seconds: 5 } });
    bench.pass(1_000);
    expect(done(bench, "HEALTH", refused)).toEqual([]);
    expect(next(bench, "HEALTH", refused)).toEqual([]);
    expect(next(bench, "HEALTH", refused)).toEqual([]);
    expect(next(bench, "HEALTH", refused).map(({ healthy }) => healthy)).toEqual([false]);
    const other = running({ health_check: { ...health, grace_period_seconds: 60 } });
    other.pass(1_000);
    done(other, "HEALTH", connected);
    expect(next(other, "HEALTH", refused).map(({ healthy }) => healthy)).toEqual([false]);
  });

  test("counts a failure a moment after the grace period, not at its last", () => {
    for (const [graceSeconds, counted] of [
      [1, false],
      [0.999, true],
    ] as const) {
      const bench = running({ health_check: { ...health, grace_period_seconds: graceSeconds } });
      bench.pass(1_000);
      expect(done(bench, "HEALTH", refused).length > 0).toBe(counted);
    }
  });

  test("takes the statuses of the framework for good, else those from 200 to 399", () => {
    const answers = (http: mesos.HealthCheckHTTPCheckInfo, code: number) => {
      const bench = running({ health_check: { ...health, type: "HTTP", http } });
      bench.pass(1_000);
      return done(bench, "HEALTH", { kind: "STATUS_CODE", code })[0]?.healthy;
    };
    const codes = [199, 200, 399, 400];
    expect(codes.map((code) => answers({ port: 1 }, code))).toEqual([false, true, true, false]);
    expect(codes.map((code) => answers({ port: 1, statuses: [400] }, code))).toEqual([
      false,
      false,
      false,
      true,
    ]);
  });

  test("that takes a group's task takes the group", () => {
    const bench = new Bench();
    const executor = { type: "DEFAULT" as const, executor_id: { value: "e" } };
    const tasks = [task("a", { health_check: { ...health, consecutive_failures: 1 } }), task("b")];
    const run_task_group = { framework: framework("f1"), executor, task_group: { tasks } };
    bench.commands({ type: "RUN_TASK_GROUP", number: 1n, run_task_group });
    const [a, b] = [...bench.state.run.values()].map(({ containerId }) => containerId);
    if (a === undefined || b === undefined) throw new Error("a group of two");
    for (const containerId of [a, b]) {
      bench.input({ type: "CONTAINER_STARTED", containerId, pid: PID });
    }
    expect(made(bench.pass(1_000))).toEqual(["HEALTH"]);
    bench.input({ type: "CHECK_DONE", containerId: a, kind: "HEALTH", result: refused });
    const ended = bench.input({
      type: "CONTAINER_ENDED",
      containerId: a,
      termination: signaled("SIGTERM", 15),
    });
    expect(ended).toContainEqual({ type: "TERMINATE", containerId: b });
  });
});

describe("checks", () => {
  test("end with the kill of their task, and an outcome that is late changes nothing", () => {
    const bench = running({ check: command, health_check: health });
    expect(made(bench.pass(1_000))).toEqual(["CHECK", "HEALTH"]);
    const killed = bench.kill(2, 1);
    expect(types(killed).filter((type) => type === "CANCEL_CHECK")).toHaveLength(2);
    settle(bench, killed);
    expect(done(bench, "HEALTH", refused)).toEqual([]);
    expect(made(bench.pass(60_000))).toEqual([]);
  });

  test("of both kinds are reported together", () => {
    const bench = running({ check: command, health_check: health });
    bench.pass(1_000);
    done(bench, "HEALTH", connected);
    const [status] = done(bench, "CHECK", exit(1));
    expect(status).toMatchObject({
      healthy: true,
      check_status: { command: { exit_code: 1 } },
      reason: "REASON_TASK_CHECK_STATUS_UPDATED",
    });
  });

  test("go on after a restart of the agent, with what was reported before", () => {
    const bench = running({ check: command, health_check: health });
    bench.pass(1_000);
    done(bench, "CHECK", exit(0));
    done(bench, "HEALTH", connected);
    bench.pass(500);
    bench.crash([{ containerId: bench.containerOf(1), state: "RUNNING", pid: PID }]);
    bench.register();
    // Within their interval, each at a moment of its own.
    expect(made(bench.pass(2_000)).toSorted()).toEqual(["CHECK", "HEALTH"]);
    expect(done(bench, "CHECK", exit(0))).toEqual([]);
    expect(done(bench, "HEALTH", connected)).toEqual([]);
    expect(reported(bench.effects)).toEqual([]);
  });

  test("that a custom executor makes itself are not made here", () => {
    const bench = new Bench();
    const executor = { executor_id: { value: "e" }, command: { value: "x" } };
    bench.run(1, task("t1", { command: undefined, executor, health_check: health }));
    expect(made(bench.pass(600_000))).toEqual([]);
  });
});

describe("several checks", () => {
  const answer = (code: number, body = ""): CheckResult => ({
    kind: "STATUS_CODE",
    code,
    content: { content_type: "text/plain", body },
  });
  const warm = { name: "warm", http: { port: 80, statuses: [204] }, interval_seconds: 2 };

  test("make a task healthy when all pass, and unhealthy when one fails", () => {
    const bench = running({ health_check: health, rimrock: { health_checks: [health] } });
    const [first] = next(bench, "HEALTH", connected);
    expect(first?.healthy).toBeUndefined();
    expect(first?.rimrock?.health_checks).toMatchObject([{ healthy: true }, {}]);
    expect(done(bench, "HEALTH-1", connected)).toMatchObject([{ healthy: true }]);
    expect(next(bench, "HEALTH-1", connected)).toEqual([]);
    const failed = { healthy: false, last_failure_cause: "connection refused" };
    expect(next(bench, "HEALTH-1", refused)).toMatchObject([
      { healthy: false, rimrock: { health_checks: [{ healthy: true }, failed] } },
    ]);
    expect(next(bench, "HEALTH-1", refused)).toEqual([]);
    expect(next(bench, "HEALTH-1", refused)).toMatchObject([
      { message: "Health check failed (3 in a row): connection refused" },
      { state: "TASK_KILLING" },
    ]);
    expect(types(bench.effects)).toContain("CANCEL_CHECK");
  });

  test("never kill with a limit of 0, and report the failure once", () => {
    const bench = running({ health_check: { ...health, consecutive_failures: 0 }, rimrock: {} });
    const sent = Array.from({ length: 10 }, () => next(bench, "HEALTH", refused)).flat();
    expect(sent).toMatchObject([{ state: "TASK_RUNNING", healthy: false }]);
    expect(next(bench, "HEALTH", connected)).toMatchObject([{ healthy: true }]);
  });

  test("make a healthy task unhealthy only after `retries` failures in a row", () => {
    const health_check = { ...health, consecutive_failures: 0 };
    const bench = running({ health_check, rimrock: { retries: 2 } });
    next(bench, "HEALTH", connected);
    for (const result of [refused, connected, refused])
      expect(next(bench, "HEALTH", result)).toEqual([]);
    expect(next(bench, "HEALTH", refused)).toMatchObject([{ healthy: false }]);
  });

  test("pause for at most the start interval in the grace period", () => {
    const slow = { ...health, interval_seconds: 60, grace_period_seconds: 300 };
    const bench = running({ health_check: slow, rimrock: { start_interval_seconds: 5 } });
    bench.pass(100_000);
    done(bench, "HEALTH", refused);
    expect(made(bench.pass(5_000))).toEqual(["HEALTH"]);
  });

  test("retry early in the grace period, and say once why they wait", () => {
    const slow = { ...health, interval_seconds: 60, grace_period_seconds: 300 };
    const bench = running({ health_check: slow, rimrock: {} });
    bench.pass(1_000);
    expect(done(bench, "HEALTH", refused)).toEqual([]);
    const [waiting] = next(bench, "HEALTH", refused);
    expect(waiting?.healthy).toBeUndefined();
    expect(waiting?.rimrock?.health_checks).toEqual([{ last_failure_cause: "connection refused" }]);
    expect(next(bench, "HEALTH", refused)).toEqual([]);
    expect(next(bench, "HEALTH", connected)).toMatchObject([{ healthy: true }]);
    expect(made(bench.pass(59_999))).toEqual([]);
    expect(next(bench, "HEALTH", refused)).toMatchObject([{ healthy: false }]);
  });

  test("ignore a 1xx status only where asked to", () => {
    const check = { ...health, type: "HTTP", http: { port: 80 } } as const;
    const bench = running({ rimrock: { health_checks: [check, check], ignoring_http_1xx: [0] } });
    expect(next(bench, "HEALTH", answer(102))).toEqual([]);
    expect(done(bench, "HEALTH-1", answer(102))).toMatchObject([{ healthy: false }]);
  });

  test("ask for readiness until a listed status comes, and never again", () => {
    const bench = running({ rimrock: { readiness_checks: [warm] } });
    const last_response = { status: 200, body: "10%" };
    expect(done(bench, "READINESS-0", answer(200, "10%"))).toMatchObject([
      { rimrock: { ready: false, readiness_checks: [{ name: "warm", last_response }] } },
    ]);
    expect(next(bench, "READINESS-0", answer(200, "20%"))).toEqual([]);
    expect(next(bench, "READINESS-0", answer(204))).toMatchObject([{ rimrock: { ready: true } }]);
    expect(made(bench.pass(60_000))).toEqual([]);
  });

  test("go on after a restart of the agent, except those that are ready", () => {
    const bench = running({ health_check: health, rimrock: { readiness_checks: [warm, warm] } });
    done(bench, "READINESS-0", answer(204));
    next(bench, "HEALTH", connected);
    bench.crash([{ containerId: bench.containerOf(1), state: "RUNNING", pid: PID }]);
    bench.register();
    expect(made(bench.pass(2_000)).toSorted()).toEqual(["HEALTH", "READINESS-1"]);
    expect(done(bench, "HEALTH", connected)).toEqual([]);
    expect(done(bench, "READINESS-1", answer(204))).toMatchObject([
      { healthy: true, rimrock: { ready: true } },
    ]);
  });
});

describe("gauges", () => {
  const queue = { name: "queue", interval_seconds: 2, output_of: "./length" };
  const number = (value: number): CheckResult => ({ kind: "NUMBER", value });
  const readings = (sent: readonly mesos.TaskStatus[]) =>
    sent.map(({ rimrock }) => rimrock?.gauges?.readings);

  function set(bench: Bench, gauges: readonly Gauge[], frameworkId = "f1"): readonly Effect[] {
    const data = Buffer.from(JSON.stringify({ task_id: { value: "t1" }, gauges }));
    const ids = { framework_id: { value: frameworkId }, executor_id: { value: "t1" } };
    const effects = bench.commands({
      type: "FRAMEWORK_MESSAGE",
      framework_message: { ...ids, data },
    });
    settle(bench, effects);
    return effects;
  }

  test("are confirmed, reported only on change, and measured after a restart", () => {
    const bench = running({});
    expect(made(set(bench, [queue], "other"))).toEqual([]);
    expect(made(set(bench, [{ ...queue, interval_seconds: 0 }]))).toEqual([]);
    const effects = set(bench, [queue]);
    const [kind] = made(effects);
    expect(readings(statuses(effects))).toEqual([[{ name: "queue" }]]);
    expect(readings(done(bench, kind, number(3)))).toEqual([[{ name: "queue", value: 3 }]]);
    bench.crash([{ containerId: bench.containerOf(1), state: "RUNNING", pid: PID }]);
    bench.register();
    expect(next(bench, kind, number(3))).toEqual([]);
    const failed = next(bench, kind, { kind: "NONE", why: "timed out" });
    expect(readings(failed)).toEqual([[{ name: "queue", failure: "timed out" }]]);
    bench.pass(2_000);
    expect(types(set(bench, [{ ...queue, name: "new" }]))).toContain("CANCEL_CHECK");
    expect(done(bench, kind, number(1))).toEqual([]);
  });

  test("of CPU use ignore noise", () => {
    const bench = running({});
    const [kind] = made(set(bench, [{ name: "cpu", interval_seconds: 2, cpus_step: 0.25 }]));
    done(bench, kind, number(0.01));
    const values = [0.13, 0.02, 0.9, 1.1, 0.85, 0.05].map(
      (value) => readings(next(bench, kind, number(value)))[0]?.[0]?.value,
    );
    expect(values).toEqual([undefined, undefined, 1, undefined, undefined, 0]);
  });
});
