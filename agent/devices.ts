/** Finds the machine's GPUs and other devices, and reports changes in them and its faults. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import {
  GPU_FAILURES_ATTRIBUTE,
  GPU_MEMORY_ATTRIBUTE,
  GPU_MODEL_ATTRIBUTE,
  GPU_SHARE,
  GPU_SHARED_ATTRIBUTE,
} from "../worker/protocol/agents/gpu-attributes.ts";
import { DISK_PRESSURE_ATTRIBUTE } from "../worker/protocol/records/agent-state.ts";
import {
  faultAttributes,
  MACHINE_FAULTS,
  type MachineFault,
  type MachineFaults,
} from "../worker/protocol/records/machine-faults.ts";
import type * as mesos from "../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../worker/std/result.ts";
import { DevicePool } from "./containerizer/devices/pool.ts";
import { AMD_KIND, gpuId } from "./containerizer/devices/spec.ts";
import type { Log } from "./host/log.ts";
import type { WorkDirectory } from "./host/stored/work-directory.ts";
import { awaitCdiRefresh } from "./machine-resources/cdi-refresh.ts";
import { GpuMonitor } from "./machine-resources/gpu-monitor.ts";
import { NvidiaSmi } from "./machine-resources/nvidia-smi.ts";
import type { Config } from "./options/config.ts";
import { ignoreErrors, readIfReadable, replacePrivate } from "./system/files.ts";

const POLL_MS = 10_000;
const FAILURES_LENGTH_MAX = 2_000;

export class AgentDevices {
  readonly pool: DevicePool;
  /** The previous process's faults. Registering without them would end their alerts. */
  readonly inheritedFaults: MachineFaults;
  readonly #faultFile: string;
  readonly #config: Config;
  readonly #monitor: GpuMonitor;
  readonly #log: Log;
  /** Otherwise it may have tasks to recover, which no missing device must prevent. */
  readonly #isFirstStart: boolean;
  #missingKinds: readonly string[] = [];
  #polls: Promise<void> = Promise.resolve();
  #nextPoll: Promise<void> | undefined;
  #base: mesos.AgentInfo = { hostname: "" };
  #described: mesos.AgentInfo | undefined;
  #diskPressure: number | undefined;
  #faults: MachineFaults;
  #onChange: ((info: mesos.AgentInfo) => void) | undefined;

  constructor(config: Config, { metaDirectory, runtimeDirectory }: WorkDirectory, log: Log) {
    const { gpuDevices: chosen, deviceKinds: kinds, gpuShares } = config.isolation;
    const [smi, file] = [new NvidiaSmi(), join(metaDirectory, "gpus.json")];
    const checkGpus = (): Promise<void> => this.#poll({ counts: false });
    this.pool = new DevicePool({ runtimeDirectory, kinds, gpuShares, checkGpus, log });
    this.#monitor = new GpuMonitor({
      smi,
      deviceDirectory: "/dev",
      chosen,
      shares: gpuShares,
      file,
      log,
    });
    this.#config = config;
    this.#log = log;
    this.#isFirstStart = !existsSync(join(metaDirectory, "agent-info.json"));
    this.#faultFile = join(metaDirectory, "faults.json");
    this.inheritedFaults = readFaults(this.#faultFile);
    this.#faults = this.inheritedFaults;
  }

  get mayHaveGpus(): boolean {
    const hasAmd = this.#config.isolation.deviceKinds.some(({ kind }) => kind === AMD_KIND);
    return hasAmd || this.#monitor.gpus.length > 0 || this.#monitor.problem !== undefined;
  }

  /** The error is a clause. */
  async find(): Promise<Result<void, string>> {
    const { containerizer, containerizers, isolation } = this.#config;
    const isIsolating = containerizer === "cgroups" || containerizers.includes("docker");
    if (isolation.deviceKinds.length > 0 && !isIsolating)
      return err("--devices needs --containerizer cgroups or Docker; run the agent as root");
    const shared = [...(isolation.gpuShares?.keys() ?? [])];
    const excluded = shared.find((minor) => isolation.gpuDevices?.includes(minor) === false);
    if (excluded !== undefined)
      return err(`--shared-gpus has GPU ${excluded}, so --nvidia-gpu-devices must list it too`);
    if (isolation.gpuDevices?.length !== 0) await this.#poll({ counts: true });
    if (isIsolating && this.#monitor.gpus.length > 0) await awaitCdiRefresh(this.#log);
    this.#missingKinds = await this.pool.findDevices();
    const { gpus, problem, listed = [] } = this.#monitor;
    const lacks = this.#missingKinds.map(
      (kind) => `no CDI spec in /etc/cdi or /var/run/cdi has a device of the kind ${kind}`,
    );
    const absent = (isolation.gpuDevices ?? shared).find(
      (minor) => !gpus.some((it) => it.minor === minor),
    );
    if (problem !== undefined && gpus.length === 0) {
      const failure = `${problem}; check the NVIDIA driver`;
      // A machine may have the program, and neither a GPU nor its driver.
      if (this.#wantsGpus && this.#isFirstStart) return err(failure);
      this.#log(`${failure}; this agent is starting without GPUs`);
    } else if (absent !== undefined) {
      const has = listed.join(", ") || "none";
      lacks.push(`GPU ${absent} was not found on this machine (nvidia-smi lists ${has})`);
    }
    if (this.#isFirstStart && lacks.length > 0) return err(lacks.join("; "));
    for (const lack of lacks) this.#log(lack);
    const models = [...new Set(gpus.flatMap(({ model }) => model ?? []))];
    if (models.length > 1) {
      this.#log(
        `this machine has different GPUs (${models.join(", ")}), and reports all as the one with the least memory; choose one model with --nvidia-gpu-devices`,
      );
    }
    return ok(undefined);
  }

  /** Adds the devices to the agent's info. */
  describe(base: mesos.AgentInfo): mesos.AgentInfo {
    const given = base.attributes ?? [];
    const found = this.#attributes().filter(({ name }) => !given.some((it) => it.name === name));
    const resources = this.#resources(base.resources ?? []);
    const info = { ...base, resources, attributes: [...given, ...found] };
    [this.#base, this.#described] = [base, info];
    return info;
  }

  /** Call it after recovery. It sets no timer on a machine without devices. */
  watch(onChange: (info: mesos.AgentInfo) => void): void {
    this.#onChange = onChange;
    const tick = async (): Promise<void> => {
      const hasNvidia = this.#monitor.gpus.length > 0 || this.#monitor.problem !== undefined;
      if (this.#missingKinds.length > 0) this.#missingKinds = await this.pool.findDevices();
      if (hasNvidia) await this.#poll({ counts: true });
      else this.#announce();
      if (hasNvidia || this.#missingKinds.length > 0) setTimeout(tick, POLL_MS).unref();
    };
    void tick();
  }

  setDiskPressure(percent: number | undefined): void {
    this.#diskPressure = percent;
    this.#announce();
  }

  /** `why`: its cause and advice, or undefined once it is over. */
  setFault(fault: MachineFault, why: string | undefined): void {
    if (why === this.#faults[fault]) return;
    this.#faults = { ...this.#faults, [fault]: why };
    this.#log(why ? `${fault} fault: ${why}` : `the ${fault} fault has ended`);
    if (!replacePrivate(this.#faultFile, JSON.stringify(this.#faults), ".new").ok)
      this.#log(`cannot write ${this.#faultFile}`);
    this.#announce();
  }

  get #wantsGpus(): boolean {
    const { isolation, resources } = this.#config;
    return (
      isolation.gpuDevices !== undefined ||
      isolation.gpuShares !== undefined ||
      isolation.isolation?.has("gpu/nvidia") === true ||
      resources.some(({ name }) => name === "gpus")
    );
  }

  /** Polls run one at a time. Callers that arrive during one share the next. */
  #poll(options: { counts: boolean }): Promise<void> {
    this.#nextPoll ??= this.#polls.then(async () => {
      this.#nextPoll = undefined;
      await this.#monitor.poll(options);
      this.pool.setGpus(this.#monitor.gpus);
      this.#announce();
    });
    this.#polls = this.#nextPoll;
    return this.#nextPoll;
  }

  #announce(): void {
    if (this.#onChange === undefined) return;
    const before = this.#described;
    const info = this.describe(this.#base);
    if (!isDeepStrictEqual(info, before)) this.#onChange(info);
  }

  /** An amount in `--resources` replaces the detected one, up to the number of healthy GPUs. */
  #resources(given: readonly mesos.Resource[]): readonly mesos.Resource[] {
    const { gpus, problem } = this.#monitor;
    const { defaultRole: role } = this.#config;
    const reservations = role === "*" ? [] : [{ type: "STATIC", role } as const];
    const counts = this.pool.counts();
    const found = [...counts].flatMap(([name, value]): mesos.Resource[] =>
      given.some((it) => it.name === name)
        ? []
        : [{ name, type: "SCALAR", scalar: { value }, reservations }],
    );
    // Otherwise `--resources` may declare GPUs that nvidia-smi does not list.
    const isLimited =
      problem !== undefined || counts.has(GPU_SHARE) || gpus.some(({ failure }) => failure);
    const left = new Map(this.pool.counts("HEALTHY"));
    return [...given, ...found].flatMap((resource) => {
      const { name, scalar } = resource;
      if (name !== "gpus" && name !== GPU_SHARE) return [resource];
      const most = isLimited ? (left.get(name) ?? 0) : Infinity;
      const value = Math.min(most, scalar?.value ?? 0);
      left.set(name, most - value);
      return value > 0 ? [{ ...resource, scalar: { value } }] : [];
    });
  }

  #attributes(): readonly mesos.Attribute[] {
    const { gpus, problem } = this.#monitor;
    const text = (name: string, value: string | undefined): mesos.Attribute[] =>
      value ? [{ name, type: "TEXT", text: { value } }] : [];
    const scalar = (name: string, value: number | undefined): mesos.Attribute[] =>
      value ? [{ name, type: "SCALAR", scalar: { value } }] : [];
    // A machine with mixed GPUs reports its smallest, since a task may get any of them.
    const named = gpus.filter(({ model }) => model !== undefined);
    const { model, memory } = named.sort((a, b) => (a.memory ?? 0) - (b.memory ?? 0))[0] ?? {};
    const failures = gpus.flatMap((gpu) => (gpu.failure ? `${gpuId(gpu)}: ${gpu.failure}` : []));
    const isExpected = gpus.length > 0 || this.#wantsGpus || existsSync("/dev/nvidiactl");
    const failure = failures.join("; ") || (isExpected ? problem : undefined);
    return [
      ...text(GPU_MODEL_ATTRIBUTE, model),
      ...scalar(GPU_MEMORY_ATTRIBUTE, memory),
      ...scalar(GPU_SHARED_ATTRIBUTE, this.pool.sharedGpuCount()),
      ...text(GPU_FAILURES_ATTRIBUTE, failure?.slice(0, FAILURES_LENGTH_MAX)),
      ...scalar(DISK_PRESSURE_ATTRIBUTE, this.#diskPressure),
      ...faultAttributes(this.#faults),
    ];
  }
}

/** A missing or torn file has no faults: the checks find them again. */
function readFaults(file: string): MachineFaults {
  const stored: Readonly<Record<string, unknown>> | null | undefined = ignoreErrors(() =>
    JSON.parse(readIfReadable(file) ?? "{}"),
  );
  const known = MACHINE_FAULTS.filter((fault) => typeof stored?.[fault] === "string");
  return Object.fromEntries(known.map((fault) => [fault, stored?.[fault]]));
}
