/** A small read that stays current: events say when to repeat it. */
import { useLayoutEffect, useRef, useState } from "hono/jsx/dom";
import { type EventFilter, matcherOf } from "../../protocol/records/event-filter.ts";
import { SchedulerError } from "../../sdk/error.ts";
import { link, newEvents } from "./live.ts";
import { Refresher } from "./refresher.ts";
import { Store } from "./store.ts";

export interface Read<T> {
  /** The latest answer. It stays while a later read runs or fails, even for other `keys`. */
  readonly data?: T;
  readonly readMs?: number;
  readonly error?: Error;
  /** Whether `data` or `error` belongs to the present `keys`. */
  readonly isCurrent: boolean;
  refresh(): void;
}

export interface ReadOptions {
  /** What `load` depends on, as JSON values. */
  readonly keys?: readonly unknown[];
  /** The events that outdate the answer. */
  readonly on?: EventFilter | readonly EventFilter[] | undefined;
  /** A framework may learn of an event after the page does, so a second read follows. */
  readonly isOfFramework?: boolean;
  /** For what the stream does not report: offers, measurements and the passing of time. */
  readonly everyMs?: number;
}

/** The latest read that was refused for its credentials: the session may have ended. */
export const unauthenticated = new Store<Error | undefined>(undefined);

export function useRead<T>(load: () => Promise<T>, options: ReadOptions = {}): Read<T> {
  const key = JSON.stringify(options);
  const [last, setLast] = useState<Pick<Read<T>, "data" | "readMs" | "error"> & { key?: string }>(
    {},
  );
  const current = useRef<Refresher>(null);
  const running = useRef<Promise<unknown>>(null);
  useLayoutEffect(() => {
    const refresher = new Refresher({
      everyMs: options.everyMs,
      // A read before the stream begins could miss the events in between.
      isSuspended: () => document.hidden || link.get().state === "CONNECTING",
      read: async () => {
        // Typing changes the keys faster than the master searches.
        await running.current;
        if (current.current !== refresher) return "DONE";
        const loading = load().then(
          (data) => ({ data, readMs: Date.now(), error: undefined }),
          (thrown: unknown) => ({ error: errorOf(thrown) }),
        );
        running.current = loading;
        const result = await loading;
        if (current.current === refresher) setLast((before) => ({ ...before, ...result, key }));
        if (SchedulerError.is(result.error, "UNAUTHENTICATED")) unauthenticated.set(result.error);
        return isRetried(result.error) ? "RETRY" : "DONE";
      },
    });
    current.current = refresher;
    return keepCurrent(refresher, options);
  }, [key]);
  return { ...last, isCurrent: last.key === key, refresh: () => current.current?.outdate() };
}

const SECOND_READ_MS = 1_000;

function keepCurrent(refresher: Refresher, { on = [], isOfFramework }: ReadOptions): () => void {
  const matchers = [on].flat().map(matcherOf);
  const isOutdated = () => matchers.some((matches) => newEvents.get().some(matches));
  let timer: number | undefined;
  const outdate = (): void => {
    refresher.outdate();
    clearTimeout(timer);
    if (isOfFramework) timer = setTimeout(refresher.outdate, SECOND_READ_MS);
  };
  const stops = [
    newEvents.subscribe(() => isOutdated() && outdate()),
    link.subscribe(() => (link.get().state === "LIVE" ? refresher.outdate() : refresher.resume())),
  ];
  document.addEventListener("visibilitychange", refresher.resume);
  refresher.resume();
  return () => {
    refresher.stop();
    for (const stop of stops) stop();
    document.removeEventListener("visibilitychange", refresher.resume);
  };
}

export function errorOf(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

export function isRetried(error: Error | undefined): boolean {
  return error !== undefined && (!SchedulerError.is(error) || error.retryable);
}
