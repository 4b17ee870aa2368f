/** A task's process on a simulated machine. Its command is its `Behaviour` as JSON. */
import type { CheckResult } from "../../../agent/core/check-plan.ts";
import type { Clock } from "../../../agent/testing/hosts/clock.ts";
import type { TaskProgram } from "../../../agent/testing/hosts/programs.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import type { AgentNode } from "../agent-node.ts";

export interface Behaviour {
  /** The built-in framework that launches it. */
  readonly of: string;
  /** Tells runs apart, and the versions of a service. */
  readonly name: string;
  /** Its checks pass after this long. Absent: never. */
  readonly warmMs?: number | undefined;
  readonly runMs?: number | undefined;
  readonly code: number;
  readonly termMs: number;
}

export function commandOf(behaviour: Behaviour): string {
  return JSON.stringify(behaviour);
}

export class Process {
  readonly task: mesos.TaskInfo;
  readonly taskId: string;
  readonly behaviour: Behaviour;
  readonly agent: AgentNode;
  readonly startedMs: number;
  readonly exit: (code: number) => void;
  state: "RUNNING" | "SIGNALLED" | "ENDED" = "RUNNING";
  endedMs: number | undefined;
  exitCode: number | undefined;
  /** A fault makes its checks fail from now on. */
  isSick = false;
  hasPassedCheck = false;
  readonly #clock: Clock;

  constructor(clock: Clock, { task, agent, exit }: Pick<Process, "task" | "agent" | "exit">) {
    this.#clock = clock;
    this.task = task;
    this.taskId = task.task_id.value;
    this.behaviour = JSON.parse(task.command?.value ?? "");
    this.agent = agent;
    this.startedMs = clock.nowMs;
    this.exit = exit;
  }

  get isHealthy(): boolean {
    const { warmMs = Number.POSITIVE_INFINITY } = this.behaviour;
    return this.state === "RUNNING" && !this.isSick && this.#clock.nowMs >= this.startedMs + warmMs;
  }

  get volumeIds(): readonly string[] {
    return (this.task.resources ?? []).flatMap(({ disk }) => disk?.persistence?.id ?? []);
  }

  variable(name: string): string | undefined {
    return this.task.command?.environment?.variables?.find((each) => each.name === name)?.value;
  }

  /** `beforeSignal` sees the process as its first signal finds it. */
  program(beforeSignal: () => void): TaskProgram {
    const { runMs, code, termMs } = this.behaviour;
    return {
      runMs,
      code,
      termMs,
      intent: this.taskId,
      check: () => this.#check(),
      signalled: () => {
        if (this.state !== "RUNNING") return;
        beforeSignal();
        this.state = "SIGNALLED";
      },
      ended: (exitCode) => {
        this.endedMs = this.#clock.nowMs;
        this.exitCode = exitCode;
        this.state = "ENDED";
      },
    };
  }

  /** Workloads use HTTP checks only. */
  #check(): CheckResult {
    this.hasPassedCheck ||= this.isHealthy;
    return { kind: "STATUS_CODE", code: this.isHealthy ? 200 : 503 };
  }
}
