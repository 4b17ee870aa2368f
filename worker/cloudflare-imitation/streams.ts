/**
 * Keeps an object from being evicted while a reader waits for one of its streams. The streams are
 * only observed: passing them through another stream would hide that workerd has abandoned one.
 */

import { running } from "./caller.ts";
import { tick } from "./clock.ts";
import type { IdleWatch } from "./eviction.ts";
import { observe } from "./observe.ts";

export function trackStreams(): void {
  const tracked = new Proxy(ReadableStream, {
    construct: (target, [source, strategy], newTarget) => {
      const idle = running.getStore()?.idle;
      const args = [idle && source ? observed(source, idle) : source, strategy];
      return Reflect.construct(target, args, newTarget);
    },
  });
  Object.assign(globalThis, { ReadableStream: tracked });
}

function observed(source: UnderlyingSource, idle: IdleWatch): UnderlyingSource {
  let endWait: (() => void) | undefined;
  const served = (): void => {
    endWait?.();
    endWait = undefined;
  };
  return {
    ...source,
    start: (controller) => {
      for (const method of ["enqueue", "close", "error"] as const)
        observe(controller, method, served);
      return source.start?.(controller);
    },
    pull: (controller) => {
      tick();
      endWait ??= idle.open();
      const pulled = source.pull?.(controller);
      pulled?.catch(served);
      return pulled;
    },
    cancel: (reason) => {
      tick();
      served();
      return source.cancel?.(reason);
    },
  };
}
