/** What the agent adds to the task of a Slurm job: `srun`, the node's name, and CPUs of its own. */

import { writeFileSync } from "node:fs";
import { uptime } from "node:os";
import { join } from "node:path";
import { SLURM_AGENT } from "../../../worker/protocol/agents/slurm-job.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerId, ContainerSpec } from "../../containerizer/containerizer.ts";
import {
  findProgram,
  RESTORE_SIGNALS,
  restoresSignals,
} from "../../containerizer/supervisor/host-tools.ts";
import type { Launch } from "../../core/effect.ts";
import { isLive } from "../../core/rows.ts";
import type { AgentState } from "../../core/state.ts";
import { errnoOf, ignoreErrors, readIfReadable } from "../../system/files.ts";
import { placeSlurmStep } from "./gang-launcher.ts";

/** The timers of the agent and of a gang's other members start a little before this launch. */
const LIMIT_SLACK_SECONDS = 0.5;

export class SlurmJobs {
  readonly #state: AgentState;
  readonly #workDirectory: string;
  /** The CPUs of each job. It is a file too, for the next agent process. */
  readonly #path: string;
  #bound: Map<ContainerId, readonly number[]> | undefined;
  #machine: Promise<{ readonly reset: string; readonly taskset: string | undefined }> | undefined;
  #cpus: readonly number[] | undefined;

  constructor(state: AgentState, workDirectory: string) {
    this.#state = state;
    this.#workDirectory = workDirectory;
    this.#path = join(workDirectory, "job-cpus.json");
  }

  /** The error is a sentence for the task's status. */
  async adapt(spec: ContainerSpec, { task }: Launch): Promise<Result<ContainerSpec, string>> {
    const { command, limits, agentFolders = [] } = spec;
    if (spec.image || spec.docker || command.shell) return ok(spec);
    const step = await placeSlurmStep(this.#workDirectory);
    if (!step.ok) return step;
    this.#machine ??= probeMachine();
    const { reset, taskset } = await this.#machine;
    const cpus = taskset
      ? this.#bind(spec.containerId, Math.ceil(limits.cpusRequest / 1_000))
      : ok("");
    if (!cpus.ok) return cpus;
    const seconds = Number(task.max_completion_time?.nanoseconds ?? 0) / 1e9;
    const environment = {
      [SLURM_AGENT.node]: this.#state.facts.agentInfo.hostname,
      ...spec.environment,
      [SLURM_AGENT.step]: step.value.script,
      [SLURM_AGENT.cpus]: cpus.value,
      [SLURM_AGENT.reset]: reset,
      [SLURM_AGENT.deadline]: seconds
        ? `${Math.floor(uptime() + seconds - LIMIT_SLACK_SECONDS)}`
        : "",
    };
    const bound = ["taskset", "-c", cpus.value, command.value, ...command.arguments.slice(1)];
    const { folder } = step.value;
    return ok({
      ...spec,
      environment,
      ...(taskset && { command: { shell: false, value: taskset, arguments: bound } }),
      // The job's script goes on after one of its steps, and says what has happened.
      limits: { ...limits, killsOneProcess: true },
      agentFolders: [
        ...agentFolders.filter((it) => it.path !== folder),
        { path: folder, readOnly: true },
      ],
    });
  }

  #bind(id: ContainerId, count: number): Result<string, string> {
    // Two agents of a local cluster share a machine. With names like n1 and n2, they start at
    // opposite ends.
    const isOdd = (this.#state.facts.agentInfo.hostname.at(-1)?.charCodeAt(0) ?? 0) % 2 === 1;
    this.#cpus ??= isOdd ? machineCpus().toReversed() : machineCpus();
    // A power cut may leave the file empty, but then no job runs either.
    this.#bound ??= new Map(ignoreErrors(() => JSON.parse(readIfReadable(this.#path) ?? "")));
    for (const other of this.#bound.keys()) {
      const row = this.#state.run.get(other);
      if (row === undefined || !isLive(row)) this.#bound.delete(other);
    }
    const cpus = chooseCpus(this.#cpus, [...this.#bound.values()].flat(), count);
    try {
      writeFileSync(this.#path, JSON.stringify([...this.#bound.set(id, cpus)]));
    } catch (cause) {
      return err(`cannot write ${this.#path}: ${errnoOf(cause)}`);
    }
    return ok(cpus.join());
  }
}

/** The least used of `all`. Jobs share a CPU only if the agent offers more than the machine has. */
export function chooseCpus(
  all: readonly number[],
  used: readonly number[],
  count: number,
): number[] {
  const uses = new Map<number, number>();
  for (const cpu of used) uses.set(cpu, (uses.get(cpu) ?? 0) + 1);
  return all.toSorted((a, b) => (uses.get(a) ?? 0) - (uses.get(b) ?? 0)).slice(0, count);
}

/** Those that the agent may use. A core's threads are neighbors, and so are a socket's cores. */
function machineCpus(): readonly number[] {
  const status = readIfReadable("/proc/self/status") ?? "";
  const [, list = "0"] = /^Cpus_allowed_list:\s*(\S+)/m.exec(status) ?? [];
  const cpus = list.split(",").flatMap((range) => {
    const [first = 0, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, at) => first + at);
  });
  const place = (cpu: number, name: string): number =>
    Number(readIfReadable(`/sys/devices/system/cpu/cpu${cpu}/topology/${name}`) ?? 0);
  return cpus
    .map((cpu) => ({ cpu, socket: place(cpu, "physical_package_id"), core: place(cpu, "core_id") }))
    .sort((a, b) => a.socket - b.socket || a.core - b.core)
    .map(({ cpu }) => cpu);
}

/** Once for all jobs, which would each start two processes to find out. */
async function probeMachine(): Promise<{ reset: string; taskset: string | undefined }> {
  const resets = await restoresSignals("/usr/bin/env");
  return { reset: resets ? RESTORE_SIGNALS : "", taskset: findProgram("taskset") };
}
