/**
 * Keeps a port forward open to what the user named. It reconnects to a task whose agent restarts,
 * and moves to another ready instance of a service.
 */

import type * as link from "../../../../worker/protocol/link/messages.ts";
import type { ServiceInstance } from "../../../../worker/protocol/services/answers.ts";
import { isTerminal } from "../../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { pause } from "../../../../worker/sdk/back-off.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import { allPages } from "../../../../worker/sdk/pages.ts";
import type { PortForward } from "../../../../worker/sdk/task-io/port-forward.ts";
import type { ForwardedConnection } from "../../../../worker/sdk/task-io/tunnel.ts";
import { abortable } from "../../../../worker/sdk/transport.ts";
import { backOffMs } from "../../../../worker/std/back-off.ts";
import { type CommandContext, CommandExit, EXIT_FAILED, fail } from "../command.ts";
import { serviceNamed, taskLabel } from "../lookup/task-aliases.ts";
import { candidatesFor, lookUpTask, taskWithId } from "../lookup/task-lookup.ts";
import { errorText } from "../terminal/error-line.ts";
import { warn } from "../terminal/print.ts";
import { containerOf } from "./task-place.ts";

/** How long a new connection waits for a task while the forward has none. */
const HOLD_MS = 30_000;
const BACK_OFF = { initialMs: 250, maxMs: 5_000 };

type Source =
  /** `container`: of a pod, if the user named one. */
  | { readonly kind: "SERVICE"; readonly id: string; readonly container: string | undefined }
  | { readonly kind: "TASK"; readonly task: mesos.Task };

interface Current {
  readonly task: mesos.Task;
  readonly forward: PortForward;
  hasEnded: boolean;
}

export class ForwardTarget {
  readonly #context: CommandContext;
  readonly #source: Source;
  readonly #closing = new AbortController();
  /** Includes earlier ones, whose connections to a stopping task are still open. */
  readonly #forwards = new Set<PortForward>();
  #current: Current;

  static async open(
    context: CommandContext,
    word: string,
    ports: readonly string[],
  ): Promise<ForwardTarget> {
    const source = await sourceOf(context, word);
    return new ForwardTarget(context, source, await reach(context, source, { ports }));
  }

  private constructor(context: CommandContext, source: Source, current: Current) {
    this.#context = context;
    this.#source = source;
    this.#current = this.#keep(current);
  }

  get ports(): readonly link.ForwardedPort[] {
    return this.#current.forward.ports;
  }

  /** Calls `onTask` for each task that it reaches. Resolves after `close`, or fails for good. */
  async follow(onTask: (label: string, ports: ForwardTarget["ports"]) => void): Promise<void> {
    const { signal } = this.#closing;
    try {
      while (!signal.aborted) {
        const { task, forward } = this.#current;
        onTask(taskLabel(task), forward.ports);
        const error = await forward.ended;
        if (signal.aborted) return;
        const isStopped = error.code === "NOT_FOUND" && error.status === undefined;
        if (isStopped && this.#source.kind === "TASK") {
          await forward.closed;
          throw new TaskGone(`task ${taskLabel(task)} has stopped`, EXIT_FAILED);
        }
        if (error.code === "UNAUTHENTICATED") throw error;
        const why = isStopped ? "it is stopping" : errorText(error);
        warn(this.#context, `lost the port forward to ${taskLabel(task)}: ${why}`);
        await this.#reconnect();
      }
    } finally {
      this.#closing.abort();
    }
  }

  /** Connects to the port at `index` of the current task, or else of the next. */
  async connect(index: number): Promise<ForwardedConnection> {
    const { signal } = this.#closing;
    for (const deadlineMs = Date.now() + HOLD_MS; Date.now() < deadlineMs && !signal.aborted;) {
      const current = this.#current;
      try {
        if (current.hasEnded) await pause(50, signal);
        else return await current.forward.connect(current.forward.ports[index]?.number ?? 0);
      } catch (error) {
        if (!current.hasEnded) fail(`${taskLabel(current.task)}: ${errorText(error)}`);
      }
    }
    return fail("reset a new connection, because the port forward has no running task");
  }

  close(): void {
    this.#closing.abort();
    for (const forward of this.#forwards) void forward.close();
  }

  async closed(): Promise<void> {
    await Promise.all([...this.#forwards].map(({ closed }) => closed));
  }

  #keep(current: Current): Current {
    const { forward } = current;
    this.#forwards.add(forward);
    void forward.closed.then(() => this.#forwards.delete(forward));
    void forward.ended.then(() => {
      current.hasEnded = true;
    });
    return current;
  }

  async #reconnect(): Promise<void> {
    const { signal } = this.#closing;
    const { task: previous, forward } = this.#current;
    const ports = forward.ports.map(({ selector }) => selector);
    let reported = "";
    for (let attempt = 0; !signal.aborted; attempt++) {
      try {
        const reached = refreshed(this.#context, this.#source).then((source) =>
          reach(this.#context, source, { ports, previous, signal }),
        );
        this.#current = this.#keep(await abortable(reached, signal));
        return;
      } catch (error) {
        if (signal.aborted) return;
        if (!isTemporary(error, this.#source)) throw error;
        const text = errorText(error);
        if (text !== reported) warn(this.#context, `still trying to reconnect: ${text}`);
        reported = text;
        await pause(backOffMs(BACK_OFF, attempt, Math.random()), signal);
      }
    }
  }
}

class NoInstance extends Error {}
class TaskGone extends CommandExit {}

/** Whether a forward to a task has failed only because the task has ended. */
export function isTaskGone(error: unknown): boolean {
  return error instanceof TaskGone || SchedulerError.is(error, "NOT_FOUND");
}

function isTemporary(error: unknown, { kind }: Source): boolean {
  if (!SchedulerError.is(error)) return error instanceof NoInstance;
  // The list of instances may be behind their agents.
  const isInstanceGone = error.code === "NOT_FOUND" && error.url?.endsWith("/port-forward");
  return error.retryable || (kind === "SERVICE" && isInstanceGone === true);
}

async function sourceOf(context: CommandContext, word: string): Promise<Source> {
  const { all, alias } = await candidatesFor(context.operator, word);
  const service = all.map((task) => serviceNamed(task, alias)).findLast((found) => found);
  if (service !== undefined) return { kind: "SERVICE", ...service };
  return { kind: "TASK", task: await lookUpTask(context, word) };
}

async function refreshed({ operator }: CommandContext, source: Source): Promise<Source> {
  if (source.kind === "SERVICE") return source;
  const task = await taskWithId(operator, source.task.task_id.value);
  const isSame = task?.framework_id.value === source.task.framework_id.value;
  return task && isSame ? { kind: "TASK", task } : source;
}

interface Attempt {
  readonly ports: readonly string[];
  /** The task that was lost. Any other instance is tried first. */
  readonly previous?: mesos.Task;
  readonly signal?: AbortSignal;
}

async function reach(context: CommandContext, source: Source, attempt: Attempt): Promise<Current> {
  if (source.kind === "TASK") return await forwardTo(context, running(source.task), attempt);
  const { operator } = context;
  const { id, container } = source;
  const instances = await allPages<"instances", ServiceInstance>("instances", (page) =>
    operator.services.instances(id, page),
  );
  const isPrevious = ({ agent_id }: ServiceInstance): number =>
    Number(agent_id === attempt.previous?.agent_id.value);
  const ready = instances.filter(({ state }) => state === "running");
  let failure: unknown = new NoInstance(
    `service ${id} has no ready instance; to find out why, or to choose an instance that is not ready, run: rimrock service show ${id}`,
  );
  for (const { tasks } of ready.toSorted((a, b) => isPrevious(a) - isPrevious(b))) {
    const found = tasks.find(
      (task) => task.state === "TASK_RUNNING" && (container ?? task.container) === task.container,
    );
    const task = found && (await taskWithId(operator, found.id));
    if (task === undefined) continue;
    try {
      return await forwardTo(context, task, attempt);
    } catch (error) {
      if (!isTemporary(error, source)) throw error;
      failure = error;
    }
  }
  throw failure;
}

function running(task: mesos.Task): mesos.Task {
  const name = taskLabel(task);
  if (isTerminal(task.state))
    throw new TaskGone(`task ${name} has exited (${task.state})`, EXIT_FAILED);
  if (containerOf(task) === undefined)
    fail(`task ${name} is not running yet (${task.state}); try again after it has started`);
  return task;
}

async function forwardTo(
  { operator }: CommandContext,
  task: mesos.Task,
  { ports, signal }: Attempt,
): Promise<Current> {
  const start = { framework_id: task.framework_id.value, task_id: task.task_id.value, ports };
  const forward = await operator.forwardPorts(task.agent_id.value, start, { signal });
  return { task, forward, hasEnded: false };
}
