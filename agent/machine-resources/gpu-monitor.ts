/**
 * Follows the health and utilization of the machine's NVIDIA GPUs.
 *
 * 1. A GPU is withdrawn at its first bad poll, and returns after three good ones.
 * 2. It counts as broken, which stops its task, only on evidence against that GPU. If nvidia-smi
 *    fails for all, as it does after a driver upgrade, running tasks may be fine.
 * 3. A GPU stays known until the machine reboots, so one that is lost is reported, not forgotten.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { GpuState } from "../containerizer/devices/pool.ts";
import { type GpuDevice, gpuId } from "../containerizer/devices/spec.ts";
import { bootId } from "../containerizer/supervisor/process-table.ts";
import { ignoreErrors, readIfReadable, replacePrivate } from "../system/files.ts";
import { discoverGpus } from "./gpus.ts";
import { brokenIn, describeFailure, type GpuReading, type NvidiaSmi } from "./nvidia-smi.ts";

const GOOD_POLLS = 3;
/** NVIDIA's Multi-Process Service is a GPU's one process, and computes for many clients. */
const MPS_DIRECTORY = "/tmp/nvidia-mps";

export interface MonitorOptions {
  readonly smi: NvidiaSmi;
  readonly deviceDirectory: string;
  /** Minor numbers to use; undefined: all. */
  readonly chosen: readonly number[] | undefined;
  /** The numbers of shares, by minor number. */
  readonly shares?: ReadonlyMap<number, number> | undefined;
  /** Where the known GPUs are kept across restarts of the agent. */
  readonly file?: string;
  readonly log: (line: string) => void;
}

interface Watched extends GpuState {
  /** Since its last bad one. */
  readonly goodPolls?: number;
  /** It did not respond in the last poll, although another GPU did. */
  readonly isSuspect?: boolean;
}

export class GpuMonitor {
  gpus: readonly Watched[];
  /** A clause. Set while the machine may have GPUs that are not in `gpus`. */
  problem: string | undefined;
  /** The minor numbers of all GPUs at the last discovery. Undefined before the first. */
  listed: readonly number[] | undefined;
  readonly #options: MonitorOptions;
  #kept: string | undefined;

  constructor(options: MonitorOptions) {
    this.#options = options;
    this.#kept = options.file && readIfReadable(options.file);
    const kept = ignoreErrors(() => JSON.parse(this.#kept ?? ""));
    const gpus: readonly Watched[] = kept?.bootId === bootId() ? kept.gpus : [];
    this.gpus = gpus.filter((gpu) => this.#isChosen(gpu));
  }

  /** Wait for one poll before starting the next. `counts`: a good one counts toward a recovery. */
  async poll({ counts } = { counts: true }): Promise<void> {
    // A GPU may return with another minor number.
    const isReturning = this.gpus.some(({ goodPolls }) => goodPolls === GOOD_POLLS - 1);
    const isFirst = this.listed === undefined;
    if (isFirst || this.problem !== undefined || isReturning) await this.#discover();
    if (this.gpus.length === 0) return;
    const { smi } = this.#options;
    const all = await smi.read();
    const results: (GpuReading | string)[] = [];
    for (const { uuid } of this.gpus) {
      const reading = all.readings.find((it) => it.uuid === uuid);
      // The agent's start waits for the first poll, and so do its tasks.
      const isSkipped = reading || uuid === undefined || (isFirst && all.state === "HUNG");
      const one = isSkipped ? undefined : await smi.read(uuid);
      results.push(
        reading ?? one?.readings[0] ?? brokenIn(one?.text ?? "") ?? describeFailure(one ?? all),
      );
    }
    const hasResponse = all.state === "OK" || results.some((it) => typeof it !== "string");
    this.gpus = this.gpus.map((gpu, at) => {
      // Without a UUID, its readings cannot be told from the others.
      if (gpu.uuid === undefined) return gpu;
      const isShared = (this.#options.shares?.get(gpu.minor) ?? 1) > 1;
      const next = judged(gpu, results[at] ?? "", { hasResponse, counts, isShared });
      if (next.failure && !gpu.failure)
        this.#options.log(`GPU ${gpuId(gpu)} is withdrawn: ${next.failure}`);
      if (gpu.failure && !next.failure) this.#options.log(`GPU ${gpuId(gpu)} is healthy again`);
      return next;
    });
    this.#keep();
  }

  async #discover(): Promise<void> {
    const { gpus, problem } = await discoverGpus(this.#options.smi, this.#options.deviceDirectory);
    this.problem = problem;
    this.listed = gpus.map(({ minor }) => minor);
    const known = new Map(this.gpus.map((gpu) => [gpuId(gpu), gpu]));
    for (const gpu of gpus.filter((it) => this.#isChosen(it)))
      known.set(gpuId(gpu), { ...known.get(gpuId(gpu)), ...gpu });
    this.gpus = [...known.values()];
  }

  #isChosen({ minor }: GpuDevice): boolean {
    return this.#options.chosen?.includes(minor) ?? true;
  }

  #keep(): void {
    const { file } = this.#options;
    const gpus = this.gpus.map(({ minor, uuid, model, memory, files, failure }) => {
      return { minor, uuid, model, memory, files, failure };
    });
    const text = JSON.stringify({ bootId: bootId(), gpus });
    if (file && text !== this.#kept && replacePrivate(file, text, ".new").ok) this.#kept = text;
  }
}

/** `result`: a reading, or why there is none. `hasResponse`: nvidia-smi works for some GPU. */
function judged(
  gpu: Watched,
  result: GpuReading | string,
  { hasResponse, counts, isShared }: Record<"hasResponse" | "counts" | "isShared", boolean>,
): Watched {
  const { minor, uuid, files } = gpu;
  const reading = typeof result === "string" ? undefined : result;
  const { model = gpu.model, memory = gpu.memory, memoryUsed, utilization } = reading ?? {};
  const facts = { minor, uuid, files, model, memory, memoryUsed, utilization };
  const failure = typeof result === "string" ? result : result.failure;
  if (failure !== undefined) {
    const isBroken = brokenIn(failure) !== undefined || (hasResponse && gpu.isSuspect);
    return { ...facts, failure, isBroken, isSuspect: hasResponse };
  }
  // It is not broken, so a task that runs on it may finish.
  const wrongMode = reading && wrongModeOf(reading, isShared);
  if (wrongMode) return { ...facts, failure: wrongMode };
  const goodPolls = (gpu.goodPolls ?? 0) + Number(counts);
  return gpu.failure && goodPolls < GOOD_POLLS
    ? { ...facts, failure: gpu.failure, goodPolls }
    : facts;
}

/** A clause with advice, if tasks could not use the GPU in its present mode. */
function wrongModeOf({ uuid, hasMig, admits }: GpuReading, isShared: boolean): string | undefined {
  const run = (flag: string): string => `run \`nvidia-smi -i ${uuid} ${flag}\``;
  const leaveOut = "or leave it out with --nvidia-gpu-devices";
  if (hasMig)
    return `MIG is enabled, but tasks get only whole GPUs (${run("-mig 0")}, ${leaveOut})`;
  if (admits === "NONE")
    return `its compute mode is PROHIBITED (${run("-c DEFAULT")}, ${leaveOut})`;
  if (admits === "MANY" || !isShared) return undefined;
  if (existsSync(join(process.env.CUDA_MPS_PIPE_DIRECTORY || MPS_DIRECTORY, "control")))
    return undefined;
  return `it is shared, but its compute mode admits only one process (${run("-c DEFAULT")}, or remove it from --shared-gpus)`;
}
