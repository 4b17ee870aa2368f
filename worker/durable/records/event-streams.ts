/**
 * Serves the log as server-sent events. A reader is only a place in the log, so a slow one costs no
 * memory. It gets durable events, in order, and a `gap` message if the log has overtaken it.
 */

import type { ErrorAnswer } from "../../api/answer.ts";
import { eventErrors } from "../../api/event-errors.ts";
import { hasExpired } from "../../api/identity.ts";
import { withAcls } from "../../core/access/acls.ts";
import { admitCaller } from "../../core/access/credentials.ts";
import type { Principal } from "../../core/state/input.ts";
import type { StreamRequest } from "../../ports/ports.ts";
import { type EventFilter, typesOf } from "../../protocol/records/event-filter.ts";
import { cursorHeaders, cursorText, eventTypes } from "../../protocol/records/events.ts";
import { streamHeaders } from "../../runtime/event-reader.ts";
import { type Chooser, chooserOf, gapError, readerOf } from "./event-reads.ts";
import type { FollowedTurn, Follower, FollowerContext } from "./follower.ts";

const HEARTBEAT_MS = 15_000;
/** A reader that takes nothing for so many heartbeats is cut off. It can resume. */
const STALLED_BEATS = 4;
/** Characters of the log that one reader goes through before others have a turn. */
const PORTION_LENGTH = 128_000;
export const READERS_MAX = 1_000;

interface Reader {
  readonly claimed: Principal;
  readonly filter: EventFilter;
  readonly controller: ReadableStreamDefaultController<Uint8Array>;
  readonly wantsWaiting: boolean;
  choose: Chooser;
  /** The last event that it has got or skipped. */
  number: number;
  stalledBeats: number;
  isPaused: boolean;
}

const encoder = new TextEncoder();

export class EventStreams implements Follower {
  readonly #context: FollowerContext;
  readonly #readers = new Set<Reader>();
  #heartbeatMs = 0;
  #isHeartbeatDue = false;

  constructor(context: FollowerContext) {
    this.#context = context;
  }

  get wantsWaiting(): boolean {
    for (const reader of this.#readers) if (reader.wantsWaiting) return true;
    return false;
  }

  open(caller: Principal, { after, filter }: StreamRequest): Response | ErrorAnswer {
    const { log, ports, state, takeTurn } = this.#context;
    const refused = (after && gapError(log, after)) ?? this.#limitError(caller);
    if (refused !== undefined) return refused;
    const { cursor } = log;
    const { acls: _, ...claimed } = caller;
    let reader: Reader;
    const start = (controller: Reader["controller"]): void => {
      reader = {
        claimed,
        filter,
        controller,
        wantsWaiting: [...(typesOf(filter) ?? eventTypes)].some(mayWait),
        choose: chooserOf(readerOf(state, caller), filter),
        number: (after ?? cursor).number,
        stalledBeats: 0,
        isPaused: false,
      };
      if (this.#readers.size === 0) this.#heartbeatMs = ports.runtime.nowMs() + HEARTBEAT_MS;
      this.#readers.add(reader);
      this.#notify(reader, "ready", cursor);
    };
    const pull = (): void => {
      reader.stalledBeats = 0;
      this.#advance(reader);
    };
    const body = new ReadableStream<Uint8Array>(
      { start, pull, cancel: () => void this.#readers.delete(reader) },
      { highWaterMark: 1 },
    );
    // Sets the heartbeat's timer, and writes the events that wait for a reader.
    takeTurn();
    return new Response(body, {
      headers: { ...streamHeaders("text/event-stream"), ...cursorHeaders(cursor) },
    });
  }

  follow({ stamped: { input, nowMs }, changes }: FollowedTurn): void {
    if (this.#readers.size === 0) return;
    this.#isHeartbeatDue = nowMs >= this.#heartbeatMs;
    if (this.#isHeartbeatDue) this.#heartbeatMs = nowMs + HEARTBEAT_MS;
    const issuer = input.type === "DIRECTORY_CHANGED" ? input.issuer : undefined;
    const mayDiffer = changes.some(({ table }) => table === "acl" || table === "credential");
    for (const reader of this.#readers) {
      const { proof } = reader.claimed;
      if (hasExpired(proof, nowMs) || (issuer && proof?.id === issuer.id)) this.#end(reader);
      else if (mayDiffer) this.#readmit(reader, nowMs);
    }
  }

  proceed(): void {
    for (const reader of this.#readers) {
      if (this.#isHeartbeatDue) this.#heartbeat(reader);
      this.#advance(reader);
    }
    this.#isHeartbeatDue = false;
  }

  dueMs(): number | undefined {
    return this.#readers.size === 0 ? undefined : this.#heartbeatMs;
  }

  metrics(): Readonly<Record<string, number>> {
    return { "rimrock/events/readers": this.#readers.size };
  }

  close(): void {
    for (const reader of this.#readers) this.#end(reader);
  }

  #limitError({ value, proof }: Principal): ErrorAnswer | undefined {
    const own = proof ? [...this.#readers].filter(({ claimed }) => claimed.value === value) : [];
    const { streams } = this.#context.state.settings.principalLimits;
    return this.#readers.size >= READERS_MAX || own.length >= streams
      ? eventErrors.TOO_MANY_STREAMS()
      : undefined;
  }

  #readmit(reader: Reader, nowMs: number): void {
    const { state } = this.#context;
    const caller = admitCaller(state, withAcls(state, reader.claimed), nowMs);
    if (caller.ok) reader.choose = chooserOf(readerOf(state, caller.value), reader.filter);
    else this.#end(reader);
  }

  #heartbeat(reader: Reader): void {
    const { life } = this.#context.log.cursor;
    if (hasRoom(reader)) this.#notify(reader, "heartbeat", { number: reader.number, life });
    else if (++reader.stalledBeats >= STALLED_BEATS) this.#end(reader);
  }

  #advance(reader: Reader): void {
    const { log, ports } = this.#context;
    if (
      reader.number >= log.stored ||
      reader.isPaused ||
      !this.#readers.has(reader) ||
      !hasRoom(reader)
    )
      return;
    const gap = gapError(log, { number: reader.number });
    if (gap !== undefined) {
      this.#notify(reader, "gap", { message: gap.body });
      this.#end(reader);
      return;
    }
    const text = this.#takePortion(reader);
    reader.isPaused = reader.number < log.stored;
    if (text !== "") reader.controller.enqueue(encoder.encode(text));
    if (!reader.isPaused) return;
    ports.runtime.after(0, () => {
      reader.isPaused = false;
      this.#advance(reader);
    });
  }

  #takePortion(reader: Reader): string {
    const { log } = this.#context;
    const { life } = log.cursor;
    let [text, length] = ["", 0];
    for (const line of log.after(reader.number)) {
      const data = reader.choose(line);
      if (data !== undefined)
        text += `id: ${cursorText({ number: line.number, life })}\ndata: ${data}\n\n`;
      reader.number = line.number;
      length += line.text.length;
      if (length >= PORTION_LENGTH) break;
    }
    return text;
  }

  /** The id moves the reader past the events that it has skipped. */
  #notify({ controller, number }: Reader, name: "ready" | "heartbeat" | "gap", data: object): void {
    const id = cursorText({ number, life: this.#context.log.cursor.life });
    controller.enqueue(
      encoder.encode(`event: ${name}\nid: ${id}\ndata: ${JSON.stringify(data)}\n\n`),
    );
  }

  #end(reader: Reader): void {
    if (this.#readers.delete(reader)) reader.controller.close();
  }
}

function hasRoom({ controller }: Reader): boolean {
  return (controller.desiredSize ?? 0) > 0;
}

/** Events that concern nothing stored wait for a reader, or for a turn that writes. */
export function mayWait(type: string): boolean {
  return type.startsWith("offer.") || type === "master.started";
}
