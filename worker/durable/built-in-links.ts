/**
 * The master's links to built-in frameworks. An *exchange* is one call to a framework's object: it
 * delivers events, and its answer brings the framework's calls.
 *
 * 1. One exchange is in flight at most, and only while the stored row says that it does not rest.
 * 2. A failed exchange ends the subscription, like a broken stream. The master then calls until the
 *    framework has subscribed again or is unused.
 * 3. An early call is applied only directly before an exchange, which reports it to the framework.
 */

import { type BuiltInName, builtInOfPrincipal, principalOfBuiltIn } from "../api/built-ins.ts";
import { refusedCall } from "../api/master-errors.ts";
import {
  builtInOfStream,
  builtInStreamId,
  mayRest,
  onlyAddsDemand,
  subscriptionOf,
} from "../core/framework/built-in.ts";
import type { Reply } from "../core/state/effect.ts";
import type { Input, Principal } from "../core/state/input.ts";
import type { FrameworkRow } from "../core/state/rows.ts";
import type { MasterState } from "../core/state/state.ts";
import type { AuthoredCall, Collected, Delivered, EarlyCall } from "../ports/built-in.ts";
import type { StreamId } from "../protocol/ids.ts";
import type * as scheduler from "../protocol/v1/scheduler.ts";
import { type CancelTimer, type Runtime, within } from "../runtime/runtime.ts";
import { backOffMs } from "../std/back-off.ts";
import type { Change } from "../std/table.ts";
import { BuiltInFaults } from "./built-in-faults.ts";
import type { Delivery, Outbox } from "./outbox.ts";

const EXCHANGE_TIMEOUT_MS = 30_000;
const RETRY = { initialMs: 50, maxMs: 5_000 };
/** One good exchange does not end the back-off: the next may bring the same fatal event. */
const FAILURES_FORGOTTEN_MS = 30_000;
const REST_AFTER_MS = 5_000;

export interface BuiltInPorts {
  readonly runtime: Runtime;
  readonly store: { sync(): Promise<void> };
  callBuiltIn(name: BuiltInName, delivered: Delivered): Promise<Collected>;
}

/** One life of the master. */
interface Master {
  readonly state: MasterState;
  readonly outbox: Pick<Outbox, "waiting" | "flushed">;
  turn(principal: Principal, input: Input): Reply | undefined | "FAILED";
  /** Writes the turns that `run` takes as one commit. False: none of them counts. */
  together(run: () => void): boolean;
}

export class BuiltInLinks {
  readonly #ports: BuiltInPorts;
  readonly #master: Master;
  readonly #links = new Map<BuiltInName, Link>();
  readonly #faults: Map<BuiltInName, BuiltInFaults>;

  /** `earlier`: the links of the life that a failed turn has ended. */
  constructor(ports: BuiltInPorts, master: Master, earlier: BuiltInLinks | undefined) {
    this.#faults = earlier ? earlier.#faults : new Map();
    this.#ports = ports;
    this.#master = master;
  }

  /** Call it after the life's first turn. */
  start(): void {
    for (const row of this.#master.state.tables.framework.values()) this.#callIfAbsent(row);
  }

  /** After a restore, agents may bring back a framework that the master has forgotten. */
  follow(changes: readonly Change[]): void {
    for (const { table, key, before } of changes) {
      if (table === "framework" && !before)
        this.#callIfAbsent(this.#master.state.tables.framework.get(key));
    }
  }

  collect(name: BuiltInName, early?: EarlyCall): void {
    this.#link(name).want(early);
  }

  /** False if the delivery is not for a built-in framework. */
  deliver(delivery: Delivery): boolean {
    if (!("streamId" in delivery)) return false;
    const name = builtInOfStream(delivery.streamId);
    if (name !== undefined) this.#link(name).deliver(delivery);
    return name !== undefined;
  }

  close(): void {
    for (const link of this.#links.values()) link.close();
  }

  #callIfAbsent(row: FrameworkRow | undefined): void {
    const name = builtInOfPrincipal(row?.principal);
    if (name !== undefined && row?.connection.state !== "CONNECTED") this.collect(name);
  }

  #link(name: BuiltInName): Link {
    const faults = this.#faults.get(name) ?? new BuiltInFaults();
    this.#faults.set(name, faults);
    const link = this.#links.get(name) ?? new Link(name, this.#ports, this.#master, faults);
    this.#links.set(name, link);
    return link;
  }
}

class Link {
  readonly #name: BuiltInName;
  readonly #ports: BuiltInPorts;
  readonly #master: Master;
  readonly #faults: BuiltInFaults;
  /** It may subscribe to any role, but launches only with the rights of an author. */
  readonly #principal: Principal;
  #streamId: StreamId | undefined;
  #events: scheduler.Event[] = [];
  /** The core sends no further portion until the waiting events are delivered. */
  #isAwaited = false;
  /** The framework gets no events while it has calls left. */
  #hasMore = false;
  /** Only until the next exchange begins. */
  #early: EarlyCall | undefined;
  #isWanted = false;
  #isBusy = false;
  #isClosed = false;
  #failures = { count: 0, lastMs: 0 };
  #cancelRest: CancelTimer | undefined;

  constructor(name: BuiltInName, ports: BuiltInPorts, master: Master, faults: BuiltInFaults) {
    this.#name = name;
    this.#faults = faults;
    this.#ports = ports;
    this.#master = master;
    this.#principal = {
      value: principalOfBuiltIn(name),
      kind: "mesos",
      proof: { type: "BUILT_IN", id: name },
    };
    this.#streamId = master.state.tables.stream
      .rows()
      .find(({ id }) => builtInOfStream(id) === name)?.id;
  }

  deliver(delivery: Extract<Delivery, { readonly streamId: StreamId }>): void {
    if (delivery.streamId !== this.#streamId) return;
    if (delivery.type === "SEND_EVENT") this.#events.push(delivery.event);
    else if (delivery.type === "AWAIT_READER") this.#isAwaited = true;
    else
      this.#events.push({ type: "ERROR", error: { message: "The master ended the subscription" } });
    if (this.#events.at(-1)?.type === "SUBSCRIBED") this.#events.push(...this.#faults.takeErrors());
    this.want();
  }

  want(early?: EarlyCall): void {
    this.#isWanted = true;
    if (this.#isBusy) return;
    this.#early = early;
    void this.#run();
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelRest?.();
  }

  async #run(): Promise<void> {
    this.#isBusy = true;
    this.#cancelRest?.();
    // The caller may be in the middle of a turn's effects.
    await undefined;
    const pauseMs = this.#faults.pausedUntilMs - this.#ports.runtime.nowMs();
    if (pauseMs > 0) await this.#pause(pauseMs);
    while (this.#isWanted && !this.#isClosed) {
      const collected = await this.#exchange().catch((error: unknown) => {
        this.#ports.runtime.log(
          `the built-in ${this.#name} scheduler did not respond to the master; running tasks are not affected, and the master will retry: ${String(error)}`,
        );
        return undefined;
      });
      if (collected === undefined || !this.#take(collected)) await this.#backOff();
    }
    this.#isBusy = false;
    this.#restLater();
  }

  async #exchange(): Promise<Collected | undefined> {
    const name = this.#name;
    const { runtime, store } = this.#ports;
    const row = this.#master.state.tables.builtIn.get(name);
    if (row?.isResting !== false) this.#turn({ type: "BUILT_IN_RESTS", name, isResting: false });
    const applied = this.#applyEarlyCall();
    await Promise.all([store.sync(), this.#master.outbox.flushed()]);
    if (this.#isClosed) return undefined;
    const streamId = this.#streamId;
    const events = this.#hasMore ? [] : this.#events.splice(0);
    const endsPortion = this.#isAwaited && !this.#hasMore;
    if (endsPortion) this.#isAwaited = false;
    this.#isWanted = this.#hasMore;
    const delivered = {
      subscription: streamId && subscriptionOf(streamId),
      events,
      announced: row?.announced,
      takesAudit: true as const,
      applied,
    };
    const collected = await within(
      runtime,
      EXCHANGE_TIMEOUT_MS,
      this.#ports.callBuiltIn(name, delivered),
    );
    if (endsPortion && streamId) this.#turn({ type: "STREAM_READ", streamId });
    return collected;
  }

  /** Returns the call if it took effect. Otherwise the exchange brings it, if still needed. */
  #applyEarlyCall(): scheduler.Call | undefined {
    const early = this.#early;
    const streamId = this.#streamId;
    this.#early = undefined;
    if (early === undefined || streamId === undefined || this.#faults.hasAny) return undefined;
    const { subscription, call } = early;
    const isSafe =
      subscription === subscriptionOf(streamId) &&
      onlyAddsDemand(this.#master.state, streamId, call);
    return isSafe && this.#call({ call }) ? call : undefined;
  }

  /** False if the subscription cannot go on. */
  #take(collected: Collected): boolean {
    if (collected.type !== "CALLS") {
      this.#unsubscribe();
      if (collected.type !== "SUBSCRIBE") return collected.type === "UNUSED";
      const streamId = builtInStreamId(this.#name, collected.subscription);
      this.#streamId = streamId;
      return this.#turn({ type: "SUBSCRIBE", streamId, call: collected.call });
    }
    const { calls, hasMore, announcements } = collected;
    const [announced] = announcements.at(-1) ?? [];
    this.#hasMore = hasMore;
    this.#isWanted ||= hasMore || announced !== undefined;
    if (announced !== undefined) {
      const news = announcements.map(([, each]) => each);
      this.#turn({
        type: "BUILT_IN_ANNOUNCES",
        name: this.#name,
        announced,
        announcements: news.flatMap((each) => ("audit" in each ? [] : each)),
        audits: news.flatMap((each) => ("audit" in each ? each.audit : [])),
      });
    }
    if (!this.#callAll(calls)) return false;
    if (calls.some(({ call }) => call.accept?.operations?.length)) this.#faults.forget();
    return true;
  }

  #callAll(calls: readonly AuthoredCall[]): boolean {
    let areTaken = false;
    const run = (): void => {
      areTaken = calls.every((call) => this.#call(call));
    };
    // A shared commit that fails does not show which call is to blame.
    if (calls.length < 2 || this.#faults.hasAny) run();
    else if (!this.#master.together(run)) {
      this.#faults.note(this.#ports.runtime.nowMs(), undefined);
      return false;
    }
    return areTaken;
  }

  #call({ call, authors = [] }: AuthoredCall): boolean {
    return this.#turn({ type: "SCHEDULER_CALL", streamId: this.#streamId, call, authors });
  }

  #unsubscribe(): void {
    const streamId = this.#streamId;
    this.#streamId = undefined;
    this.#events = [];
    this.#isAwaited = false;
    this.#hasMore = false;
    if (streamId) this.#turn({ type: "STREAM_CLOSED", streamId, cause: "CUT" });
  }

  #backOff(): Promise<void> {
    const { runtime } = this.#ports;
    const nowMs = runtime.nowMs();
    const count = nowMs - this.#failures.lastMs > FAILURES_FORGOTTEN_MS ? 0 : this.#failures.count;
    this.#failures = { count: count + 1, lastMs: nowMs };
    this.#unsubscribe();
    this.#isWanted = true;
    return this.#pause(backOffMs(RETRY, count, runtime.seed() / 2 ** 32));
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#ports.runtime.after(delayMs, resolve));
  }

  #restLater(): void {
    const { state, outbox } = this.#master;
    const streamId = this.#streamId;
    if (this.#isClosed || streamId === undefined || !mayRest(state, streamId)) return;
    this.#cancelRest = this.#ports.runtime.after(REST_AFTER_MS, () => {
      // An event for the framework may be waiting for the disk.
      if (outbox.waiting.effects > 0) this.#restLater();
      else this.#turn({ type: "BUILT_IN_RESTS", name: this.#name, isResting: true });
    });
  }

  /** False if the subscription cannot go on. */
  #turn(input: Input): boolean {
    if (this.#isClosed) return false;
    const reply = this.#master.turn(this.#principal, input);
    if (reply === "FAILED") {
      this.#faults.note(
        this.#ports.runtime.nowMs(),
        input.type === "SCHEDULER_CALL" ? input.call : undefined,
      );
      return false;
    }
    if (reply?.type !== "REFUSED") return true;
    this.#ports.runtime.log(
      `the master rejected an API call from the built-in ${this.#name} scheduler, so the call had no effect: ` +
        `${refusedCall(reply.error).body}`,
    );
    // A new subscription would only repeat it. The master keeps the last list that it accepted.
    return reply.error.code === "REQUEST_INVALID";
  }
}
