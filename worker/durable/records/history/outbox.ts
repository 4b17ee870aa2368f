/**
 * Sends history from the log to the database. The outbox is only a place in the log.
 *
 * 1. One batch is under way at a time, in the log's order. No turn waits for it.
 * 2. The place moves after the database has answered. A repeated batch changes nothing there.
 * 3. Events that a full log drops before they are sent are counted, and reported in the audit.
 */
import type { HistoryPort } from "../../../history/database.ts";
import { least } from "../../../std/least.ts";
import { eventIn } from "../../store/event-log.ts";
import type { FollowedTurn, Follower, FollowerContext } from "../follower.ts";
import { BATCH_EVENTS, batchAfter, isForDatabase } from "./batch.ts";
import { Retention } from "./retention.ts";

/** The pause grows to the flush interval, if that is longer, so that Neon can sleep meanwhile. */
const RETRY_MS = { first: 1_000, most: 60_000 };
/**
 * A batch does not wait for the flush interval once so many history entries are unsent, or so many
 * events of any type, which every query has to search.
 */
const URGENT = { entries: 4_000, events: 50_000 };
/** The unsent entries are counted after so many new events, not in every turn. */
const COUNT_AFTER_EVENTS = 1_000;
/** While a batch is under way, an alarm must be set: the object may be evicted. */
const WATCH_MS = 30_000;
const REPORT_INTERVAL_MS = 3_600_000;

/** The only row of the table `outbox`. */
interface Progress {
  /** No event up to this one has to be sent. */
  sent: number;
  dropped: number;
  /** How many of those the audit names. */
  reported: number;
  /** Of the latest batch. Stored, because an idle master is evicted during a long pause. */
  failure?:
    | { readonly reason: string; readonly pauseMs: number; readonly atMs: number }
    | undefined;
}

export class HistoryOutbox implements Follower {
  readonly #context: FollowerContext;
  readonly #port: HistoryPort;
  readonly #retention: Retention;
  readonly #progress: Progress;
  /** `sent` as it is stored. */
  #saved: number;
  #mustSave: boolean;
  /** The time of the event after `sent`, once that is known to be history. */
  #oldestMs: number | undefined;
  /** A flush goes on until it has reached this event. */
  #flushesTo = 0;
  #isSending = false;
  /** The history entries after `sent`, up to the event `upTo`. */
  #unsent = { entries: 0, upTo: 0 };
  #reportAtMs = 0;
  #wakeAtMs: number | undefined;
  readonly #counts = { written: 0, failures: 0 };

  constructor(context: FollowerContext, port: HistoryPort) {
    const { ports, log } = context;
    const stored = ports.store.cold.get("outbox", 0);
    this.#context = context;
    this.#port = port;
    this.#retention = new Retention(port, ports.runtime);
    this.#progress = stored ? JSON.parse(stored) : { sent: log.first - 1, dropped: 0, reported: 0 };
    this.#saved = this.#progress.sent;
    this.#unsent.upTo = this.#progress.sent;
    this.#mustSave = stored === undefined;
  }

  get sent(): number {
    return this.#progress.sent;
  }

  /** Why the latest batch failed, if it did. */
  get trouble(): string | undefined {
    return this.#progress.failure?.reason;
  }

  /** The same, once batches have failed for about a minute. */
  get lastingTrouble(): string | undefined {
    return (this.#progress.failure?.pauseMs ?? 0) >= RETRY_MS.most ? this.trouble : undefined;
  }

  follow({ stamped: { input }, write }: FollowedTurn): void {
    if (input.type === "HISTORY_DROPPED") this.#progress.reported = input.after;
    // Skipping other events again is cheaper than a row in every turn.
    else if (!this.#mustSave && this.sent - this.#saved < BATCH_EVENTS) return;
    write("outbox", 0, JSON.stringify(this.#progress));
    this.#saved = this.sent;
    this.#mustSave = false;
  }

  proceed(): void {
    const { log, ports } = this.#context;
    const nowMs = ports.runtime.nowMs();
    if (!this.#isSending) this.#findOldest();
    if (this.#hasUnreported() && nowMs >= this.#reportAtMs) this.#report(nowMs);
    if (this.#needsCount()) this.#countUnsent();
    const flushAtMs = this.#flushAtMs();
    if (flushAtMs === undefined) this.#wakeAtMs = this.sent < log.last ? nowMs + 1 : undefined;
    else if (flushAtMs > nowMs) this.#wakeAtMs = this.#needsCount() ? nowMs + 1 : flushAtMs;
    else {
      this.#wakeAtMs = nowMs + WATCH_MS;
      if (!this.#isSending && log.stored > this.sent) this.#flush();
    }
  }

  dueMs(): number | undefined {
    return least([this.#wakeAtMs, this.#hasUnreported() ? this.#reportAtMs : undefined]);
  }

  neededFrom(): number {
    return this.#saved + 1;
  }

  metrics(): Readonly<Record<string, number>> {
    const { log, ports } = this.#context;
    const nowMs = ports.runtime.nowMs();
    return {
      "rimrock/history/pending_events": log.last - this.sent,
      "rimrock/history/pending_bytes": log.bytesAfter(this.sent),
      "rimrock/history/oldest_pending_secs": Math.max(nowMs - (this.#oldestMs ?? nowMs), 0) / 1_000,
      "rimrock/history/written_events": this.#counts.written,
      "rimrock/history/failing": Number(this.trouble !== undefined),
      "rimrock/history/failures": this.#counts.failures,
      "rimrock/history/dropped_events": this.#progress.dropped,
      "rimrock/history/deleted_rows": this.#retention.deletedRows,
    };
  }

  close(): void {
    this.#retention.close();
  }

  /** Moves past events that are gone or are not history, a slice at a time. */
  #findOldest(): void {
    const { log } = this.#context;
    const missing = log.first - 1 - this.sent;
    if (missing > 0) {
      this.#progress.dropped += missing;
      this.#moveTo(log.first - 1);
    }
    if (this.#oldestMs !== undefined) return;
    for (const line of log.after(this.sent, Math.min(log.last, this.sent + BATCH_EVENTS))) {
      if (isForDatabase(line)) {
        this.#oldestMs = Date.parse(eventIn(line).time);
        return;
      }
      this.#moveTo(line.number);
    }
  }

  #moveTo(number: number): void {
    this.#progress.sent = number;
    this.#oldestMs = undefined;
    this.#unsent = { entries: 0, upTo: number };
  }

  #isUrgent(): boolean {
    return (
      this.sent < this.#flushesTo ||
      this.#unsent.entries >= URGENT.entries ||
      this.#context.log.last - this.sent >= URGENT.events
    );
  }

  #needsCount(): boolean {
    const { last } = this.#context.log;
    if (this.#oldestMs === undefined || last - this.sent < URGENT.entries) return false;
    return !this.#isUrgent() && last - this.#unsent.upTo >= COUNT_AFTER_EVENTS;
  }

  /** Counts one slice. */
  #countUnsent(): void {
    const { log } = this.#context;
    const { upTo: after } = this.#unsent;
    this.#unsent.upTo = Math.min(log.last, after + BATCH_EVENTS);
    for (const line of log.after(after, this.#unsent.upTo))
      if (isForDatabase(line)) this.#unsent.entries++;
  }

  #flushAtMs(): number | undefined {
    if (this.#oldestMs === undefined) return undefined;
    const { failure } = this.#progress;
    if (failure) return failure.atMs + Math.min(failure.pauseMs, this.#longestPauseMs());
    return this.#isUrgent() ? 0 : this.#oldestMs + this.#port.flushIntervalMs;
  }

  #longestPauseMs(): number {
    return Math.max(RETRY_MS.most, this.#port.flushIntervalMs);
  }

  #flush(): void {
    const { log, ports, takeTurn } = this.#context;
    const { events, last } = batchAfter(log, this.sent);
    if (this.sent >= this.#flushesTo) this.#flushesTo = log.last;
    this.#isSending = true;
    void this.#port.database.append(ports.clusterId, events).then((appended) => {
      this.#isSending = false;
      if (appended.ok) {
        if (this.trouble) ports.runtime.log("The history database is accepting events again.");
        this.#progress.failure = undefined;
        this.#counts.written += events.length;
        this.#moveTo(last);
      } else this.#backOff(appended.error);
      this.#mustSave = true;
      // Also after a failure: the database may be full.
      this.#retention.runIfDue();
      takeTurn();
    });
  }

  #backOff(reason: string): void {
    const { runtime } = this.#context.ports;
    if (reason !== this.trouble) runtime.logError(`${reason} Events are queued until it recovers.`);
    const { failure } = this.#progress;
    const pauseMs = failure
      ? Math.min(failure.pauseMs * 2, this.#longestPauseMs())
      : RETRY_MS.first;
    this.#progress.failure = { reason, pauseMs, atMs: runtime.nowMs() };
    this.#counts.failures++;
  }

  #hasUnreported(): boolean {
    return this.#progress.dropped > this.#progress.reported;
  }

  #report(nowMs: number): void {
    const { ports, takeTurn } = this.#context;
    const { reported: before, dropped: after } = this.#progress;
    this.#reportAtMs = nowMs + REPORT_INTERVAL_MS;
    ports.runtime.after(0, () => takeTurn({ type: "HISTORY_DROPPED", before, after }));
  }
}
