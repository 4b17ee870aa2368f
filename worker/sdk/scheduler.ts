/**
 * A framework's side of the v1 scheduler API, on web standards only.
 *
 *     const scheduler = new Scheduler({ master: "http://127.0.0.1:5050", framework: { user: "", name: "mine" } });
 *     for await (const event of scheduler.subscribe()) {
 *       if (event.type === "OFFERS") for (const offer of event.offers) await
 *       scheduler.launch(offer, tasksFor(offer));
 *       if (event.type === "UPDATE") console.log(event.status.task_id.value, event.status.state);
 *     }
 *
 * What it does by itself:
 * 1. Subscribes again when the stream is lost, with jittered back-off, the same framework id,
 *    suppressed roles, constraints and claims; a DISCONNECTED event says so. Offers that were
 *    withdrawn, or are of a lost stream, before the author's code saw them are thrown away.
 * 2. Then asks about every task and operation it believes alive (reconciliation), again with
 *    back-off until each is answered; the answers are ordinary events. A scheduler that starts with
 *    a framework id asks for all tasks once.
 * 3. Acknowledges updates of tasks and operations when the author's code has finished with them:
 *    when the next event is asked for. An update that comes again after that is acknowledged again
 *    and not delivered twice.
 * 4. Repeats calls that may be repeated (kill, reconcile, revive, suppress, shutdown, teardown)
 *    over a lost stream. An ACCEPT is never repeated: it rejects, and reconciliation reports what
 *    became of its tasks.
 * 5. Sends concurrent calls in shared requests, if the master takes them.
 *
 * Everything that fails does so with a `SchedulerError`.
 */

import type { FrameworkId } from "../protocol/ids.ts";
import type * as mesos from "../protocol/v1/mesos.ts";
import type * as wire from "../protocol/v1/scheduler.ts";
import { type ClaimOptions, Claims, type ResourceClaim } from "./claims.ts";
import { type Clock, timingOf } from "./clock.ts";
import { Connection } from "./connection.ts";
import type { AccessOptions } from "./credentials.ts";
import { SchedulerError } from "./error.ts";
import type { SchedulerEvent, SchedulerEventType } from "./event.ts";
import { Inbox } from "./inbox.ts";
import { RecentUpdates } from "./ledger.ts";
import { type CallOptions, MasterClient } from "./master-client.ts";
import { Reconciliation } from "./reconciliation.ts";
import { SCHEDULER_DEFAULTS, type SchedulerOptions } from "./scheduler-options.ts";
import { httpTransport } from "./transport.ts";

/** Reading the stream pauses once this many events are queued. */
const INBOX_LIMIT = 1_000;
/** The most acknowledgements in flight at once. */
const ACKNOWLEDGEMENTS_MAX = { alone: 16, inBatches: 1_000 };

/** A task for `Scheduler.launch`: a `TaskInfo` without `agent_id`, which comes from the offer. */
export type TaskToLaunch = Omit<mesos.TaskInfo, "agent_id">;

/** The event handlers for `Scheduler.run`, by event type. Each is optional. */
export type Handlers = {
  readonly [T in SchedulerEventType]?: (event: SchedulerEvent<T>) => void | Promise<void>;
};

interface Session {
  readonly abort: AbortController;
  readonly inbox: Inbox<SchedulerEvent>;
}

/**
 * The client for writing a framework: it receives resource offers from the master, launches tasks
 * on them, and receives the tasks' status updates.
 *
 * It reconnects after a lost connection, asks the master for the state of its tasks afterwards
 * (reconciliation), and acknowledges status updates. Methods reject with a `SchedulerError`.
 */
export class Scheduler {
  /** The `clock` option, or the real time. Use it for your own timers, so tests control them. */
  readonly clock: Clock;
  readonly #options: Required<Omit<SchedulerOptions, "offerConstraints" | keyof AccessOptions>> &
    AccessOptions;
  readonly #client: MasterClient;
  readonly #connection: Connection;
  readonly #reconciliation: Reconciliation;
  readonly #claims: Claims;
  readonly #updates = new RecentUpdates();
  readonly #suppressedRoles = new Set<string>();
  readonly #acknowledging = new Set<Promise<void>>();
  #framework: mesos.FrameworkInfo;
  #offerConstraints: wire.OfferConstraints | undefined;
  #session: Session | undefined;
  #tearingDown = false;
  /** A refused acknowledgement or claim, thrown when the caller asks for the next event. */
  #backgroundError: SchedulerError | undefined;

  /** Creates a scheduler. It connects when you call `subscribe` or `run`. */
  constructor(options: SchedulerOptions) {
    const transport = options.transport ?? httpTransport();
    this.#options = { ...SCHEDULER_DEFAULTS, ...options, ...timingOf(options), transport };
    this.clock = this.#options.clock;
    this.#framework = options.framework;
    this.#offerConstraints = options.offerConstraints;
    this.#client = new MasterClient(this.#options);
    this.#connection = new Connection({
      ...this.#options,
      client: this.#client,
      subscribeCall: (frameworkId) => this.#subscribeCall(frameworkId),
    });
    this.#claims = new Claims(this.#connection);
    const { reconcileBackOff: backOff, random, reportsReconciled: findsEnd } = this.#options;
    this.#reconciliation = new Reconciliation({
      connection: this.#connection,
      backOff,
      clock: this.clock,
      random,
      findsEnd,
    });
  }

  /**
   * The framework's ID, available after the first SUBSCRIBED event. Store it, and pass it as
   * `framework.id` after a restart to keep the framework's tasks.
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
  async *subscribe(options: CallOptions = {}): AsyncGenerator<SchedulerEvent, void> {
    if (this.#session !== undefined) {
      throw new SchedulerError(
        "INVALID_CALL",
        "this scheduler is already subscribed: call subscribe() or run() only once",
      );
    }
    const session = { abort: new AbortController(), inbox: new Inbox<SchedulerEvent>(INBOX_LIMIT) };
    this.#session = session;
    this.#tearingDown = false;
    this.#updates.forgetDelivered();
    const stop = (): void => end(session);
    if (options.signal?.aborted) stop();
    options.signal?.addEventListener("abort", stop, { once: true });
    const pump = this.#pump(session);
    try {
      for (;;) {
        const event = await session.inbox.take();
        if (event === undefined) return;
        yield event;
        await this.#finished(event);
      }
    } finally {
      options.signal?.removeEventListener("abort", stop);
      stop();
      await pump;
      await Promise.allSettled(this.#acknowledging);
      this.#session = undefined;
    }
  }

  /** Like `subscribe`, but calls a handler for each event. Handlers run one at a time. */
  async run(handlers: Handlers, options: CallOptions = {}): Promise<void> {
    for await (const event of this.subscribe(options)) await handle(handlers, event);
  }

  /**
   * Accepts an offer and launches tasks on it. The offer's unused resources are declined, and are
   * not offered to this framework again for `filters.refuse_seconds`.
   */
  launch(
    offer: mesos.Offer,
    tasks: readonly TaskToLaunch[],
    options: CallOptions & { readonly filters?: mesos.Filters } = {},
  ): Promise<void> {
    const task_infos = tasks.map((task) => ({ ...task, agent_id: offer.agent_id }));
    const { filters, ...callOptions } = options;
    const operations = [{ type: "LAUNCH", launch: { task_infos } }] as const;
    const accept = { offer_ids: [offer.id], operations, ...(filters && { filters }) };
    return this.accept(accept, callOptions);
  }

  /**
   * Accepts offers with any operations, such as launching tasks or reserving resources. The call is
   * never retried. If it fails with a `retryable` error, UPDATE events report whether the tasks
   * were launched.
   */
  async accept(accept: wire.CallAccept, options: CallOptions = {}): Promise<void> {
    this.#reconciliation.accepting(accept.operations ?? []);
    try {
      await this.#connection.once({ type: "ACCEPT", accept }, options);
    } catch (error) {
      // On a stream that is still up nothing else would ask; a new stream asks about all tasks.
      this.#reconciliation.askFor(accept.operations ?? []);
      throw error;
    }
  }

  /**
   * Declines offers. Also succeeds while disconnected, because the master has then already
   * withdrawn the offers.
   */
  decline(decline: wire.CallDecline, options: CallOptions = {}): Promise<void> {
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
  kill(kill: wire.CallKill, options: CallOptions = {}): Promise<void> {
    return this.#connection.repeated({ type: "KILL", kill }, options);
  }

  /** Shuts down a custom executor and all of its tasks. */
  shutdown(shutdown: wire.CallShutdown, options: CallOptions = {}): Promise<void> {
    return this.#connection.repeated({ type: "SHUTDOWN", shutdown }, options);
  }

  /** Requests the current state of `tasks` (default: all), which arrives as UPDATE events. */
  reconcile(reconcile: wire.CallReconcile = {}, options: CallOptions = {}): Promise<void> {
    return this.#connection.repeated({ type: "RECONCILE", reconcile }, options);
  }

  /**
   * Requests the current state of operations that have an ID, such as reservations. The states
   * arrive as UPDATE_OPERATION_STATUS events.
   */
  reconcileOperations(
    reconcile_operations: wire.CallReconcileOperations = {},
    options: CallOptions = {},
  ): Promise<void> {
    const call = { type: "RECONCILE_OPERATIONS", reconcile_operations } as const;
    return this.#connection.repeated(call, options);
  }

  /** Sends data to a custom executor. Delivery is not guaranteed or confirmed. */
  message(message: wire.CallMessage, options: CallOptions = {}): Promise<void> {
    return this.#connection.once({ type: "MESSAGE", message }, options);
  }

  /**
   * Changes the framework's settings, such as its roles, for this and later connections. Omit
   * `offerConstraints` to keep the current constraints, or pass `{}` to remove them.
   */
  async updateFramework(
    framework: mesos.FrameworkInfo,
    options: CallOptions & { readonly offerConstraints?: wire.OfferConstraints } = {},
  ): Promise<void> {
    const { offerConstraints = this.#offerConstraints, ...callOptions } = options;
    const id = this.frameworkId;
    const framework_info = { ...framework, ...(id && { id: { value: id } }) };
    const update_framework = { framework_info, ...this.#offerSettings(offerConstraints) };
    await this.#connection.repeated({ type: "UPDATE_FRAMEWORK", update_framework }, callOptions);
    this.#framework = framework_info;
    this.#offerConstraints = offerConstraints;
  }

  /**
   * Confirms that a task's status update was handled, so that the next one is delivered. Needed
   * only with `acknowledge: "EXPLICIT"`. Does nothing for a status without a `uuid`.
   */
  async acknowledge(status: mesos.TaskStatus, options: CallOptions = {}): Promise<void> {
    const { uuid, agent_id, task_id } = status;
    if (uuid === undefined || agent_id === undefined) return;
    const acknowledge = { uuid, agent_id, task_id };
    await this.#connection.once({ type: "ACKNOWLEDGE", acknowledge }, options);
  }

  /** Like `acknowledge`, for the status update of an operation. */
  async acknowledgeOperation(
    status: mesos.OperationStatus,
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
  send(call: Omit<wire.Call, "framework_id">, options: CallOptions = {}): Promise<void> {
    return this.#connection.once(call, options);
  }

  /** Removes the framework permanently and kills its tasks. `subscribe` or `run` then returns. */
  async teardown(options: CallOptions = {}): Promise<void> {
    this.#tearingDown = true;
    try {
      // A terminal update that is acknowledged leaves its task in the history as it ended.
      await Promise.allSettled(this.#acknowledging);
      await this.#connection.repeated({ type: "TEARDOWN" }, options);
    } catch (error) {
      if (SchedulerError.is(error, "FRAMEWORK_REMOVED")) return;
      this.#tearingDown = false;
      throw error;
    }
    if (this.#session !== undefined) end(this.#session);
  }

  #subscribeCall(frameworkId: FrameworkId | undefined): wire.Call {
    const id = frameworkId === undefined ? this.#framework.id : { value: frameworkId };
    const framework_info = { ...this.#framework, ...(id && { id }) };
    return {
      type: "SUBSCRIBE",
      ...(id && { framework_id: id }),
      subscribe: { framework_info, ...this.#offerSettings(this.#offerConstraints) },
    };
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
  async #pump({ inbox, abort }: Session): Promise<void> {
    const error = await this.#connection.run(
      {
        event: async (event) => {
          if (this.#arrived(event, { inbox, abort })) inbox.put(event);
          if (this.#reconciliation.takeEnd()) inbox.put({ type: "RECONCILED" });
          await inbox.room();
        },
        lost: (error, retryMs) => {
          this.#reconciliation.stop();
          inbox.discard((event) => STREAM_SCOPED.has(event.type));
          if (this.#tearingDown) return;
          inbox.put({ type: "DISCONNECTED", error, retry_in_ms: Math.round(retryMs) });
        },
      },
      abort.signal,
    );
    this.#reconciliation.stop();
    const wanted = this.#tearingDown && error?.code === "FRAMEWORK_REMOVED";
    inbox.end(wanted ? undefined : error);
  }

  /** Records an event, and returns whether to deliver it. */
  #arrived(event: SchedulerEvent, { inbox, abort }: Session): boolean {
    switch (event.type) {
      case "SUBSCRIBED": {
        const takesOver = !event.resumed && this.#framework.id !== undefined;
        this.#reconciliation.start(takesOver, abort.signal);
        this.#inBackground(() => this.#claims.repeat(() => this.#roles()));
        return true;
      }
      case "RESCIND":
        return !withdrawWaiting(inbox, event.offer_id.value, this.#claims);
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
    if (uuid === undefined || this.#options.acknowledge === "EXPLICIT") return true;
    const arrival = this.#updates.arrival(uuid);
    if (arrival === "HANDLED") this.#inBackground(acknowledge);
    return arrival === "NEW";
  }

  /** The author asked for the next event, so this one is done. */
  async #finished(event: SchedulerEvent): Promise<void> {
    if (this.#options.acknowledge === "AUTOMATIC") {
      if (event.type === "UPDATE") {
        this.#handled(event.status.uuid, () => this.acknowledge(event.status));
      } else if (event.type === "UPDATE_OPERATION_STATUS") {
        const { status } = event;
        this.#handled(status.uuid?.value, () => this.acknowledgeOperation(status));
      }
    }
    const most = ACKNOWLEDGEMENTS_MAX[this.#connection.sendsBatches ? "inBatches" : "alone"];
    while (this.#acknowledging.size >= most) {
      await Promise.race(this.#acknowledging);
    }
    if (this.#backgroundError !== undefined) throw this.#backgroundError;
  }

  #handled(uuid: Uint8Array | undefined, acknowledge: () => Promise<void>): void {
    if (uuid === undefined) return;
    this.#updates.handled(uuid);
    this.#inBackground(acknowledge);
  }

  /** Not awaited. A lost acknowledgement is sent again when its update is repeated. */
  #inBackground(send: () => Promise<void>): void {
    const sent = send()
      .catch((error: unknown) => {
        if (!SchedulerError.is(error)) throw error;
        if (!error.retryable) this.#backgroundError = error;
      })
      .finally(() => this.#acknowledging.delete(sent));
    this.#acknowledging.add(sent);
  }
}

/** Removes an offer from the inbox. Returns false if it was not queued. */
function withdrawWaiting(inbox: Inbox<SchedulerEvent>, offerId: string, claims: Claims): boolean {
  let found = false;
  inbox.amend((event) => {
    if (event.type !== "OFFERS") return event;
    const offers = event.offers.filter((it) => it.id.value !== offerId || claims.isCounted(it));
    if (offers.length === event.offers.length) return event;
    found = true;
    return offers.length === 0 ? undefined : { ...event, offers };
  });
  return found;
}

/** Events about offers, which are void once their stream is lost. */
const STREAM_SCOPED: ReadonlySet<SchedulerEventType> = new Set<SchedulerEventType>([
  "OFFERS",
  "RESCIND",
  "INVERSE_OFFERS",
  "RESCIND_INVERSE_OFFER",
  "HEARTBEAT",
]);

function end(session: Session): void {
  session.abort.abort();
  session.inbox.end();
  session.inbox.discard(() => true);
}

/** Calls the handler of the event's own type, if there is one. */
async function handle<T extends SchedulerEventType>(
  handlers: { readonly [K in T]?: (event: SchedulerEvent<K>) => void | Promise<void> },
  event: SchedulerEvent<T>,
): Promise<void> {
  await handlers[event.type]?.(event);
}
