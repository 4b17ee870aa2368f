/**
 * The tasks of one paper agent. Nothing runs: a task starts at once, and finishes after N seconds
 * if its command is `sleep N`, or else after the agent's default duration. Its checks pass.
 */
import { randomBytes } from "node:crypto";
import type * as link from "../../../worker/protocol/link/messages.ts";
import { isTerminal } from "../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { defined } from "../../../worker/std/assert.ts";
import { passedChecks } from "../../support/passed-checks.ts";

/** The longest delay that setTimeout accepts. A longer task runs until it is killed. */
const TIMEOUT_MAX_MS = 2 ** 31 - 1;

export interface TaskCounts {
  started: number;
  ended: number;
}

interface Run {
  readonly key: link.TaskKey;
  /** Absent for a run that the master asked about and that never arrived. */
  readonly launch?: Launch;
  state: mesos.TaskState;
  unacknowledged: mesos.TaskStatus[];
  /** How many of those have been reported, and when last. */
  sent: number;
  timer?: NodeJS.Timeout;
}

interface Launch {
  readonly framework: mesos.FrameworkInfo;
  readonly task: mesos.TaskInfo;
  readonly executor: mesos.ExecutorInfo | undefined;
}

interface Options {
  readonly taskMs: number;
  readonly counts: TaskCounts;
  /** A task has finished, so there is something to report. */
  readonly onFinished: () => void;
}

export class PaperTasks {
  readonly #options: Options;
  /** A run stays until its terminal update is acknowledged. */
  readonly #runs = new Map<string, Run>();
  readonly #exits: link.ExecutorExit[] = [];

  constructor(options: Options) {
    this.#options = options;
  }

  launch(launch: Launch, run_number: bigint): void {
    const { framework, task } = launch;
    const framework_id = defined(framework.id, "a launch names its framework");
    const run = this.#add({ framework_id, task_id: task.task_id, run_number }, launch);
    this.#options.counts.started++;
    this.#update(run, "TASK_STARTING");
    this.#update(run, "TASK_RUNNING");
    const passed = passedChecks(task, Date.now() / 1_000);
    if (passed !== undefined) this.#update(run, "TASK_RUNNING", passed);
    const seconds = /^sleep (\d*\.?\d+)$/.exec(task.command?.value ?? "")?.[1];
    const durationMs = seconds === undefined ? this.#options.taskMs : Number(seconds) * 1_000;
    if (durationMs === 0) this.#end(run, "TASK_FINISHED");
    else if (durationMs <= TIMEOUT_MAX_MS) {
      run.timer = setTimeout(() => {
        this.#end(run, "TASK_FINISHED");
        this.#options.onFinished();
      }, durationMs).unref();
    }
  }

  kill(key: link.TaskKey): void {
    const run = this.#runs.get(nameOf(key));
    if (run?.key.run_number === key.run_number) this.#end(run, "TASK_KILLED");
  }

  /** Kills the tasks of one executor, or without an argument all tasks. */
  killAll(only?: link.CommandShutdownExecutor): void {
    const runs = only === undefined ? this.#runs.values() : this.#liveRunsOf(only);
    for (const run of runs) this.#end(run, "TASK_KILLED");
  }

  /** Forgets the framework's tasks: it will not acknowledge their updates. */
  removeFramework({ value }: mesos.FrameworkID): void {
    for (const [name, run] of this.#runs) {
      if (run.key.framework_id.value !== value) continue;
      this.#end(run, "TASK_KILLED");
      this.#runs.delete(name);
    }
  }

  reconcile(key: link.TaskKey): void {
    if (!this.#runs.has(nameOf(key))) this.#update(this.#add(key), "TASK_LOST");
  }

  acknowledge(acknowledged: link.CommandAcknowledge): void {
    const run = this.#runs.get(nameOf(acknowledged));
    if (run === undefined) return;
    const wanted = Buffer.from(acknowledged.uuid);
    const count = run.unacknowledged.findIndex(({ uuid }) => uuid && wanted.equals(uuid)) + 1;
    run.unacknowledged.splice(0, count);
    run.sent = Math.max(run.sent - count, 0);
    if (run.unacknowledged.length === 0 && isTerminal(run.state))
      this.#runs.delete(nameOf(run.key));
  }

  /** Puts the unacknowledged updates into the next report. */
  resend(): void {
    for (const run of this.#runs.values()) run.sent = 0;
  }

  /** Everything that has not been reported yet, if there is anything. */
  takeReport(agent_id: mesos.AgentID): Partial<link.ReportRequest> | undefined {
    const updates: link.StatusUpdate[] = [];
    for (const run of this.#runs.values()) {
      if (run.sent === run.unacknowledged.length) continue;
      const { framework_id, run_number } = run.key;
      // All of them, so that a master that has restarted still gets them in order.
      for (const pending of run.unacknowledged) {
        const status = { ...pending, agent_id };
        updates.push({ framework_id, run_number, latest_state: run.state, status });
      }
      run.sent = run.unacknowledged.length;
    }
    const executor_exits = this.#exits.splice(0);
    return updates.length + executor_exits.length > 0 ? { updates, executor_exits } : undefined;
  }

  /** What the agent declares when it registers again. */
  inventory(): Partial<link.RegisterRequest> {
    const tasks: link.AgentTask[] = [];
    const frameworks = new Map<string, mesos.FrameworkInfo>();
    const executors = new Map<string, link.AgentExecutor>();
    for (const { key, launch, state } of this.#runs.values()) {
      if (launch === undefined) continue;
      const { framework_id, task_id, run_number } = key;
      const { name, agent_id, resources } = launch.task;
      const { executor } = launch;
      const executor_id = executor?.executor_id;
      const task = { name, task_id, framework_id, agent_id, executor_id, state, resources };
      tasks.push({ task, run_number });
      frameworks.set(framework_id.value, launch.framework);
      if (executor === undefined || isTerminal(state)) continue;
      executors.set(`${framework_id.value}/${executor_id?.value}`, { framework_id, executor });
    }
    return { tasks, frameworks: [...frameworks.values()], executors: [...executors.values()] };
  }

  #add(key: link.TaskKey, launch?: Launch): Run {
    const run: Run = { key, launch, state: "TASK_STAGING", unacknowledged: [], sent: 0 };
    this.#runs.set(nameOf(key), run);
    return run;
  }

  /** An executor exits with its last task. */
  #end(run: Run, state: mesos.TaskState): void {
    if (isTerminal(run.state)) return;
    clearTimeout(run.timer);
    this.#options.counts.ended++;
    this.#update(run, state);
    const executor_id = run.launch?.executor?.executor_id;
    if (executor_id === undefined) return;
    const exit = { framework_id: run.key.framework_id, executor_id, status: 0 };
    if (this.#liveRunsOf(exit).length === 0) this.#exits.push(exit);
  }

  #liveRunsOf({ framework_id, executor_id }: link.CommandShutdownExecutor): Run[] {
    return [...this.#runs.values()].filter(
      (run) =>
        !isTerminal(run.state) &&
        run.key.framework_id.value === framework_id.value &&
        executorOf(run).value === executor_id.value,
    );
  }

  #update(run: Run, state: mesos.TaskState, more?: Partial<mesos.TaskStatus>): void {
    run.state = state;
    run.unacknowledged.push({
      task_id: run.key.task_id,
      state,
      source: "SOURCE_EXECUTOR",
      executor_id: executorOf(run),
      timestamp: Date.now() / 1_000,
      uuid: randomBytes(16),
      ...more,
    });
  }
}

function executorOf({ key, launch }: Run): mesos.ExecutorID {
  return launch?.executor?.executor_id ?? key.task_id;
}

function nameOf({ framework_id, task_id }: Omit<link.TaskKey, "run_number">): string {
  return `${framework_id.value}/${task_id.value}`;
}
