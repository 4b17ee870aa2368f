/** Each launch of an instance: its real processes, and what the framework has heard of them. */
import type { InstanceRow } from "../../../../worker/frameworks/services/core/rows.ts";
import { type RunSpec, tasksOf } from "../../../../worker/protocol/services/run-spec.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import type { Process } from "../process.ts";

export class Launch {
  readonly instanceId: string;
  readonly member: number | undefined;
  readonly spec: RunSpec;
  /** The latest of each task. */
  processes: readonly Process[] = [];
  /** It has started again after a power cut. */
  isRevived = false;
  /** When the framework decided to stop it, and how long it promised to wait with the signal. */
  stop: { readonly atMs: number; readonly drainMs: number } | undefined;
  /** The framework has heard that it was unreachable, and may give it up. */
  wasAway = false;
  /** An operator has vouched that its machine is gone. The jobs' faults do so while it runs. */
  isDeclaredGone = false;
  /** By task id. A task that the framework does not think well has no entry. */
  readonly #wellSinceMs = new Map<string, number>();
  /** The processes that restarts have replaced. */
  readonly #earlier: Process[] = [];
  /** By task id: the restarts that the framework has heard of. */
  readonly #restarts = new Map<string, number>();

  constructor({ id, member }: InstanceRow, spec: RunSpec) {
    this.instanceId = id;
    this.member = member;
    this.spec = spec;
  }

  add(process: Process): void {
    this.isRevived ||= this.isRevivedBy(process);
    const earlier = this.processes.find(({ taskId }) => taskId === process.taskId);
    if (earlier) this.#earlier.push(earlier);
    this.processes = [...this.processes.filter((it) => it !== earlier), process];
  }

  isRevivedBy({ taskId, agent }: Process): boolean {
    return this.processes.some((it) => it.taskId === taskId && it.startedMs <= agent.lostPowerMs);
  }

  hear({ task_id, state, healthy, rimrock }: mesos.TaskStatus, nowMs: number): void {
    this.isDeclaredGone ||= state === "TASK_GONE_BY_OPERATOR";
    this.wasAway ||=
      this.isDeclaredGone || state === "TASK_UNREACHABLE" || state === "TASK_UNKNOWN";
    if (state === "TASK_STARTING") return;
    const heard = this.#restarts.get(task_id.value) ?? 0;
    const { count = heard, down = false } = rimrock?.restart ?? {};
    if (count < heard && state === "TASK_RUNNING") return;
    this.#restarts.set(task_id.value, Math.max(count, heard));
    if (count > heard) this.#wellSinceMs.delete(task_id.value);
    const isWell = (healthy || !this.#isChecked) && rimrock?.ready !== false;
    if (state !== "TASK_RUNNING" || healthy === false || down)
      this.#wellSinceMs.delete(task_id.value);
    else if (isWell && !this.#wellSinceMs.has(task_id.value))
      this.#wellSinceMs.set(task_id.value, nowMs);
  }

  get isHealthy(): boolean {
    return this.#all(({ isHealthy }) => isHealthy);
  }

  /** It is healthy, and the framework has had time to know. */
  isKnownHealthy(nowMs: number): boolean {
    return (
      this.isHealthy &&
      this.#all(({ taskId }) => (this.#wellSinceMs.get(taskId) ?? nowMs) + this.#proofMs < nowMs)
    );
  }

  /** It is healthy, or has proved itself and then failed without the framework's knowledge. */
  counts(nowMs: number): boolean {
    if (this.stop !== undefined) return false;
    return this.#all(({ isHealthy, taskId }) => {
      const isProved = [...this.#earlier, ...this.processes].some(
        (it) =>
          it.taskId === taskId &&
          (this.#isChecked ? it.hasPassedCheck : it.startedMs + this.#proofMs <= nowMs),
      );
      return isHealthy || (isProved && this.#wellSinceMs.has(taskId));
    });
  }

  get #isChecked(): boolean {
    return tasksOf(this.spec).some(({ healthChecks }) => healthChecks > 0);
  }

  get #proofMs(): number {
    return this.#isChecked ? 0 : this.spec.rimrock.proofSeconds * 1_000;
  }

  #all(holds: (process: Process) => boolean): boolean {
    return this.processes.length === tasksOf(this.spec).length && this.processes.every(holds);
  }
}
