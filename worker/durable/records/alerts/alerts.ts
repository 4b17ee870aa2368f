/**
 * Knows which alerts are open, so that each gets one end, and sends the master's own.
 *
 * 1. An alert that routine events end opens with its first event, whoever sends that.
 * 2. The master's own alerts open once a condition has lasted, and end with it.
 * 3. A healthy cluster needs no turn for this, and writes no row.
 */

import {
  ALERT_EVENTS,
  type Alert,
  LOST_FRAMEWORKS_METRIC,
} from "../../../protocol/records/alerts.ts";
import type { EventBody } from "../../../protocol/records/events.ts";
import type { ListedFramework } from "../../../protocol/records/lists.ts";
import { timeOf } from "../../../protocol/records/records.ts";
import { least } from "../../../std/least.ts";
import type { FollowedTurn, Follower, FollowerContext } from "../follower.ts";
import type { Condition } from "./condition.ts";
import { conditionsOf, endOf, mayHaveConditions, type Sources } from "./conditions.ts";
import { ShareWatch, type Shortfall } from "./shares.ts";

/** Row 0 has the webhooks' progress. */
const ROW = ["delivery", 1] as const;
/** All are stored as one text. Beyond this number, the oldest alert gets no end. */
const ROUTINE_MAX = 2_000;
/** For the conditions that change without an event. */
const REVIEW_MS = 10_000;
const REVIEWED_AFTER =
  /^(?:framework\.(?:added|disconnected|reconnected|removed)|fleet|hook|token|policy|master)\b/;

const { deployment, backup, disk, job } = ALERT_EVENTS;
const ROUTINE: readonly Alert[] = [deployment, backup, disk, job];
const ROUTINE_TYPES: ReadonlySet<string> = new Set(
  ROUTINE.flatMap(({ begins, ends, endedBy = [] }) => [...begins, ends, ...endedBy]),
);

interface Stored {
  readonly routine?: readonly string[];
  readonly conditions?: readonly Condition[];
  readonly shortfalls?: readonly Shortfall[];
}

export class Alerts implements Follower {
  readonly shares: ShareWatch;
  readonly #sources: Sources;
  /** The type that ends each, and its subject. */
  readonly #routine: Set<string>;
  #conditions: ReadonlyMap<string, Condition>;
  #hasChanged = false;
  #reviewedMs = Number.NEGATIVE_INFINITY;
  #isReviewed = true;
  #dueMs: number | undefined;

  constructor({ ports, state }: FollowerContext, followers: Omit<Sources, "state">) {
    const {
      routine,
      conditions = [],
      shortfalls = [],
    }: Stored = JSON.parse(ports.store.cold.get(...ROW) ?? "{}");
    this.shares = new ShareWatch(state, shortfalls);
    this.#sources = { state, ...followers };
    this.#routine = new Set(routine);
    this.#conditions = new Map(conditions.map((it) => [it.key, it]));
  }

  follow(turn: FollowedTurn): void {
    const { events, changes, stamped, write } = turn;
    for (const event of events.filter(({ type }) => ROUTINE_TYPES.has(type)))
      this.#pass(event, events);
    this.#isReviewed =
      stamped.nowMs >= Math.min(this.#dueMs ?? Infinity, this.#reviewedMs + REVIEW_MS) ||
      // The removal of a large framework begins without an event.
      changes.some(
        ({ table, after }) => table === "framework" && after && "isBeingRemoved" in after,
      ) ||
      events.some(({ type }) => REVIEWED_AFTER.test(type));
    if (this.#isReviewed) this.#review(turn);
    const before = this.shares.shortfalls;
    this.shares.follow(turn);
    const { shortfalls } = this.shares;
    if (!this.#hasChanged && shortfalls === before) return;
    this.#hasChanged = false;
    const stored = {
      routine: [...this.#routine],
      conditions: [...this.#conditions.values()],
      shortfalls,
    };
    write(...ROW, JSON.stringify(stored satisfies Stored));
  }

  dueMs(): number | undefined {
    const mayHaveNews =
      !this.#isReviewed && (this.#conditions.size > 0 || mayHaveConditions(this.#sources));
    return least([
      this.#dueMs,
      this.shares.dueMs(),
      mayHaveNews ? this.#reviewedMs + REVIEW_MS : undefined,
    ]);
  }

  metrics(): Readonly<Record<string, number>> {
    const lost = [...this.#conditions.values()].filter(({ kind }) => kind === "framework.lost");
    return { [LOST_FRAMEWORKS_METRIC]: lost.length };
  }

  lossOf(frameworkId: string): ListedFramework["lost"] {
    const { kind, why = "", untilMs = 0 } = this.#conditions.get(`scheduler ${frameworkId}`) ?? {};
    return kind === "framework.lost" ? { message: why, until: timeOf(untilMs) } : undefined;
  }

  #pass(event: EventBody, events: EventBody[]): void {
    if ("definition" in event && event.definition.ongoing) return;
    const subject =
      "definition" in event ? event.definition.id : "agent" in event && event.agent.id;
    for (const { begins, ends, endedBy } of ROUTINE) {
      const key = `${ends} ${subject}`;
      if (begins.includes(event.type) && !this.#routine.has(key)) {
        const [oldest = ""] = this.#routine.add(key);
        if (this.#routine.size > ROUTINE_MAX) this.#routine.delete(oldest);
        this.#hasChanged = true;
      }
      const isEnded = endedBy?.includes(event.type);
      if (!(isEnded || event.type === ends) || !this.#routine.delete(key)) continue;
      this.#hasChanged = true;
      // The events of one subject have the same body.
      if (isEnded) events.push({ ...event, type: ends } as EventBody);
    }
  }

  #review(turn: FollowedTurn): void {
    const { events, stamped } = turn;
    const before = this.#conditions;
    const after = new Map<string, Condition>();
    const times: (number | undefined)[] = [];
    for (const condition of conditionsOf(this.#sources, turn, [...before.values()])) {
      const { key, kind, dueMs, untilMs, event, isSentByCore } = condition;
      const open = before.get(key);
      const isPending = stamped.nowMs < dueMs;
      times.push(isPending && !open ? dueMs : untilMs);
      if (open && (isPending || open.kind === kind)) after.set(key, open);
      else if (!isPending) {
        after.set(key, condition);
        // The webhook delivers again, and only its expiry is left.
        if (open && kind === "hook.expiring") events.push(endOf(this.#sources, open), event);
        else if (!isSentByCore) events.push(event);
        this.#hasChanged = true;
      }
    }
    for (const open of before.values()) {
      if (after.has(open.key)) continue;
      events.push(endOf(this.#sources, open));
      this.#hasChanged = true;
    }
    this.#conditions = after;
    this.#reviewedMs = stamped.nowMs;
    this.#dueMs = least(times);
  }
}
