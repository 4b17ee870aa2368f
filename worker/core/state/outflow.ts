/**
 * Flow control for framework event streams.
 *
 * 1. A reader gets the next portion only when it has read the previous one. The backlog mostly
 *    refers to existing rows, so a slow reader costs little memory and does not delay others.
 * 2. The backlog is sent in order.
 * 3. The backlog is volatile, like the streams; the next SUBSCRIBE rebuilds it from rows.
 */

import type { OfferId, StreamId, TaskId } from "../../protocol/ids.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { defined } from "../../std/assert.ts";
import { roughLength } from "../../std/rough-length.ts";
import type { Change } from "../../std/table.ts";

/** A backlog entry. Tasks and offers wait as ids; their events are built when they are sent. */
export type BacklogEntry =
  | { readonly type: "EVENT"; readonly event: scheduler.Event; readonly weight: number }
  | { readonly type: "OFFERS"; readonly offerIds: readonly OfferId[] }
  /** Each task's next status update, or the news that it is unreachable. */
  | { readonly type: "NEWS"; readonly taskIds: TaskId[]; next: number }
  /** Answers to RECONCILE without tasks. */
  | { readonly type: "KNOWN_TASKS"; taskIds: readonly TaskId[]; next: number }
  /** Answers to RECONCILE for these tasks. */
  | { readonly type: "ASKED_TASKS"; readonly tasks: readonly AskedTask[]; next: number };

export interface AskedTask {
  readonly taskId: string;
  readonly agentId: string | undefined;
}

/** Approximate bytes that may be sent ahead of the readers. */
export interface OutflowLimits {
  /** For all streams together. */
  readonly all: number;
  /** Per stream: the upper bound applies to few streams, the lower to many. */
  readonly most: number;
  readonly least: number;
}

/** The object has 128 MB. A portion fits 200 offers, the most that one turn makes. */
export const defaultOutflowLimits: OutflowLimits = {
  all: 16 * 1024 * 1024,
  most: 512 * 1024,
  least: 16 * 1024,
};

/** Queued bytes beyond which we drop executor messages (lossy by contract), then the stream. */
const MESSAGES_WAITING = 1024 * 1024;
const EVENTS_WAITING = 16 * 1024 * 1024;

/** Backlog items examined per stream and turn, to keep turns short. */
const STEPS_PER_TURN = 2_000;

interface Flow {
  /** Bytes since the last AWAIT_READER. */
  sent: number;
  isAwaited: boolean;
  waiting: BacklogEntry[];
  /** Bytes of the EVENT entries in `waiting`. */
  eventsWaiting: number;
  /** Offers withdrawn while queued; their queued RESCIND is skipped too. */
  readonly withdrawn: Set<string>;
  isOverrun: boolean;
}

/** A copy for what-if to restore. */
export type OutflowMarks = ReadonlyMap<StreamId, Flow>;

export class Outflow {
  readonly #limits: OutflowLimits;
  readonly #flows = new Map<StreamId, Flow>();
  readonly #behind = new Set<StreamId>();
  #draining: StreamId | undefined;
  /** What-if steps bypass flow control, to show everything that they would send. */
  #isTrial = false;

  constructor(limits: OutflowLimits) {
    this.#limits = limits;
  }

  follow({ table, key, before, after }: Change): void {
    if (table !== "stream") return;
    const streamId = key as StreamId;
    if (before === undefined) this.#flows.set(streamId, newFlow());
    else if (after === undefined) {
      this.#flows.delete(streamId);
      this.#behind.delete(streamId);
    }
  }

  /** Streams with a backlog. */
  get behind(): readonly StreamId[] {
    return this.#isTrial ? [] : [...this.#behind];
  }

  /** Whether a backlog can be sent now, so that another turn is due at once. */
  get hasWork(): boolean {
    for (const streamId of this.#behind) if (this.hasRoom(streamId)) return true;
    return false;
  }

  /** Whether new events have to be queued. */
  mustQueue(streamId: StreamId): boolean {
    const flow = this.#flows.get(streamId);
    if (flow === undefined || this.#isTrial || this.#draining === streamId) return false;
    return flow.waiting.length > 0 || !this.hasRoom(streamId);
  }

  hasRoom(streamId: StreamId): boolean {
    const flow = this.#flows.get(streamId);
    return flow !== undefined && !(flow.isAwaited && flow.sent >= this.#portion());
  }

  /** Accounts for a sent event. Returns whether AWAIT_READER must follow. */
  sends(streamId: StreamId, event: scheduler.Event): boolean {
    const flow = this.#flows.get(streamId);
    if (flow === undefined || this.#isTrial) return false;
    flow.sent += weightOf(event);
    if (flow.isAwaited || flow.sent < this.#portion()) return false;
    flow.isAwaited = true;
    flow.sent = 0;
    return true;
  }

  /** The reader has read everything up to the last AWAIT_READER. */
  taken(streamId: StreamId): void {
    const flow = this.#flows.get(streamId);
    if (flow !== undefined) flow.isAwaited = false;
  }

  /** The backlog, oldest first. */
  waiting(streamId: StreamId): readonly BacklogEntry[] {
    return this.#flows.get(streamId)?.waiting ?? [];
  }

  enqueue(streamId: StreamId, entry: BacklogEntry): void {
    const flow = this.#flows.get(streamId);
    if (flow === undefined) return;
    flow.waiting.push(entry);
    this.#behind.add(streamId);
  }

  enqueueNews(streamId: StreamId, taskIds: readonly TaskId[]): void {
    if (taskIds.length === 0) return;
    const last = this.#flows.get(streamId)?.waiting.at(-1);
    if (last?.type !== "NEWS")
      this.enqueue(streamId, { type: "NEWS", taskIds: [...taskIds], next: 0 });
    else for (const taskId of taskIds) last.taskIds.push(taskId);
  }

  enqueueEvent(streamId: StreamId, event: scheduler.Event): void {
    const flow = this.#flows.get(streamId);
    if (flow === undefined) return;
    if (event.type === "OFFERS") {
      // The master made these ids.
      const offerIds = (event.offers?.offers ?? []).map(({ id }) => id.value as OfferId);
      this.enqueue(streamId, { type: "OFFERS", offerIds });
      return;
    }
    const weight = weightOf(event);
    if (event.type === "MESSAGE" && flow.eventsWaiting + weight > MESSAGES_WAITING) return;
    flow.eventsWaiting += weight;
    flow.isOverrun ||= flow.eventsWaiting > EVENTS_WAITING;
    this.enqueue(streamId, { type: "EVENT", event, weight });
  }

  withdrawnOffers(streamId: StreamId): Set<string> {
    return defined(this.#flows.get(streamId), "what stands in line has a stream").withdrawn;
  }

  /** Whether the framework keeps requesting more than it reads. */
  isOverrun(streamId: StreamId): boolean {
    return this.#flows.get(streamId)?.isOverrun === true;
  }

  /** Drains the backlog while there is room. `send` sends one item; true = the entry is done. */
  drain(streamId: StreamId, send: (entry: BacklogEntry) => boolean): void {
    const flow = defined(this.#flows.get(streamId), "a stream that is behind is open");
    this.#draining = streamId;
    let [done, steps] = [0, 0];
    for (const entry of flow.waiting) {
      let isDone = false;
      while (!isDone && steps++ < STEPS_PER_TURN && this.hasRoom(streamId)) isDone = send(entry);
      if (!isDone) break;
      if (entry.type === "EVENT") flow.eventsWaiting -= entry.weight;
      done++;
    }
    this.#draining = undefined;
    flow.waiting.splice(0, done);
    if (flow.waiting.length === 0) this.#behind.delete(streamId);
  }

  /** Suspends flow control until `restore`. */
  marks(): OutflowMarks {
    this.#isTrial = true;
    return new Map(this.#flows);
  }

  restore(marks: OutflowMarks): void {
    this.#isTrial = false;
    this.#flows.clear();
    this.#behind.clear();
    for (const [id, flow] of marks) {
      this.#flows.set(id, flow);
      if (flow.waiting.length > 0) this.#behind.add(id);
    }
  }

  #portion(): number {
    const { all, most, least } = this.#limits;
    // At most two portions are in flight: the awaited one and the next.
    return Math.min(most, Math.max(least, all / 2 / Math.max(this.#flows.size, 1)));
  }
}

function newFlow(): Flow {
  return {
    sent: 0,
    isAwaited: false,
    waiting: [],
    eventsWaiting: 0,
    withdrawn: new Set(),
    isOverrun: false,
  };
}

/** The approximate length of the event's JSON. */
export function weightOf(event: scheduler.Event): number {
  const offers = event.offers?.offers;
  if (offers === undefined) return roughLength(event);
  return offers.reduce((sum, offer) => sum + weightOfOffer(offer), 0);
}

/** The names of an offer's fields, and its short values. */
const OFFER_FRAME_LENGTH = 200;

function weightOfOffer(offer: mesos.Offer): number {
  const { id, framework_id, agent_id, hostname, url, allocation_info } = offer;
  const ids = id.value.length + framework_id.value.length + agent_id.value.length;
  const names =
    2 * hostname.length + (url?.address.ip?.length ?? 0) + (allocation_info?.role?.length ?? 0);
  const shared =
    sharedLength(offer.resources) + sharedLength(offer.attributes) + sharedLength(offer.domain);
  return (
    OFFER_FRAME_LENGTH +
    ids +
    names +
    shared +
    roughLength(offer.executor_ids) +
    roughLength(offer.unavailability)
  );
}

const sharedLengths = new WeakMap<object, number>();

/** Of an object that many offers have in common. */
function sharedLength(part: object | undefined): number {
  if (part === undefined) return 0;
  const known = sharedLengths.get(part);
  if (known !== undefined) return known;
  const length = roughLength(part);
  sharedLengths.set(part, length);
  return length;
}

/** One event's worth of offers: agents may have a megabyte of attributes each. */
const OFFERS_WEIGHT_MAX = 1024 * 1024;

/** Splits offers into events; one is nearly always enough. */
export function portionsOf(offers: readonly mesos.Offer[]): readonly mesos.Offer[][] {
  const portions: mesos.Offer[][] = [];
  let weight = Number.POSITIVE_INFINITY;
  for (const offer of offers) {
    const more = weightOfOffer(offer);
    const last = portions.at(-1);
    if (last === undefined || weight + more > OFFERS_WEIGHT_MAX) {
      portions.push([offer]);
      weight = more;
    } else {
      last.push(offer);
      weight += more;
    }
  }
  return portions;
}
