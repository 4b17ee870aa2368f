/**
 * The numbered events, packed into segments: texts with a head line, then one event a line.
 * Streams resume from it, and it is the outbox of history and webhooks.
 *
 * 1. Events and segments are numbered without gaps.
 * 2. A turn rewrites the last segment until that is full. So it writes one row, and old events
 *    cost one billed delete per segment and not per turn.
 * 3. The caller saves the writes in the turn's transaction, or drops the log with its life.
 */
import type { ColdChange, ColdReader } from "../../core/state/cold.ts";
import type { ClusterEvent, EventBody, EventCursor } from "../../protocol/records/events.ts";
import { timeOf } from "../../protocol/records/records.ts";
import { utf8Length } from "../../protocol/wire/utf8.ts";
import { defined } from "../../std/assert.ts";
import { Recent } from "../../std/recent.ts";
import type { MasterStore } from "./master-store.ts";

export interface LogBounds {
  /** So many of the latest events stay, whether or not anybody needs them. */
  readonly events: number;
  /** Beyond this size the oldest go, even if they are needed. */
  readonly bytes: number;
}

export const LOG_BOUNDS: LogBounds = { events: 100_000, bytes: 2_000_000_000 };

/** Characters from which on a segment is full, and at which a large turn begins another. */
const FULL_LENGTH = 8_000;
const SPLIT_LENGTH = 128_000;
/** Per segment that a turn adds, so that a backlog goes without a long turn. */
const TRIMMED_AT_ONCE = 32;

interface Head {
  /** The number of the segment's first event. */
  readonly first: number;
  /** Bytes of all events before it. */
  readonly offset: number;
  readonly life: string;
  /** The number of that life's first event. */
  readonly lifeFirst: number;
}

/** A stored event. Most readers can skip or pass on `text` without parsing it. */
export interface LogLine {
  readonly number: number;
  readonly type: string;
  readonly text: string;
}

export type TimedEvent = readonly [timeMs: number, event: EventBody];

export function eventIn({ text }: LogLine): ClusterEvent {
  return JSON.parse(text);
}

export class EventLog {
  readonly #cold: ColdReader;
  readonly #bounds: LogBounds;
  readonly #heads = new Recent<number, Head>(1_000);
  #oldest: number;
  #newest: number;
  #head: Head = { first: 1, offset: 0, life: "", lifeFirst: 1 };
  /** The newest segment. */
  #lines: string[] = [];
  /** With its head. V8 copies it only when it is read, so once for all turns of a commit. */
  #text = "";
  /** The last event that is durable. Only the result of a call may reveal a later one. */
  stored: number;

  constructor(store: Pick<MasterStore, "cold" | "span">, bounds = LOG_BOUNDS) {
    const span = store.span("event");
    this.#cold = store.cold;
    this.#bounds = bounds;
    this.#oldest = span?.first ?? 0;
    this.#newest = span?.last ?? 0;
    if (span !== undefined) {
      const text = this.#textOf(span.last);
      this.#head = headIn(text);
      this.#lines = linesIn(text);
      this.#text = text;
    }
    // After a failed turn, the store shows writes that are not durable yet.
    this.stored = this.first - 1;
  }

  /** The oldest event that is kept; it may belong to an earlier life. */
  get first(): number {
    return this.#headOf(this.#oldest).first;
  }

  get firstOfLife(): number {
    return Math.max(this.first, this.#head.lifeFirst);
  }

  get last(): number {
    return this.#head.first + this.#lines.length - 1;
  }

  get cursor(): EventCursor {
    return { number: this.last, life: this.#head.life };
  }

  /** The size of the events after `number`, to within a segment. */
  bytesAfter(number: number): number {
    return this.#head.offset - this.#headOf(this.#segmentOf(number + 1)).offset;
  }

  /** The kept events after `number`, oldest first. No turn may run while the caller iterates. */
  *after(number: number, upTo = this.stored): Generator<LogLine> {
    if (number >= upTo) return;
    for (let segment = this.#segmentOf(number + 1); segment <= this.#newest; segment++) {
      for (const line of this.#read(segment)) {
        if (line.number > upTo) return;
        if (line.number > number) yield line;
      }
    }
  }

  /** The kept events before `number`, newest first. Turns may run meanwhile. */
  *before(number: number): Generator<LogLine> {
    for (let segment = this.#segmentOf(number - 1); segment >= this.#oldest; segment--) {
      for (const line of this.#read(segment).toReversed()) if (line.number < number) yield line;
    }
  }

  /** Numbers the events and returns the writes. Events from `neededFrom` on stay if they can. */
  append(life: string, events: readonly TimedEvent[], neededFrom: number): ColdChange[] {
    const writes: ColdChange[] = [];
    if (events.length === 0) return writes;
    const lastSaved = this.#newest;
    if (this.#text.length >= FULL_LENGTH || life !== this.#head.life) this.#beginSegment(life);
    for (const [timeMs, event] of events) {
      if (this.#text.length >= SPLIT_LENGTH) {
        writes.push(this.#write());
        this.#beginSegment(life);
      }
      const stamp = { type: event.type, number: this.last + 1, life, time: timeOf(timeMs) };
      const line = JSON.stringify(Object.assign(stamp, event));
      this.#lines.push(line);
      this.#text += `\n${line}`;
    }
    writes.push(this.#write());
    const end = Math.min(lastSaved, this.#oldest + (this.#newest - lastSaved) * TRIMMED_AT_ONCE);
    while (this.#oldest < end && this.#mayTrim(neededFrom)) {
      writes.push({ table: "event", number: this.#oldest++, after: undefined });
    }
    return writes;
  }

  #mayTrim(neededFrom: number): boolean {
    const { first, offset } = this.#headOf(this.#oldest + 1);
    const keptFrom = Math.min(neededFrom, this.last + 1 - this.#bounds.events);
    return first <= keptFrom || this.#head.offset - offset >= this.#bounds.bytes;
  }

  #beginSegment(life: string): void {
    const old = this.#head;
    const first = this.last + 1;
    const headLength = this.#lines.length > 0 ? this.#text.indexOf("\n") : this.#text.length;
    const offset = old.offset + utf8Length(this.#text) - headLength;
    if (this.#lines.length > 0) this.#heads.set(this.#newest++, old);
    this.#head = { first, offset, life, lifeFirst: life === old.life ? old.lifeFirst : first };
    this.#lines = [];
    this.#text = JSON.stringify(this.#head);
  }

  #write(): ColdChange {
    return { table: "event", number: this.#newest, after: this.#text };
  }

  /** The segment with that event, or the nearest one. */
  #segmentOf(number: number): number {
    if (number >= this.#head.first) return this.#newest;
    // Most readers are near the end, so the search widens from there.
    let [low, high] = [this.#newest, this.#newest];
    for (let step = 1; low > this.#oldest && this.#headOf(low).first > number; step *= 2) {
      [low, high] = [Math.max(this.#oldest, low - step), low];
    }
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (this.#headOf(middle).first <= number) low = middle;
      else high = middle;
    }
    return low;
  }

  #headOf(segment: number): Head {
    return segment === this.#newest
      ? this.#head
      : this.#heads.of(segment, () => headIn(this.#textOf(segment)));
  }

  #read(segment: number): readonly LogLine[] {
    const saved = segment === this.#newest ? undefined : this.#textOf(segment);
    const { first } = saved === undefined ? this.#head : headIn(saved);
    return (saved === undefined ? this.#lines : linesIn(saved)).map((text, at) => ({
      number: first + at,
      type: text.slice(TYPE_AT, text.indexOf('"', TYPE_AT)),
      text,
    }));
  }

  #textOf(segment: number): string {
    return defined(this.#cold.get("event", segment), "the event log has no holes");
  }
}

const TYPE_AT = '{"type":"'.length;

function headIn(text: string): Head {
  return JSON.parse(text.slice(0, text.indexOf("\n")));
}

function linesIn(text: string): string[] {
  return text.split("\n").slice(1);
}
