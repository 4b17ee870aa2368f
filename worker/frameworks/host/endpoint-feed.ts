/**
 * Reports changes of the endpoints to the relays whose agents follow them (decision 33).
 *
 * 1. A report carries no data. The relay reads in response, so their order does not matter.
 * 2. The stored note has a version only while every relay has confirmed the latest report. After a
 *    restart, any other version in the state means that the relays are owed one.
 * 3. The feed is due until that version is stored, so the alarm covers a crash.
 * 4. Updates are rate limited by a token bucket, whose unit is time: a few changes travel at once,
 *    and a long series travels in batches.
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

/** The most that an update with changes costs: the time between reports if the bucket is empty. */
export const REPORT_DISTANCE_MS = 750;
/** A report makes each following agent poll again, so below 100 agents it costs less. */
const COST_PER_AGENT_MS = 7.5;
const COST_MIN_MS = 100;
/** The bucket's size at the highest cost: about the changes of an update of five instances. */
export const REPORTS_AT_ONCE = 12;
const BURST_MS = (REPORTS_AT_ONCE - 1) * REPORT_DISTANCE_MS;
/** An update also pays for the characters that it hashes, even if it finds no change. */
const LENGTH_PER_MS = 2_000;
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
  readonly version?: string;
}

interface Follower {
  /** Its agents that follow the endpoints. Infinite until it has said so. */
  readonly agents: number;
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
  /** When the bucket is full again. */
  #fullMs = 0;
  /** When to retry reports, and to store their confirmation. */
  #settleMs = 0;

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
    if (this.#note === undefined) return undefined;
    const settleMs = this.#note.version === undefined ? this.#settleMs : undefined;
    if (this.#life.touched.size === 0) return settleMs;
    return Math.min(this.#fullMs - BURST_MS, settleMs ?? Number.POSITIVE_INFINITY);
  }

  /** From now on the relay gets reports. */
  read({ relayId, from, wantsAll, agents }: EndpointRead): EndpointNews {
    const { table, log } = this.#opened();
    if (wantsAll) this.#update();
    this.#relays.set(relayId, follower({ isOwed: false, agents }));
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
    const latestMs = nowMs + REPORT_DISTANCE_MS;
    this.#fullMs = Math.min(this.#fullMs, latestMs + BURST_MS);
    this.#settleMs = Math.min(this.#settleMs, latestMs);
    if (this.dueMs === undefined || nowMs < this.dueMs) return;
    const { isChanged = false, costMs = 0 } =
      nowMs >= this.#fullMs - BURST_MS ? this.#update() : {};
    this.#fullMs = Math.min(Math.max(this.#fullMs, nowMs) + costMs, latestMs + BURST_MS);
    if (!isChanged && nowMs < this.#settleMs) return;
    this.#settleMs = latestMs;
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

  #update(): { isChanged: boolean; costMs: number } {
    const { table, log } = this.#opened();
    let length = 0;
    for (const id of this.#life.touched) length += table.lengthOf(id);
    const steps = table.update(this.#life.touched);
    this.#life.touched.clear();
    log.extend(steps, table.version);
    const isChanged = steps.length > 0;
    if (isChanged) for (const relay of this.#relays.values()) relay.isOwed = true;
    const costMs = Math.floor(length / LENGTH_PER_MS);
    return { isChanged, costMs: isChanged ? Math.max(costMs, this.#reportCostMs()) : costMs };
  }

  #reportCostMs(): number {
    const agents = [...this.#relays.values()].reduce((sum, relay) => sum + relay.agents, 0);
    const costMs = Math.ceil(agents * COST_PER_AGENT_MS);
    return Math.min(Math.max(costMs, COST_MIN_MS), REPORT_DISTANCE_MS);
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
    // The relay may have read before a change that came during the call.
    if (answer === true && relay.isOwed) return this.#report(relayId, relay);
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

function follower({
  isOwed,
  agents = Number.POSITIVE_INFINITY,
}: Pick<Follower, "isOwed"> & Pick<EndpointRead, "agents">): Follower {
  return { agents, isOwed, isCalled: false, failures: 0, retryMs: 0 };
}
