/**
 * Accounts for resource-seconds, and settles each hour into `usage.recorded` events.
 *
 * 1. Allocated time follows from the events of tasks and executors. A restart replays those
 *    after the last save from the log, so it is exact although launches and ends write nothing.
 * 2. Offers are volatile. A restart loses the time of outstanding ones, and of the unsaved ones.
 * 3. A turn takes up one book that is due, and only if its own events have changed none: they have
 *    no numbers yet.
 */

import { TurnView } from "../../../core/records/turn-view.ts";
import { clusterId } from "../../../core/state/state.ts";
import { USAGE_BATCH_ROWS } from "../../../protocol/records/usage.ts";
import { least } from "../../../std/least.ts";
import { DAY_MS, HOUR_MS, periodStartMs } from "../../../std/periods.ts";
import { eventIn, LOG_BOUNDS } from "../../store/event-log.ts";
import type { FollowedTurn, Follower, FollowerContext } from "../follower.ts";
import type { Book } from "./book.ts";
import { Books, LAST_BOOK, type TaskMeasurement } from "./books.ts";
import { SaveTime } from "./save-time.ts";
import { Sheet, usageRow } from "./sheet.ts";
import { newShelf, type Shelf, shelve } from "./shelf.ts";
import { strandingsIn } from "./stranded.ts";

/** The numbers of texts in the table `usage`, after those of the books. */
const HEAD = 1_000;
const DETAILED = 1e12;
const SUMMED = 2e12;

/** The books are saved some time after an offer's end or a sample, or at this many entries. */
const UNSAVED_MAX = 20_000;
/**
 * Of the events that the log keeps, a restart replays about so many at most. Between the two, it is
 * one for each cell that a save would rewrite.
 */
const REPLAYED_SHARE = { small: 0.1, large: 0.5 };
/** After a longer time without a turn, the ledger begins anew instead of settling each hour. */
const PAUSE_MAX_MS = 90 * DAY_MS;

interface Head {
  /** The cluster's random id. An import or a restore changes it, and the books then begin anew. */
  cluster: string;
  beganMs: number;
  /** All books are saved up to this event. */
  event: number;
  /** The latest. No batch is lower than the time of its making. */
  batch: number;
  readonly detailed: Shelf;
  /** The same usage without agents, which reaches further back. */
  readonly summed: Shelf;
}

export class Ledger implements Follower {
  readonly head: Head;
  readonly #context: FollowerContext;
  #books: Books;
  #turnMs = 0;
  readonly #saveTime = new SaveTime();
  /** The books that must be saved before `head.event` can move to `event`. */
  #round: { readonly event: number; readonly books: Book[] } | undefined;

  constructor(context: FollowerContext) {
    const { state, log, ports } = context;
    const text = state.cold.get("usage", HEAD);
    this.#context = context;
    this.head = text ? JSON.parse(text) : newHead(ports.runtime.nowMs());
    this.#books = new Books(state, this.head.beganMs, state.cold.range("usage", 0, LAST_BOOK));
    for (const line of text ? log.after(this.head.event, log.last) : []) {
      if (!/^(task|executor)\./.test(line.type)) continue;
      const event = eventIn(line);
      this.#books.enter(event, Date.parse(event.time), event.number);
    }
  }

  /** Never before the latest turn, whose entries reach up to its time. */
  get nowMs(): number {
    return Math.max(this.#turnMs, this.#context.ports.runtime.nowMs());
  }

  books(): readonly Book[] {
    return this.#books.all();
  }

  measure(measurement: TaskMeasurement, nowMs: number): void {
    this.#books.measure(measurement, nowMs);
    this.#saveTime.changed(nowMs);
  }

  follow(turn: FollowedTurn): void {
    const { nowMs, input } = turn.stamped;
    this.#turnMs = nowMs;
    const pauseMs = nowMs - (this.#books.dueMs ?? nowMs);
    if (this.head.cluster !== clusterId(this.#context.state) || pauseMs > PAUSE_MAX_MS) {
      this.#begin(turn);
      return;
    }
    if (input.type === "RESTARTED") this.#books.findHolders(nowMs);
    this.#followOffers(turn);
    let isEntered = this.#followStrandings(turn);
    for (const event of turn.events) isEntered = this.#books.enter(event, nowMs) || isEntered;
    if (isEntered || (this.dueMs() ?? Number.POSITIVE_INFINITY) > nowMs) return;
    const due = this.books().find(({ dueMs }) => dueMs !== undefined && dueMs <= nowMs);
    if (due === undefined) this.#saveNext(turn);
    else this.#settle(due, turn);
    this.#books.recount();
  }

  dueMs(): number | undefined {
    const { log, ports } = this.#context;
    const { events } = ports.logBounds ?? LOG_BOUNDS;
    const replayed = Math.min(this.#books.savedSize, events * REPLAYED_SHARE.large);
    const isBehind = log.last - this.head.event > Math.max(replayed, events * REPLAYED_SHARE.small);
    if (this.#round || isBehind || this.#books.unsavedSize > UNSAVED_MAX) return 0;
    return least([this.#books.dueMs, this.#saveTime.dueMs]);
  }

  neededFrom(): number {
    return this.head.event + 1;
  }

  /** Drops the unsettled usage: after a restore, the abandoned life has already recorded it. */
  #begin({ stamped: { nowMs }, write }: FollowedTurn): void {
    const { state, log } = this.#context;
    for (const { number } of this.books()) write("usage", number, undefined);
    this.#round = undefined;
    this.#books = new Books(state, nowMs, []);
    this.#books.findHolders(nowMs);
    for (const book of this.books()) write("usage", book.number, book.save(log.last));
    Object.assign(this.head, { cluster: clusterId(state), beganMs: nowMs, event: log.last });
    write("usage", HEAD, JSON.stringify(this.head));
  }

  #followOffers(turn: FollowedTurn): void {
    if (!turn.changes.some(({ table }) => table === "offer")) return;
    const view = new TurnView(this.#context.state, turn);
    for (const { table, before, after } of view.changes) {
      if (table !== "offer") continue;
      if (after !== undefined) this.#books.offerMade(after);
      else if (before !== undefined) this.#books.offerEnded(before, view);
    }
    this.#saveTime.changed(turn.stamped.nowMs);
  }

  /** No event reports them, so their books are saved now, before this turn's events enter. */
  #followStrandings(turn: FollowedTurn): boolean {
    const { state, log } = this.#context;
    const strandings = strandingsIn(state, turn.changes);
    if (strandings.length === 0) return false;
    const view = new TurnView(state, turn);
    const books = new Set(strandings.map((stranding) => this.#books.strand(stranding, view)));
    for (const book of books) turn.write("usage", book.number, book.save(log.last));
    this.#books.recount();
    return true;
  }

  #saveNext({ write }: FollowedTurn): void {
    const event = this.#context.log.last;
    if (this.#round === undefined) {
      this.#round = { event, books: this.books().filter(({ isSaved }) => !isSaved) };
      this.#saveTime.reset();
    }
    const book = this.#round.books.pop();
    if (book !== undefined) write("usage", book.number, book.save(event));
    if (this.#round.books.length > 0) return;
    this.head.event = this.#round.event;
    this.#round = undefined;
    write("usage", HEAD, JSON.stringify(this.head));
  }

  #settle(book: Book, { stamped: { nowMs }, events, write }: FollowedTurn): void {
    const { state, log } = this.#context;
    const { head } = this;
    const { settled, text } = book.settle({ nowMs, event: log.last });
    write("usage", book.number, text);
    for (let at = 0; at < settled.length; at += USAGE_BATCH_ROWS) {
      const cells = settled.slice(at, at + USAGE_BATCH_ROWS);
      const sums = new Sheet().add(cells.map((cell) => ({ ...cell, agent: undefined }))).cells();
      const batch = Math.max(head.batch + 1, Math.ceil(nowMs));
      head.batch = batch;
      events.push({ type: "usage.recorded", usage: { batch, rows: cells.map(usageRow) } });
      shelve(head.detailed, { batch, book: book.number, cells }, state.cold, write);
      shelve(head.summed, { batch, book: book.number, cells: sums }, state.cold, write);
    }
    write("usage", HEAD, JSON.stringify(head));
  }
}

function newHead(nowMs: number): Head {
  const hourMs = periodStartMs(nowMs, HOUR_MS);
  const [detailed, summed] = [newShelf(DETAILED, hourMs), newShelf(SUMMED, hourMs)];
  return { cluster: "", beganMs: nowMs, event: 0, batch: 0, detailed, summed };
}
