/** Keeps a copy of endpoints: a stream names the services that change, and we read them again. */

import type { ServiceEndpoints } from "../protocol/services/endpoints.ts";
import { sleep, type Timing } from "./clock.ts";
import { SchedulerError } from "./error.ts";
import { type FollowEventsOptions, followMessages } from "./follow-events.ts";

/** Instances drain for only a few seconds, so a proxy has to be back soon. */
const BACK_OFF = { initialMs: 100, maxMs: 1_000 };
/** With more characters of ids than this, read everything instead of making a long URL. */
const IDS_LENGTH_MAX = 2_000;

export interface EndpointSource {
  readonly timing: Timing;
  open(signal: AbortSignal): Promise<Response>;
  /** Without ids: all that are watched. */
  read(ids: readonly string[] | undefined, signal: AbortSignal): Promise<ServiceEndpoints[]>;
}

export async function* watchEndpoints(
  source: EndpointSource,
  options: FollowEventsOptions,
): AsyncGenerator<readonly ServiceEndpoints[], void> {
  const done = new AbortController();
  const signal = AbortSignal.any([done.signal, options.signal ?? done.signal]);
  const outdated = new Outdated();
  void outdated.follow(source, { ...options, signal });
  const known = new Map<string, ServiceEndpoints>();
  let shown: string | undefined;
  try {
    while (await outdated.wait()) {
      const ids = outdated.take();
      try {
        const services = await source.read(ids, signal);
        for (const id of ids ?? known.keys()) known.delete(id);
        for (const service of services) known.set(service.id, service);
      } catch (error) {
        if (signal.aborted) return;
        if (!SchedulerError.is(error) || !error.retryable) throw error;
        options.onDisconnected?.(error);
        outdated.addAll();
        await sleep(source.timing.clock, error.retryAfterMs ?? BACK_OFF.maxMs / 2, signal);
        continue;
      }
      if (ids === undefined) options.onConnected?.();
      const all = [...known.values()].sort((a, b) => a.number - b.number);
      const text = JSON.stringify(all);
      if (text !== shown) yield all;
      shown = text;
    }
  } finally {
    done.abort();
  }
}

/** Gathers changes while the reader is busy, so that a burst costs one read. */
class Outdated {
  /** Undefined: everything. */
  #ids: Set<string> | undefined = new Set();
  #end: { readonly error?: unknown } | undefined;
  #wake = (): void => {};

  async follow(
    { open, timing }: EndpointSource,
    { signal, onDisconnected }: FollowEventsOptions,
  ): Promise<void> {
    const options = { ...timing, signal, onDisconnected, isPatient: true, backOff: BACK_OFF };
    try {
      for await (const { event, data } of followMessages(open, options)) {
        if (event === "ready") this.addAll();
        if (event === undefined) for (const id of JSON.parse(data).changed) this.#ids?.add(id);
        this.#wake();
      }
      this.#end = {};
    } catch (error) {
      this.#end = { error };
    }
    this.#wake();
  }

  addAll(): void {
    this.#ids = undefined;
  }

  /** False once the stream is aborted. Throws if it has failed for good. */
  async wait(): Promise<boolean> {
    while (this.#end === undefined && this.#ids?.size === 0) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#end?.error !== undefined) throw this.#end.error;
    return this.#end === undefined;
  }

  take(): readonly string[] | undefined {
    const ids = this.#ids && [...this.#ids];
    this.#ids = new Set();
    return ids && ids.join().length <= IDS_LENGTH_MAX ? ids : undefined;
  }
}
