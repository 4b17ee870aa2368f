/** What the tasks of a `TestCluster` do, and the record of those that ran. */
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { badArgument, checkFields, choices, type Duration, durationMs } from "./arguments.ts";
import type { Effect } from "./faults/rules.ts";

/** A task as it arrives on a machine. */
export interface LaunchedTask {
  /** The task's ID. */
  readonly id: string;
  /** The name that its framework gave it. For an instance of the service /shop/web: "web.shop". */
  readonly name: string;
  /** The name of the agent. */
  readonly agent: string;
  /** The name of the framework. */
  readonly framework: string;
  /** The shell command, or the program and its arguments joined by spaces. Empty if it has none. */
  readonly command: string;
  /** The container image, if it has one. */
  readonly image: string | undefined;
  /** The variables that the task defines, with the values of secrets filled in. */
  readonly environment: Readonly<Record<string, string>>;
  /** The whole task, as its framework launched it. */
  readonly info: mesos.TaskInfo;
}

/** What a task does. By default it starts at once, is healthy, and runs until it is killed. */
export interface TaskBehavior {
  /** How long it takes to start, as when an image is pulled. */
  readonly starts?: Duration;
  /** It never starts, and fails with this message. */
  readonly failsToStart?: string;
  /** It exits by itself, with this code. Default: 0 if `after` is set. */
  readonly exits?: number;
  /** How long it runs before it exits. Default: no time if `exits` is set. */
  readonly after?: Duration;
  /** How long it takes to obey SIGTERM. With "never", only SIGKILL ends it. Default: no time. */
  readonly stops?: Duration;
  /** Whether its health checks pass, or how long after its start they begin to. Default: true. */
  readonly healthy?: boolean | Duration;
  /** The same for its readiness checks. Default: true. */
  readonly ready?: boolean | Duration;
}

/** A task that really started on a machine, whatever its framework was told. */
export interface RanTask extends LaunchedTask {
  /** On the cluster's clock, in milliseconds since 1970. */
  readonly startedMs: number;
  /** Undefined while it runs. */
  readonly endedMs: number | undefined;
  /** "exited": by itself. "killed": by a signal. "lost": with its machine. */
  readonly state: "running" | "exited" | "killed" | "lost";
  /** Undefined unless it has exited. */
  readonly exitCode: number | undefined;
}

/** Controls a task that is running. The cluster reacts during the next wait. */
export interface TestTask {
  /** Ends its process with this exit code. Default: 0. */
  exit(code?: number): void;
  /** Decides whether its health checks pass from now on. */
  setHealthy(healthy: boolean): void;
  /** Decides whether its readiness checks pass from now on. */
  setReady(ready: boolean): void;
}

/** A `TaskBehavior`, checked. Infinite times never come. */
export interface TaskPlan {
  readonly startMs: number;
  readonly failure: string | undefined;
  readonly runMs: number | undefined;
  readonly code: number;
  readonly termMs: number;
  readonly healthyMs: number;
  readonly readyMs: number;
}

const FIELDS = ["starts", "failsToStart", "exits", "after", "stops", "healthy", "ready"];
const NEVER = Number.POSITIVE_INFINITY;

export function planOf(behavior: TaskBehavior = {}): TaskPlan {
  const what = "The behavior from cluster.tasks()";
  if (behavior instanceof Promise) throw new TypeError(`${what} must not be a promise`);
  checkFields(what, behavior, FIELDS);
  const { starts = "0s", failsToStart, exits, after, stops = "0s" } = behavior;
  const ms = (field: string, value: unknown) => durationMs(`"${field}" in cluster.tasks()`, value);
  const passesMs = (field: string, value: boolean | Duration = true): number =>
    typeof value === "boolean" ? (value ? 0 : NEVER) : ms(field, value);
  if (failsToStart !== undefined && typeof failsToStart !== "string")
    throw badArgument('"failsToStart" in cluster.tasks()', "an error message", failsToStart);
  return {
    startMs: ms("starts", starts),
    failure: failsToStart,
    runMs: (exits ?? after) === undefined ? undefined : ms("after", after ?? "0s"),
    code: exitCode('"exits" in cluster.tasks()', exits),
    termMs: stops === "never" ? NEVER : ms("stops", stops),
    healthyMs: passesMs("healthy", behavior.healthy),
    readyMs: passesMs("ready", behavior.ready),
  };
}

/** The plan with an injected fault. */
export function withFault(plan: TaskPlan, fault: Effect | undefined): TaskPlan {
  if (fault?.type === "slowTask") return { ...plan, startMs: plan.startMs + fault.ms };
  if (fault?.type !== "failTask" || (plan.runMs ?? NEVER) < fault.ms) return plan;
  return { ...plan, runMs: fault.ms, code: 1 };
}

export function exitCode(what: string, code = 0): number {
  if (Number.isInteger(code) && code >= 0 && code <= 255) return code;
  throw badArgument(what, "an exit code from 0 to 255", code);
}

/** One task's process on a machine. */
export interface TaskProcess {
  record: RanTask;
  readonly plan: TaskPlan;
  /** From when its checks pass. */
  readonly passes: { healthyMs: number; readyMs: number };
  exit(code: number): void;
  healthChanged?(): void;
}

/** The tasks on all machines of a cluster. */
export class Tasks {
  decide: (task: LaunchedTask) => TaskBehavior | undefined = () => undefined;
  faultOf: (taskId: string) => Effect | undefined = () => undefined;
  /** In the order of their starts. */
  readonly processes: TaskProcess[] = [];
  readonly running = new Set<TaskProcess>();
  /** When a task last arrived, started or ended. */
  changedMs = 0;

  /** `changed` runs after each use of the handle. */
  handle(idOrName: string, changed: () => void): TestTask {
    const process = this.#find(idOrName);
    const change = (action: () => void): void => {
      if (!this.running.has(process)) throw new Error(`Task "${idOrName}" has already ended.`);
      action();
      changed();
    };
    const fromMs = (what: string, passes: boolean): number => {
      if (typeof passes !== "boolean") throw badArgument(what, "true or false", passes);
      return passes ? 0 : NEVER;
    };
    return {
      exit: (code) => change(() => process.exit(exitCode("The argument of exit()", code))),
      setHealthy: (healthy) =>
        change(() => {
          process.passes.healthyMs = fromMs("The argument of setHealthy()", healthy);
          process.healthChanged?.();
        }),
      setReady: (ready) =>
        change(() => {
          process.passes.readyMs = fromMs("The argument of setReady()", ready);
        }),
    };
  }

  #find(idOrName: string): TaskProcess {
    const running = [...this.running];
    const byId = running.findLast(({ record }) => record.id === idOrName);
    const named = running.filter(({ record }) => record.name === idOrName);
    const found = byId ?? (named.length === 1 ? named[0] : undefined);
    if (found !== undefined) return found;
    const ids = (named.length > 0 ? named : running).map(({ record }) => record.id);
    throw new Error(
      named.length > 0
        ? `${named.length} running tasks are named "${idOrName}", so give an ID. ${choices("", ids)}`
        : `No running task has the ID or name "${idOrName}". ${choices(String(idOrName), ids)}`,
    );
  }
}
