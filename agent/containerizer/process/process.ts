/**
 * The `process` containerizer: no isolation, any Linux machine, any user. It bounds nothing: limits
 * are accepted and not enforced. The entry to copy from when adding a containerizer.
 */
import type { ResourceStatistics } from "../../../worker/protocol/v1/mesos.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type {
  ContainerizerModule,
  ContainerSpec,
  FileError,
  LaunchError,
} from "../containerizer.ts";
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

class ProcessIsolation implements Isolation {
  readonly #table = new ProcessTable();

  prepare({ spec }: Preparation): Result<Entry, LaunchError> {
    const what = isolationAskedBy(spec);
    if (what !== undefined) {
      const why = "it isolates nothing; start the agent with --containerizer cgroups";
      return err({ code: "NOT_SUPPORTED", what, why });
    }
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
      if (isStill(process)) signalProcess(process.pid, "SIGKILL");
    }
    return members.length === 0;
  }

  limitation(): undefined {
    return undefined;
  }

  async release(): Promise<void> {}

  async #members(container: Confined): Promise<readonly ProcessStat[]> {
    return membersOf(container, await this.#table.snapshot());
  }
}

function isolationAskedBy(spec: ContainerSpec): string | undefined {
  const volume = spec.volumes?.[0];
  if (volume !== undefined) return `the volume at '${volume.containerPath}'`;
  if (spec.image !== undefined) return `the image '${spec.image.name}'`;
  if (spec.hostname !== undefined) return "a host name of its own";
  if (spec.capabilities !== undefined) return "capabilities";
  if (spec.seccomp?.kind === "PROFILE") return `the seccomp profile '${spec.seccomp.name}'`;
  if (spec.sharedMemory?.mode === "PRIVATE") return "shared memory of its own";
  if ((spec.gpus ?? 0) > 0) return "GPUs of its own";
  return undefined;
}

export const processContainerizer: ContainerizerModule = {
  summary: "plain processes: no isolation, limits are not enforced",
  check: (options) => checkSupervisor(options.runtimeDirectory),
  create: (options) =>
    new SupervisedContainerizer(options.runtimeDirectory, new ProcessIsolation(), {
      spares: SPARE_SUPERVISORS,
    }),
};

/**
 * Which processes belong to a container that no kernel object marks. Three signs, each of which a
 * process keeps in a case where the others are lost:
 *   1. it descends from the supervisor (lost when a parent on the way has died),
 *   2. it is in the command's session (lost by setsid),
 *   3. its environment has the container's mark (lost when a program clears its environment).
 * A process that has lost all three (a daemon that cleared its environment, called setsid and whose
 * parents have died) is not found, nor is one whose environment another user owns when the agent is
 * not root. The `cgroups` containerizer has no such hole.
 *
 * The live members in `processes`, a snapshot. The supervisor is none of them.
 */
function membersOf(container: Confined, processes: readonly ProcessStat[]): readonly ProcessStat[] {
  const { supervisorPid, started } = container;
  const family = new Set<number>(supervisorPid === undefined ? [] : [supervisorPid]);
  // After a restart of the agent, a session's number may have gone to somebody else.
  const session = container.vouched ? started?.commandPid : undefined;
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

/**
 * The mark of a process as it was when the first container of a snapshot asked: else everybody's
 * environment would be read again for every container.
 */
function markOf(process: ProcessStat): string | undefined {
  if (!marks.has(process)) marks.set(process, readMark(process.pid));
  return marks.get(process);
}

/** Goes with the snapshot that the process is in. */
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

/** Whether `pid` still is the process of the snapshot: asked right before a signal is sent. */
function isStill(process: ProcessStat): boolean {
  return readProcess(process.pid)?.startTicks === process.startTicks;
}
