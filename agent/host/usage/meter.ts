/** Turns the readings of a container into one task's totals and samples. */
import type * as link from "../../../worker/protocol/link/messages.ts";
import { measuredAmount, SAMPLES_MAX, taskUseOf } from "../../../worker/protocol/link/usage.ts";
import type { ContainerTotals } from "../../containerizer/containerizer.ts";
import type { GpuUse } from "../../containerizer/devices/spec.ts";

export const MEGABYTE = 1_024 ** 2;

/** Plain JSON: it is kept across restarts of the agent. Times are those of the steady clock. */
export interface Meter {
  /** The latest reading, or the task's start. */
  readMs: number;
  mem?: number;
  /** Absent until something is measured. */
  used?: link.Used;
  /** Where the next sample's interval begins. */
  sampledMs: number;
  sampledCpuSeconds: number;
  sampledGpuSeconds?: number;
  idleGpus?: number;
  /** The samples that the master has not confirmed. */
  unsent: readonly link.UsageSample[];
  /** Whether the master may have some. */
  wasSent?: boolean;
  hasEnded?: boolean;
}

export function newMeter(startedMs: number): Meter {
  return { readMs: startedMs, sampledMs: startedMs, sampledCpuSeconds: 0, unsent: [] };
}

/** `cpuSeconds`: since the last reading. `mem` counts for all that time. */
export function addReading(
  meter: Meter,
  { cpuSeconds, mem }: { cpuSeconds: number; mem: number },
  nowMs: number,
): void {
  const { cpu_seconds = 0, mem_seconds = 0, mem_peak = 0 } = meter.used ?? {};
  meter.used = {
    ...meter.used,
    cpu_seconds: cpu_seconds + cpuSeconds,
    mem_seconds: mem_seconds + (mem * Math.max(0, nowMs - meter.readMs)) / 1_000,
    mem_peak: Math.max(mem_peak, mem),
  };
  meter.readMs = nowMs;
  meter.mem = mem;
}

/** The kernel's peak includes the spikes between two readings. */
export function addMemoryPeak(meter: Meter, totals: ContainerTotals | undefined): void {
  const peak = (totals?.memoryPeakBytes ?? 0) / MEGABYTE;
  if (meter.used && peak > (meter.used.mem_peak ?? 0))
    meter.used = { ...meter.used, mem_peak: peak };
}

export function addGpuUse(meter: Meter, { seconds, idle }: GpuUse): void {
  const { cpu_seconds = 0, gpu_seconds = 0 } = meter.used ?? {};
  meter.used = { ...meter.used, cpu_seconds, gpu_seconds: gpu_seconds + seconds };
  meter.idleGpus = idle || undefined;
}

/** CPU time comes in ticks of 10 ms, so a rate over a shorter time would be noise. */
const INTERVAL_MIN_MS = 200;

/** Makes a sample of the readings since the last one, if there are any. */
export function takeSample(meter: Meter): void {
  const { used, readMs, mem = 0 } = meter;
  const intervalMs = readMs - meter.sampledMs;
  // The clock was set back, so begin a new interval.
  if (used !== undefined && intervalMs < 0) beginInterval(meter, used);
  if (used === undefined || intervalMs < INTERVAL_MIN_MS) return;
  const cpus = cpusSinceSample(meter, used, intervalMs);
  // An earlier release sampled it without a peak, so one from now on would understate it.
  if (used.cpu_peak !== undefined || meter.sampledCpuSeconds === 0)
    meter.used = { ...used, cpu_peak: Math.max(used.cpu_peak ?? 0, cpus) };
  const sample = {
    clock_ms: readMs,
    cpus,
    mem: measuredAmount(mem),
    used: taskUseOf(meter.used ?? used),
  };
  const gpus = used.gpu_seconds !== undefined && {
    gpus: measuredAmount(
      ((used.gpu_seconds - (meter.sampledGpuSeconds ?? 0)) * 1_000) / intervalMs,
    ),
    idle_gpus: meter.idleGpus,
  };
  meter.unsent = [...meter.unsent, { ...sample, ...gpus }].slice(-SAMPLES_MAX);
  beginInterval(meter, used);
}

function cpusSinceSample(meter: Meter, used: link.Used, intervalMs: number): number {
  return measuredAmount(((used.cpu_seconds - meter.sampledCpuSeconds) * 1_000) / intervalMs);
}

function beginInterval(meter: Meter, used: link.Used): void {
  meter.sampledMs = meter.readMs;
  meter.sampledCpuSeconds = used.cpu_seconds;
  meter.sampledGpuSeconds = used.gpu_seconds;
}

/** `endMs`: undefined if the task ended at an unknown time. */
export function closeMeter(
  meter: Meter,
  totals: ContainerTotals | undefined,
  endMs: number | undefined,
): void {
  meter.hasEnded = true;
  // A lone point is not worth the master's rows.
  if (!meter.wasSent && meter.unsent.length < 2) meter.unsent = [];
  if (meter.mem !== undefined && endMs !== undefined)
    addReading(meter, { cpuSeconds: 0, mem: meter.mem }, endMs);
  if (totals === undefined) return;
  const { cpuSeconds, memoryPeakBytes } = totals;
  meter.used = {
    ...meter.used,
    cpu_seconds: Math.max(cpuSeconds, meter.used?.cpu_seconds ?? 0),
    ...(memoryPeakBytes !== undefined && { mem_peak: memoryPeakBytes / MEGABYTE }),
  };
  // The time after the last sample may have been the busiest.
  const { used } = meter;
  const restMs = (endMs ?? 0) - meter.sampledMs;
  if (used.cpu_peak !== undefined && restMs >= INTERVAL_MIN_MS)
    meter.used = {
      ...used,
      cpu_peak: Math.max(used.cpu_peak, cpusSinceSample(meter, used, restMs)),
    };
}
