/**
 * A containerizer whose containers are commands under a supervisor shell (`script.ts`), confined by
 * an `Isolation`. It decides who is alive, what an end means, and in which order things are undone.
 *
 * Invariants:
 * 1. A record on disk exists before anything else of a container does, and until `remove`.
 * 2. `wait` resolves once, after no process of the container is left and its cgroups are gone.
 * 3. At idle nothing runs here: no timer, and a watch only for containers whose end the exit of
 * their supervisor does not tell in time. It is no child of this agent process, or it stays for
 * processes that were asked to end, or something else entered its namespace of process ids, which
 * the kernel keeps until that is buried.
 */
import { closeSync } from "node:fs";
import { constants } from "node:os";
import { isAbsolute } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ResourceStatistics } from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import {
  type Account,
  type ContainerId,
  type Containerizer,
  type ContainerNotRunning,
  type ContainerRecord,
  type ContainerSpec,
  type ContainerTermination,
  describeLaunchError,
  type KillError,
  type LaunchError,
  type Launched,
  type Limitation,
  type RecoveredContainer,
  type Recovery,
  type ResizeError,
  type ResourceLimits,
  type TerminalSize,
  type UpdateError,
  type UsageError,
} from "../containerizer.ts";
import { makePrivateDirectory } from "../host/files.ts";
import { Turns } from "../host/waiting.ts";
import { type CommandPlan, commandLine } from "./command-line.ts";
import { Container, commandsAmong, killBehindGateway } from "./container.ts";
import { EndWatch, isAlive, lost, patiently, recordedEnd, unrecordedEnd, whyGone } from "./ends.ts";
import { findHostTools, type HostTools } from "./host-tools.ts";
import { instructions } from "./instructions.ts";
import { type Entry, type Isolation, signalProcess } from "./isolation.ts";
import { NOT_ABSOLUTE } from "./output.ts";
import { Records } from "./records.ts";
import type { Supervisor } from "./supervisor.ts";
import { Supervisors } from "./supervisors.ts";
import { setTerminalSize, terminalOf } from "./terminal.ts";
import { accountOf, findUser } from "./users.ts";

/**
 * How long a process may resist SIGKILL (uninterruptible I/O) before the container counts as ended.
 */
const SWEEP_TIMEOUT_MS = 5_000;
/** How long a supervisor may go on after its command was killed. */
const SUPERVISOR_TIMEOUT_MS = 2_000;
/** How long a signal waits for a command that is just being started. */
const APPEAR_TIMEOUT_MS = 2_000;
/** How long what is set up for a container may take before nothing can be run inside it. */
const READY_TIMEOUT_MS = 15_000;
/** How long what is inside a container may take to end before that one is ended around it. */
const GATEWAY_TIMEOUT_MS = 500;
const RECOVER_RESERVED_TRIES = 10;
const RECOVER_RESERVED_PAUSE_MS = 20;

export class SupervisedContainerizer implements Containerizer {
  readonly #records: Records;
  readonly #isolation: Isolation;
  readonly #containers = new Map<ContainerId, Container>();
  readonly #watch: EndWatch;
  /** Of one group one container is launched after the other: the next one joins the first. */
  readonly #turns = new Turns<ContainerId>();
  readonly #supervisors: Supervisors;
  #tools: Promise<Result<HostTools, { readonly why: string }>> | undefined;

  /** `tools`: found on this machine when left out. `spares`: supervisors that wait for use. */
  constructor(
    runtimeDirectory: string,
    isolation: Isolation,
    { tools, spares = 0 }: { readonly tools?: HostTools; readonly spares?: number } = {},
  ) {
    this.#records = new Records(runtimeDirectory);
    this.#supervisors = new Supervisors(this.#records, spares);
    this.#isolation = isolation;
    this.#watch = new EndWatch(runtimeDirectory, (id) => this.#inspect(id));
    if (tools !== undefined) this.#tools = Promise.resolve(ok(tools));
    isolation.tellLimits?.((id, limitation) => this.#exceeded(id, limitation));
  }

  async recover(known: readonly ContainerRecord[]): Promise<Recovery> {
    const created = makePrivateDirectory(this.#records.directory);
    // Not an empty recovery: it would call running tasks lost.
    if (!created.ok) throw new Error(describeLaunchError(created.error));
    this.#records.clearSpares();
    const wanted = new Set(known.map((record) => record.containerId));
    const orphans = this.#records.list().filter((id) => !wanted.has(id));
    // All before any: what they share is not to go with the first one that has ended.
    for (const id of [...wanted, ...orphans]) this.#isolation.recovered?.(this.#records.place(id));
    const [containers] = await Promise.all([
      Promise.all(known.map((record) => this.#recoverOne(record.containerId))),
      Promise.all(
        orphans.map(async (id) => {
          await this.#recoverOne(id);
          await this.remove(id);
        }),
      ),
    ]);
    return { containers, orphans };
  }

  async launch(spec: ContainerSpec): Promise<Result<Launched, LaunchError>> {
    this.#tools ??= findHostTools();
    const tools = await this.#tools;
    if (!tools.ok) return err({ code: "SPAWN_FAILED", path: "/bin/sh", errno: tools.error.why });
    // A command inside a container may have a user of its own.
    const finding = spec.root === undefined ? findUser(spec.user) : undefined;
    if (finding !== undefined) await finding;
    const id = spec.containerId;
    if (this.#containers.has(id)) return err({ code: "CONTAINER_EXISTS", containerId: id });
    const path = spec.sandboxDirectory;
    if (!isAbsolute(path)) return err({ code: "SANDBOX_UNUSABLE", path, errno: NOT_ABSOLUTE });
    const account = accountOf(spec);
    if (!account.ok) return account;
    const facts = { spec, tools: tools.value, account: account.value };
    const groupId = sharedGroup(spec);
    return groupId === undefined
      ? await this.#start(facts)
      : await this.#turns.take(groupId, () => this.#start(facts));
  }

  /** Containers go on; what waits to become one ends. */
  close(): void {
    this.#supervisors.close();
  }

  async update(id: ContainerId, limits: ResourceLimits): Promise<Result<void, UpdateError>> {
    const container = this.#running(id);
    return container.ok ? this.#isolation.update(container.value, limits) : container;
  }

  async usage(id: ContainerId): Promise<Result<ResourceStatistics, UsageError>> {
    const container = this.#running(id);
    return container.ok ? this.#isolation.usage(container.value) : container;
  }

  wait(id: ContainerId): Promise<ContainerTermination> {
    const container = this.#containers.get(id);
    if (container !== undefined) return container.ended;
    return Promise.resolve(lost(`Container ${id} is not known to this agent`));
  }

  async hasEnded(id: ContainerId): Promise<boolean> {
    if (this.#containers.get(id)?.state !== "RUNNING") return true;
    return (await patiently(() => this.#records.ended(id))) !== undefined;
  }

  async kill(id: ContainerId, signal: string): Promise<Result<void, KillError>> {
    if (!(signal in constants.signals)) return err({ code: "SIGNAL_UNKNOWN", signal });
    return await this.#signal(id, signal, () => {});
  }

  async terminate(id: ContainerId): Promise<Result<void, KillError>> {
    return await this.#signal(id, "SIGTERM", (container) => {
      container.hasGrace = true;
      this.#records.stay(id);
      this.#watch.add(id);
    });
  }

  /** `before`: done when there is somebody to hear the signal, who may end of it. */
  async #signal(
    id: ContainerId,
    signal: string,
    before: (container: Container) => void,
  ): Promise<Result<void, KillError>> {
    const deadlineMs = performance.now() + APPEAR_TIMEOUT_MS;
    for (let pauseMs = 1; performance.now() < deadlineMs; pauseMs = Math.min(2 * pauseMs, 50)) {
      const container = this.#running(id);
      if (!container.ok) return container;
      const pids = await this.#ownProcesses(container.value);
      if (pids.length > 0 && container.value.state === "RUNNING") {
        before(container.value);
        for (const pid of commandsAmong(pids, container.value)) signalProcess(pid, signal);
        return ok(undefined);
      }
      await sleep(pauseMs);
    }
    return err({ code: "CONTAINER_NOT_RUNNING", containerId: id });
  }

  /** Without those of the containers inside it: a session is not told to end when its task is. */
  async #ownProcesses(container: Container): Promise<readonly number[]> {
    const inside = this.#inside(container.containerId).filter(({ state }) => state === "RUNNING");
    const theirs = await Promise.all(inside.map((other) => this.#isolation.processes(other)));
    const pids = await this.#isolation.processes(container);
    return pids.filter((pid) => !theirs.some((others) => others.includes(pid)));
  }

  #inside(id: ContainerId): readonly Container[] {
    return [...this.#containers.values()].filter(({ inside }) => inside === id);
  }

  async resize(id: ContainerId, size: TerminalSize): Promise<Result<void, ResizeError>> {
    this.#tools ??= findHostTools();
    const tools = await this.#tools;
    const known = this.#running(id);
    if (known.ok) known.value.terminalSize = size;
    const deadlineMs = performance.now() + READY_TIMEOUT_MS;
    for (let pauseMs = 1; ; pauseMs = Math.min(2 * pauseMs, 50)) {
      const container = this.#running(id);
      if (!container.ok) return container;
      const { terminalSize = size, awaitsTerminal } = container.value;
      const terminal = terminalOf(await this.#isolation.processes(container.value));
      const isSet =
        tools.ok && terminal && (await setTerminalSize(terminal, terminalSize, tools.value));
      if (isSet) {
        container.value.awaitsTerminal = false;
        return ok(undefined);
      }
      const isLate = performance.now() > deadlineMs;
      if (!awaitsTerminal || isLate) return err({ code: "NO_TERMINAL", containerId: id });
      await sleep(pauseMs);
    }
  }

  async destroy(id: ContainerId): Promise<void> {
    const container = this.#containers.get(id);
    if (container === undefined) return;
    if (container.state === "RUNNING") container.hasGrace = false;
    const startMs = performance.now();
    const inside = this.#inside(id).filter(({ state }) => state === "RUNNING");
    if (inside.length > 0) {
      const destroyed = Promise.all(inside.map((other) => this.destroy(other.containerId)));
      await Promise.race([destroyed, sleep(GATEWAY_TIMEOUT_MS, undefined, { ref: false })]);
    }
    for (let pauseMs = 4; container.state === "RUNNING"; pauseMs = Math.min(2 * pauseMs, 50)) {
      const isLate = performance.now() - startMs > GATEWAY_TIMEOUT_MS;
      await patiently(() => this.#killAll(container, isLate));
      // The supervisor has nothing to wait for by now; one that goes on is stuck.
      if (performance.now() - startMs > SUPERVISOR_TIMEOUT_MS) this.#killSupervisor(container);
      await Promise.race([container.ended, sleep(pauseMs)]);
      this.#inspect(id);
    }
    await container.ended;
  }

  /** `isLate`: a gateway had its time to end by itself. */
  async #killAll(container: Container, isLate: boolean): Promise<void> {
    if (container.inside !== undefined && !isLate) {
      const pids = await this.#isolation.processes(container);
      if (killBehindGateway(pids, container)) return;
    }
    await this.#isolation.killAll(container);
  }

  async remove(id: ContainerId): Promise<void> {
    await this.destroy(id);
    this.#containers.delete(id);
    this.#records.remove(id);
  }

  async #start(facts: Omit<CommandPlan, "entry">): Promise<Result<Launched, LaunchError>> {
    const { spec, account } = facts;
    const { containerId: id, sandboxDirectory } = spec;
    const reserved = this.#records.reserve(id);
    if (!reserved.ok) {
      const exists = reserved.error.errno === "EEXIST";
      return exists ? err({ code: "CONTAINER_EXISTS", containerId: id }) : reserved;
    }
    const entry = await this.#prepare(spec, account);
    if (!entry.ok) return this.#undo(spec, entry.error);
    const plan = { ...facts, entry: entry.value };
    const command = commandLine(plan);
    const provided = command.ok ? await this.#supervisors.provide(plan) : command;
    for (const descriptor of entry.value.space?.descriptors ?? []) closeSync(descriptor);
    if (!command.ok) return this.#undo(spec, command.error);
    if (!provided.ok) return this.#undo(spec, provided.error);
    const { supervisor, mountsFile } = provided.value;
    this.#follow(spec, supervisor);
    const told = { entry: entry.value, sandboxDirectory, mountsFile, command: command.value };
    supervisor.tell(instructions(told));
    return ok({ pid: supervisor.pid });
  }

  #follow(spec: ContainerSpec, { pid, ended }: Supervisor): void {
    const container = new Container(this.#records, {
      containerId: spec.containerId,
      hasGrace: false,
      vouched: true,
      supervisorPid: pid,
      inside: spec.inside,
      groupId: sharedGroup(spec),
    });
    container.awaitsTerminal = spec.terminal !== undefined;
    this.#containers.set(spec.containerId, container);
    void ended.then((how) => {
      container.supervisorPid = undefined;
      return this.#conclude(container, `Its supervisor ended (${how}) without a word`);
    });
  }

  async #prepare(
    spec: ContainerSpec,
    account: Account | undefined,
  ): Promise<Result<Entry, LaunchError>> {
    const { containerId: id, inside } = spec;
    const alone = { spec, account, outer: undefined, peer: undefined };
    if (inside !== undefined) {
      const written = this.#records.write(id, ".inside", inside);
      if (!written.ok) return written;
      const outer = await this.#ready(inside);
      if (outer.ok && outer.value.state === "RUNNING") this.#watch.add(inside);
      return outer.ok ? this.#isolation.prepare({ ...alone, outer: outer.value }) : outer;
    }
    const groupId = sharedGroup(spec);
    if (groupId === undefined) return this.#isolation.prepare(alone);
    const written = this.#records.write(id, ".group", groupId);
    if (!written.ok) return written;
    return this.#isolation.prepare({ ...alone, peer: await this.#peerIn(groupId) });
  }

  /** A running container of the group, once its namespaces are its own. */
  async #peerIn(groupId: ContainerId): Promise<Container | undefined> {
    for (const container of [...this.#containers.values()]) {
      if (container.groupId !== groupId || container.state !== "RUNNING") continue;
      const ready = await this.#ready(container.containerId);
      if (ready.ok) return ready.value;
    }
    return undefined;
  }

  /** The container once its command is where it belongs; what is being set up can be waited for. */
  async #ready(id: ContainerId): Promise<Result<Container, ContainerNotRunning>> {
    const deadlineMs = performance.now() + READY_TIMEOUT_MS;
    for (let pauseMs = 1; performance.now() < deadlineMs; pauseMs = Math.min(2 * pauseMs, 50)) {
      const container = this.#running(id);
      if (!container.ok) return container;
      const started = container.value.started !== undefined;
      if (started && this.#records.isReady(id)) return container;
      await sleep(pauseMs);
    }
    return err({ code: "CONTAINER_NOT_RUNNING", containerId: id });
  }

  async #undo(spec: ContainerSpec, error: LaunchError): Promise<Result<never, LaunchError>> {
    await this.#isolation.release({ ...spec, groupId: sharedGroup(spec) });
    this.#records.remove(spec.containerId);
    return err(error);
  }

  async #recoverOne(id: ContainerId): Promise<RecoveredContainer> {
    let started = this.#records.started(id);
    // The last agent died while it started this one: the shell is about to write, or never was.
    for (let tries = 0; started === "RESERVED" && tries < RECOVER_RESERVED_TRIES; tries++) {
      await sleep(RECOVER_RESERVED_PAUSE_MS);
      started = this.#records.started(id);
    }
    const supervisor = typeof started === "string" ? undefined : started.supervisor;
    const alive = supervisor !== undefined && isAlive(supervisor);
    const supervisorPid = alive ? supervisor.pid : undefined;
    const container = new Container(this.#records, {
      ...this.#records.place(id),
      hasGrace: this.#records.stays(id),
      vouched: alive,
      supervisorPid,
    });
    this.#containers.set(id, container);
    if (alive) {
      // Watched first, asked second: an end in between is seen by one of the two.
      this.#watch.add(id);
      this.#inspect(id);
    } else {
      void this.#conclude(container, whyGone(started, this.#records.directory));
    }
    // Read through the map's value: `#inspect` may have moved it on.
    if (this.#containers.get(id)?.state === "RUNNING") {
      return { containerId: id, state: "RUNNING", pid: supervisorPid ?? 0 };
    }
    return { containerId: id, state: "ENDED", termination: await container.ended };
  }

  #running(id: ContainerId): Result<Container, ContainerNotRunning> {
    const container = this.#containers.get(id);
    if (container?.state === "RUNNING") return ok(container);
    return err({ code: "CONTAINER_NOT_RUNNING", containerId: id });
  }

  /** Looks whether a container that is no child of this process has ended. */
  #inspect(id: ContainerId): void {
    const container = this.#containers.get(id);
    if (container?.state !== "RUNNING") return;
    try {
      const supervisor = container.started?.supervisor;
      if (supervisor === undefined) return;
      if (this.#records.ended(id) === undefined && isAlive(supervisor)) return;
    } catch {
      // It could not be seen; the next look is never far.
      return;
    }
    container.supervisorPid = undefined;
    void this.#conclude(container, "Its supervisor was killed while the agent was not its parent");
  }

  #killSupervisor(container: Container): void {
    const supervisor = container.started?.supervisor;
    if (supervisor !== undefined && isAlive(supervisor)) signalProcess(supervisor.pid, "SIGKILL");
  }

  /** From the command's end to the container's. `unseen`: what to say when no end was recorded. */
  async #conclude(container: Container, unseen: string): Promise<void> {
    if (container.state !== "RUNNING") return;
    if (container.hasGrace) return await this.#drain(container, unseen);
    container.state = "ENDING";
    const id = container.containerId;
    this.#watch.delete(id);
    this.#records.leave(id);
    let termination = await patiently(() => this.#endOf(container, unseen));
    await Promise.all(this.#inside(id).map(({ containerId }) => this.destroy(containerId)));
    await this.#sweep(container);
    const limitation = await patiently(() => this.#limitOf(container, termination));
    if (limitation !== undefined) {
      // Written before the cgroup, the only other witness, goes.
      this.#records.writeLimited(id, limitation);
      const waitStatus = "waitStatus" in termination ? termination.waitStatus : undefined;
      termination = { kind: "LIMITED", ...limitation, waitStatus };
      // The memory is that of the container around it.
      if (container.inside !== undefined) this.#exceeded(container.inside, limitation);
    }
    await this.#isolation.release(container);
    container.end(termination);
  }

  /** Its command has ended of what it was told: the others have their time, too. */
  async #drain(container: Container, unseen: string): Promise<void> {
    if (container.isDraining) return;
    container.isDraining = true;
    for (let pauseMs = 2; container.hasGrace; pauseMs = Math.min(2 * pauseMs, 50)) {
      const left = await patiently(() => this.#ownProcesses(container));
      if (left.length === 0) container.hasGrace = false;
      else await sleep(pauseMs);
    }
    await this.#conclude(container, unseen);
  }

  #endOf(container: Container, why: string): ContainerTermination {
    const records = this.#records;
    return recordedEnd(records, container.containerId) ?? unrecordedEnd(records, container, why);
  }

  /**
   * Also of a command that succeeded although a child of it was killed: as in Mesos, the first
   * process that is killed for want of memory is the end of its container.
   */
  #limitOf(container: Container, termination: ContainerTermination): Limitation | undefined {
    const recorded = container.limitation ?? this.#records.limited(container.containerId);
    if (recorded !== undefined) return recorded;
    if (termination.kind === "NOT_STARTED") return undefined;
    return this.#isolation.limitation(container);
  }

  /** Ends a container that uses more than it may of what the kernel does not bound. */
  #exceeded(id: ContainerId, limitation: Limitation): void {
    const container = this.#running(id);
    if (!container.ok) return;
    container.value.limitation = limitation;
    this.#records.writeLimited(id, limitation);
    void this.destroy(id);
  }

  async #sweep(container: Container): Promise<void> {
    const deadlineMs = performance.now() + SWEEP_TIMEOUT_MS;
    for (let pauseMs = 1; performance.now() < deadlineMs; pauseMs = Math.min(2 * pauseMs, 50)) {
      if (await patiently(() => this.#isolation.killAll(container))) return;
      await sleep(pauseMs);
    }
  }
}

/** The group whose shared memory the container is to have. */
function sharedGroup({ group, sharedMemory }: ContainerSpec): ContainerId | undefined {
  return sharedMemory?.mode === "PRIVATE" ? undefined : group?.id;
}
