/**
 * The framework behind `rimrock run`: some instances of one command, each launched once on the
 * first offer that fits, watched to its end.
 *
 * Invariants:
 * 1. An instance is launched again only when its last task provably never ran: the cluster said
 * that it was
 *    dropped, or does not know it, before any sign of life.
 * 2. A task that is not (or no longer) an instance's own is killed when it is heard of.
 * 3. The framework is torn down when all instances have ended and `output` has drained them.
 */
import { setMaxListeners } from "node:events";
import { REQUEST_BYTES } from "../../worker/protocol/limits.ts";
import { isTerminal } from "../../worker/protocol/task-state.ts";
import type * as mesos from "../../worker/protocol/v1/mesos.ts";
import { SchedulerError } from "../../worker/sdk/error.ts";
import type { SchedulerEvent } from "../../worker/sdk/event.ts";
import type { FollowOptions } from "../../worker/sdk/sandbox.ts";
import { Scheduler } from "../../worker/sdk/scheduler.ts";
import type { Transport } from "../../worker/sdk/transport.ts";
import { abortable } from "../../worker/sdk/transport.ts";
import { type Demand, fitTasks } from "./offer-fit.ts";
import type { OutputStream } from "./task-place.ts";

/**
 * How long a framework without its stream keeps its tasks; s. A restarted master does not count.
 */
export const FAILOVER_SECONDS = 120;
/** Offers that lack something come back when they have more, or after this; s. */
const REFUSE_SECONDS = 30;
/** Nothing on that agent will ever fit; s. */
const REFUSE_LONG_SECONDS = 3_600;
const LAUNCHES_MAX = 5;
/** Of what tasks bring along in one call; there is more to a request than that. */
const CALL_LENGTH = REQUEST_BYTES / 2;
/** Whoever leaves does so at once; the master is told if that takes no longer than this. */
const LEAVE_MS = 1_000;
/** When all has ended, a master that is away is waited for no longer; it notices by itself. */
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

/** What happens, for whoever shows it. */
export interface RunListener {
  /** The task runs: its output is to be shown. Resolves when all of it was, or `signal` aborted. */
  output(
    place: TaskPlace,
    stream: OutputStream,
    until: Pick<FollowOptions, "ended" | "signal">,
  ): Promise<void>;
  launched?(count: number, agentId: string): void;
  status(instance: string, status: mesos.TaskStatus): void;
  /** The run is left before its end. `isMasterTold`: what still runs is killed now, else later. */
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
}

interface Instance {
  readonly task: InstanceTask;
  launches: number;
  /** The task that counts; undefined while an offer is waited for. */
  taskId?: string;
  /** True once its task showed a sign of life. */
  hasRun: boolean;
  agentId?: string;
  /** Resolves `ended` of the output, when it has begun. */
  endOutput?: () => void;
  drained?: Promise<unknown>;
  end?: InstanceEnd;
}

export class RunFramework {
  readonly #request: RunRequest;
  readonly #scheduler: Scheduler;
  readonly #instances: Instance[];
  readonly #misfits = new Map<string, string>();
  readonly #leave = new AbortController();
  #leaveRun: () => void = () => {};
  readonly #hasLeftRun = new Promise<void>((resolve) => {
    this.#leaveRun = resolve;
  });
  /** One call carries no more, as files may travel within each of them. */
  readonly #tasksPerCall: number;
  #wasSubscribed = false;
  #isLost = false;
  #isStopping = false;
  #hasLeft = false;
  #finishing: Promise<void> | undefined;
  /** Why output cannot be shown, such as a full disk: nobody waits for the tasks then. */
  #outputError: unknown;

  constructor(request: RunRequest) {
    const { master, transport, framework } = request;
    this.#request = request;
    this.#scheduler = new Scheduler({ master, transport, framework });
    // Two outputs of every instance listen to it.
    setMaxListeners(0, this.#leave.signal);
    this.#tasksPerCall = Math.min(...request.instances.map(tasksPerCall));
    this.#instances = request.instances.map((task) => ({ task, launches: 0, hasRun: false }));
  }

  /**
   * To the end of all instances. Throws what ends the subscription, also when there is no master at
   * first.
   */
  async run(): Promise<readonly InstanceEnd[]> {
    // A call that is on its way when the user leaves may take as long as it likes.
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
      // It has nobody to tell any more.
      if (!this.#hasLeft) throw error;
    }
  }

  /** Kills what runs, forgets what waits; `run` resolves when the last terminal state is there. */
  stop(): void {
    this.#isStopping = true;
    for (const instance of this.#instances) {
      if (instance.end !== undefined) continue;
      if (instance.taskId === undefined) this.#ended(instance, undefined);
      else this.kill(instance.taskId, instance.agentId);
    }
    this.#finishIfDone();
  }

  /** Ends `run` now, whatever still runs; tells the master if it listens. */
  async leaveNow(): Promise<void> {
    if (this.#hasLeft) return;
    this.#hasLeft = true;
    // Where nobody is there to be told, the failover timeout ends the tasks.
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
        // Whoever types a command wants to know at once that there is no cluster.
        if (!this.#wasSubscribed) throw event.error;
        if (!this.#isLost) listener.disconnected?.(event.error);
        this.#isLost = true;
        return;
      case "OFFERS":
        for (const offer of event.offers) await this.#consider(offer);
        return;
      case "UPDATE":
        return this.#update(event.status);
      default:
        // Rescinded offers are never held, and lost agents show in their tasks' updates.
        return;
    }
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
    const fitting = fitTasks(offer, demand, Math.min(pending.length, this.#tasksPerCall));
    if (!fitting.ok) {
      this.#misfits.set(offer.agent_id.value, fitting.error.sentence);
      return decline(fitting.error.isPermanent ? REFUSE_LONG_SECONDS : REFUSE_SECONDS);
    }
    await this.#launch(offer, pending, fitting.value);
    if (this.#pending().length === 0) await this.#scheduler.suppress();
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
    // What is left of an offer that has room for more is wanted back at once.
    const isCut = tasks.length === this.#tasksPerCall && tasks.length < pending.length;
    const filters = { refuse_seconds: isCut ? 0 : REFUSE_SECONDS };
    try {
      await this.#scheduler.launch(offer, tasks, { filters });
    } catch (error) {
      // What became of the tasks is told by the updates that the scheduler now asks for.
      if (!SchedulerError.is(error) || !error.retryable) throw error;
    }
  }

  async #update(status: mesos.TaskStatus): Promise<void> {
    const taskId = status.task_id.value;
    const instance = this.#instances.find((it) => it.taskId === taskId);
    if (instance === undefined || instance.end !== undefined) {
      if (instance === undefined && !isTerminal(status.state) && status.state !== "TASK_UNKNOWN") {
        this.kill(taskId, status.agent_id?.value);
      }
      return;
    }
    instance.agentId = status.agent_id?.value ?? instance.agentId;
    if (status.state === "TASK_STARTING" || status.state === "TASK_RUNNING") {
      instance.hasRun = true;
      this.#beginOutput(instance, status);
    }
    if (neverRan(instance, status)) return this.#tryAgain(instance, status);
    this.#request.listener.status(instance.task.name, status);
    // UNKNOWN is no state of a task's life, but nothing more will be heard of one that ran.
    const isOver = isTerminal(status.state) || status.state === "TASK_UNKNOWN";
    if (isOver) this.#ended(instance, status);
    this.#finishIfDone();
  }

  async #tryAgain(instance: Instance, status: mesos.TaskStatus): Promise<void> {
    if (this.#isStopping || instance.launches >= LAUNCHES_MAX) {
      this.#request.listener.status(instance.task.name, status);
      this.#ended(instance, status);
      return this.#finishIfDone();
    }
    instance.taskId = undefined;
    await this.#scheduler.revive();
  }

  #beginOutput(instance: Instance, status: mesos.TaskStatus): void {
    const { task, taskId, agentId } = instance;
    const frameworkId = this.#scheduler.frameworkId;
    if (instance.endOutput !== undefined || taskId === undefined) return;
    if (agentId === undefined || frameworkId === undefined) return;
    const executorId = status.executor_id?.value ?? taskId;
    const ended = new Promise<void>((resolve) => {
      instance.endOutput = resolve;
    });
    const place = { instance: task.name, taskId, frameworkId, agentId, executorId };
    const { signal } = this.#leave;
    const shown = (["stdout", "stderr"] as const).map((stream) =>
      this.#request.listener.output(place, stream, { ended, signal }),
    );
    instance.drained = Promise.all(shown).catch((error: unknown) => {
      this.#outputError ??= error;
      return this.leaveNow();
    });
  }

  #ended(instance: Instance, status: mesos.TaskStatus | undefined): void {
    instance.end = { instance: instance.task.name, status };
    instance.endOutput?.();
  }

  /**
   * Not awaited by the events' loop: while the last output drains, the stream has to be watched.
   */
  #finishIfDone(): void {
    if (!this.isOver) return;
    this.#finishing ??= (async () => {
      // The events' loop first goes on, and with that acknowledges the update that ended the last
      // task.
      await new Promise((resolve) => setTimeout(resolve, 0));
      await Promise.all(this.#instances.map(({ drained }) => drained));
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

  /** False: the master did not take it in time. */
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
      // Only the end of the subscription ends the repetitions of a kill, and `run` throws that.
    });
  }
}

function tasksPerCall({ command }: InstanceTask): number {
  const length = (command?.uris ?? []).reduce((sum, { value }) => sum + value.length, 0);
  return Math.max(1, Math.floor(CALL_LENGTH / Math.max(1, length)));
}

/** The cluster never started this task: it says that it dropped it, or does not know it. */
function neverRan(instance: Instance, { state, reason }: mesos.TaskStatus): boolean {
  if (instance.hasRun) return false;
  if (state === "TASK_DROPPED") return true;
  const isUnknown = state === "TASK_GONE" || state === "TASK_LOST" || state === "TASK_UNKNOWN";
  return isUnknown && (reason === "REASON_RECONCILIATION" || reason === "REASON_INVALID_OFFERS");
}
