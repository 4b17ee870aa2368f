/**
 * Assigns GPUs and CDI devices to the containers of all containerizers, and records that in
 * `<id>.devices` for recovery. Whoever watches the GPUs reports their state with `setGpus`.
 */
import { rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { GPU_FAILURE, GPU_SHARE } from "../../../worker/protocol/agents/gpu-attributes.ts";
import { HOUR_MS } from "../../../worker/std/periods.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { ignoreErrors, readIfReadable, replacePrivate } from "../../system/files.ts";
import type {
  ContainerId,
  ContainerSpec,
  ContainerTermination,
  LaunchError,
} from "../containerizer.ts";
import { listRecords } from "../record-folders.ts";
import {
  CDI_DIRECTORIES,
  type CdiDevice,
  type CdiRegistry,
  deviceOfGpu,
  distinctDevices,
  editsOf,
  GENERATE_NVIDIA_SPEC,
  isMigSlice,
  readCdi,
} from "./cdi.ts";
import { staleNumbers } from "./outdated.ts";
import {
  AMD_KIND,
  type AssignedDevices,
  type DeviceKind,
  type GpuDevice,
  type GpuUse,
  gpuId,
  hasCdiGpus,
  NVIDIA_KIND,
} from "./spec.ts";

/** How long the end of a failed container waits for a look at its GPUs. */
const CHECK_TIMEOUT_MS = 5_000;
/** A task sets this variable to 1 if its image needs no libraries from the machine. */
const OWN_DRIVER = "RIMROCK_GPU_DRIVER_IN_IMAGE";

export interface GpuState extends GpuDevice {
  /** A clause. Set while the GPU is withdrawn. */
  readonly failure?: string;
  /** It cannot compute, so its container must stop. Otherwise its state is only unknown. */
  readonly isBroken?: boolean;
  readonly utilization?: number;
  /** MiB. */
  readonly memoryUsed?: number;
}

export interface PoolOptions {
  readonly runtimeDirectory: string;
  readonly kinds?: readonly DeviceKind[];
  /** By minor number: the shares of each GPU that is not offered as a whole. */
  readonly gpuShares?: ReadonlyMap<number, number> | undefined;
  readonly cdiDirectories?: readonly string[];
  /** Resolves once `setGpus` has been called with fresh readings. */
  readonly checkGpus?: () => Promise<void>;
  readonly log?: (line: string) => void;
}

interface Slot {
  /** A GPU's UUID, or else a CDI name. */
  readonly id: string;
  readonly resource: string;
  readonly shares: number;
  readonly gpu?: GpuState;
}

/** The content of `<id>.devices`. */
interface Holding {
  /** Of slots, once per share. Earlier releases recorded a GPU's minor number. */
  readonly ids: readonly string[];
  /** Nested containers get these too. */
  readonly environment?: Readonly<Record<string, string>>;
  readonly groupIds?: readonly number[];
  /** The message for a container that a GPU has stopped. */
  readonly failure?: string;
}

export class DevicePool {
  /** Destroys a container whose GPU has failed. */
  onFailure: (id: ContainerId) => void = () => {};
  readonly #options: PoolOptions;
  readonly #holdings = new Map<ContainerId, Holding>();
  /** The containers in `#holdings` that have ended, and so hold nothing. */
  readonly #ended = new Set<ContainerId>();
  readonly #gpuSeconds = new Map<ContainerId, number>();
  /** By GPU: when it was last seen busy or free. */
  readonly #activeMs = new Map<string, number>();
  readonly #logged = new Set<string>();
  #accruedMs = performance.now();
  #gpus: readonly GpuState[] = [];
  #others: readonly Slot[] = [];

  constructor(options: PoolOptions) {
    this.#options = options;
  }

  get gpus(): readonly GpuState[] {
    return this.#gpus;
  }

  setGpus(gpus: readonly GpuState[]): void {
    this.#accrue();
    this.#gpus = gpus;
    for (const id of this.#holdings.keys()) this.#stopIfBroken(id);
  }

  /** Looks for the devices of `--devices`. Returns the kinds that have none. */
  async findDevices(): Promise<readonly string[]> {
    const { kinds = [] } = this.#options;
    if (kinds.length === 0) return [];
    const registry = await this.#readCdi();
    const missing: string[] = [];
    this.#others = kinds.flatMap(({ kind, shares }) => {
      const devices = distinctDevices(registry, kind);
      if (devices.length === 0) missing.push(kind);
      const resource = kind === AMD_KIND ? "gpus" : kind;
      return devices.map(({ name }) => ({ id: name, resource, shares }));
    });
    return missing;
  }

  /** By resource name. The GPUs that are withdrawn count only toward "ALL". */
  counts(which: "ALL" | "HEALTHY" = "ALL"): ReadonlyMap<string, number> {
    const counts = new Map<string, number>();
    for (const { resource, shares, gpu } of this.#slots()) {
      const count = which === "HEALTHY" && gpu?.failure ? 0 : shares;
      counts.set(resource, (counts.get(resource) ?? 0) + count);
    }
    return counts;
  }

  /** How many GPUs the offered shares stand for. */
  sharedGpuCount(): number {
    return this.#slots().filter((it) => it.resource === GPU_SHARE && !it.gpu?.failure).length;
  }

  /** Returns the spec with its devices. `isIsolated`: the container sees only those. */
  async assign(
    spec: ContainerSpec,
    { isIsolated }: { readonly isIsolated: boolean },
  ): Promise<Result<ContainerSpec, LaunchError>> {
    const { containerId: id, inside } = spec;
    // Other resources may have a name like a CDI kind too.
    const wanted = Object.entries(spec.deviceCounts ?? {}).filter(
      ([name]) => name === GPU_SHARE || this.#options.kinds?.some(({ kind }) => kind === name),
    );
    const gpuCount = spec.docker?.gpus ?? spec.gpus ?? 0;
    if (gpuCount > 0) wanted.push(["gpus", gpuCount]);
    if (inside !== undefined || wanted.length === 0) {
      const outer = inside && this.#holdings.get(inside);
      if (outer) return ok(withHolding(spec, outer));
      if (isIsolated || this.#gpus.length === 0) return ok(spec);
      return ok({ ...spec, environment: { CUDA_VISIBLE_DEVICES: "", ...spec.environment } });
    }
    // Specs are read for each launch, because a driver upgrade changes them.
    const registry = await this.#readCdi();
    const slots = this.#choose(wanted);
    if (!slots.ok) return slots;
    const described = isIsolated ? slots.value : slots.value.filter(({ gpu }) => !gpu);
    const devices = describe(described, registry);
    if (!devices.ok) return devices;
    const edits = editsOf(devices.value);
    const distinct = [...new Set(slots.value)];
    const gpus = distinct.flatMap(({ gpu }) => gpu ?? []);
    const assigned = { gpus, cdiNames: devices.value.map(({ name }) => name), edits };
    const unusable = isIsolated ? whyUnusable(spec, assigned, registry) : undefined;
    if (unusable !== undefined) return err(unusable);
    const gpuIds = distinct
      .flatMap((it) => (it.gpu || it.resource === "gpus" ? it.id : []))
      .join(",");
    const environment = {
      ...Object.fromEntries(edits.env.map((it) => it.split(/=(.*)/s, 2))),
      ...(gpuIds && { RIMROCK_GPUS: gpuIds }),
      // Only where it is needed: some programs parse it as a list of integers.
      ...(gpuIds && !isIsolated && { CUDA_VISIBLE_DEVICES: gpuIds }),
    };
    const groupIds = edits.additionalGids.filter((gid) => gid !== 0);
    const holding = { ids: slots.value.map((it) => it.id), environment, groupIds };
    // After a rollback, an earlier release reads this file.
    const minors = gpus.map(({ minor }) => minor).join(",");
    const legacy = minors ? replacePrivate(this.#pathOf(id, ".gpus"), minors, ".new") : undefined;
    if (legacy?.ok === false) return legacy;
    this.#accrue();
    const written = this.#record(id, holding);
    if (!written.ok) return written;
    return ok({ ...withHolding(spec, holding), devices: assigned });
  }

  /** Call it before the containerizers recover, which may delete records. */
  recover(known: readonly ContainerId[]): void {
    const { runtimeDirectory } = this.#options;
    const recorded = ignoreErrors(() => listRecords(runtimeDirectory, ".devices")) ?? [];
    for (const id of recorded) if (!known.includes(id)) this.#deleteRecords(id);
    for (const id of known) {
      const text = recorded.includes(id) ? readIfReadable(this.#pathOf(id, ".devices")) : undefined;
      const holding: Holding | undefined = text && ignoreErrors(() => JSON.parse(text));
      const minors = holding ? undefined : readIfReadable(this.#pathOf(id, ".gpus"));
      if (holding) this.#holdings.set(id, holding);
      else if (minors) this.#holdings.set(id, { ids: minors.split(",") });
    }
  }

  /** Frees an ended container's devices. Returns its end, with the failed GPU as its cause. */
  async ended(id: ContainerId, end: ContainerTermination): Promise<ContainerTermination> {
    if (!this.#holdings.has(id)) return end;
    const hasFailed = end.kind !== "EXITED" || end.code !== 0;
    // A program usually crashes on a failed GPU before the next poll.
    if (hasFailed && !this.#ended.has(id) && this.#gpusOf(id).length > 0) {
      this.#stopIfBroken(id);
      const timeout = sleep(CHECK_TIMEOUT_MS, undefined, { ref: false });
      if (!this.#holdings.get(id)?.failure)
        await Promise.race([this.#options.checkGpus?.(), timeout]);
    }
    this.#accrue();
    const holding = this.#holdings.get(id);
    if (holding !== undefined) this.#ended.add(id);
    const message = hasFailed ? holding?.failure : undefined;
    return message === undefined ? end : { kind: "LIMITED", reason: "GPU", message };
  }

  forget(id: ContainerId): void {
    if (!this.#holdings.delete(id)) return;
    this.#ended.delete(id);
    this.#gpuSeconds.delete(id);
    this.#deleteRecords(id);
  }

  #deleteRecords(id: ContainerId): void {
    for (const suffix of [".devices", ".gpus"])
      ignoreErrors(() => rmSync(this.#pathOf(id, suffix)));
  }

  has(id: ContainerId): boolean {
    return this.#holdings.has(id);
  }

  /** Undefined unless the container has a GPU that reports its utilization. */
  takeUse(id: ContainerId): GpuUse | undefined {
    if (!this.#holdings.has(id)) return undefined;
    this.#accrue();
    const seconds = this.#gpuSeconds.get(id);
    this.#gpuSeconds.delete(id);
    const idle = this.#gpusOf(id).filter(
      (gpu) => this.#accruedMs - (this.#activeMs.get(gpuId(gpu)) ?? Infinity) >= HOUR_MS,
    );
    return seconds === undefined ? undefined : { seconds, idle: idle.length };
  }

  /** Each reading counts until the next. */
  #accrue(): void {
    const nowMs = performance.now();
    const seconds = (nowMs - this.#accruedMs) / 1_000;
    this.#accruedMs = nowMs;
    for (const gpu of this.#gpus) {
      const holders = this.#holders(gpuId(gpu), gpu);
      if (holders.length === 0 || gpu.utilization !== 0 || !this.#activeMs.has(gpuId(gpu)))
        this.#activeMs.set(gpuId(gpu), nowMs);
      if (gpu.utilization === undefined) continue;
      // The driver does not report who computes, so each share gets an equal part.
      const part = (gpu.utilization * seconds) / holders.length;
      for (const id of holders) this.#gpuSeconds.set(id, (this.#gpuSeconds.get(id) ?? 0) + part);
    }
  }

  #stopIfBroken(id: ContainerId): void {
    const holding = this.#holdings.get(id);
    const gpu = this.#gpusOf(id).find(({ isBroken }) => isBroken);
    if (holding === undefined || gpu === undefined) return;
    // On a full disk, only a restart of the agent would lose the cause.
    if (!holding.failure)
      this.#record(id, { ...holding, failure: `${GPU_FAILURE}${gpuId(gpu)}: ${gpu.failure}` });
    this.onFailure(id);
  }

  #choose(wanted: readonly (readonly [string, number])[]): Result<readonly Slot[], LaunchError> {
    const chosen: Slot[] = [];
    const own = (slot: Slot): number => chosen.filter((it) => it === slot).length;
    const load = (slot: Slot): number => this.#holders(slot.id, slot.gpu).length + own(slot);
    for (const [resource, count] of wanted) {
      const all = this.#slots().filter((slot) => slot.resource === resource);
      for (let taken = 0; taken < count; taken++) {
        const free = all.filter((slot) => !slot.gpu?.failure && load(slot) < slot.shares);
        // A program that asks for two shares expects two GPUs, even if one of them is busier.
        const [slot] = free.sort((a, b) => own(a) - own(b) || load(a) - load(b));
        if (slot !== undefined) {
          chosen.push(slot);
          continue;
        }
        // The offer was made before the GPU was withdrawn.
        const failed = all.find(({ gpu }) => gpu?.failure);
        if (failed) return err({ code: "GPU_FAILED", why: `${failed.id}: ${failed.gpu?.failure}` });
        const noun = resource === "gpus" ? "GPUs" : `devices of ${resource}`;
        const why = `only ${taken} of ${this.counts().get(resource) ?? 0} ${noun} are free`;
        return err({ code: "NOT_SUPPORTED", what: `${count} ${noun}`, why });
      }
    }
    return ok(chosen);
  }

  #slots(): readonly Slot[] {
    const gpus = this.#gpus.map((gpu) => {
      const shares = this.#options.gpuShares?.get(gpu.minor);
      return { id: gpuId(gpu), resource: shares ? GPU_SHARE : "gpus", shares: shares ?? 1, gpu };
    });
    return [...gpus, ...this.#others];
  }

  /** Once per share. */
  #holders(slotId: string, gpu: GpuDevice | undefined): readonly ContainerId[] {
    const isIt = (id: string): boolean => id === slotId || id === String(gpu?.minor);
    return [...this.#holdings].flatMap(([holder, { ids }]) =>
      this.#ended.has(holder) ? [] : ids.filter(isIt).map(() => holder),
    );
  }

  #gpusOf(id: ContainerId): readonly GpuState[] {
    return this.#gpus.filter((gpu) => this.#holders(gpuId(gpu), gpu).includes(id));
  }

  #record(id: ContainerId, holding: Holding): Result<void, LaunchError> {
    this.#holdings.set(id, holding);
    return replacePrivate(this.#pathOf(id, ".devices"), JSON.stringify(holding), ".new");
  }

  async #readCdi(): Promise<CdiRegistry> {
    const registry = await readCdi(this.#options.cdiDirectories ?? CDI_DIRECTORIES);
    for (const problem of registry.problems) {
      if (!this.#logged.has(problem)) this.#options.log?.(problem);
      this.#logged.add(problem);
    }
    return registry;
  }

  #pathOf(id: ContainerId, suffix: string): string {
    return `${this.#options.runtimeDirectory}/${id}${suffix}`;
  }
}

function withHolding(spec: ContainerSpec, { environment, groupIds }: Holding): ContainerSpec {
  return { ...spec, environment: { ...spec.environment, ...environment }, groupIds };
}

/** NVIDIA GPUs are left out if the machine has no spec for them. */
function describe(
  slots: readonly Slot[],
  registry: CdiRegistry,
): Result<readonly CdiDevice[], LaunchError> {
  const nvidia = distinctDevices(registry, NVIDIA_KIND);
  const whole = nvidia.filter((device) => !isMigSlice(device));
  const devices = new Set<CdiDevice>();
  for (const { id, gpu } of slots) {
    if (gpu && nvidia.length === 0) continue;
    const device = gpu ? deviceOfGpu(whole, gpu) : registry.devices.find((it) => it.name === id);
    if (device === undefined) {
      const next = gpu ? "run `nvidia-ctk cdi generate` again" : "restore it, or restart the agent";
      const isSliced = gpu && deviceOfGpu(nvidia, gpu);
      const lack = isSliced ? "the CDI spec has only its MIG slices" : "no CDI spec describes it";
      const why = [lack, next, ...registry.problems].join("; ");
      return err({ code: "NOT_SUPPORTED", what: `the device ${id}`, why });
    }
    devices.add(device);
  }
  return ok([...devices]);
}

/** Catches the containers that would start, but could not use their devices. */
function whyUnusable(
  { docker, image, environment }: ContainerSpec,
  devices: AssignedDevices,
  { problems }: CdiRegistry,
): LaunchError | undefined {
  if (docker !== undefined) {
    // The daemon reads the specs itself, so the agent cannot correct their numbers.
    const stale = staleNumbers(devices.edits);
    if (stale.length === 0) return undefined;
    const why = `the CDI spec is out of date: ${stale.join("; ")}; generate it again`;
    return { code: "NOT_SUPPORTED", what: devices.cdiNames.join(", "), why };
  }
  const lacksDriver = image !== undefined && devices.gpus.length > 0 && !hasCdiGpus(devices);
  if (!lacksDriver || environment[OWN_DRIVER] === "1") return undefined;
  const why = [
    `the machine has no CDI spec of ${NVIDIA_KIND}`,
    `run \`${GENERATE_NVIDIA_SPEC}\` on it, or set ${OWN_DRIVER}=1 in the task if its image contains the driver`,
    ...problems,
  ].join("; ");
  return { code: "NOT_SUPPORTED", what: "the NVIDIA driver", why };
}
