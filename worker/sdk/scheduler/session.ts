/** One event loop of a scheduler, with the events that wait for the author's code. */

import type { Claims } from "../claims.ts";
import type { SchedulerEvent, SchedulerEventType } from "../event.ts";
import { Inbox } from "./inbox.ts";
import type { ReceivedEvent } from "./received-event.ts";

/** Reading the stream pauses once this many events are queued. */
const INBOX_LIMIT = 1_000;

/** Events about offers, which are void once their stream is lost. */
const STREAM_SCOPED: ReadonlySet<SchedulerEventType> = new Set<SchedulerEventType>([
  "OFFERS",
  "RESCIND",
  "INVERSE_OFFERS",
  "RESCIND_INVERSE_OFFER",
  "HEARTBEAT",
]);

export class Session {
  readonly inbox = new Inbox<SchedulerEvent>(INBOX_LIMIT);
  readonly #abort = new AbortController();
  readonly signal = this.#abort.signal;

  /** Whether the author's code is so far behind that reading the stream may have paused. */
  get isBehind(): boolean {
    return this.inbox.size >= INBOX_LIMIT / 2;
  }

  /** Removes an offer from the inbox. Returns false if it was not queued. */
  withdraw(offerId: string, claims: Claims): boolean {
    let found = false;
    this.inbox.amend((event) => {
      if (event.type !== "OFFERS") return event;
      const offers = event.offers.filter((it) => it.id.value !== offerId || claims.isCounted(it));
      if (offers.length === event.offers.length) return event;
      found = true;
      return offers.length === 0 ? undefined : { ...event, offers };
    });
    return found;
  }

  streamLost(): void {
    this.inbox.discard((event) => STREAM_SCOPED.has(event.type));
  }

  end(): void {
    this.#abort.abort();
    this.inbox.end();
    this.inbox.discard(() => true);
  }
}

/** The event handlers for `Scheduler.run`, by event type. Each is optional. */
export type ReceivedHandlers = {
  readonly [T in SchedulerEventType]?: (event: ReceivedEvent<T>) => void | Promise<void>;
};

/** `ReceivedHandlers` that use no string IDs, so you can also call them with hand-made events. */
export type Handlers = {
  readonly [T in SchedulerEventType]?: (event: SchedulerEvent<T>) => void | Promise<void>;
};

/** Calls the handler of the event's own type, if there is one. */
export async function handle(handlers: ReceivedHandlers, event: ReceivedEvent): Promise<void> {
  // The compiler cannot see that the handler and the event have the same type.
  await handlers[event.type]?.(event as never);
}
