/**
 * The framework's subscription, and the calls that wait for the master to collect them.
 *
 * Calls wait in memory. The stored note names the subscription only while none wait, so a restart
 * that loses calls loses the subscription too. Once collected, they are the master's concern.
 */

import type { AuthoredCall, Collected, EarlyCall } from "../../ports/built-in.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { isSameJson } from "../../std/plain-json.ts";
import { firstPortion } from "../../std/rough-length.ts";
import type { ColdTable, Demand } from "../core/contract.ts";
import { boundedDemand, frameworkRequest } from "./calls.ts";
import type { Store } from "./store.ts";

/** The master takes a turn for each call without a pause. */
const CALLS_PER_EXCHANGE = 200;
const LENGTH_PER_EXCHANGE = 4 * 1024 * 1024;

interface Note {
  readonly frameworkId?: string;
  readonly standing?: { readonly name: string; readonly demand: Demand } | undefined;
}

export class Subscription {
  readonly #frameworkName: string;
  readonly #notes: ColdTable<Note>;
  #saved: string;
  /** `demand`: what the master knows once it has all calls. */
  #current: Note["standing"];
  #calls: AuthoredCall[] = [];
  /** The framework chooses its id, so that a repeated SUBSCRIBE cannot make a second one. */
  frameworkId: string | undefined;
  /** SUBSCRIBED has arrived. */
  isStanding: boolean;

  constructor(frameworkName: string, store: Store) {
    this.#frameworkName = frameworkName;
    this.#notes = store.space("host");
    const note = this.#notes.get("subscription") ?? {};
    this.#saved = JSON.stringify(note);
    this.#current = note.standing;
    this.frameworkId = note.frameworkId;
    this.isStanding = note.standing !== undefined;
  }

  get hasCalls(): boolean {
    return this.#calls.length > 0;
  }

  isNamed(name: string | undefined): boolean {
    return name !== undefined && name === this.#current?.name;
  }

  request(wanted: Demand, uuid: () => string): Collected {
    const demand = boundedDemand(wanted);
    this.frameworkId ??= `${uuid()}-0000`;
    this.#current = { name: uuid(), demand };
    const framework_id = { value: this.frameworkId };
    const subscribe = frameworkRequest(this.#frameworkName, framework_id, demand);
    return {
      type: "SUBSCRIBE",
      subscription: this.#current.name,
      call: { type: "SUBSCRIBE", framework_id, subscribe },
    };
  }

  confirm(): void {
    this.isStanding = true;
    // Filters outlast a subscription, and the call that lifted them may have been lost.
    this.revive([]);
  }

  /** None named: all. Other roles than the wanting ones lose their filters when they next want. */
  revive(named: readonly string[]): void {
    const wanting = this.#current?.demand.wanting ?? [];
    const roles = wanting.filter((role) => named.length === 0 || named.includes(role));
    if (roles.length > 0) this.send({ call: { type: "REVIVE", revive: { roles } } });
  }

  end(): void {
    this.isStanding = false;
    this.#current = undefined;
    this.#calls = [];
  }

  /** Drops the call unless the subscription stands: the core reconciles after the next one. */
  send({ call, authors }: AuthoredCall): void {
    if (this.isStanding) this.#calls.push({ call: { ...call, framework_id: this.#id() }, authors });
  }

  follow(wanted: Demand): void {
    if (!this.isStanding || this.#current === undefined) return;
    const demand = boundedDemand(wanted);
    if (JSON.stringify(demand) === JSON.stringify(this.#current.demand)) return;
    this.#current = { ...this.#current, demand };
    this.send({ call: this.#update(demand) });
  }

  /** The first waiting call, if it asks for offers. Offers must not overtake a claim. */
  earlyCall(): EarlyCall | undefined {
    const call = this.#calls[0]?.call;
    if (call?.type !== "REVIVE" && call?.type !== "UPDATE_FRAMEWORK") return undefined;
    const hasClaims = this.#calls.some((each) => each.call.request?.rimrock?.claims);
    return this.#current && !hasClaims ? { subscription: this.#current.name, call } : undefined;
  }

  /** The call that new work in the role will cause, while no call waits. */
  earlyCallFor(role: string): EarlyCall | undefined {
    if (!this.isStanding || this.#current === undefined || this.hasCalls) return undefined;
    const { wanting, ...rest } = this.#current.demand;
    const call: scheduler.Call = wanting.includes(role)
      ? { type: "REVIVE", revive: { roles: [role] } }
      : this.#update(boundedDemand({ ...rest, wanting: [...wanting, role] }));
    return { subscription: this.#current.name, call: { ...call, framework_id: this.#id() } };
  }

  /** The master has applied an early call. If that is not the next one, the demand is restored. */
  applied(call: scheduler.Call): void {
    if (isSameJson(call, this.#calls[0]?.call)) this.#calls.shift();
    else if (this.#current) this.send({ call: this.#update(this.#current.demand) });
  }

  takeCalls(): readonly AuthoredCall[] {
    const { length } = firstPortion(this.#calls.slice(0, CALLS_PER_EXCHANGE), LENGTH_PER_EXCHANGE);
    return this.#calls.splice(0, length);
  }

  /** Call it at the end of each transaction. */
  save(): void {
    const standing = this.isStanding && !this.hasCalls ? this.#current : undefined;
    const note = { frameworkId: this.frameworkId, standing };
    const text = JSON.stringify(note);
    if (text !== this.#saved) this.#notes.put("subscription", note);
    this.#saved = text;
  }

  #update(demand: Demand): scheduler.Call {
    const update_framework = frameworkRequest(this.#frameworkName, this.#id(), demand);
    return { type: "UPDATE_FRAMEWORK", update_framework };
  }

  #id() {
    return { value: this.frameworkId ?? "" };
  }
}
