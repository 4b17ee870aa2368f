/**
 * One life of a core's state in memory, from load to loss. Each public method that changes it is
 * one transaction. If one throws, nothing was written, and the life is over.
 */

import type { AuthoredCall, Collected, Delivered, EarlyCall } from "../../ports/built-in.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { fromWire } from "../../sdk/event.ts";
import type { BuiltIn } from "../built-in.ts";
import type { Demand, Input, Kinds, MasterEvent, Outcome, StampedInput } from "../core/contract.ts";
import { Announcements } from "./announcements.ts";
import { acknowledgementOf, problemOf, siftAccept } from "./calls.ts";
import type { Store } from "./store.ts";
import { Subscription } from "./subscription.ts";

export interface LifePorts<K extends Kinds> {
  readonly runtime: Runtime;
  /** For checks and traces: called before each step, and what it returns after the step. */
  readonly observe?: (state: K["state"], stamped: StampedInput<K>) => (outcome: Outcome<K>) => void;
}

export class Life<K extends Kinds> {
  readonly state: K["state"];
  /** The notices of each step, until the host takes them. */
  readonly notices: (readonly K["notice"][])[] = [];
  /** The services whose endpoints may have changed, until the host takes them. */
  readonly touched = new Set<string>();
  readonly #core: BuiltIn<K>["core"];
  readonly #endpoints: BuiltIn<K>["endpoints"];
  readonly #ports: LifePorts<K>;
  readonly #store: Store;
  readonly #subscription: Subscription;
  readonly #announcements: Announcements;
  #demand: Demand = { roles: [], wanting: [] };
  #nowMs = 0;
  #hasSubscribed: boolean;

  constructor(
    { core, frameworkName, endpoints }: BuiltIn<K>,
    store: Store,
    ports: LifePorts<K>,
    origin?: { readonly isImported: true },
  ) {
    this.#core = core;
    this.#endpoints = endpoints;
    this.#ports = ports;
    this.#store = store;
    this.#subscription = new Subscription(frameworkName, store);
    this.#announcements = new Announcements(store);
    this.state = core.load(store);
    const { isStanding, frameworkId } = this.#subscription;
    this.#hasSubscribed = frameworkId !== undefined;
    this.#transact(() => {
      this.#step({
        type: "RESTARTED",
        frameworkId: isStanding ? frameworkId : undefined,
        ...origin,
      });
      if (this.#hasSubscribed && !isStanding) this.#step({ type: "DISCONNECTED" });
    });
  }

  get frameworkId(): string | undefined {
    return this.#subscription.frameworkId;
  }

  get needsExchange(): boolean {
    const { isStanding, hasCalls, frameworkId } = this.#subscription;
    if (hasCalls || !this.#announcements.isEmpty) return true;
    return !isStanding && (frameworkId !== undefined || this.#demand.roles.length > 0);
  }

  earlyCall(): EarlyCall | undefined {
    return this.#subscription.earlyCall();
  }

  earlyCallFor(role: string): EarlyCall | undefined {
    return this.#subscription.earlyCallFor(role);
  }

  nextDueMs(): number | undefined {
    return this.#core.nextDueMs(this.state);
  }

  apply(input: Input<K>): K["reply"] {
    return this.#transact(() => this.#step(input));
  }

  unsubscribe(): void {
    this.#transact(() => this.#disconnect());
  }

  exchange(delivered: Delivered): Collected {
    const { subscription: name, events } = delivered;
    const subscription = this.#subscription;
    const { runtime } = this.#ports;
    return this.#transact(() => {
      if (!subscription.isNamed(name)) {
        this.#disconnect();
        return this.needsExchange
          ? subscription.request(this.#demand, runtime.uuid)
          : { type: "UNUSED" };
      }
      const error = events.find(({ type }) => type === "ERROR")?.error?.message;
      if (error !== undefined) {
        runtime.log(
          `the master disconnected this built-in scheduler, which will subscribe again: ${error}`,
        );
        if (error === "Framework has been removed") subscription.frameworkId = undefined;
        this.#disconnect();
        return { type: "FAILED" };
      }
      if (delivered.applied) subscription.applied(delivered.applied);
      this.#receive(events);
      const calls = subscription.takeCalls();
      return {
        type: "CALLS",
        calls,
        hasMore: subscription.hasCalls,
        announcements: this.#announcements.after(delivered),
      };
    });
  }

  #receive(delivered: readonly scheduler.Event[]): void {
    const events = delivered.flatMap((event) => eventsOf(event, this.#hasSubscribed));
    if (events.length === 0) return;
    if (events[0]?.type === "SUBSCRIBED") {
      this.#hasSubscribed = true;
      this.#subscription.confirm();
    }
    // The acknowledgements leave after the transaction. They go first, to free the ids of tasks.
    for (const call of events.map(acknowledgementOf)) if (call) this.#subscription.send({ call });
    this.#step({ type: "EVENTS", events });
  }

  #disconnect(): void {
    const wasStanding = this.#subscription.isStanding;
    this.#subscription.end();
    if (wasStanding) this.#step({ type: "DISCONNECTED" });
  }

  #transact<T>(run: () => T): T {
    return this.#store.texts.transaction(() => {
      const result = run();
      this.#subscription.save();
      return result;
    });
  }

  #step(input: Input<K>): K["reply"] {
    const { runtime, observe } = this.#ports;
    this.#nowMs = Math.max(this.#nowMs, runtime.nowMs());
    const stamped = { nowMs: this.#nowMs, seed: runtime.seed(), newSecret: runtime.uuid, input };
    const onSaved = observe?.(this.state, stamped);
    const outcome = this.#core.step(this.state, stamped);
    this.#store.save(outcome.changes);
    onSaved?.(outcome);
    for (const change of outcome.changes)
      for (const id of this.#endpoints?.touchedBy(this.state, change) ?? []) this.touched.add(id);
    const notices: K["notice"][] = [];
    const refusals: MasterEvent[] = [];
    const requests: AuthoredCall[] = [];
    for (const effect of outcome.effects) {
      if (effect.type === "NOTIFY") notices.push(effect.notice);
      else if (effect.type === "CALL" && effect.call.type === "REQUEST") requests.push(effect);
      else if (effect.type === "CALL") refusals.push(...this.#send(effect));
      else if (effect.type === "AUDIT")
        this.#announcements.add({ audit: effect.entry }, runtime.uuid());
      else this.#announcements.add(effect.announcement, runtime.uuid());
    }
    if (notices.length > 0) this.notices.push(notices);
    this.#demand = this.#core.demand(this.state);
    this.#subscription.follow(this.#demand);
    // A claim may be for a role that the master has only just heard of.
    for (const request of requests) this.#send(request);
    if (refusals.length > 0) this.#step({ type: "EVENTS", events: refusals });
    return outcome.reply;
  }

  /** Returns the updates of the tasks that cannot be sent. */
  #send(authored: AuthoredCall): readonly MasterEvent[] {
    const { call } = authored;
    if (call.accept !== undefined) {
      const { kept, events } = siftAccept(authored, this.#nowMs);
      this.#subscription.send(kept);
      return events;
    }
    const problem = problemOf(call);
    if (problem !== undefined)
      this.#ports.runtime.logError(
        `this built-in scheduler discarded an invalid ${call.type} call instead of sending it to the master; please report this bug: ${problem}`,
      );
    else if (call.type === "REVIVE") this.#subscription.revive(call.revive?.roles ?? []);
    else this.#subscription.send(authored);
    return [];
  }
}

/** None for a type of a newer master. */
function eventsOf(sent: scheduler.Event, resumed: boolean): readonly MasterEvent[] {
  const read = fromWire(sent, resumed);
  if (!read.ok || read.value.kind !== "EVENT") return [];
  const { event } = read.value;
  return event.type === "HEARTBEAT" ? [] : [event];
}
