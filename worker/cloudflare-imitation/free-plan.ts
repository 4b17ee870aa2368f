/** With RIMROCK_PLAN=free: counts the account's use, and refuses what the Free plan would. */

import { DAILY_LIMITS, DAY_MS, type DailyLimit } from "../protocol/cloudflare/free-plan.ts";
import type { AccountUse } from "../protocol/cloudflare/strict.ts";
import { imitatedNowMs } from "./clock.ts";
import { strict } from "./meter.ts";

const STORED_BYTES_MAX = 5e9;
const WRITE = /^\s*(?:INSERT|UPDATE|DELETE|REPLACE)\b/i;

let day = { number: 0, used: nothingUsed() };
const bytesByObject = new Map<string, number>();

function nothingUsed(): Record<DailyLimit, number> {
  return {
    worker_requests: 0,
    object_requests: 0,
    rows_written: 0,
    rows_read: 0,
    awake_seconds: 0,
  };
}

function usedToday(): Record<DailyLimit, number> {
  const number = Math.floor(imitatedNowMs() / DAY_MS);
  if (number !== day.number) day = { number, used: nothingUsed() };
  return day.used;
}

export function accountUse(): AccountUse {
  const stored_bytes = [...bytesByObject.values()].reduce((sum, bytes) => sum + bytes, 0);
  return { ...usedToday(), stored_bytes };
}

export function spend(limit: DailyLimit, amount: number): void {
  usedToday()[limit] += amount;
}

export function isUsedUp(limit: DailyLimit): boolean {
  return strict.isFreePlan && usedToday()[limit] >= DAILY_LIMITS[limit].amount;
}

export function refuseIfUsedUp(...limits: DailyLimit[]): void {
  const limit = limits.find(isUsedUp);
  if (limit) throw new Error(`${DAILY_LIMITS[limit].error}.`);
}

/** Counts a request to the Worker. Returns Cloudflare's own response if it may not run. */
export function refuseRequest(): Response | undefined {
  if (isUsedUp("worker_requests"))
    return new Response(DAILY_LIMITS.worker_requests.error, { status: 429 });
  spend("worker_requests", 1);
  return undefined;
}

export function limitStorage({ id, storage }: DurableObjectState): void {
  const { kv, sql } = storage;
  const admit = (limit: DailyLimit): void => {
    refuseIfUsedUp(limit);
    bytesByObject.set(id.toString(), sql.databaseSize);
    if (limit === "rows_written" && accountUse().stored_bytes >= STORED_BYTES_MAX)
      throw new Error("database or disk is full: SQLITE_FULL");
  };
  const count = (target: object, limit: DailyLimit, ...methods: string[]): void => {
    for (const method of methods) {
      const original: (...args: unknown[]) => unknown = Reflect.get(target, method);
      const run = (...args: unknown[]): unknown => {
        admit(limit);
        spend(limit, 1);
        return original.apply(target, args);
      };
      Reflect.set(target, method, target === kv ? run : async (...args: unknown[]) => run(...args));
    }
  };
  count(kv, "rows_read", "get");
  count(kv, "rows_written", "put", "delete");
  count(storage, "rows_read", "get", "getAlarm");
  count(storage, "rows_written", "put", "delete", "setAlarm", "deleteAlarm");
  const exec = sql.exec.bind(sql);
  sql.exec = <Row extends Record<string, SqlStorageValue>>(query: string, ...values: unknown[]) => {
    admit(WRITE.test(query) ? "rows_written" : "rows_read");
    const cursor = exec<Row>(query, ...values);
    spend("rows_written", cursor.rowsWritten);
    // A cursor reads its rows only when they are used.
    queueMicrotask(() => spend("rows_read", cursor.rowsRead));
    return cursor;
  };
}
