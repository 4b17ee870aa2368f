/** Plays the tasks and custom executors on one machine of a `TestCluster`. */
import { mapCommandSecrets, referencesOf } from "../../worker/protocol/tasks/secrets.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { defined } from "../../worker/std/assert.ts";
import type { ContainerId, ContainerTermination } from "../containerizer/containerizer.ts";
import { type CheckResult, plannedCheck } from "../core/check-plan.ts";
import { commandEnvironment } from "../core/container-spec.ts";
import type { Launch } from "../core/effect.ts";
import { milliseconds } from "../core/facts.ts";
import { hasOwnNetwork, namedNetworks } from "../core/networks.ts";
import { REQUEST_TIMEOUT_MS, type Session } from "../host/link/session.ts";
import { SECRETS_FORGOTTEN, SecretValues } from "../host/secrets/secret-values.ts";
import type { Environment } from "./hosts/environment.ts";
import { ExecutorProgram, type ExecutorTask } from "./hosts/executor.ts";
import type { CheckEffect, Programs, TaskProgram } from "./hosts/programs.ts";
import {
  type LaunchedTask,
  planOf,
  type TaskPlan,
  type TaskProcess,
  type Tasks,
  withFault,
} from "./tasks.ts";

const SECRETS_RETRY_MS = 1_000;
/** Mesos' default, for a task of a custom executor without a kill policy. */
const KILL_GRACE_MS = 3_000;
const KILLED = { kind: "SIGNALED", signal: "SIGKILL", waitStatus: 9 } as const;

interface Planned {
  readonly task: LaunchedTask;
  readonly plan: TaskPlan;
}

interface Place {
  readonly agent: string;
  /** Counts from 1, for addresses. */
  readonly number: number;
  readonly keepsSecrets: boolean;
  session(): Session | undefined;
}

export class TaskPrograms implements Programs {
  readonly world: Environment;
  readonly #tasks: Tasks;
  readonly #place: Place;
  readonly #prepared = new Map<ContainerId, Planned>();
  /** With the session that fetched them, which ends with the agent's process. */
  readonly #secrets = new Map<ContainerId, { values: SecretValues; session: Session }>();
  /** By group, or by container if it is in none. */
  readonly #addresses = new Map<ContainerId, string>();

  constructor(world: Environment, tasks: Tasks, place: Place) {
    this.world = world;
    this.#tasks = tasks;
    this.#place = place;
  }

  prepare(launch: Launch, done: (failure?: string) => void): () => void {
    let isCancelled = false;
    const after = (ms: number, action: () => void) =>
      this.world.clock.after(ms, () => isCancelled || action());
    const start = (secrets: SecretValues) => {
      const obstacle = secrets.obstacle(launch.task);
      if (obstacle !== undefined || launch.custom) return done(obstacle);
      const planned = this.plan(launch.task, launch.framework, secrets);
      this.#prepared.set(launch.containerId, planned);
      after(planned.plan.startMs, () => done(planned.plan.failure));
    };
    const names = [...new Set(referencesOf(launch.task).map(({ name }) => name))];
    const fetchSecrets = (): unknown => {
      if (names.length === 0) return start(new SecretValues([]));
      const session = this.#place.session();
      if (launch.restart) {
        const held = this.#secrets.get(launch.containerId);
        const isHere =
          held && (this.#place.keepsSecrets || held.session === session || session?.registration);
        return isHere ? start(held.values) : done(SECRETS_FORGOTTEN);
      }
      if (session?.registration === undefined) return after(SECRETS_RETRY_MS, fetchSecrets);
      const framework_id = launch.framework.id ?? { value: "" };
      const message = { ...session.registration.sender, framework_id, names };
      const request = { verb: "secrets", message, timeoutMs: REQUEST_TIMEOUT_MS } as const;
      return session.transport.send(request, (answer) => {
        if (isCancelled) return;
        if (answer.ok) {
          const values = new SecretValues(answer.value.secrets ?? []);
          this.#secrets.set(launch.containerId, { values, session });
          start(values);
        } else if (answer.error.code !== "REFUSED") after(SECRETS_RETRY_MS, fetchSecrets);
        else done(`the master denied the request for the task's secrets: ${answer.error.why}`);
      });
    };
    after(0, fetchSecrets);
    return () => {
      isCancelled = true;
    };
  }

  readonly task = (
    _: mesos.TaskInfo,
    exit: (code: number) => void,
    launch: Launch,
  ): TaskProgram => {
    const planned = defined(this.#prepared.get(launch.containerId), "a launch was prepared");
    this.#prepared.delete(launch.containerId);
    const process = this.started(planned, exit);
    return {
      ...planned.plan,
      intent: launch.containerId,
      addresses: this.#addressesOf(launch),
      check: (effect) => checkResult(effect, process, this.world.clock.nowMs),
      ended: (_code, termination) => this.ended(process, termination),
    };
  };

  executor(launch: Launch, exit: () => void): ExecutorProgram {
    return new PlainExecutor(this, launch, exit);
  }

  check(effect: CheckEffect, program: TaskProgram | undefined): CheckResult {
    // An idle task: it uses no CPU, and a `busy` command exits with 1.
    if (effect.gauge) return { kind: "NUMBER", value: effect.gauge.exit_code_of ? 1 : 0 };
    return program?.check?.(effect) ?? { kind: "NONE", why: "the task has ended" };
  }

  /** Asks the test. If that throws, the wait fails and the task runs as by default. */
  plan(info: mesos.TaskInfo, framework: mesos.FrameworkInfo, secrets?: SecretValues): Planned {
    const { command = {}, container } = info;
    const [, ...rest] = command.shell === false ? (command.arguments ?? []) : [];
    const words =
      command.value === undefined ? (command.arguments ?? []) : [command.value, ...rest];
    const task: LaunchedTask = {
      id: info.task_id.value,
      name: info.name,
      agent: this.#place.agent,
      framework: framework.name,
      command: words.join(" "),
      image: container?.docker?.image ?? container?.mesos?.image?.docker?.name,
      environment: commandEnvironment(
        secrets ? mapCommandSecrets(command, secrets.resolve) : command,
      ),
      info,
    };
    this.#tasks.changedMs = this.world.clock.nowMs;
    try {
      const plan = planOf(this.#tasks.decide(task));
      return { task, plan: withFault(plan, this.#tasks.faultOf(task.id)) };
    } catch (thrown) {
      this.world.clock.fail(thrown);
      return { task, plan: planOf() };
    }
  }

  started({ task, plan }: Planned, exit: (code: number) => void): TaskProcess {
    const { nowMs } = this.world.clock;
    const process: TaskProcess = {
      record: {
        ...task,
        startedMs: nowMs,
        endedMs: undefined,
        state: "running",
        exitCode: undefined,
      },
      passes: { healthyMs: nowMs + plan.healthyMs, readyMs: nowMs + plan.readyMs },
      plan,
      exit,
    };
    this.#tasks.processes.push(process);
    this.#tasks.running.add(process);
    this.#tasks.changedMs = nowMs;
    return process;
  }

  ended(process: TaskProcess, termination: ContainerTermination): void {
    const { nowMs } = this.world.clock;
    const exitCode = termination.kind === "EXITED" ? termination.code : undefined;
    const otherwise = termination.kind === "LOST" ? "lost" : "killed";
    const state = exitCode === undefined ? otherwise : "exited";
    process.record = { ...process.record, endedMs: nowMs, state, exitCode };
    this.#tasks.running.delete(process);
    this.#tasks.changedMs = nowMs;
  }

  #addressesOf({ containerId, task, executor }: Launch): TaskProgram["addresses"] {
    const container = executor?.info.container ?? task.container;
    if (!hasOwnNetwork(container)) return undefined;
    const owner = executor?.containerId ?? containerId;
    const count = this.#addresses.size;
    const address =
      this.#addresses.get(owner) ??
      `172.${16 + (Math.floor(count / 250) % 16)}.${this.#place.number % 256}.${2 + (count % 250)}`;
    this.#addresses.set(owner, address);
    const networks = namedNetworks(container).map(({ name }) => ({ name, addresses: [address] }));
    return { ipAddresses: [address], ...(networks.length > 0 && { networks }) };
  }
}

function checkResult(
  { task, kind }: CheckEffect,
  { passes }: TaskProcess,
  nowMs: number,
): CheckResult {
  const { purpose, check } = defined(plannedCheck(task, kind), "the task has this check");
  const isGood = nowMs >= (purpose === "READINESS" ? passes.readyMs : passes.healthyMs);
  if ("tcp" in check && check.tcp) return { kind: "CONNECTION", succeeded: isGood };
  if (check.http === undefined) return { kind: "EXIT_CODE", code: isGood ? 0 : 1 };
  const good = ("statuses" in check.http && check.http.statuses?.[0]) || 200;
  return { kind: "STATUS_CODE", code: isGood ? good : good === 503 ? 500 : 503 };
}

/** Runs each task as the test decides, reports its states, and stays until it is shut down. */
class PlainExecutor extends ExecutorProgram {
  readonly #programs: TaskPrograms;
  readonly #framework: mesos.FrameworkInfo;
  readonly #exit: () => void;
  readonly #processes = new Map<ExecutorTask, TaskProcess>();

  constructor(programs: TaskPrograms, { containerId, framework }: Launch, exit: () => void) {
    super(programs.world, containerId);
    this.#programs = programs;
    this.#framework = framework;
    this.#exit = exit;
  }

  protected start(task: ExecutorTask): void {
    const planned = this.#programs.plan(task.info, this.#framework);
    const { startMs, failure, runMs, code, healthyMs } = planned.plan;
    const exit = (code: number): void => {
      this.abort(task, { kind: "EXITED", code, waitStatus: code << 8 }, { isOwn: true });
      this.report(task, code === 0 ? "TASK_FINISHED" : "TASK_FAILED");
    };
    this.#after(task, startMs, () => {
      if (failure !== undefined) {
        task.isLive = false;
        return this.report(task, "TASK_FAILED", { message: failure });
      }
      const process = this.#programs.started(planned, exit);
      this.#processes.set(task, process);
      const running = (): void => {
        const healthy = this.#programs.world.clock.nowMs >= process.passes.healthyMs;
        this.report(task, "TASK_RUNNING", task.info.health_check && { healthy });
      };
      running();
      if (task.info.health_check) process.healthChanged = running;
      if (healthyMs > 0) this.#after(task, healthyMs, () => process.healthChanged?.());
      if (runMs !== undefined) this.#after(task, runMs, () => exit(code));
    });
  }

  protected kill(task: ExecutorTask): void {
    const graceMs = milliseconds(task.info.kill_policy?.grace_period) ?? KILL_GRACE_MS;
    this.#after(task, Math.min(this.#processes.get(task)?.plan.termMs ?? 0, graceMs), () => {
      this.abort(task, KILLED);
      this.report(task, "TASK_KILLED");
    });
  }

  protected abort(task: ExecutorTask, end: ContainerTermination, { isOwn = false } = {}): void {
    task.isLive = false;
    const process = this.#processes.get(task);
    // The executor's own exit code is not its task's.
    if (process) this.#programs.ended(process, isOwn || end.kind === "LOST" ? end : KILLED);
  }

  protected shutDown(): void {
    this.#exit();
  }

  #after(task: ExecutorTask, ms: number, action: () => void): void {
    this.#programs.world.clock.after(ms, () => task.isLive && action());
  }
}
