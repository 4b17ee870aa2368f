/**
 * Combines containerizers by Mesos' rule: "docker" runs containers of type DOCKER, and "mesos"
 * (chosen by `--containerizer`) runs all others. A nested container goes where its parent went.
 */

import { defined } from "../../worker/std/assert.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { errnoOf, onceWritable } from "../system/files.ts";
import { findRuntime } from "./cgroups/oci/find-runtime.ts";
import type { WithSpare } from "./cgroups/spare-parent.ts";
import {
  type ContainerId,
  type Containerizer,
  type ContainerizerOptions,
  type ContainerRecord,
  type ContainerSpec,
  describeLaunchError,
  type LaunchError,
  type Launched,
  type RecoveredContainer,
  type Recovery,
  type ResourceLimits,
} from "./containerizer.ts";
import { DevicePool } from "./devices/pool.ts";
import { DockerContainerizer } from "./docker/docker-containerizer.ts";
import { DockerRecords } from "./docker/records.ts";
import { ForwardingContainerizer } from "./forwarding.ts";
import { ImagedContainerizer } from "./images/imaged-containerizer.ts";
import type { ImageOptions, ImageRequest, RuntimeChoice } from "./images/options.ts";
import { ImageStore, type Pruned } from "./images/store.ts";
import type { ImageSupport } from "./images/support.ts";
import { type ContainerizerKind, containerizers, type MesosContainerizerKind } from "./index.ts";
import type { MachineView } from "./network/machine-view.ts";
import { NetworkedContainerizer } from "./network/networked-containerizer.ts";
import type { WithProjects } from "./network/projects.ts";
import type { Resolvers, WithResolvers } from "./resolvers.ts";

/** Thousandths of a CPU. */
const CPUS_LIMIT_MIN = 10;

/** The values of `--containerizers`, as in Mesos. */
export type ContainerizerName = "mesos" | "docker";

type ImageSettings = ImageOptions & { readonly runtimeChoice: RuntimeChoice };

/** Advice for when a containerizer fails its check. `process` works wherever any does. */
const ADVICE: { readonly [K in ContainerizerKind]: string } = {
  process: "",
  cgroups: "; or start the agent with --containerizer process, which runs tasks without isolation",
  docker: "",
};

/** Checks and creates the enabled containerizers. The error says which cannot work, and why. */
export async function composeContainerizers(
  choice: {
    readonly containerizers: readonly ContainerizerName[];
    /** The implementation behind "mesos". */
    readonly containerizer: MesosContainerizerKind;
    /** Caps each container at the CPUs that it requests. */
    readonly capsCpus?: boolean;
  },
  options: ContainerizerOptions &
    WithResolvers &
    WithProjects &
    Pick<Composed, "devices" | "spare">,
  images?: ImageSettings,
): Promise<Result<ComposingContainerizer, string>> {
  const made: { [N in ContainerizerName]?: Containerizer } = {};
  for (const name of choice.containerizers) {
    const kind = name === "mesos" ? choice.containerizer : name;
    const checked = await containerizers[kind].check(options);
    if (!checked.ok) {
      const { why } = checked.error;
      return err(`the ${kind} containerizer does not work on this machine: ${why}${ADVICE[kind]}`);
    }
    made[name] = containerizers[kind].create(options);
  }
  const { mesos } = made;
  const hasImages = mesos && images && choice.containerizer === "cgroups";
  const imaged = hasImages ? await withImages(mesos, options, images) : undefined;
  if (imaged?.ok === false) return imaged;
  if (imaged !== undefined) made.mesos = imaged.value;
  const { networks } = options;
  if (made.mesos !== undefined && networks !== undefined && choice.containerizer === "cgroups")
    made.mesos = new NetworkedContainerizer(made.mesos, { ...options, networks });
  const records = new DockerRecords(options.runtimeDirectory);
  const { capsCpus = false } = choice;
  const isDocker = (id: ContainerId): boolean => records.has(id);
  return ok(
    new ComposingContainerizer({
      ...made,
      capsCpus,
      isDocker,
      images: imaged?.value,
      resolvers: options.resolvers,
      spare: options.spare,
      devices: options.devices ?? new DevicePool(options),
      isUnisolated: choice.containerizer === "process",
    }),
  );
}

/** Only the store must work at startup. With other obstacles, the agent offers no images. */
async function withImages(
  mesos: Containerizer,
  options: ContainerizerOptions,
  images: ImageSettings,
): Promise<Result<ImagedContainerizer, string>> {
  try {
    const { temporaryDirectory } = new ImageStore(images.storeDirectory);
    const find = (appArmorProfile?: string) =>
      findRuntime(images.runtimeChoice, { ...options, appArmorProfile }, temporaryDirectory);
    const imaged = new ImagedContainerizer(mesos, {
      ...images,
      ...(images.runtimeChoice === "none" ? { runtime: await find() } : { findRuntime: find }),
      pulled: (tookMs) => options.imagePulled?.("MESOS", tookMs),
      log: options.log,
    });
    await imaged.support.refresh();
    return ok(imaged);
  } catch (cause) {
    const where = `--docker-store-dir ${images.storeDirectory}`;
    return err(`cannot store images in ${where}: ${errnoOf(cause)}; choose another directory`);
  }
}

export interface Composed extends WithSpare {
  /** Absent if not enabled. */
  readonly mesos?: Containerizer;
  readonly docker?: Containerizer;
  /** The image functions of `mesos`. */
  readonly images?: Pick<ImagedContainerizer, "prune" | "fetchImage" | "support">;
  readonly capsCpus?: boolean;
  readonly resolvers?: Resolvers;
  readonly devices?: DevicePool;
  /** Containers of `mesos` see all devices of the machine. */
  readonly isUnisolated?: boolean;
  /** Whether the container has a Docker record on disk. */
  readonly isDocker: (id: ContainerId) => boolean;
}

export class ComposingContainerizer extends ForwardingContainerizer implements Containerizer {
  readonly #composed: Composed;
  /** The containerizer of each container, until it is removed. */
  readonly #names = new Map<ContainerId, ContainerizerName>();

  constructor(composed: Composed) {
    super();
    this.#composed = composed;
    if (composed.devices) composed.devices.onFailure = (id) => void this.destroy(id);
  }

  /** Undefined if this agent runs no images itself. */
  get imageSupport(): ImageSupport | undefined {
    return this.#composed.images?.support;
  }

  get runsOnSpareCpus(): boolean {
    return this.#composed.spare?.ok === true;
  }

  async recover(known: readonly ContainerRecord[]): Promise<Recovery> {
    const found = new Map<ContainerId, RecoveredContainer>();
    const orphans: ContainerId[] = [];
    const { devices } = this.#composed;
    devices?.recover(known.map((record) => record.containerId));
    for (const record of known) {
      const name = this.#composed.isDocker(record.containerId) ? "docker" : "mesos";
      this.#names.set(record.containerId, name);
    }
    for (const name of ["mesos", "docker"] as const) {
      const records = known.filter(({ containerId }) => this.#names.get(containerId) === name);
      const containerizer = this.#composed[name];
      if (containerizer === undefined) {
        // Do not report them lost: they may be running.
        if (records.length > 0) throw new Error(whyNeeded(name, records.length));
        continue;
      }
      const recovery = await containerizer.recover(records);
      for (const it of recovery.containers) {
        const isEnded = it.state === "ENDED" && devices?.has(it.containerId);
        const termination = isEnded && (await devices?.ended(it.containerId, it.termination));
        found.set(it.containerId, termination ? { ...it, termination } : it);
      }
      orphans.push(...recovery.orphans);
    }
    const containers = known.flatMap((record) => found.get(record.containerId) ?? []);
    await this.#composed.resolvers?.recover(containers);
    this.#releaseSpare();
    return { containers, orphans };
  }

  async launch(spec: ContainerSpec): Promise<Result<Launched, LaunchError>> {
    const { containerId, inside, docker } = spec;
    if (this.#names.has(containerId)) return err({ code: "CONTAINER_EXISTS", containerId });
    const own = docker === undefined ? "mesos" : "docker";
    const name = inside === undefined ? own : (this.#names.get(inside) ?? own);
    const containerizer = this.#composed[name];
    if (containerizer === undefined) return err({ code: "CONTAINERIZER_NOT_ENABLED", name });
    this.#names.set(containerId, name);
    const limits = this.#capped(spec.limits);
    const { resolvers, devices, isUnisolated } = this.#composed;
    const isIsolated = name === "docker" || !isUnisolated;
    const assigned = (await devices?.assign(spec, { isIsolated })) ?? ok(spec);
    // Docker and the CNI networks ask for a container's resolver when they know its network.
    const isOnHost = docker === undefined && spec.network === undefined;
    const resolving = (isOnHost && assigned.ok && resolvers?.onHost(assigned.value)) || assigned;
    const launched = resolving.ok
      ? await this.#launchIn(containerizer, { ...resolving.value, limits })
      : resolving;
    if (launched.ok) resolvers?.started(containerId, launched.value.pid);
    else this.#forget(containerId);
    return launched;
  }

  async #launchIn(containerizer: Containerizer, spec: ContainerSpec) {
    if (!spec.isSpare || spec.inside !== undefined) return await containerizer.launch(spec);
    const { spare = err("it has no idle cgroup") } = this.#composed;
    if (!spare.ok)
      return err<LaunchError>({ code: "NOT_SUPPORTED", what: "spare CPUs", why: spare.error });
    const docker = spec.docker && { ...spec.docker, cgroupParent: spare.value.dockerName };
    return await spare.value.launching(() => containerizer.launch({ ...spec, docker }));
  }

  #releaseSpare(): void {
    if (this.#composed.spare?.ok) this.#composed.spare.value.release();
  }

  override update(id: ContainerId, limits: ResourceLimits) {
    return super.update(id, this.#capped(limits));
  }

  override wait(id: ContainerId) {
    const { devices } = this.#composed;
    const ended = super.wait(id);
    return devices?.has(id) ? ended.then((end) => devices.ended(id, end)) : ended;
  }

  takeGpuUse(id: ContainerId) {
    return this.#composed.devices?.takeUse(id);
  }

  async remove(id: ContainerId): Promise<void> {
    await onceWritable(() => this.delegate(id).remove(id));
    this.#forget(id);
  }

  #forget(id: ContainerId): void {
    this.#names.delete(id);
    this.#releaseSpare();
    this.#composed.resolvers?.release(id);
    this.#composed.devices?.forget(id);
  }

  close(): void {
    this.#composed.mesos?.close?.();
    this.#composed.docker?.close?.();
  }

  /** Caps CPUs at the request if the operator wants that and the task sets no limit itself. */
  #capped(limits: ResourceLimits): ResourceLimits {
    const { cpusRequest, cpusLimit, isCpusUncapped } = limits;
    const isOpen = cpusLimit === undefined && isCpusUncapped !== true;
    if (this.#composed.capsCpus !== true || !isOpen) return limits;
    return { ...limits, cpusLimit: Math.max(cpusRequest, CPUS_LIMIT_MIN) };
  }

  /** Without image support this succeeds, and the launch is refused later. */
  async fetchImage(request: ImageRequest): Promise<Result<void, LaunchError>> {
    return (await this.#composed.images?.fetchImage(request)) ?? ok(undefined);
  }

  /** Deletes unused images, except those named. Docker's images are left alone. */
  async pruneImages(excluded: readonly string[]): Promise<Pruned> {
    return (await this.#composed.images?.prune(excluded)) ?? { images: [], bytes: 0 };
  }

  /** Undefined if the agent does not use Docker. */
  get docker(): DockerContainerizer | undefined {
    const { docker } = this.#composed;
    return docker instanceof DockerContainerizer ? docker : undefined;
  }

  /** Returns a clause for each container whose CNI network stays broken. */
  async repairNetworks(machine: MachineView): Promise<ReadonlyMap<ContainerId, string>> {
    const { mesos } = this.#composed;
    return mesos instanceof NetworkedContainerizer ? await mesos.repair(machine) : new Map();
  }

  async unmapPort(id: ContainerId, hostPort: number): Promise<boolean> {
    const { mesos } = this.#composed;
    return !(mesos instanceof NetworkedContainerizer) || (await mesos.unmapPort(id, hostPort));
  }

  /** Either containerizer can answer for an unknown container. */
  protected delegate(id: ContainerId): Containerizer {
    const { mesos, docker } = this.#composed;
    const named = this.#names.get(id) === "docker" ? docker : mesos;
    return defined(named ?? mesos ?? docker, "an agent has at least one containerizer");
  }
}

function whyNeeded(name: ContainerizerName, count: number): string {
  const refused = describeLaunchError({ code: "CONTAINERIZER_NOT_ENABLED", name });
  return `${count} tasks from this work directory may still be running under the ${name} containerizer, which is now disabled: ${refused}`;
}
