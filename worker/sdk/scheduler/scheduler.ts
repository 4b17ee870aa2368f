/**
 * A framework's side of the v1 scheduler API, on web standards only.
 *
 * What it does by itself:
 * 1. Subscribes again when the stream is lost, with jittered back-off, the same framework id,
 *    suppressed roles, constraints and claims; a DISCONNECTED event says so. Offers that were
 *    withdrawn, or are of a lost stream, before the author's code saw them are thrown away.
 * 2. Then asks about every task and operation it believes alive (reconciliation), again with
 *    back-off until each is answered; the answers are ordinary events. A scheduler that starts with
 *    a framework id also asks for all tasks, until that is answered.
 * 3. Acknowledges updates of tasks and operations when the author's code has finished with them:
 *    when the next event is asked for. An update that comes again after that is acknowledged again
 *    and not delivered twice.
 * 4. Repeats calls that may be repeated (kill, reconcile, revive, suppress, shutdown, teardown)
 *    over a lost stream. An ACCEPT is never repeated: it rejects, and reconciliation reports what
 *    became of its tasks.
 * 5. Sends concurrent calls in shared requests, if the master takes them.
 * 6. With a store, records its ID and its tasks, and resumes with them after a restart.
 *
 * Everything that fails does so with a `SchedulerError`.
 */

import type { FrameworkId } from "../../protocol/ids.ts";
import { skippingStarting } from "../../protocol/tasks/skip-starting.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as wire from "../../protocol/v1/scheduler.ts";
import { type ClaimOptions, Claims, type ResourceClaim } from "../claims.ts";
import { type Clock, timingOf } from "../clock.ts";
import { SchedulerError } from "../error.ts";
import type { SchedulerEvent } from "../event.ts";
import { type CallOptions, MasterClient } from "../master-client.ts";
import { type PlainIds, withWireIds } from "../plain-ids.ts";
import { httpTransport } from "../transport.ts";
import { Acknowledgements } from "./acknowledgements.ts";
import { Connection } from "./connection.ts";
import { FrameworkRecord, warnOfLostMetadata } from "./framework-record.ts";
import { type ReceivedEvent, withPlainIds } from "./received-event.ts";
import { Reconciliation, tasksOf } from "./reconciliation.ts";
import {
  declineCall,
  isList,
  launchCall,
  type NewTask,
  type OfferOrId,
  wireFramework,
} from "./scheduler-calls.ts";
import { SCHEDULER_DEFAULTS, type SchedulerOptions } from "./scheduler-options.ts";
import { handle, type ReceivedHandlers, Session } from "./session.ts";
import type { StoredTask } from "./store.ts";

/**
 * The client for writing a framework: it receives resource offers from the master, launches tasks
 * on them, and receives the tasks' status updates.
 *
 * It reconnects after a lost connection, asks the master for the state of its tasks afterwards
 * (reconciliation), and acknowledges status updates. Methods reject with a `SchedulerError`.
 */
export class Scheduler<Metadata = unknown> {
  /** The `clock` option, or the real time. Use it for your own timers, so tests control them. */
  readonly clock: Clock;
  readonly #options: Pick<SchedulerOptions, "acknowledge" | "skipsStarting">;
  readonly #client: MasterClient;
  readonly #connection: Connection;
  readonly #reconciliation: Reconciliation;
  readonly #claims: Claims;
  readonly #record: FrameworkRecord<Metadata> | undefined;
  readonly #suppressedRoles = new Set<string>();
  readonly #background = new Acknowledgements();
  #framework: mesos.FrameworkInfo;
  #offerConstraints: wire.OfferConstraints | undefined;
  #session: Session | undefined;
  #tearingDown = false;

  /** Creates a scheduler. It connects when you call `subscribe` or `run`. */
  constructor(
    options: Omit<SchedulerOptions<Metadata>, "framework"> &
      PlainIds<Pick<SchedulerOptions, "framework">>,
  ) {
    const transport = options.transport ?? httpTransport();
    const all = { ...SCHEDULER_DEFAULTS, ...options, ...timingOf(options), transport };
    this.#options = all;
    this.clock = all.clock;
    this.#record = options.store && new FrameworkRecord(options.store);
    this.#framework = this.#infoOf(options.framework);
    this.#offerConstraints = options.offerConstraints;
    this.#client = new MasterClient(all);
    this.#connection = new Connection({
      ...all,
      client: this.#client,
      ...(this.#record && { storedId: this.#restore.bind(this, this.#record) }),
      subscribeCall: (frameworkId) => this.#subscribeCall(frameworkId),
      failoverSeconds: () => this.#framework.failover_timeout ?? 0,
    });
    this.#claims = new Claims(this.#connection);
    const { reconcileBackOff: backOff, random, reportsReconciled: findsEnd } = all;
    this.#reconciliation = new Reconciliation({
      connection: this.#connection,
      backOff,
      clock: this.clock,
      random,
      findsEnd,
      isBehind: () => this.#session?.isBehind ?? false,
    });
  }

  /**
   * The framework's ID, available after the first SUBSCRIBED event. To keep the framework's tasks
   * across a restart, use the `store` option, or pass this ID as `framework.id`.
   */
  get frameworkId(): FrameworkId | undefined {
    return this.#connection.frameworkId;
  }

  /** True while the scheduler is connected to the master's event stream. */
  get subscribed(): boolean {
    return this.#connection.subscribed;
  }

  /** The URL of the master in use, after any redirect. */
  get masterUrl(): string {
    return this.#client.url;
  }

  /**
   * Connects to the master and yields the framework's events until `signal` aborts, `teardown`
   * completes, or you leave the loop.
   *
   * Throws a `SchedulerError` if reconnecting cannot help. Leaving the loop disconnects without
   * removing the framework, and does not acknowledge the update that was being handled.
   */
  async *subscribe(options: CallOptions = {}): AsyncGenerator<ReceivedEvent, void> {
    if (this.#session !== undefined) {
      throw new SchedulerError(
        "INVALID_CALL",
        "this scheduler is already subscribed: call subscribe() or run() only once",
      );
    }
    const session = new Session();
    this.#session = session;
    this.#tearingDown = false;
    this.#background.restart();
    const stop = (): void => session.end();
    if (options.signal?.aborted) stop();
    options.signal?.addEventListener("abort", stop, { once: true });
    const pump = this.#pump(session);
    try {
      for (;;) {
        const event = await session.inbox.take();
        if (event === undefined) return;
        if (this.#record) {
          await this.#record.delivering(event);
          if (session.signal.aborted) return;
        }
        yield withPlainIds(event);
        await this.#finished(event);
      }
    } finally {
      options.signal?.removeEventListener("abort", stop);
      stop();
      await pump;
      await this.#background.settled();
      await this.#record?.settled();
      this.#session = undefined;
    }
  }

  /** Like `subscribe`, but calls a handler for each event. Handlers run one at a time. */
  async run(handlers: ReceivedHandlers, options: CallOptions = {}): Promise<void> {
    for await (const event of this.subscribe(options)) await handle(handlers, event);
  }

  /**
   * Returns the tasks in the `store`, even before `subscribe`: those that may be running, and those
   * with `metadata` that have ended. A task's end is stored before its UPDATE event is delivered.
   */
  async storedTasks(): Promise<StoredTask<Metadata>[]> {
    return this.#requireRecord().tasks();
  }

  /** Removes a task that has ended from the `store`. Needed only for tasks with `metadata`. */
  async forgetTask(taskId: string): Promise<void> {
    await this.#requireRecord().forget(taskId);
  }

  /**
   * Accepts an offer and launches tasks on it. The offer's unused resources are declined, and are
   * not offered to this framework again for `filters.refuse_seconds`.
   */
  launch(
    offer: mesos.Offer,
    tasks: readonly NewTask<Metadata>[],
    options: CallOptions & { readonly filters?: mesos.Filters } = {},
  ): Promise<void> {
    const { accept, metadata } = launchCall(offer, tasks);
    const { filters, ...callOptions } = options;
    return this.accept({ ...accept, ...(filters && { filters }) }, { ...callOptions, metadata });
  }

  /**
   * Accepts offers with any operations, such as launching tasks or reserving resources. The call is
   * never retried. If it fails with a `retryable` error, the offers are declined, and UPDATE events
   * report whether the tasks were launched. `metadata` has the values to keep in the `store`, by
   * task ID.
   */
  async accept(
    call: PlainIds<wire.CallAccept>,
    options: CallOptions & { readonly metadata?: Readonly<Record<string, Metadata>> } = {},
  ): Promise<void> {
    const accept = withWireIds("mesos.v1.scheduler.Call.Accept", call);
    const { operations = [] } = accept;
    const tasks = tasksOf(operations);
    // After the subscription has ended, the store may belong to a successor.
    const frameworkId = this.#connection.running ? this.frameworkId : undefined;
    if (this.#record && frameworkId !== undefined && tasks.length > 0) {
      await this.#record.launching(frameworkId, tasks, options.metadata);
    }
    if (!this.#record) warnOfLostMetadata(this, options.metadata);
    this.#reconciliation.accepting(operations);
    try {
      await this.#connection.once({ type: "ACCEPT", accept }, options);
    } catch (error) {
      void this.#afterFailedAccept(accept, error);
      throw error;
    }
  }

  /**
   * Declines one or more offers. Also succeeds while disconnected, because the master has then
   * already withdrawn the offers.
   */
  decline(
    offers: OfferOrId | readonly OfferOrId[] | PlainIds<wire.CallDecline>,
    options: CallOptions & { readonly filters?: mesos.Filters } = {},
  ): Promise<void> {
    const decline = declineCall(offers, options.filters);
    return this.#connection.whileLive({ type: "DECLINE", decline }, options);
  }

  /**
   * Resumes offers for `roles` (default: all) immediately, undoing `suppress` and the delays from
   * earlier declines.
   */
  revive(revive: wire.CallRevive = {}, options: CallOptions = {}): Promise<void> {
    for (const role of revive.roles ?? this.#roles()) this.#suppressedRoles.delete(role);
    return this.#connection.repeated({ type: "REVIVE", revive }, options);
  }

  /** Pauses offers for `roles` (default: all) until `revive`, even across reconnections. */
  suppress(suppress: wire.CallSuppress = {}, options: CallOptions = {}): Promise<void> {
    for (const role of suppress.roles ?? this.#roles()) this.#suppressedRoles.add(role);
    return this.#connection.repeated({ type: "SUPPRESS", suppress }, options);
  }

  /**
   * Replaces the list of what the framework is waiting for. The master queues the first claim of
   * each role, holds resources for it as they become free, and then offers them; `ClaimOffers`
   * collects those offers. After launching, lower the claim's `count` or remove the claim.
   *
   * The list is sent again after each reconnection. Mesos ignores it and makes ordinary offers.
   */
  claim(claims: readonly ResourceClaim[], options: ClaimOptions = {}): Promise<void> {
    return this.#claims.replace(claims, options);
  }

  /** Kills a task. Resolves when the master accepts the call; an UPDATE event reports the exit. */
  kill(task: string | PlainIds<wire.CallKill>, options: CallOptions = {}): Promise<void> {
    const kill = typeof task === "string" ? { task_id: task } : task;
    return this.#connection.repeated({ type: "KILL", kill }, options);
  }

  /** Shuts down a custom executor and all of its tasks. */
  shutdown(shutdown: PlainIds<wire.CallShutdown>, options: CallOptions = {}): Promise<void> {
    return this.#connection.repeated({ type: "SHUTDOWN", shutdown }, options);
  }

  /** Requests the current state of `tasks` (default: all), which arrives as UPDATE events. */
  reconcile(
    tasks: readonly string[] | PlainIds<wire.CallReconcile> = {},
    options: CallOptions = {},
  ): Promise<void> {
    const reconcile = isList(tasks) ? { tasks: tasks.map((task_id) => ({ task_id })) } : tasks;
    return this.#connection.repeated({ type: "RECONCILE", reconcile }, options);
  }

  /**
   * Requests the current state of operations that have an ID, such as reservations. The states
   * arrive as UPDATE_OPERATION_STATUS events.
   */
  reconcileOperations(
    reconcile_operations: PlainIds<wire.CallReconcileOperations> = {},
    options: CallOptions = {},
  ): Promise<void> {
    const call = { type: "RECONCILE_OPERATIONS", reconcile_operations } as const;
    return this.#connection.repeated(call, options);
  }

  /** Sends data to a custom executor. Delivery is not guaranteed or confirmed. */
  message(message: PlainIds<wire.CallMessage>, options: CallOptions = {}): Promise<void> {
    return this.#connection.once({ type: "MESSAGE", message }, options);
  }

  /**
   * Changes the framework's settings, such as its roles, for this and later connections. Omit
   * `offerConstraints` to keep the current constraints, or pass `{}` to remove them.
   */
  async updateFramework(
    framework: PlainIds<mesos.FrameworkInfo>,
    options: CallOptions & { readonly offerConstraints?: wire.OfferConstraints } = {},
  ): Promise<void> {
    const { offerConstraints = this.#offerConstraints, ...callOptions } = options;
    const id = this.frameworkId;
    const framework_info = { ...this.#infoOf(framework), ...(id && { id: { value: id } }) };
    const update_framework = { framework_info, ...this.#offerSettings(offerConstraints) };
    await this.#connection.repeated({ type: "UPDATE_FRAMEWORK", update_framework }, callOptions);
    this.#framework = framework_info;
    this.#offerConstraints = offerConstraints;
  }

  /**
   * Confirms that a task's status update was handled, so that the next one is delivered. Needed
   * only with `acknowledge: "EXPLICIT"`. Does nothing for a status without a `uuid`.
   */
  async acknowledge(status: PlainIds<mesos.TaskStatus>, options: CallOptions = {}): Promise<void> {
    const { uuid, agent_id, task_id } = status;
    if (uuid === undefined || agent_id === undefined) return;
    const acknowledge = { uuid, agent_id, task_id };
    await this.#connection.once({ type: "ACKNOWLEDGE", acknowledge }, options);
  }

  /** Like `acknowledge`, for the status update of an operation. */
  async acknowledgeOperation(
    status: PlainIds<mesos.OperationStatus>,
    options: CallOptions = {},
  ): Promise<void> {
    const { uuid, operation_id, agent_id, resource_provider_id } = status;
    if (uuid === undefined || operation_id === undefined) return;
    const acknowledge_operation_status = {
      uuid: uuid.value,
      operation_id,
      agent_id,
      resource_provider_id,
    };
    const type = "ACKNOWLEDGE_OPERATION_STATUS";
    await this.#connection.once({ type, acknowledge_operation_status }, options);
  }

  /** Sends any call of the Mesos scheduler API once, without retries. */
  send(call: PlainIds<Omit<wire.Call, "framework_id">>, options: CallOptions = {}): Promise<void> {
    if (this.#record && call.type === "ACCEPT" && call.accept)
      return this.accept(call.accept, options);
    return this.#connection.once(call, options);
  }

  /**
   * Removes the framework permanently, kills its tasks, and empties the `store`. `subscribe` or
   * `run` then returns. After you have left the loop, it connects once more.
   */
  async teardown(options: CallOptions = {}): Promise<void> {
    const send = this.#connection.wasLeft && !this.#tearingDown ? "alone" : "repeated";
    this.#tearingDown = true;
    try {
      // A terminal update that is acknowledged leaves its task in the history as it ended.
      await this.#background.settled();
      await this.#connection[send]({ type: "TEARDOWN" }, options);
    } catch (error) {
      this.#tearingDown = SchedulerError.is(error, "FRAMEWORK_REMOVED");
      if (!this.#tearingDown) throw error;
      return this.#record?.tornDown();
    }
    this.#session?.end();
    await this.#record?.tornDown();
  }

  async #afterFailedAccept(accept: wire.CallAccept, error: unknown): Promise<void> {
    const { offer_ids = [], operations = [] } = accept;
    const isInDoubt = SchedulerError.is(error) && (error.retryable || error.code === "ABORTED");
    // The call may still arrive, and must then find its offers gone: its tasks are about to be
    // reported as gone. If it was lost, the offers would be held until they time out.
    if (isInDoubt && offer_ids.length > 0) {
      await this.decline({ offer_ids }).catch(() => this.#connection.replaceStream("ACCEPT"));
    }
    // On a stream that is still up nothing else would ask; a new stream asks about all tasks.
    this.#reconciliation.askFor(operations);
  }

  #requireRecord(): FrameworkRecord<Metadata> {
    if (this.#record !== undefined) return this.#record;
    throw new SchedulerError("INVALID_CALL", "this scheduler has no store: set the `store` option");
  }

  /** Returns the ID to resume with, unless the author has set one. */
  async #restore(record: FrameworkRecord<Metadata>): Promise<string | undefined> {
    const isFirst = this.frameworkId === undefined;
    const ownId = isFirst ? this.#framework.id?.value : undefined;
    const { frameworkId, unsettled } = await record.open(ownId);
    this.#reconciliation.restore(unsettled);
    return isFirst && ownId === undefined ? frameworkId : undefined;
  }

  #subscribeCall(frameworkId: string | undefined): wire.Call {
    const id = frameworkId === undefined ? this.#framework.id : { value: frameworkId };
    const framework_info = { ...this.#framework, ...(id && { id }) };
    return {
      type: "SUBSCRIBE",
      ...(id && { framework_id: id }),
      subscribe: { framework_info, ...this.#offerSettings(this.#offerConstraints) },
    };
  }

  #infoOf(framework: PlainIds<mesos.FrameworkInfo>): mesos.FrameworkInfo {
    const info = wireFramework(framework);
    return this.#options.skipsStarting ? skippingStarting(info) : info;
  }

  #roles(): readonly string[] {
    return this.#framework.roles ?? [this.#framework.role ?? "*"];
  }

  /** The master drops these settings unless each SUBSCRIBE or UPDATE_FRAMEWORK repeats them. */
  #offerSettings(
    offer_constraints: wire.OfferConstraints | undefined,
  ): Pick<wire.CallSubscribe, "suppressed_roles" | "offer_constraints"> {
    const suppressed_roles = [...this.#suppressedRoles];
    return {
      ...(suppressed_roles.length > 0 && { suppressed_roles }),
      ...(offer_constraints && { offer_constraints }),
    };
  }

  /** Fills the inbox. Never rejects: the inbox carries the end and its reason. */
  async #pump(session: Session): Promise<void> {
    const { inbox } = session;
    const error = await this.#connection.run(
      {
        event: async (event) => {
          if (this.#arrived(event, session)) inbox.put(event);
          if (this.#reconciliation.takeEnd()) inbox.put({ type: "RECONCILED" });
          await inbox.room();
        },
        lost: (error, retryMs) => {
          this.#reconciliation.stop();
          session.streamLost();
          if (this.#tearingDown) return;
          inbox.put({ type: "DISCONNECTED", error, retry_in_ms: Math.round(retryMs) });
        },
      },
      session.signal,
    );
    this.#reconciliation.stop();
    const wanted = this.#tearingDown && error?.code === "FRAMEWORK_REMOVED";
    inbox.end(wanted ? undefined : error);
  }

  /** Records an event, and returns whether to deliver it. */
  #arrived(event: SchedulerEvent, session: Session): boolean {
    switch (event.type) {
      case "SUBSCRIBED": {
        const takesOver = !event.resumed && this.#connection.tookOver;
        this.#reconciliation.start(takesOver, session.signal);
        this.#background.inBackground(() => this.#claims.repeat(() => this.#roles()));
        return true;
      }
      case "RESCIND":
        return !session.withdraw(event.offer_id.value, this.#claims);
      case "UPDATE":
        if (!this.#reconciliation.taskUpdated(event.status)) return false;
        return this.#isNew(event.status.uuid, () => this.acknowledge(event.status));
      case "UPDATE_OPERATION_STATUS": {
        const { status } = event;
        this.#reconciliation.operationUpdated(status);
        return this.#isNew(status.uuid?.value, () => this.acknowledgeOperation(status));
      }
      default:
        return true;
    }
  }

  #isNew(uuid: Uint8Array | undefined, acknowledge: () => Promise<void>): boolean {
    return this.#options.acknowledge === "EXPLICIT" || this.#background.isNew(uuid, acknowledge);
  }

  /** The author asked for the next event, so this one is done. */
  async #finished(event: SchedulerEvent): Promise<void> {
    if (this.#record && event.type === "UPDATE") await this.#record.handled(event.status);
    if (this.#options.acknowledge === "AUTOMATIC") {
      if (event.type === "UPDATE") {
        this.#background.handled(event.status.uuid, () => this.acknowledge(event.status));
      } else if (event.type === "UPDATE_OPERATION_STATUS") {
        const { status } = event;
        this.#background.handled(status.uuid?.value, () => this.acknowledgeOperation(status));
      }
    }
    await this.#background.room(this.#connection);
  }
}
