/**
 * One webhook's place in the event log, and the message that it sends next. The place moves past an
 * event only when the receiver has taken it or keeps rejecting it, or the hook does not want it.
 */
import type { Identity } from "../../api/identity.ts";
import type { HookRow } from "../../core/state/hook-rows.ts";
import type { HookMessage } from "../../hooks/message.ts";
import { withResolvingTypes } from "../../hooks/pagerduty.ts";
import { describeEvent } from "../../protocol/records/event-text.ts";
import type { ClusterEvent, EventCursor } from "../../protocol/records/events.ts";
import type { HookAttempt, ListedHook } from "../../protocol/records/hooks.ts";
import { timeOf } from "../../protocol/records/records.ts";
import { backOffMs, parseRetryAfterMs } from "../../std/back-off.ts";
import type { EventLog, LogLine } from "../store/event-log.ts";
import { type Chooser, chooserOf } from "./event-reads.ts";

/** Stored as JSON. */
export type Progress = EventCursor &
  Pick<ListedHook, "delivered" | "last_delivered" | "gaps" | "failure" | "rejected"> & {
    /** How often the receiver has rejected the current message. */
    readonly rejections?: number;
    /** How many messages in a row were dropped. */
    readonly drops?: number;
    /** The receiver has yet to get the `hook.gap` for the last rejected event. */
    readonly owesGap?: boolean;
  };

export interface Parcel {
  readonly message: HookMessage;
  /** What its delivery changes. */
  readonly reached: Partial<Progress>;
}

const NOT_FAILING = { failure: undefined, rejections: undefined };
const BACK_OFF = { initialMs: 2_000, maxMs: 900_000 };
/** Both must be reached: a master that was stopped for days has not tried for days. */
const PATIENCE = { days: 3, attempts: 30 };
/** These statuses blame the message, so repeating it for days would only hold up the others. */
const REJECTION = { statuses: [400, 413, 422], attempts: 3 };
/** A receiver that rejects so many messages in a row expects another format or key. */
const DROPS_MAX = 10;

export class HookFeed {
  readonly #log: EventLog;
  row: HookRow;
  progress: Progress;
  /** Where it would resume after a restart. */
  savedNumber: number;
  /** The next events, read ahead. */
  #lines: readonly LogLine[] = [];
  #view: { readonly acls: Identity["acls"]; readonly choose: Chooser } | undefined;

  constructor(log: EventLog, row: HookRow, progress: Progress | undefined) {
    this.#log = log;
    this.row = row;
    this.progress = progress ?? { ...log.cursor, delivered: 0, gaps: 0 };
    this.savedNumber = this.progress.number;
  }

  /** 0 unless it is failing. */
  get retryMs(): number {
    const { failure } = this.progress;
    return failure ? Date.parse(failure.next_attempt) : 0;
  }

  /** Whether it may have a message to send, if the log ends with event `last`. */
  isBehind(last: number): boolean {
    return this.progress.number < last || this.progress.owesGap === true;
  }

  /** Forgets its failures, and its view: the owner may have changed. */
  resume({ skipsBacklog }: { readonly skipsBacklog: boolean }): void {
    const skipped = skipsBacklog && { ...this.#log.cursor, owesGap: undefined };
    this.progress = { ...this.progress, ...NOT_FAILING, drops: undefined, ...skipped };
    this.#view = undefined;
  }

  /** Skips unwanted events. Undefined if one portion from `read` has no other. */
  next(
    owner: Identity,
    nowMs: number,
    read: (after: number) => readonly LogLine[],
  ): Parcel | undefined {
    const gap = this.#rejectionGap() ?? this.#gap(nowMs);
    if (gap !== undefined) return gap;
    if (this.#view === undefined || this.#view.acls !== owner.acls)
      this.#view = { acls: owner.acls, choose: this.#chooserFor(owner) };
    const ahead = this.#lines.filter(({ number }) => number > this.progress.number);
    this.#lines = ahead.length > 0 ? ahead : read(this.progress.number);
    for (const line of this.#lines) {
      const text = this.#view.choose(line);
      if (text !== undefined) return this.#parcelOf(JSON.parse(text));
      this.progress = { ...this.progress, number: line.number, ...NOT_FAILING };
    }
    return undefined;
  }

  delivered({ reached }: Parcel, nowMs: number): void {
    const delivered = this.progress.delivered + 1;
    this.#moveOn({ ...reached, delivered, drops: undefined, last_delivered: timeOf(nowMs) });
  }

  /** Plans the next attempt. Returns a reason if there should be none. `random` is in [0, 1). */
  failed(
    parcel: Parcel,
    { status, problem, retry_after = "" }: HookAttempt & { delivered: false },
    { nowMs, random }: { readonly nowMs: number; readonly random: number },
  ): string | undefined {
    if (status !== undefined && REJECTION.statuses.includes(status)) {
      const rejections = (this.progress.rejections ?? 0) + 1;
      this.progress = { ...this.progress, rejections };
      if (rejections >= REJECTION.attempts) {
        this.#drop(parcel, problem, nowMs);
        const { drops = 0, delivered } = this.progress;
        // A program that takes JSON may reject the types that it does not know, even `hook.gap`.
        const isSelective = this.row.format === undefined && delivered > 0;
        return drops < DROPS_MAX || isSelective
          ? undefined
          : `${DROPS_MAX} messages in a row were rejected; check the webhook's format: ${problem}`;
      }
    }
    const { since = timeOf(nowMs), attempts = 0 } = this.progress.failure ?? {};
    const waitMs = Math.max(
      backOffMs(BACK_OFF, attempts, random),
      parseRetryAfterMs(retry_after, nowMs) ?? 0,
    );
    const failure = {
      since,
      attempts: attempts + 1,
      problem,
      next_attempt: timeOf(nowMs + waitMs),
    };
    this.progress = { ...this.progress, failure };
    if (status === 410) return "the receiver returned HTTP 410 Gone";
    const isHopeless =
      failure.attempts >= PATIENCE.attempts &&
      nowMs - Date.parse(since) >= PATIENCE.days * 86_400_000;
    return isHopeless
      ? `every delivery attempt has failed for ${PATIENCE.days} days: ${problem}`
      : undefined;
  }

  #moveOn(reached: Partial<Progress>): void {
    // An operator may have skipped the backlog meanwhile.
    const number = Math.max(this.progress.number, reached.number ?? 0);
    this.progress = { ...this.progress, ...reached, number, ...NOT_FAILING };
  }

  /** A rejected `hook.gap` gets no further one. */
  #drop({ message, reached }: Parcel, problem: string, nowMs: number): void {
    const { gaps, rejected: before, drops = 0 } = this.progress;
    const count = (before?.count ?? 0) + 1;
    const rejected = { count, type: message.type, time: timeOf(nowMs), problem };
    const isGap = message.type === "hook.gap";
    this.#moveOn({
      ...reached,
      drops: drops + 1,
      ...(isGap ? { gaps } : { rejected, owesGap: true }),
    });
  }

  #rejectionGap(): Parcel | undefined {
    const { owesGap, rejected, life, number, gaps } = this.progress;
    if (!owesGap || rejected === undefined) return undefined;
    const message: HookMessage = {
      type: "hook.gap",
      id: `rejected_${life}_${number}_${this.row.seq}`,
      time: rejected.time,
      text:
        `The webhook ${this.row.name} dropped event ${number} (${rejected.type}): ` +
        `${rejected.problem}`,
    };
    return { message, reached: { owesGap: undefined, gaps: gaps + 1 } };
  }

  /** Nobody thinks of subscribing to an expiry, so its warning passes the filter of types. */
  #chooserFor(owner: Identity): Chooser {
    const { name, filter, format } = this.row;
    // In PagerDuty, every user's token would open an incident that nothing resolves. Its stored
    // filter lacks the resolving types that are newer than the hook.
    const types =
      format === "pagerduty"
        ? withResolvingTypes(filter.types)
        : [...filter.types, "token.expiring"];
    const choose = chooserOf(owner, { ...filter, types });
    return (line) => {
      const { type, text } = line;
      if (type === "hook.expiring" && JSON.parse(text).hook.name === name) return text;
      // In PagerDuty, it would resolve the alert although another member's backup still fails.
      const mayResolve = format === "pagerduty" && type === "service.backed_up";
      return mayResolve && JSON.parse(text).definition.ongoing ? undefined : choose(line);
    };
  }

  #parcelOf(event: ClusterEvent): Parcel {
    const { life, number } = event;
    const id = `event_${life}_${number}_${this.row.seq}`;
    return { message: { ...event, id, text: describeEvent(event) }, reached: { number } };
  }

  #gap(nowMs: number): Parcel | undefined {
    const { number: after, life: known, gaps } = this.progress;
    const { life } = this.#log.cursor;
    const number = Math.max(after, this.#log.first - 1);
    if (life === known && number === after) return undefined;
    const cause =
      life === known
        ? `Events ${after + 1} to ${number} are no longer stored`
        : "The cluster was imported or restored";
    const message: HookMessage = {
      type: "hook.gap",
      id: `gap_${life}_${number}_${this.row.seq}`,
      time: timeOf(nowMs),
      text: `${cause}, so the webhook ${this.row.name} may have missed changes. Its receiver should reload the current state from the API`,
    };
    return { message, reached: { life, number, gaps: gaps + 1 } };
  }
}
