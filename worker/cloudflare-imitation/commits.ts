/** Commit latency. On Cloudflare, a write is durable only once other data centers have it. */

import type { Caller } from "./caller.ts";
import { realNowMs } from "./clock.ts";
import { strict } from "./meter.ts";
import { observe } from "./observe.ts";

export function delayCommits(storage: DurableObjectStorage, caller: Caller): void {
  const wrote = (): void => {
    caller.durableAtMs = realNowMs() + strict.settings.commitLatencyMs;
  };
  for (const method of ["put", "delete", "deleteAll", "setAlarm", "deleteAlarm"] as const)
    observe(storage, method, wrote);
  for (const method of ["put", "delete"] as const) observe(storage.kv, method, wrote);
  const exec = storage.sql.exec.bind(storage.sql);
  storage.sql.exec = <Row extends Record<string, SqlStorageValue>>(
    query: string,
    ...bindings: unknown[]
  ) => {
    const cursor = exec<Row>(query, ...bindings);
    if (cursor.rowsWritten > 0) wrote();
    return cursor;
  };
  const sync = storage.sync.bind(storage);
  storage.sync = async () => {
    const { durableAtMs } = caller;
    await sync();
    await caller.waitUntil(durableAtMs);
  };
}
