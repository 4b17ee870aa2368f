/** The estimate of spare CPUs and the search for starved tasks, on virtual time. */
import { expect, test } from "vitest";
import { SpareWatch } from "../../../agent/host/usage/spare-watch.ts";
import { SPARE_LEASE_MS } from "../../../worker/protocol/agents/spare.ts";

/** Four cores. Amounts are CPUs. */
class Machine {
  readonly clock = { nowMs: 0 };
  readonly tasks = new Map();
  readonly sent = [];
  readonly preempted = [];
  readonly due = new Set();
  isConnected = true;
  otherPrograms = 0;
  readonly watch = new SpareWatch({
    cores: 4_000,
    runtime: {
      nowMs: () => this.clock.nowMs,
      after: (delayMs, action) => {
        const timer = { atMs: this.clock.nowMs + delayMs, action };
        this.due.add(timer);
        return () => this.due.delete(timer);
      },
    },
    read: (done) => {
      const tasks = [...this.tasks.values()];
      const used = tasks.reduce((sum, { use }) => sum + use, this.otherPrograms);
      done({ tasks, idle: 1_000 * (4 - used) });
    },
    send: (estimate, confirmed) => {
      this.sent.push(estimate);
      if (this.isConnected) confirmed();
    },
    preempt: (executor) => {
      this.preempted.push(executor);
      for (const it of this.tasks.values()) if (it.executor === executor) it.kind = "ENDING";
    },
  });

  start(id, cpus, use, more = {}) {
    const earlier = { atMs: this.clock.nowMs, seconds: 0 };
    const request = 1_000 * cpus;
    const task = { id, executor: id, kind: "OWNER", request, use, earlier, latest: earlier };
    this.tasks.set(id, Object.assign(task, more));
    if (task.kind === "SPARE") this.watch.spareTaskStarted();
    return task;
  }

  pass(seconds) {
    for (let left = seconds; ; left--) {
      for (const timer of this.due)
        if (timer.atMs <= this.clock.nowMs && this.due.delete(timer)) timer.action();
      if (left === 0) return;
      this.clock.nowMs += 1_000;
      const atMs = this.clock.nowMs;
      for (const it of this.tasks.values())
        if (!it.isUnreadable) it.latest = { atMs, seconds: it.latest.seconds + it.use };
    }
  }

  /** The reports of the next seconds. */
  reports(seconds) {
    const from = this.sent.length;
    this.pass(seconds);
    return this.sent.slice(from).map(({ cpus }) => cpus);
  }

  ask() {
    this.watch.ask(SPARE_LEASE_MS);
  }
}

const SPARE = { kind: "SPARE" };

/** An owner holds all four CPUs, and the master has just heard that they are idle. */
function lending() {
  const machine = new Machine();
  const owner = machine.start("owner", 4, 0);
  machine.pass(20);
  machine.ask();
  expect(machine.reports(0)).toEqual([4]);
  return { machine, owner };
}

test("there is no timer or report before the lease, or after it", () => {
  const machine = new Machine();
  machine.start("owner", 4, 0);
  expect([machine.reports(100), machine.due.size]).toEqual([[], 0]);
  machine.ask();
  expect([machine.reports(605), machine.due.size]).toEqual([[4], 0]);
});

test("a task on spare CPUs is watched without a lease, silently, until it ends", () => {
  const machine = new Machine();
  machine.start("owner", 4, 0);
  machine.start("batch", 1, 1, SPARE);
  expect([machine.reports(100), machine.due.size]).toEqual([[], 1]);
  machine.tasks.delete("batch");
  expect([machine.reports(5), machine.due.size]).toEqual([[], 0]);
});

test.each([
  ["use under 5 % is ignored", [[4, 0.19]], [4]],
  ["more is subtracted, and the rest rounded down", [[4, 0.3]], [3.5]],
  ["unallocated CPUs are not spare", [[1, 0]], [1]],
  [
    "use beyond a request counts",
    [
      [1, 2.5],
      [3, 0],
    ],
    [1.5],
  ],
  ["overstated resources add nothing", [[16, 1]], [3]],
  ["an estimate that is and was 0 is not sent", [[2, 3]], []],
])("%s", (_rule, owners, expected) => {
  const machine = new Machine();
  for (const [at, [cpus, use]] of owners.entries()) machine.start(`t${at}`, cpus, use);
  machine.pass(20);
  machine.ask();
  expect(machine.reports(120)).toEqual(expected);
});

test("a task counts as busy for its first 10 s, and while it cannot be read", () => {
  const machine = new Machine();
  machine.ask();
  const owner = machine.start("owner", 4, 0);
  expect([machine.reports(9), machine.reports(1)]).toEqual([[], [4]]);
  owner.isUnreadable = true;
  expect(machine.reports(5)).toEqual([0]);
});

test("tasks on spare CPUs do not change the estimate", () => {
  const { machine } = lending();
  machine.start("batch", 4, 4, SPARE);
  expect([machine.reports(120), machine.preempted]).toEqual([[], []]);
});

test("a burst lowers the estimate at once, and for a minute", () => {
  const { machine, owner } = lending();
  owner.use = 3;
  expect(machine.reports(5)).toEqual([1]);
  owner.use = 0;
  expect([machine.reports(55), machine.reports(5)]).toEqual([[], [4]]);
});

test("a rise waits 30 s after the last report", () => {
  const machine = new Machine();
  machine.start("first", 1, 0);
  machine.ask();
  expect(machine.reports(10)).toEqual([1]);
  machine.start("second", 2, 0);
  expect([machine.reports(25), machine.reports(5)]).toEqual([[], [3]]);
});

test("a report is repeated until it is confirmed, and for each request", () => {
  const { machine } = lending();
  machine.isConnected = false;
  machine.ask();
  expect(machine.reports(10)).toEqual([4, 4]);
  machine.isConnected = true;
  expect(machine.reports(60)).toEqual([4]);
  expect(machine.sent.map(({ number }) => number)).toEqual([1, 2, 3, 4]);
});

test("after a minute of starvation, just enough of the youngest executors are preempted", () => {
  const { machine, owner } = lending();
  owner.use = 3;
  machine.start("old", 1, 0.25, SPARE);
  machine.start("middle", 1, 0.25, SPARE);
  for (const id of ["a", "b"]) machine.start(id, 1, 0.25, { ...SPARE, executor: "pod" });
  machine.pass(60);
  expect(machine.preempted).toEqual([]);
  machine.pass(120);
  expect(machine.preempted).toEqual(["pod"]);
  owner.use = 4;
  machine.pass(65);
  expect(machine.preempted).toEqual(["pod", "middle", "old"]);
});

test("bursts of less than a minute preempt nothing", () => {
  const { machine, owner } = lending();
  const batch = machine.start("batch", 4, 0, SPARE);
  for (const use of [4, 0, 4, 0, 4]) {
    [owner.use, batch.use] = [use, 4 - use];
    machine.pass(55);
  }
  expect(machine.preempted).toEqual([]);
});

test.each([
  ["it sleeps", (_machine, owner) => Object.assign(owner, { use: 1 })],
  ["its owner has ended", (machine) => machine.tasks.delete("owner")],
  ["only other programs are busy", (machine) => Object.assign(machine, { otherPrograms: 4 })],
])("a task that uses nothing stays if %s", (_rule, change) => {
  const { machine, owner } = lending();
  machine.start("batch", 4, 0, SPARE);
  change(machine, owner);
  machine.pass(300);
  expect(machine.preempted).toEqual([]);
});

test("a task starves if other programs take what a busy owner leaves", () => {
  const { machine, owner } = lending();
  machine.start("batch", 4, 0, SPARE);
  [owner.use, machine.otherPrograms] = [2, 2];
  machine.pass(65);
  expect(machine.preempted).toEqual(["batch"]);
});

test("a sleeping task stays beside a busy owner, and starves a minute after it wakes up", () => {
  const { machine, owner } = lending();
  owner.use = 4;
  const batch = machine.start("batch", 2, 0, { ...SPARE, isRunnable: false });
  machine.pass(300);
  batch.isRunnable = true;
  machine.pass(55);
  expect(machine.preempted).toEqual([]);
  machine.pass(15);
  expect(machine.preempted).toEqual(["batch"]);
});

test("a younger task that has just woken up is not preempted with a starved one", () => {
  const { machine, owner } = lending();
  owner.use = 4;
  machine.start("busy", 1, 0, { ...SPARE, isRunnable: true });
  const sleeper = machine.start("sleeper", 1, 0, { ...SPARE, isRunnable: false });
  machine.pass(55);
  sleeper.isRunnable = true;
  machine.pass(15);
  expect(machine.preempted).toEqual(["busy"]);
});

test("a task that uses some CPU time wants more, even if each reading finds it asleep", () => {
  const { machine, owner } = lending();
  owner.use = 3.5;
  machine.start("batch", 4, 0.5, { ...SPARE, isRunnable: false });
  machine.pass(70);
  expect(machine.preempted).toEqual(["batch"]);
});
