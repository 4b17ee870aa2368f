/**
 * The `process` containerizer: no isolation, any Linux host, any user. It accepts limits but does
 * not enforce them. Start from this file when adding a containerizer.
 */
import { NEEDS_CGROUPS } from "../../../worker/protocol/tasks/networks.ts";
import type { ResourceStatistics } from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { FileError } from "../../system/types.ts";
import type { ContainerizerModule, ContainerSpec, LaunchError } from "../containerizer.ts";
import { processLimits } from "../supervisor/command-line.ts";
import {
  type Confined,
  type Entry,
  type Isolation,
  type Preparation,
  signalProcess,
} from "../supervisor/isolation.ts";
import {
  type ProcessStat,
  ProcessTable,
  pageBytes,
  readMark,
  readProcess,
  TICKS_PER_SECOND,
} from "../supervisor/process-table.ts";
import { checkSupervisor } from "../supervisor/self-test.ts";
import { SupervisedContainerizer } from "../supervisor/supervised-containerizer.ts";
import { SPARE_SUPERVISORS } from "../supervisor/supervisors.ts";
import { isLinkable, linkGroupVolumes } from "./group-volumes.ts";

class ProcessIsolation implements Isolation {
  readonly #table = new ProcessTable();

  prepare({ spec, account }: Preparation): Result<Entry, LaunchError> {
    const what = isolationAskedBy(spec);
    if (what !== undefined) {
      const why = `the process containerizer has no isolation; that needs ${NEEDS_CGROUPS}`;
      return err({ code: "NOT_SUPPORTED", what, why });
    }
    const linked = linkGroupVolumes({ spec, account });
    if (!linked.ok) return linked;
    const resourceLimits = processLimits(spec);
    return ok({ joinFiles: [], ...(resourceLimits && { resourceLimits }) });
  }

  update(): Result<void, FileError> {
    return ok(undefined);
  }

  async usage(container: Confined): Promise<Result<ResourceStatistics, FileError>> {
    const members = await this.#members(container);
    const sum = (of: (process: ProcessStat) => number): number =>
      members.reduce((total, process) => total + of(process), 0);
    return ok({
      timestamp: Date.now() / 1_000,
      cpus_user_time_secs: sum((process) => process.userTicks) / TICKS_PER_SECOND,
      cpus_system_time_secs: sum((process) => process.systemTicks) / TICKS_PER_SECOND,
      mem_rss_bytes: BigInt(sum((process) => process.residentPages) * pageBytes()),
      processes: members.length,
      threads: sum((process) => process.threads),
    });
  }

  async processes(container: Confined): Promise<readonly number[]> {
    return (await this.#members(container)).map((process) => process.pid);
  }

  async killAll(container: Confined): Promise<boolean> {
    const members = await this.#members(container);
    for (const process of members) {
      if (isSameProcess(process)) signalProcess(process.pid, "SIGKILL");
    }
    return members.length === 0;
  }

  limitation(): undefined {
    return undefined;
  }

  async release(): Promise<void> {}

  async #members(container: Confined): Promise<readonly ProcessStat[]> {
    return membersOf(
      container,
      await this.#table.snapshot(container.started?.supervisor.startTicks),
    );
  }
}

function isolationAskedBy(spec: ContainerSpec): string | undefined {
  if (spec.confinement !== undefined) return "strict isolation";
  const volume = spec.volumes?.find((each) => !isLinkable(each));
  if (volume !== undefined) return `the volume at '${volume.containerPath}'`;
  if (spec.image !== undefined) return `the image '${spec.image.name}'`;
  const [network] = spec.network?.networks ?? [];
  if (network !== undefined) return `the network '${network.name}'`;
  if (spec.hostname !== undefined) return "a custom hostname";
  if (spec.capabilities !== undefined) return "capabilities";
  if (spec.seccomp?.kind === "PROFILE") return `the seccomp profile '${spec.seccomp.name}'`;
  if (spec.sharedMemory?.mode === "PRIVATE") return "a private IPC namespace";
  return spec.devices?.cdiNames[0];
}

export const processContainerizer: ContainerizerModule = {
  summary: "runs tasks as plain processes, without isolation or enforced limits",
  check: (options) => checkSupervisor(options.runtimeDirectory),
  create: (options) =>
    new SupervisedContainerizer(options.runtimeDirectory, new ProcessIsolation(), {
      spares: SPARE_SUPERVISORS,
    }),
};

/**
 * The container's live processes in a snapshot, without the supervisor. A member has any of:
 *
 * 1. the supervisor as an ancestor (lost when a parent dies),
 * 2. the command's session (lost by setsid),
 * 3. the container's mark in its environment (lost when it clears that).
 *
 * A daemon that has lost all three escapes. An agent that is not root also cannot read the marks of
 * other users' processes. The `cgroups` containerizer has no such gap.
 */
function membersOf(container: Confined, processes: readonly ProcessStat[]): readonly ProcessStat[] {
  const { supervisorPid, started } = container;
  const family = new Set<number>(supervisorPid === undefined ? [] : [supervisorPid]);
  // After an agent restart, the session id may have been reused.
  const session = container.hasCurrentPids ? started?.commandPid : undefined;
  const earliest = started?.supervisor.startTicks ?? 0;
  const members: ProcessStat[] = [];
  const rest: ProcessStat[] = [];
  for (const process of processes) {
    if (process.pid === supervisorPid || process.startTicks < earliest) continue;
    const marked = process.sessionId === session || markOf(process) === container.containerId;
    if (!marked) {
      rest.push(process);
      continue;
    }
    family.add(process.pid);
    members.push(process);
  }
  members.push(...descendants(family, rest));
  return members.filter((process) => process.state !== "Z" && process.state !== "X");
}

/** Cached per snapshot; otherwise each container would read every environment again. */
function markOf(process: ProcessStat): string | undefined {
  if (!marks.has(process)) marks.set(process, readMark(process.pid));
  return marks.get(process);
}

const marks = new WeakMap<ProcessStat, string | undefined>();

function descendants(family: Set<number>, candidates: readonly ProcessStat[]): ProcessStat[] {
  const found: ProcessStat[] = [];
  let rest = candidates;
  for (;;) {
    const children = rest.filter((process) => family.has(process.parentPid));
    if (children.length === 0) return found;
    rest = rest.filter((process) => !family.has(process.parentPid));
    for (const child of children) family.add(child.pid);
    found.push(...children);
  }
}

/** Guards against PID reuse just before a signal is sent. */
function isSameProcess(process: ProcessStat): boolean {
  return readProcess(process.pid)?.startTicks === process.startTicks;
}
