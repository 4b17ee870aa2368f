/**
 * Reports changes of the endpoints to the relays whose agents follow them (decision 33).
 *
 * 1. A report carries no data. The relay reads in response, so their order does not matter.
 * 2. The stored note has a version only while every relay has confirmed the latest report. After a
 *    restart, any other version in the state means that the relays are owed one.
 * 3. The feed is due until that version is stored, so the alarm covers a crash.
 */

import type { EndpointNews, EndpointRead } from "../../ports/built-in.ts";
import type { RelayId } from "../../protocol/ids.ts";
import { EndpointLog } from "../../protocol/link/endpoint-log.ts";
import { type Runtime, within } from "../../runtime/runtime.ts";
import { backOffMs } from "../../std/back-off.ts";
import type { EndpointSource } from "../built-in.ts";
import type { ColdTable } from "../core/contract.ts";
import { EndpointTable } from "./endpoint-table.ts";
import type { Store } from "./store.ts";

/** The least time between two reports. With the calls that follow, a change takes under 1 s. */
export const REPORT_DISTANCE_MS = 750;
const REPORT_TIMEOUT_MS = 10_000;
const RETRY = { initialMs: REPORT_DISTANCE_MS, maxMs: 5_000 };

export interface FeedPorts {
  readonly runtime: Runtime;
  /** False: the relay has no followers. */
  reportEndpoints(relayId: RelayId): Promise<boolean>;
}

interface Note {
  readonly salt: string;
  readonly relays: readonly RelayId[];
  readonly version?: string | undefined;
}

interface Follower {
  isOwed: boolean;
  isCalled: boolean;
  failures: number;
  retryMs: number;
}

/** What the feed uses of a `Life`. */
interface Watched<State> {
  readonly state: State;
  /** The services whose endpoints may have changed, until the feed clears them. */
  readonly touched: Set<string>;
}

export class EndpointFeed<State> {
  readonly #source: EndpointSource<State>;
  readonly #life: Watched<State>;
  readonly #store: Store;
  readonly #notes: ColdTable<Note>;
  readonly #ports: FeedPorts;
  readonly #relays = new Map<RelayId, Follower>();
  #note: Note | undefined;
  /** Only while relays follow, so that a cluster without followers pays nothing. */
  #open: { salt: string; table: EndpointTable<State>; log: EndpointLog } | undefined;
  #nextMs = 0;

  constructor(source: EndpointSource<State>, life: Watched<State>, store: Store, ports: FeedPorts) {
    this.#source = source;
    this.#life = life;
    this.#store = store;
    this.#ports = ports;
    this.#notes = store.space("endpoints");
    this.#note = this.#notes.get("followers");
    if (this.#note === undefined) return;
    const isOwed = this.#opened().table.version !== this.#note.version;
    for (const relayId of this.#note.relays) this.#relays.set(relayId, follower({ isOwed }));
    this.#save();
  }

  /** When to call `proceed`, at the latest. */
  get dueMs(): number | undefined {
    const isDue = this.#note && (this.#note.version === undefined || this.#life.touched.size > 0);
    return isDue ? this.#nextMs : undefined;
  }

  /** From now on the relay gets reports. */
  read({ relayId, from, wantsAll }: EndpointRead): EndpointNews {
    const { table, log } = this.#opened();
    if (wantsAll) this.#update();
    this.#relays.set(relayId, follower({ isOwed: false }));
    this.#save();
    return {
      version: table.version,
      steps: log.after(from),
      all: wantsAll ? table.all() : undefined,
    };
  }

  /** Call it after each transaction. */
  proceed(): void {
    if (this.#note === undefined) this.#life.touched.clear();
    const nowMs = this.#ports.runtime.nowMs();
    // The clock may have been set back.
    this.#nextMs = Math.min(this.#nextMs, nowMs + REPORT_DISTANCE_MS);
    if (this.dueMs === undefined || nowMs < this.dueMs) return;
    this.#nextMs = nowMs + REPORT_DISTANCE_MS;
    this.#update();
    this.#save();
    for (const [relayId, relay] of this.#relays)
      if (relay.isOwed && !relay.isCalled && relay.retryMs <= nowMs)
        void this.#report(relayId, relay);
  }

  #opened() {
    if (this.#open !== undefined) return this.#open;
    const salt = this.#note?.salt ?? this.#ports.runtime.uuid();
    const table = new EndpointTable(this.#source, this.#life.state, salt);
    this.#life.touched.clear();
    this.#open = { salt, table, log: new EndpointLog() };
    this.#open.log.extend([], table.version);
    return this.#open;
  }

  #update(): void {
    const { table, log } = this.#opened();
    const steps = table.update(this.#life.touched);
    this.#life.touched.clear();
    log.extend(steps, table.version);
    if (steps.length > 0) for (const relay of this.#relays.values()) relay.isOwed = true;
  }

  #save(): void {
    const { salt, table } = this.#opened();
    const isSettled = [...this.#relays.values()].every((it) => !it.isOwed && !it.isCalled);
    const relays = [...this.#relays.keys()];
    const version = isSettled ? table.version : undefined;
    const note = relays.length > 0 ? { salt, relays, version } : undefined;
    if (JSON.stringify(note) !== JSON.stringify(this.#note))
      this.#store.texts.transaction(() =>
        note ? this.#notes.put("followers", note) : this.#notes.delete("followers"),
      );
    this.#note = note;
    if (note === undefined) this.#open = undefined;
  }

  async #report(relayId: RelayId, relay: Follower): Promise<void> {
    const { runtime, reportEndpoints } = this.#ports;
    relay.isOwed = false;
    relay.isCalled = true;
    const answer = await within(runtime, REPORT_TIMEOUT_MS, reportEndpoints(relayId)).catch(String);
    relay.isCalled = false;
    // A relay that has read since has a new record, and follows again.
    if (this.#relays.get(relayId) !== relay) return;
    if (answer === false) this.#relays.delete(relayId);
    if (typeof answer === "boolean") return;
    if (relay.failures === 0)
      runtime.log(
        `could not report changed service endpoints to ${relayId} (which holds agents' connections), ` +
          `so its agents may give old DNS answers; retrying: ${answer ?? "timed out"}`,
      );
    relay.isOwed = true;
    relay.retryMs = runtime.nowMs() + backOffMs(RETRY, relay.failures++, runtime.seed() / 2 ** 32);
  }
}

function follower({ isOwed }: Pick<Follower, "isOwed">): Follower {
  return { isOwed, isCalled: false, failures: 0, retryMs: 0 };
}
