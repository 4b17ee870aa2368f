/**
 * Puts each turn's events into the log, in the turn's transaction, and drives the followers.
 *
 * Offers are not stored, so that an idle framework's turns cost no row and wait for no disk. While
 * no stream wants them, their events likewise wait for a turn that writes. They have no number
 * until then, so a crash loses them, with the offers, and leaves no gap.
 */

import { auditRecord } from "../../core/records/audit.ts";
import { eventsOf } from "../../core/records/events.ts";
import type { Stepped } from "../../core/records/turn-view.ts";
import type { ColdChange } from "../../core/state/cold.ts";
import type { Input } from "../../core/state/input.ts";
import { clusterId, type MasterState } from "../../core/state/state.ts";
import type { EventBody } from "../../protocol/records/events.ts";
import { least } from "../../std/least.ts";
import { EventLog, type TimedEvent } from "../store/event-log.ts";
import { mayWait } from "./event-streams.ts";
import type { FollowedTurn, Follower, RecordPorts } from "./follower.ts";
import { createFollowers, type Followers } from "./followers.ts";

/** Waiting events are written by the first turn beyond either limit. */
const WAITING_EVENTS = 500;
const WAITING_MS = 60_000;
/** Of the cluster's random id. */
const LIFE_LENGTH = 8;

export class Recorder {
  readonly log: EventLog;
  readonly followers: Followers;
  readonly #all: readonly Follower[];
  readonly #state: MasterState;
  #waiting: TimedEvent[] = [];
  #isClosed = false;

  constructor(ports: RecordPorts, state: MasterState, turn: (input: Input) => void) {
    const takeTurn = (input: Input = { type: "TIMER_DUE" }): void => {
      if (!this.#isClosed) turn(input);
    };
    this.#state = state;
    this.log = new EventLog(ports.store, ports.logBounds);
    this.followers = createFollowers({ ports, state, log: this.log, takeTurn });
    this.#all = Object.values(this.followers);
  }

  /** Returns what must be saved with the step. */
  record(stepped: Stepped): readonly ColdChange[] {
    const { stamped, changes, coldChanges, refusedTasks } = stepped;
    const { nowMs } = stamped;
    const life = clusterId(this.#state).slice(0, LIFE_LENGTH);
    const isNewLife = life !== this.log.cursor.life;
    const events = eventsOf(this.#state, stepped);
    if (isNewLife) events.push(...this.#unloggedAudit());
    const writes: ColdChange[] = [];
    const turn: FollowedTurn = {
      stamped,
      changes,
      coldChanges,
      refusedTasks,
      events,
      write: (table, number, after) => void writes.push({ table, number, after }),
    };
    for (const follower of this.#all) follower.follow?.(turn);
    for (const event of events) this.#waiting.push([nowMs, event]);
    if (!isNewLife && events.every(({ type }) => mayWait(type)) && this.#mayWait(nowMs))
      return writes;
    const neededFrom =
      this.#least((follower) => follower.neededFrom?.()) ?? Number.POSITIVE_INFINITY;
    return writes.concat(this.log.append(life, this.#waiting.splice(0), neededFrom));
  }

  /** The events up to `number` are durable. */
  stored(number: number): void {
    this.log.stored = number;
  }

  proceed(): void {
    for (const follower of this.#all) follower.proceed?.();
  }

  dueMs(): number | undefined {
    return this.#least((follower) => follower.dueMs?.());
  }

  metrics(): Readonly<Record<string, number>> {
    const { log } = this;
    const own = {
      "rimrock/events/last": log.last,
      "rimrock/events/kept": log.last + 1 - log.first,
      "rimrock/events/bytes": log.bytesAfter(0),
    };
    return Object.assign(own, ...this.#all.map((follower) => follower.metrics?.()));
  }

  close(): void {
    this.#isClosed = true;
    for (const follower of this.#all) follower.close?.();
  }

  #mayWait(nowMs: number): boolean {
    const [sinceMs = nowMs] = this.#waiting[0] ?? [];
    return (
      this.#waiting.length < WAITING_EVENTS &&
      nowMs - sinceMs < WAITING_MS &&
      !this.followers.streams.wantsWaiting
    );
  }

  /** Entries that no turn of this log wrote: those of an older release, an import or a restore. */
  #unloggedAudit(): readonly EventBody[] {
    const { audit, cluster } = this.#state.tables;
    const firstSeq = this.log.last === 0 ? 0 : (cluster.get("cluster")?.renewal?.firstSeq ?? 0);
    const rows = audit.rows().filter(({ seq }) => seq >= firstSeq);
    return rows.map((row) => ({ type: "audit.recorded", audit: auditRecord(row) }));
  }

  #least(of: (follower: Follower) => number | undefined): number | undefined {
    return least(this.#all.map(of));
  }
}
