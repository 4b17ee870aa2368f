/**
 * Runs containers through a Docker daemon. Docker is the source of truth; records on disk say which
 * containers are ours and how far each launch got.
 *
 * 1. A record exists before any request to Docker, and until `remove`.
 * 2. `wait` resolves once, after all output is in the sandbox.
 * 3. Only containers with this work directory's label are touched.
 * 4. An unreachable daemon makes no container ended or lost; we ask again when it is back. The
 *    exception is `abandon`, which also gives up the output that was not yet read.
 */

import { constants } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import type { ResourceStatistics } from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { makePrivateDirectory } from "../../system/files.ts";
import type { SpareParent, WithSpare } from "../cgroups/spare-parent.ts";
import {
  type ContainerId,
  type Containerizer,
  type ContainerizerOptions,
  type ContainerNotRunning,
  type ContainerRecord,
  type ContainerSpec,
  type ContainerTermination,
  containerId,
  describeLaunchError,
  type KillError,
  type LaunchError,
  type Launched,
  type Limitation,
  type Recovery,
  type ResizeError,
  type ResourceLimits,
  type TerminalSize,
  type UpdateError,
  type UsageError,
} from "../containerizer.ts";
import { DiskWatch, measureFolder } from "../disk-watch.ts";
import type { WithResolvers } from "../resolvers.ts";
import { isAlive, lost } from "../supervisor/ends.ts";
import { hasRunnableThread } from "../supervisor/process-table.ts";
import { OWNER_LABEL } from "./create-body.ts";
import {
  DockerContainer,
  type LaunchTools,
  launchedAs,
  launchRefusal,
  makeAndStart,
  recoverContainer,
} from "./docker-launch.ts";
import { Engine } from "./engine.ts";
import { EngineCalls, EventWatch } from "./engine-calls.ts";
import { Execs } from "./execs.ts";
import { Images } from "./images.ts";
import { type Inspected, memoryLimitation, statisticsOf, terminationOf } from "./inspected.ts";
import { LogPump } from "./log-pump.ts";
import { ranOutOfMemory } from "./out-of-memory.ts";
import { initOf, Outage, outageText } from "./outage.ts";
import { PulledImages } from "./pulled-images.ts";
import { DockerRecords } from "./records.ts";
import type { DockerOptions } from "./spec.ts";
import { startDockerWatchdog } from "./watchdog.ts";

const KILL_RETRY_MIN_MS = 20;
const KILL_RETRY_MAX_MS = 2_000;
const REMOVED = "The container was removed from Docker outside of Rimrock";
const ABANDONED = "The container's process has exited, and the Docker daemon is not responding";

export class DockerContainerizer implements Containerizer {
  readonly pulledImages: PulledImages;
  readonly #options: DockerOptions;
  readonly #log: (line: string) => void;
  readonly #engine: Engine;
  readonly #spare: SpareParent | undefined;
  readonly #calls: EngineCalls;
  readonly #records: DockerRecords;
  readonly #tools: LaunchTools;
  readonly #execs: Execs;
  readonly #outage: Outage;
  readonly #disk: DiskWatch | undefined;
  readonly #containers = new Map<ContainerId, DockerContainer>();
  #watch: EventWatch | undefined;
  #owner: string | undefined;
  /** Orphans cannot be identified before recovery. */
  #isRecovered = false;

  constructor(given: ContainerizerOptions & WithResolvers & WithSpare, options: DockerOptions) {
    this.#spare = given.spare?.ok ? given.spare.value : undefined;
    const { runtimeDirectory, log } = given;
    this.#options = options;
    this.#log = log ?? (() => {});
    this.#engine = new Engine(options.socketPath);
    this.#calls = new EngineCalls(this.#engine, this.#log);
    this.#outage = new Outage(this.#engine);
    this.#records = new DockerRecords(runtimeDirectory);
    const dockerIdOf = (id: ContainerId): string | undefined => {
      const container = this.#running(id);
      return container.ok ? container.value.dockerId : undefined;
    };
    this.#execs = new Execs(this.#engine, this.#records, dockerIdOf);
    if (given.disk?.isEnforced === true || given.isolation?.has("disk/du") === true) {
      this.#disk = new DiskWatch(given, {
        measure: (id) => this.#measureDisk(id),
        exceeded: (id, limitation) => this.#exceeded(id, limitation),
      });
    }
    const { config, allowPrivileged, pullStallMs } = options;
    const pulled = (tookMs: number): void => given.imagePulled?.("DOCKER", tookMs);
    const pull = { engine: this.#engine, log: this.#log, stallMs: pullStallMs, pulled };
    this.pulledImages = new PulledImages(this.#engine, runtimeDirectory, this.#log);
    this.#tools = {
      calls: this.#calls,
      records: this.#records,
      images: new Images(pull),
      pulledImages: this.pulledImages,
      config,
      allowPrivileged,
      resolvers: given.resolvers,
      socketPath: options.socketPath,
      guard: { hidden: given.hiddenDirectory ?? runtimeDirectory, ownFiles: given.ownFiles ?? [] },
    };
  }

  async recover(known: readonly ContainerRecord[]): Promise<Recovery> {
    const created = makePrivateDirectory(this.#records.directory);
    // An empty recovery would report running tasks lost.
    if (!created.ok) throw new Error(describeLaunchError(created.error));
    const recovery = { ...this.#tools, execs: this.#execs, adopt: this.#adopt.bind(this) };
    const listed = await this.#calls.list(this.#ownerId());
    if (!listed.ok) throw new Error(describeLaunchError(listed.error));
    const containers = await Promise.all(known.map((record) => recoverContainer(record, recovery)));
    for (const each of containers) {
      if (each.state !== "ENDED" || this.#containers.has(each.containerId)) continue;
      const ended = new DockerContainer(each.containerId, "");
      ended.dockerId =
        listed.value.find((one) => one.containerId === each.containerId)?.dockerId ?? "";
      ended.launch.resolve();
      ended.end(each.termination);
      this.#containers.set(each.containerId, ended);
    }
    const wanted = new Set<string>(known.map((record) => record.containerId));
    const orphans = new Set<ContainerId>(this.#records.list().filter((id) => !wanted.has(id)));
    for (const { containerId: text } of listed.value) {
      const id = containerId(text);
      if (id.ok && !wanted.has(id.value)) orphans.add(id.value);
    }
    this.#isRecovered = true;
    await this.#sweep();
    for (const id of orphans) {
      if (this.#records.read(id)?.stage.state === "INSIDE") await this.#execs.endStray(id);
      this.#records.remove(id);
    }
    return { containers, orphans: [...orphans] };
  }

  async launch(spec: ContainerSpec): Promise<Result<Launched, LaunchError>> {
    if (spec.inside !== undefined) return this.#execs.launch(spec, spec.inside);
    const { docker, containerId: id, sandboxDirectory } = spec;
    if (docker === undefined) return err({ code: "DOCKER_SPEC_MISSING" });
    if (this.#containers.has(id)) return err({ code: "CONTAINER_EXISTS", containerId: id });
    const refused = launchRefusal(spec, docker, this.#tools);
    if (refused !== undefined) return err(refused);
    const reserved = this.#records.reserve(id, sandboxDirectory);
    if (!reserved.ok) {
      const exists = reserved.error.errno === "EEXIST";
      return exists ? err({ code: "CONTAINER_EXISTS", containerId: id }) : reserved;
    }
    const container = new DockerContainer(id, sandboxDirectory);
    this.#containers.set(id, container);
    this.#watchEvents();
    const order = { spec, docker, owner: this.#ownerId() };
    const started = await makeAndStart(container, order, this.#tools);
    if (started.ok) {
      await this.#watchLimit(spec, container.dockerId);
      this.#watchDisk(spec);
      this.#run(container, started.value);
    } else {
      if (started.error.code === "DOCKER_UNREACHABLE") this.#outage.suspect();
      await this.#undo(container);
      // If the daemon was down when a restart removed the last container, that still has the name.
      if (started.error.code === "DOCKER_REFUSED" && started.error.status === 409)
        await this.#sweep();
    }
    container.launch.resolve();
    return started.ok ? ok(launchedAs(started.value)) : started;
  }

  async update(id: ContainerId, limits: ResourceLimits): Promise<Result<void, UpdateError>> {
    const container = this.#running(id);
    if (!container.ok) return container;
    const { dockerId } = container.value;
    const found = await this.#calls.inspect(dockerId);
    if (!found.ok) return found;
    // Only raise the limit, as with cgroups: one below current usage causes an OOM kill.
    const { memoryLimitBytes: present = 0 } = found.value ?? {};
    const { memoryLimitBytes: wanted } = limits;
    const isLimited = wanted !== undefined && present > 0;
    const memoryLimitBytes = isLimited ? Math.max(present, wanted) : undefined;
    const updated = await this.#calls.update(dockerId, { ...limits, memoryLimitBytes });
    if (!updated.ok) return updated;
    if (limits.diskLimitBytes !== undefined) this.#disk?.setLimit(id, limits.diskLimitBytes);
    return ok(undefined);
  }

  async usage(id: ContainerId): Promise<Result<ResourceStatistics, UsageError>> {
    const container = this.#running(id);
    if (!container.ok) return container;
    const stats = await this.#calls.stats(container.value.dockerId);
    if (!stats.ok) return stats;
    const used = statisticsOf(stats.value, { nowMs: Date.now() });
    return ok({ ...used, ...this.#disk?.statistics(id) });
  }

  async isRunnable(id: ContainerId): Promise<boolean | undefined> {
    const container = this.#running(id);
    const pids = container.ok ? this.#spare?.dockerProcesses(container.value.dockerId) : [];
    return hasRunnableThread(pids ?? []);
  }

  wait(id: ContainerId): Promise<ContainerTermination> {
    const ended = this.#containers.get(id)?.ended ?? this.#execs.wait(id);
    return ended ?? Promise.resolve(lost(`Container ${id} is not known to this agent`));
  }

  /** Signals the container's init. SIGTERM becomes the image's stop signal, as in `docker stop`. */
  async kill(id: ContainerId, signal: string): Promise<Result<void, KillError>> {
    if (!(signal in constants.signals)) return err({ code: "SIGNAL_UNKNOWN", signal });
    if (this.#execs.has(id)) return this.#execs.kill(id, signal);
    const container = this.#running(id);
    if (!container.ok) return container;
    const { dockerId, stopSignal } = container.value;
    const sent = await this.#calls.kill(dockerId, signal === "SIGTERM" ? stopSignal : signal);
    if (sent.ok && sent.value) return ok(undefined);
    if (sent.ok) return err({ code: "CONTAINER_NOT_RUNNING", containerId: id });
    container.value.pendingSignal = signal;
    return ok(undefined);
  }

  /** Docker kills the remaining processes when init exits. */
  terminate(id: ContainerId): Promise<Result<void, KillError>> {
    // The agent is up, and a grace period may outlast the time limit.
    this.#records.endLimit(id);
    return this.kill(id, "SIGTERM");
  }

  /** False while the daemon is unreachable. */
  async hasEnded(id: ContainerId): Promise<boolean> {
    const container = this.#running(id);
    if (!container.ok) return !this.#execs.isRunning(id);
    const found = await this.#calls.inspect(container.value.dockerId);
    return found.ok && found.value?.status !== "RUNNING";
  }

  async resize(id: ContainerId, size: TerminalSize): Promise<Result<void, ResizeError>> {
    return this.#execs.resize(id, size);
  }

  async destroy(id: ContainerId): Promise<void> {
    if (this.#execs.has(id)) return this.#execs.destroy(id);
    const container = this.#containers.get(id);
    if (container === undefined) return;
    if (container.state === "LAUNCHING" || container.state === "RUNNING") {
      container.isDestroyed = true;
    }
    container.cancel.abort();
    await container.launch.promise;
    if (!this.#containers.has(id)) return;
    await this.#execs.destroyInside(id);
    let pauseMs = KILL_RETRY_MIN_MS;
    while (container.state === "RUNNING") {
      this.#spare?.killDocker(container.dockerId);
      const sent = await this.#calls.kill(container.dockerId, "SIGKILL");
      if (!sent.ok || !sent.value) await this.#check(container);
      await Promise.race([container.ended, sleep(pauseMs, undefined, { ref: false })]);
      pauseMs = Math.min(2 * pauseMs, KILL_RETRY_MAX_MS);
    }
    await container.ended;
  }

  async remove(id: ContainerId): Promise<void> {
    if (this.#execs.has(id)) return this.#execs.remove(id);
    await this.destroy(id);
    const container = this.#containers.get(id);
    this.#containers.delete(id);
    if (container?.dockerId) await this.#removeFromDocker(container.dockerId);
    this.#records.remove(id);
    this.#stopWatchIfIdle();
  }

  /** A clause, while the daemon is down. That is no fault on a machine that does not use it. */
  async checkDaemon(): Promise<string | undefined> {
    const wasSuspected = this.#outage.isSuspected;
    if (this.#containers.size === 0 && !wasSuspected) return undefined;
    const why = await this.#outage.check();
    if (wasSuspected && !this.#outage.isSuspected) await this.#sweep();
    return why;
  }

  /** Whether it has ended, but the daemon cannot say how. With `live-restore`, it keeps running. */
  hasLostProcess(id: ContainerId): boolean {
    const init = this.#containers.get(id)?.init;
    return this.#outage.isSuspected && init !== undefined && !isAlive(init);
  }

  /** Reports such a container as lost, instead of waiting for its exit code. */
  abandon(id: ContainerId): void {
    const container = this.#containers.get(id);
    if (container?.state !== "RUNNING" || !this.hasLostProcess(id)) return;
    container.pump?.close();
    void this.#finish(container, ABANDONED);
  }

  async #undo(container: DockerContainer): Promise<void> {
    const { containerId: id, dockerId } = container;
    this.#containers.delete(id);
    if (dockerId !== "") await this.#removeFromDocker(dockerId);
    this.#records.remove(id);
    this.#stopWatchIfIdle();
  }

  /** On failure, `#sweep` removes it after a reconnect or an agent restart. */
  async #removeFromDocker(dockerId: string): Promise<void> {
    const removed = await this.#calls.remove(dockerId, { force: true });
    if (!removed.ok) this.#log(describeLaunchError(removed.error));
  }

  /** Takes over a container that an earlier agent process started. */
  #adopt(id: ContainerId, sandboxDirectory: string, found: Inspected): DockerContainer {
    const container = new DockerContainer(id, sandboxDirectory);
    container.dockerId = found.dockerId;
    container.launch.resolve();
    this.#containers.set(id, container);
    container.limitation = this.#records.read(id)?.limitation;
    if (found.status === "RUNNING") this.#disk?.recover(id);
    this.#watchEvents();
    this.#run(container, found);
    return container;
  }

  #run(container: DockerContainer, found: Inspected): void {
    container.state = "RUNNING";
    container.stopSignal = found.stopSignal;
    container.init = initOf(found);
    const { containerId: id, dockerId, sandboxDirectory } = container;
    container.pump = new LogPump({
      engine: this.#engine,
      records: this.#records,
      log: this.#log,
      containerId: id,
      dockerId,
      sandboxDirectory,
      streamEnded: () => void this.#check(container),
    });
    // It may have ended before we subscribed to events.
    if (found.status !== "RUNNING") void this.#finish(container, found);
    else if (container.hasEarlyEvent) void this.#check(container);
  }

  #running(id: ContainerId): Result<DockerContainer, ContainerNotRunning> {
    const container = this.#containers.get(id);
    if (container?.state === "RUNNING") return ok(container);
    return err({ code: "CONTAINER_NOT_RUNNING", containerId: id });
  }

  /** Asks Docker whether the container has ended; a reconnect retries this. */
  async #check(container: DockerContainer): Promise<void> {
    if (container.state !== "RUNNING") return;
    const found = await this.#calls.inspect(container.dockerId);
    if (!found.ok) return;
    if (found.value?.status !== "RUNNING") return this.#finish(container, found.value ?? REMOVED);
    if (container.isOutOfMemory || found.value.isOutOfMemory) {
      const limitation = memoryLimitation(found.value);
      if (limitation !== undefined) return this.#exceeded(container.containerId, limitation);
    }
    const signal = container.pendingSignal;
    if (signal === undefined) return;
    container.pendingSignal = undefined;
    await this.kill(container.containerId, signal);
  }

  /** `found`: a text says why it is lost. */
  async #finish(container: DockerContainer, found: Inspected | string): Promise<void> {
    if (container.state !== "RUNNING") return;
    container.state = "ENDING";
    const { containerId: id, dockerId, sandboxDirectory, isDestroyed } = container;
    await this.#execs.destroyInside(id);
    await container.pump?.finish();
    if (typeof found !== "string" && (await ranOutOfMemory(container, found))) {
      container.limitation ??= memoryLimitation(found);
    }
    const termination: ContainerTermination =
      typeof found === "string"
        ? lost(found)
        : terminationOf(found, { destroyed: isDestroyed, limitation: container.limitation });
    const stage = { state: "ENDED", dockerId, termination } as const;
    const written = this.#records.write(id, { stage, sandboxDirectory });
    // Not fatal: Docker reports the termination again while it has the container.
    if (!written.ok) this.#log(describeLaunchError(written.error));
    this.#records.endLimit(id);
    this.#disk?.delete(id);
    container.end(termination);
  }

  /** If this fails, the limit holds only while the agent runs. */
  async #watchLimit({ containerId, killAfterMs }: ContainerSpec, dockerId: string): Promise<void> {
    if (killAfterMs === undefined) return;
    const { socketPath } = this.#options;
    const marker = this.#records.limitMarker(containerId);
    const started = await startDockerWatchdog({ marker, socketPath, dockerId, killAfterMs });
    if (!started.ok)
      this.#log(
        `cannot start the watchdog of container ${containerId}, so its time limit is enforced ` +
          `only while the agent is running: ${describeLaunchError(started.error)}`,
      );
  }

  /** If this fails the container still runs, but its disk usage is unknown. */
  #watchDisk(spec: ContainerSpec): void {
    const added = this.#disk?.add(spec);
    if (added?.ok !== false) return;
    const { errno } = added.error;
    this.#log(
      `cannot monitor the disk usage of container ${spec.containerId}: ${errno}; the container keeps running, but its disk limit is not enforced`,
    );
  }

  /** The sandbox plus the container's writable layer. Mesos limits neither. */
  async #measureDisk(id: ContainerId): Promise<number | undefined> {
    const container = this.#running(id);
    if (!container.ok) return undefined;
    const [sandbox, own] = await Promise.all([
      measureFolder(container.value.sandboxDirectory),
      this.#calls.ownBytes(container.value.dockerId),
    ]);
    if (sandbox === undefined || !own.ok || own.value === undefined) return undefined;
    return sandbox + own.value;
  }

  /** Records the reason before killing, so that it survives an agent crash. */
  #exceeded(id: ContainerId, limitation: Limitation): void {
    const container = this.#running(id);
    if (!container.ok) return;
    const { dockerId, sandboxDirectory } = container.value;
    container.value.limitation = limitation;
    const stage = { state: "STARTED", dockerId } as const;
    const written = this.#records.write(id, { stage, sandboxDirectory, limitation });
    if (!written.ok) this.#log(describeLaunchError(written.error));
    void this.destroy(id);
  }

  #watchEvents(): void {
    const { socketPath } = this.#options;
    this.#watch ??= new EventWatch({
      engine: this.#engine,
      label: `${OWNER_LABEL}=${this.#ownerId()}`,
      onEvent: (dockerId, event) => {
        for (const each of this.#containers.values()) {
          if (each.dockerId !== dockerId) continue;
          each.isOutOfMemory ||= event.isOutOfMemory;
          each.hasEarlyEvent ||= each.state === "LAUNCHING";
          void this.#check(each);
        }
      },
      connected: () => {
        for (const each of this.#containers.values()) void this.#check(each);
        void this.#sweep();
      },
      onOutage: (why) => this.#log(outageText(socketPath, why)),
    });
  }

  /** Closes the event stream when no container is left. */
  #stopWatchIfIdle(): void {
    if (this.#containers.size > 0) return;
    this.#watch?.close();
    this.#watch = undefined;
  }

  /** Removes containers that have our label but are unknown to us. */
  async #sweep(): Promise<void> {
    if (!this.#isRecovered) return;
    const listed = await this.#calls.list(this.#ownerId());
    if (!listed.ok) return;
    const ours = new Set<string>(this.#containers.keys());
    const strays = listed.value.filter((each) => !ours.has(each.containerId));
    await Promise.all(strays.map(({ dockerId }) => this.#removeFromDocker(dockerId)));
  }

  #ownerId(): string {
    if (this.#owner !== undefined) return this.#owner;
    const owner = this.#records.owner();
    // Without an owner id, the agent cannot distinguish its containers from others.
    if (!owner.ok) throw new Error(describeLaunchError(owner.error));
    this.#owner = owner.value;
    return owner.value;
  }
}
