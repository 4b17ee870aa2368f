/** The agent's side, on virtual time. Each container takes half a core and 100 MB. */
import { expect, test } from "vitest";
import { addReading, closeMeter, newMeter, takeSample } from "../../../agent/host/usage/meter.ts";
import { Sampler } from "../../../agent/host/usage/sampler.ts";
import { Clock } from "../../../agent/testing/hosts/clock.ts";
import { MINUTE_MS } from "../../../worker/std/periods.ts";
import { ok } from "../../../worker/std/result.ts";

class Machine {
  readonly clock = Object.assign(new Clock(), { nowMs: 0 });
  /** The first task's samples in each batch. */
  readonly sent = [];
  isConnected = true;
  megabytes = 100n;
  peakMegabytes: number | undefined;
  timers = 0;
  kept: string | undefined;
  sampler = this.newSampler();

  newSampler(): Sampler {
    const { clock } = this;
    const after = (delayMs: number, action: () => void) => {
      const timer = clock.after(delayMs, action);
      this.timers++;
      return () => void Object.assign(timer, { cancelled: true });
    };
    return new Sampler({
      runtime: { nowMs: () => clock.nowMs, after, log: (line) => clock.fail(line) },
      containerizer: {
        usage: async () =>
          ok({ cpus_user_time_secs: clock.nowMs / 2_000, mem_rss_bytes: this.megabytes << 20n }),
        totals: (id) =>
          id === "task"
            ? {
                cpuSeconds: clock.nowMs / 2_000,
                memoryPeakBytes: this.peakMegabytes && this.peakMegabytes * 2 ** 20,
              }
            : undefined,
      },
      send: ({ tasks }, confirmed) => {
        if (!this.isConnected) return;
        this.sent.push(tasks[0].samples);
        confirmed();
      },
      keep: (text) => {
        this.kept = text;
      },
    });
  }

  put(name: string, more: object = {}) {
    const stage = { state: "RUNNING", startedMs: 0 };
    const run = {
      containerId: name,
      taskId: name,
      frameworkId: "f",
      runNumber: "1",
      stage,
      ...more,
    };
    this.sampler.follow([{ table: "run", after: run }]);
    return run;
  }

  end(name: string) {
    this.put(name, { stage: { state: "ENDED" } });
    const { updates, usage } = this.sampler.withEnds([
      { status: { task_id: { value: name } }, run_number: 1n },
    ]);
    return { ...updates[0].used, samples: usage?.tasks[0].samples.length };
  }
}

test("samples leave every ten minutes, the rest with the task's end, and then the timer stops", async () => {
  const machine = new Machine();
  machine.put("task");
  await machine.clock.runUntil(23.5 * MINUTE_MS);
  expect(machine.sent).toMatchObject(Array(2).fill(Array(10).fill({ cpus: 0.5, mem: 100 })));
  expect(machine.end("task")).toEqual({
    cpu_seconds: 705,
    cpu_peak: 0.5,
    mem_seconds: 141_000,
    mem_peak: 100,
    samples: 3,
  });
  const { timers } = machine;
  await machine.clock.runUntil(60 * MINUTE_MS);
  expect(machine.timers).toBe(timers);
});

test("a watched agent sends at once, and every five seconds until the watch ends", async () => {
  const machine = new Machine();
  machine.put("task");
  await machine.clock.runUntil(2.5 * MINUTE_MS);
  machine.sampler.watch(12_000);
  await machine.clock.runUntil(9 * MINUTE_MS);
  expect(machine.sent.map((samples) => samples.map(({ clock_ms }) => clock_ms / 1_000))).toEqual([
    [60, 120, 150],
    [155],
    [160],
  ]);
});

test("an agent without a master keeps an hour of samples, and its totals across a restart", async () => {
  const machine = new Machine();
  const run = machine.put("task");
  machine.isConnected = false;
  await machine.clock.runUntil(100 * MINUTE_MS);
  machine.sampler.close();
  Object.assign(machine, { sampler: machine.newSampler(), isConnected: true, megabytes: 1n });
  machine.sampler.start([run], machine.kept);
  await machine.clock.runUntil(110 * MINUTE_MS);
  expect(machine.sent[0]).toHaveLength(60);
  expect(machine.end("task")).toEqual({
    cpu_seconds: 3_300,
    cpu_peak: 0.5,
    mem_seconds: 600_600,
    mem_peak: 100,
  });
});

test("a task that ends before any reading has its CPU time and no memory", async () => {
  const machine = new Machine();
  machine.sampler.start([], "{ torn");
  machine.put("task");
  await machine.clock.runUntil(100);
  expect(machine.end("task")).toEqual({ cpu_seconds: 0.05 });
});

test("the tasks of a custom executor share its container", async () => {
  const machine = new Machine();
  for (const name of ["a", "b"])
    machine.put(name, {
      parentId: "executor",
      entrustedBy: "LAUNCH",
      stage: { state: "ENTRUSTED" },
    });
  await machine.clock.runUntil(MINUTE_MS);
  expect(machine.end("a")).toEqual({
    cpu_seconds: 15,
    cpu_peak: 0.25,
    mem_seconds: 3_000,
    mem_peak: 50,
  });
  await machine.clock.runUntil(2 * MINUTE_MS);
  expect(machine.end("b")).toMatchObject({ cpu_seconds: 45, mem_seconds: 9_000 });
});

test.each([
  [5, 0.9],
  [30, 3],
])("the CPU peak is that of the busiest sample, or of the last %d CPU seconds", (last, peak) => {
  const meter = newMeter(0);
  for (const [at, cpuSeconds] of [6, 54, 6].entries()) {
    addReading(meter, { cpuSeconds, mem: 1 }, (at + 1) * MINUTE_MS);
    takeSample(meter);
  }
  closeMeter(meter, { cpuSeconds: 66 + last }, 3 * MINUTE_MS + 10_000);
  expect(meter.used.cpu_peak).toBe(peak);
});

test("a running task's peak of memory includes a spike between two readings", async () => {
  const machine = new Machine();
  machine.put("task");
  machine.peakMegabytes = 900;
  await machine.clock.runUntil(10.5 * MINUTE_MS);
  expect(machine.sent[0].at(-1)).toMatchObject({ mem: 100, used: { mem_peak: 900 } });
});

test("a task that an earlier release sampled has no CPU peak, instead of one that is too low", () => {
  const meter = { ...newMeter(0), sampledCpuSeconds: 500, used: { cpu_seconds: 500 } };
  addReading(meter, { cpuSeconds: 1, mem: 1 }, MINUTE_MS);
  takeSample(meter);
  closeMeter(meter, { cpuSeconds: 502 }, 2 * MINUTE_MS);
  expect(meter.used.cpu_seconds).toBe(502);
  expect(meter.used).not.toHaveProperty("cpu_peak");
});
