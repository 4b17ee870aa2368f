/**
 * The framework behind `rimrock run`: some instances of one command, each launched once on the
 * first offer that fits, watched to its end.
 *
 * Invariants:
 * 1. An instance is launched again only when its last task provably never ran (`neverRan`).
 * 2. A task that is not (or no longer) an instance's own is killed when an update mentions it.
 * 3. The framework is torn down when all instances have ended and `output` has drained them.
 */
import { setMaxListeners } from "node:events";
import type { OutputStream } from "../../../../worker/protocol/files/task-output.ts";
import { REQUEST_BYTES } from "../../../../worker/protocol/limits.ts";
import { isFinal } from "../../../../worker/protocol/task-state.ts";
import type * as mesos from "../../../../worker/protocol/v1/mesos.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { SchedulerEvent } from "../../../../worker/sdk/event.ts";
import { neverRan } from "../../../../worker/sdk/never-ran.ts";
import { fillRankOf } from "../../../../worker/sdk/placement/gpus.ts";
import { siteOf } from "../../../../worker/sdk/placement/site.ts";
import { Scheduler } from "../../../../worker/sdk/scheduler/scheduler.ts";
import type { FollowOptions } from "../../../../worker/sdk/task-io/sandbox.ts";
import type { Transport } from "../../../../worker/sdk/transport.ts";
import { abortable } from "../../../../worker/sdk/transport.ts";
import { type Demand, fitTasks } from "./offer-fit.ts";

/** How long tasks survive a lost stream, unless the master restarts or has a longer minimum. */
export const FAILOVER_SECONDS = 120;
/** A too small offer returns when it grows, or after this time. */
const REFUSE_SECONDS = 30;
/** For agents on which the task can never fit. */
const REFUSE_LONG_SECONDS = 3_600;
const LAUNCHES_MAX = 5;
/** Bounds the tasks' payload in one call, leaving room for the rest of the request. */
const CALL_LENGTH = REQUEST_BYTES / 2;
/** How long an immediate exit waits to notify the master. */
const LEAVE_MS = 1_000;
/** How long the final teardown waits for the master, which otherwise times the framework out. */
const TEARDOWN_MS = 10_000;

/** What became of an instance. `status` undefined: it never got as far as a terminal state. */
export interface InstanceEnd {
  readonly instance: string;
  readonly status?: mesos.TaskStatus;
}

export interface TaskPlace {
  readonly instance: string;
  readonly taskId: string;
  readonly frameworkId: string;
  readonly agentId: string;
  readonly executorId: string;
}

/** Receives the run's events, for display. */
export interface RunListener {
  /** Shows a running task's output. Resolves at its end, or when `signal` aborts. */
  output(
    place: TaskPlace,
    stream: OutputStream,
    until: Pick<FollowOptions, "started" | "ended" | "signal">,
  ): Promise<void>;
  launched?(count: number, agentId: string): void;
  status(instance: string, status: mesos.TaskStatus): void;
  /** The run exits early. If `isTornDown`, the master kills the tasks now; otherwise later. */
  left?(isTornDown: boolean): void;
  disconnected?(error: SchedulerError): void;
  reconnected?(): void;
}

export interface WaitState {
  readonly pending: number;
  /** Agent id → why its last offer was of no use. */
  readonly misfits: ReadonlyMap<string, string>;
}

type InstanceTask = Pick<mesos.TaskInfo, "name" | "command" | "container">;

interface RunRequest {
  readonly master: string;
  readonly transport: Transport;
  readonly framework: mesos.FrameworkInfo;
  readonly instances: readonly InstanceTask[];
  /** Appended to every task id: names repeat between runs, ids must not. */
  readonly idSuffix: string;
  /** Spreads the instances: no agent gets more than this many. */
  readonly tasksPerAgentMax?: number;
  readonly demand: Demand;
  readonly listener: RunListener;
  /** Calls `listener.output` at the launch, a round trip before the task's first update. */
  readonly readsEarly?: boolean;
  /** The listener does not need the TASK_STARTING of a task that is already running. */
  readonly skipsStarting?: boolean;
}

interface Instance {
  readonly task: InstanceTask;
  launches: number;
  /** The current task; undefined while the instance waits for an offer. */
  taskId?: string;
  /** True once its task showed a sign of life. */
  hasRun: boolean;
  agentId?: string;
  /** The current task's output, once reading has begun. */
  output?: Output;
  end?: InstanceEnd;
}

interface Output {
  /** The task has shown a sign of life. */
  start(): void;
  /** The task has exited. */
  end(): void;
  /** The task has never run, so there is nothing to read. */
  cancel(): void;
  readonly drained: Promise<unknown>;
}

export class RunFramework {
  readonly #request: RunRequest;
  readonly #scheduler: Scheduler;
  readonly #instances: Instance[];
  readonly #misfits = new Map<string, string>();
  readonly #failedOn = new Set<string | undefined>();
  readonly #leave = new AbortController();
  #leaveRun: () => void = () => {};
  readonly #hasLeftRun = new Promise<void>((resolve) => {
    this.#leaveRun = resolve;
  });
  /** Limited because each task may carry files. */
  readonly #tasksPerCall: number;
  #wasSubscribed = false;
  #isLost = false;
  #isStopping = false;
  #hasLeft = false;
  #finishing: Promise<void> | undefined;
  /** The last SUPPRESS. Never rejects. */
  #suppressing: Promise<void> | undefined;
  /** Why writing the output failed (a full disk, say). The run then stops waiting for tasks. */
  #outputError: unknown;

  constructor(request: RunRequest) {
    const { master, transport, skipsStarting } = request;
    // Without this capability, agents with GPUs make no offers.
    const capabilities = [
      ...(request.framework.capabilities ?? []),
      { type: "GPU_RESOURCES" } as const,
    ];
    const framework = { ...request.framework, capabilities };
    this.#request = request;
    this.#scheduler = new Scheduler({ master, transport, framework, skipsStarting });
    // Each instance adds a listener for its output.
    setMaxListeners(0, this.#leave.signal);
    this.#tasksPerCall = Math.min(...request.instances.map(tasksPerCall));
    this.#instances = request.instances.map((task) => ({ task, launches: 0, hasRun: false }));
  }

  /** Runs until all instances end. Throws if the subscription fails, or the first attempt does. */
  async run(): Promise<readonly InstanceEnd[]> {
    // Do not wait for a call in flight when the user exits.
    await Promise.race([this.#listen(), this.#hasLeftRun]);
    if (this.#outputError !== undefined) throw this.#outputError;
    return this.#instances.map(({ task, end }) => end ?? { instance: task.name });
  }

  async #listen(): Promise<void> {
    const { signal } = this.#leave;
    try {
      for await (const event of this.#scheduler.subscribe({ signal })) await this.#handle(event);
      if (!this.#hasLeft) await this.#finishing;
    } catch (error) {
      // After an early exit, errors no longer matter.
      if (!this.#hasLeft) throw error;
    }
  }

  /** Kills running tasks and drops waiting ones. `run` resolves when all have ended. */
  stop(): void {
    this.#isStopping = true;
    for (const instance of this.#instances) {
      if (instance.end !== undefined) continue;
      if (instance.taskId === undefined) this.#ended(instance, undefined);
      else this.kill(instance.taskId, instance.agentId);
    }
    this.#finishIfDone();
  }

  /** Ends `run` now, even if tasks still run, and tries to notify the master. */
  async leaveNow(): Promise<void> {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    // If the master is unreachable, the failover timeout ends the tasks.
    const isTornDown = await this.#tearDownWithin(LEAVE_MS).catch(() => false);
    this.#request.listener.left?.(isTornDown);
    this.#goAway();
  }

  /** Every instance has ended; output may still be on its way. */
  get isOver(): boolean {
    return this.#instances.every(({ end }) => end !== undefined);
  }

  /** How many instances wait for an offer, and why the offers so far were of no use. */
  get waiting(): WaitState {
    return { pending: this.#pending().length, misfits: this.#misfits };
  }

  async #handle(event: SchedulerEvent): Promise<void> {
    const { listener } = this.#request;
    switch (event.type) {
      case "SUBSCRIBED":
        this.#wasSubscribed = true;
        if (this.#isLost) listener.reconnected?.();
        this.#isLost = false;
        return;
      case "DISCONNECTED":
        // Fail fast if there is no cluster at all.
        if (!this.#wasSubscribed) throw event.error;
        if (!this.#isLost) listener.disconnected?.(event.error);
        this.#isLost = true;
        return;
      case "OFFERS":
        for (const offer of this.#inOrder(event.offers)) await this.#consider(offer);
        return;
      case "UPDATE":
        return this.#update(event.status);
      default:
        // Rescinded offers are never held, and lost agents show in their tasks' updates.
        return;
    }
  }

  /** Agents with GPUs follow the others, the fullest first. Those that failed a task come last. */
  #inOrder(offers: readonly mesos.Offer[]): readonly mesos.Offer[] {
    const failed = ({ agent_id }: mesos.Offer): number =>
      Number(this.#failedOn.has(agent_id.value));
    const rank = (offer: mesos.Offer): number =>
      fillRankOf({ site: siteOf(offer), resources: offer.resources ?? [] }) ?? 0;
    return offers.toSorted((a, b) => failed(a) - failed(b) || rank(a) - rank(b));
  }

  #pending(): Instance[] {
    return this.#instances.filter(({ taskId, end }) => taskId === undefined && end === undefined);
  }

  async #consider(offer: mesos.Offer): Promise<void> {
    const { demand, tasksPerAgentMax = Number.POSITIVE_INFINITY } = this.#request;
    const decline = (refuse_seconds: number) =>
      this.#scheduler.decline({ offer_ids: [offer.id], filters: { refuse_seconds } });
    const placed = this.#instances.filter((it) => it.taskId && it.agentId === offer.agent_id.value);
    const pending = this.#pending().slice(0, tasksPerAgentMax - placed.length);
    if (pending.length === 0) return decline(REFUSE_LONG_SECONDS);
    const count = Math.min(pending.length, this.#tasksPerCall);
    const fitting = fitTasks(offer, demand, { count, nowMs: Date.now() });
    if (!fitting.ok) {
      this.#misfits.set(offer.agent_id.value, fitting.error.sentence);
      return decline(fitting.error.isPermanent ? REFUSE_LONG_SECONDS : REFUSE_SECONDS);
    }
    await this.#launch(offer, pending, fitting.value);
    if (this.#pending().length > 0) return;
    // Awaiting this would hold up the task's updates.
    this.#suppressing = this.#scheduler.suppress().catch(() => {
      // Offers that still come are declined, and `run` throws what ends the subscription.
    });
  }

  async #launch(
    offer: mesos.Offer,
    pending: readonly Instance[],
    resources: readonly (readonly mesos.Resource[])[],
  ): Promise<void> {
    const { idSuffix, listener } = this.#request;
    const tasks = resources.flatMap((taken, at) => {
      const instance = pending[at];
      if (instance === undefined) return [];
      instance.launches += 1;
      const again = instance.launches === 1 ? "" : `.${instance.launches}`;
      instance.taskId = `${instance.task.name}${idSuffix}${again}`;
      instance.agentId = offer.agent_id.value;
      return [{ ...instance.task, task_id: { value: instance.taskId }, resources: taken }];
    });
    listener.launched?.(tasks.length, offer.agent_id.value);
    // If the offer has room for more tasks, ask to get the rest back at once.
    const isCut = tasks.length === this.#tasksPerCall && tasks.length < pending.length;
    const filters = { refuse_seconds: isCut ? 0 : REFUSE_SECONDS };
    try {
      await this.#scheduler.launch(offer, tasks, { filters });
      if (this.#request.readsEarly)
        for (const instance of pending.slice(0, tasks.length)) this.#beginOutput(instance);
    } catch (error) {
      // The scheduler now reconciles these tasks, and updates will report their fate.
      if (!SchedulerError.is(error) || !error.retryable) throw error;
    }
  }

  async #update(status: mesos.TaskStatus): Promise<void> {
    const taskId = status.task_id.value;
    const instance = this.#instances.find((it) => it.taskId === taskId);
    if (instance === undefined || instance.end !== undefined) {
      if (instance === undefined && !isFinal(status.state))
        this.kill(taskId, status.agent_id?.value);
      return;
    }
    instance.agentId = status.agent_id?.value ?? instance.agentId;
    if (status.state === "TASK_STARTING" || status.state === "TASK_RUNNING") {
      instance.hasRun = true;
      this.#beginOutput(instance, status.executor_id?.value);
      instance.output?.start();
    }
    if (isFinal(status.state) && status.state !== "TASK_FINISHED")
      this.#failedOn.add(instance.agentId);
    if (neverRan(status, { mayHaveRun: instance.hasRun, countsEveryDrop: true }))
      return this.#tryAgain(instance, status);
    this.#request.listener.status(instance.task.name, status);
    if (isFinal(status.state)) this.#ended(instance, status);
    this.#finishIfDone();
  }

  async #tryAgain(instance: Instance, status: mesos.TaskStatus): Promise<void> {
    if (this.#isStopping || instance.launches >= LAUNCHES_MAX) {
      this.#request.listener.status(instance.task.name, status);
      this.#ended(instance, status);
      return this.#finishIfDone();
    }
    instance.taskId = undefined;
    instance.output?.cancel();
    instance.output = undefined;
    // A SUPPRESS that arrived after the REVIVE would stop the offers for good.
    await this.#suppressing;
    if (!this.#isStopping) await this.#scheduler.revive();
  }

  #beginOutput(instance: Instance, executorId?: string): void {
    const { task, taskId, agentId } = instance;
    const frameworkId = this.#scheduler.frameworkId;
    if (instance.output !== undefined || taskId === undefined) return;
    if (agentId === undefined || frameworkId === undefined) return;
    const [started, ended] = [latch(), latch()];
    const ids = { taskId, frameworkId, agentId, executorId: executorId ?? taskId };
    const place = { instance: task.name, ...ids };
    const reading = new AbortController();
    const cancel = (): void => reading.abort();
    if (this.#leave.signal.aborted) cancel();
    this.#leave.signal.addEventListener("abort", cancel, { once: true });
    const until = {
      started: instance.hasRun ? undefined : started.opened,
      ended: ended.opened,
      signal: reading.signal,
    };
    const shown = (["stdout", "stderr"] as const).map((stream) =>
      this.#request.listener.output(place, stream, until),
    );
    const drained = Promise.all(shown).catch((error: unknown) => {
      this.#outputError ??= error;
      return this.leaveNow();
    });
    instance.output = { start: started.open, end: ended.open, cancel, drained };
  }

  #ended(instance: Instance, status: mesos.TaskStatus | undefined): void {
    instance.end = { instance: instance.task.name, status };
    if (instance.hasRun) instance.output?.end();
    else instance.output?.cancel();
  }

  /** The event loop does not await this: it must keep reading while the output drains. */
  #finishIfDone(): void {
    if (!this.isOver) return;
    this.#finishing ??= (async () => {
      // Let the event loop acknowledge the last task's terminal update first.
      await new Promise((resolve) => setTimeout(resolve, 0));
      await Promise.all(this.#instances.map(({ output }) => output?.drained));
      await this.#tearDown();
    })();
    // Awaited by `run`; until then a failure must not count as unhandled.
    this.#finishing.catch(() => this.#leave.abort());
  }

  async #tearDown(): Promise<void> {
    const hasLaunched = this.#instances.some(({ launches }) => launches > 0);
    const isTornDown = await this.#tearDownWithin(hasLaunched ? TEARDOWN_MS : LEAVE_MS);
    // Nothing runs any more: the failover timeout ends the framework.
    if (!isTornDown) this.#goAway();
  }

  /** Returns false if the master did not accept the teardown in time. */
  async #tearDownWithin(ms: number): Promise<boolean> {
    const signal = AbortSignal.timeout(ms);
    try {
      await abortable(this.#scheduler.teardown({ signal }), signal);
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      throw error;
    }
  }

  #goAway(): void {
    this.#hasLeft = true;
    this.#leave.abort();
    this.#leaveRun();
  }

  kill(taskId: string, agentId: string | undefined): void {
    const agent_id = agentId === undefined ? {} : { agent_id: { value: agentId } };
    this.#scheduler.kill({ task_id: { value: taskId }, ...agent_id }).catch(() => {
      // A kill is retried until the subscription ends, and `run` throws that error.
    });
  }
}

function latch(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open = (): void => {};
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { opened, open };
}

function tasksPerCall({ command }: InstanceTask): number {
  const length = (command?.uris ?? []).reduce((sum, { value }) => sum + value.length, 0);
  return Math.max(1, Math.floor(CALL_LENGTH / Math.max(1, length)));
}
