/**
 * Sends the log's events to webhooks, between turns.
 *
 * 1. A hook has one request open at most, so its events arrive in order.
 * 2. The progress of all hooks is one text, saved late. A restart repeats what was sent since.
 * 3. While a message may be owed, a turn is due, so the alarm revives a master that has crashed.
 */
import { Keys } from "../../auth/keys.ts";
import { ownerOf } from "../../core/access/hooks.ts";
import { NO_NETWORK, type SenderPorts, sendMessage } from "../../hooks/send.ts";
import type { CancelTimer } from "../../runtime/runtime.ts";
import { least } from "../../std/least.ts";
import type { EventLog, LogLine } from "../store/event-log.ts";
import type { FollowedTurn, Follower, FollowerContext } from "./follower.ts";
import { HookFeed, type Parcel, type Progress } from "./hook-feed.ts";

/** The platform lets a Worker wait for six connections. Failing hooks must not take them all. */
const OPEN_REQUESTS = { all: 4, failing: 2 };
/** Progress is saved so long after an attempt, or once a hook has passed so many events. */
const SAVE_AFTER = { ms: 5_000, events: 1_000 };
const WATCH_MS = 30_000;
/** Characters of the log that a hook goes through before others have a turn. */
const PORTION_LENGTH = 32_000;

export class HookDeliveries implements Follower {
  readonly #context: FollowerContext;
  readonly #sender: SenderPorts;
  /** By the row's seq. The hook that has sent last comes last. */
  readonly #feeds = new Map<number, HookFeed>();
  readonly #sending = new Set<HookFeed>();
  readonly #attempts = { delivered: 0, failed: 0 };
  readonly #lastAtStart: number;
  #turnMs = 0;
  #watchMs = 0;
  #saveMs: number | undefined;
  /** The due time that the host knows. */
  #announcedMs: number | undefined;
  #cancelPass: CancelTimer | undefined;
  #isClosed = false;

  constructor(context: FollowerContext) {
    const { ports, state, log } = context;
    const {
      clusterId,
      runtime,
      store,
      hooks = { keys: new Keys([]), network: NO_NETWORK },
    } = ports;
    this.#context = context;
    this.#sender = { clusterId, runtime, ...hooks };
    this.#lastAtStart = log.last;
    const saved: Record<number, Progress> = JSON.parse(store.cold.get("delivery", 0) ?? "{}");
    for (const row of state.tables.hook.values()) {
      this.#feeds.set(row.seq, new HookFeed(log, row, saved[row.seq]));
      // An import or a restore has brought the hook.
      if (saved[row.seq] === undefined) this.#saveMs = 0;
    }
  }

  get feeds(): readonly HookFeed[] {
    return [...this.#feeds.values()];
  }

  follow(turn: FollowedTurn): void {
    if (this.#feeds.size === 0 && this.#context.state.tables.hook.size === 0) return;
    const { nowMs } = turn.stamped;
    this.#turnMs = nowMs;
    if (this.#watchMs <= nowMs) this.#watchMs = nowMs + WATCH_MS;
    const hasChanged = turn.changes.some(({ table }) => table === "hook");
    if (hasChanged) this.#takeRows(turn);
    const isFar = this.feeds.some(
      ({ progress, savedNumber }) => progress.number - savedNumber >= SAVE_AFTER.events,
    );
    if (hasChanged || isFar || (this.#saveMs !== undefined && this.#saveMs <= nowMs))
      this.#save(turn);
  }

  proceed(): void {
    this.#announcedMs = this.dueMs();
    this.#planPass();
  }

  dueMs(): number | undefined {
    const { last } = this.#context.log;
    const times = this.#enabled().map((feed) => {
      if (feed.retryMs > this.#turnMs) return feed.retryMs;
      // A start skips the same unwanted events again. If that set the alarm, it would never sleep.
      const mayOwe = feed.isBehind(last) && (last > this.#lastAtStart || feed.retryMs > 0);
      return mayOwe || this.#sending.has(feed) ? this.#watchMs : undefined;
    });
    return least([this.#saveMs, ...times]);
  }

  neededFrom(): number | undefined {
    return least(this.#enabled().map(({ savedNumber }) => savedNumber + 1));
  }

  metrics(): Readonly<Record<string, number>> {
    const { last } = this.#context.log;
    const enabled = this.#enabled().map(({ progress }) => progress);
    return {
      "rimrock/hooks/enabled": enabled.length,
      "rimrock/hooks/failing": enabled.filter(({ failure }) => failure).length,
      "rimrock/hooks/disabled": this.#feeds.size - enabled.length,
      "rimrock/hooks/expiring": this.#enabled().filter(({ row }) => row.isExpiring).length,
      "rimrock/hooks/behind": Math.max(0, ...enabled.map(({ number }) => last - number)),
      "rimrock/hooks/delivered": this.#attempts.delivered,
      "rimrock/hooks/failures": this.#attempts.failed,
    };
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelPass?.();
  }

  #enabled(): readonly HookFeed[] {
    return this.feeds.filter(({ row }) => !row.disabled);
  }

  #nowMs(): number {
    return Math.max(this.#turnMs, this.#sender.runtime.nowMs());
  }

  #takeRows({ stamped: { input } }: FollowedTurn): void {
    const { state, log } = this.#context;
    const { hook } = state.tables;
    const resumed =
      input.type === "OWN_CALL" && input.call.type === "ENABLE_HOOK" ? input.call.hook : undefined;
    for (const { row } of this.feeds) if (!hook.has(row.name)) this.#feeds.delete(row.seq);
    for (const row of hook.values()) {
      const feed = this.#feeds.get(row.seq) ?? new HookFeed(log, row, undefined);
      feed.row = row;
      this.#feeds.set(row.seq, feed);
      if (row.name === resumed?.name) feed.resume({ skipsBacklog: resumed.skip === true });
    }
  }

  #save({ write }: FollowedTurn): void {
    const entries = this.feeds.map(({ row, progress }) => [row.seq, progress]);
    write("delivery", 0, JSON.stringify(Object.fromEntries(entries)));
    for (const feed of this.feeds) feed.savedNumber = feed.progress.number;
    this.#saveMs = undefined;
  }

  #isReady(feed: HookFeed): boolean {
    const { row, retryMs } = feed;
    if (row.disabled || !feed.isBehind(this.#context.log.stored) || retryMs > this.#nowMs())
      return false;
    if (this.#isClosed || this.#sending.has(feed) || this.#sending.size >= OPEN_REQUESTS.all)
      return false;
    return (
      retryMs === 0 ||
      [...this.#sending].filter((other) => other.retryMs > 0).length < OPEN_REQUESTS.failing
    );
  }

  #planPass(): void {
    if (this.#cancelPass !== undefined || !this.feeds.some((feed) => this.#isReady(feed))) return;
    this.#cancelPass = this.#sender.runtime.after(0, () => {
      this.#cancelPass = undefined;
      this.#pass();
    });
  }

  /** Lets each hook that is ready look for its next message. */
  #pass(): void {
    const { state, log } = this.#context;
    const nowMs = this.#nowMs();
    const read = portionReader(log);
    for (const feed of this.feeds) {
      if (!this.#isReady(feed)) continue;
      const owner = ownerOf(state, feed.row, nowMs);
      const parcel = owner && feed.next(owner, nowMs, read);
      if (owner === undefined)
        this.#giveUp(feed, "its creator no longer has permission to manage webhooks");
      else if (parcel !== undefined) void this.#send(feed, parcel);
    }
    this.#goOn();
  }

  async #send(feed: HookFeed, parcel: Parcel): Promise<void> {
    const { seq } = feed.row;
    this.#sending.add(feed);
    this.#feeds.delete(seq);
    this.#feeds.set(seq, feed);
    const attempt = await sendMessage(this.#sender, feed.row, parcel.message);
    this.#sending.delete(feed);
    this.#attempts[attempt.delivered ? "delivered" : "failed"]++;
    if (this.#feeds.has(seq)) {
      const nowMs = this.#nowMs();
      this.#saveMs ??= nowMs + SAVE_AFTER.ms;
      if (attempt.delivered) feed.delivered(parcel, nowMs);
      else {
        const reason = feed.failed(parcel, attempt, {
          nowMs,
          random: this.#context.ports.runtime.seed() / 2 ** 32,
        });
        if (reason !== undefined) this.#giveUp(feed, reason);
      }
    }
    this.#goOn();
  }

  #giveUp({ row: { name } }: HookFeed, reason: string): void {
    this.#context.takeTurn({ type: "HOOK_FAILED", name, reason });
  }

  /** The host learns of an earlier due time only through a turn. */
  #goOn(): void {
    if (least([this.dueMs(), this.#announcedMs]) !== this.#announcedMs) this.#context.takeTurn();
    else this.#planPass();
  }
}

/** Hooks that are at the same place share one read. */
function portionReader(log: EventLog): (after: number) => readonly LogLine[] {
  const portions = new Map<number, LogLine[]>();
  return (after) => {
    const lines = portions.get(after) ?? [];
    if (lines.length > 0) return lines;
    let length = 0;
    for (const line of log.after(after)) {
      lines.push(line);
      length += line.text.length;
      if (length >= PORTION_LENGTH) break;
    }
    portions.set(after, lines);
    return lines;
  };
}
