/**
 * Makes a daily or spending limit look like an outage, from which every host recovers: an
 * object that meets a limit ends. If it ran on, it would blame agents and frameworks for their
 * absence, and retry its calls every few seconds.
 */

import { builtInNames } from "../api/built-ins.ts";
import { isWhollyOpen } from "../api/realms.ts";
import { hasAccountLimits, isFreePlan, settingsOf } from "../config/config.ts";
import { missingText, usedToday } from "../ports/meter.ts";
import { limitIn } from "../protocol/cloudflare/account-limits.ts";
import { midnightAfter } from "../protocol/cloudflare/free-plan.ts";
import type { Runtime } from "../runtime/runtime.ts";
import { CALLS_PER_EVENT_MAX, CallDepth, FREE_CALLS_PER_EVENT_MAX } from "./call-depth.ts";
import { stubsWithDepth } from "./depth-stubs.ts";
import { directoryOf, type Env, stubsOf } from "./env.ts";
import { LimitGuard, type LimitGuardNote, SILENCE_EXCUSED } from "./limit-guard.ts";

/** The account's owner can end a limit at any time. */
const TRY_AGAIN_MS = 300_000;
const NOTE_KEY = "freePlan";

/** Call it before the object's first write. */
export function callDepthOf(ctx: DurableObjectState, env: Env, runtime: Runtime): CallDepth {
  const alarm = ctx.storage;
  if (hasAccountLimits(env)) stopAtStorageLimits(ctx, { stopsWhenFull: isFreePlan(env) });
  const onFailure = (error: unknown): void => {
    if (limitIn(error)) void stopForLimit(ctx, error);
    else if (String(error).includes(SILENCE_EXCUSED)) ctx.abort(SILENCE_EXCUSED);
  };
  const callsMax = isFreePlan(env) ? FREE_CALLS_PER_EVENT_MAX : CALLS_PER_EVENT_MAX;
  return new CallDepth({ runtime, alarm, callsMax, onFailure });
}

interface GuardOptions {
  readonly clusterId: string;
  readonly runtime: Runtime;
  readonly depth: CallDepth;
  takeTurn(): void;
}

export function limitGuardOf(
  ctx: DurableObjectState,
  env: Env,
  { clusterId, runtime, depth, takeTurn }: GuardOptions,
): LimitGuard | undefined {
  // Off Cloudflare, a caller can claim any address, and could stop the master from a server there.
  if (!hasAccountLimits(env) && !isWhollyOpen(settingsOf(env).openRealms)) return undefined;
  const clusterOf = (id: string) => {
    const stubs = stubsWithDepth(stubsOf(env, id), depth);
    return { ...stubs, master: stubs.master() };
  };
  return new LimitGuard({
    isFreePlan: isFreePlan(env),
    runtime,
    takeTurn,
    wakeSchedulers: () =>
      Promise.all(builtInNames.map((it) => clusterOf(clusterId).framework(it).counts(Date.now()))),
    load: () => ctx.storage.kv.get<LimitGuardNote>(NOTE_KEY),
    save: (note) => ctx.storage.kv.put(NOTE_KEY, note),
    fetch: (url) => fetch(url, { redirect: "manual" }),
    clusterIds: async () => (await directoryOf(env).listing()).clusters.map(({ id }) => id),
    usedToday: async (ids) => {
      const { used, missing } = await usedToday(ids.map(clusterOf), runtime);
      if (missing > 0) runtime.log(`a warning may come late: ${missingText(missing)}`);
      return used;
    },
    stop: (error) => stopForLimit(ctx, error),
  });
}

/** Ends the object, whose callers get the error, and has it try again later. */
function stopForLimit(ctx: DurableObjectState, error: unknown): Promise<void> {
  const nowMs = Date.now();
  return ctx.blockConcurrencyWhile(async () => {
    await ctx.storage.setAlarm(Math.min(nowMs + TRY_AGAIN_MS, midnightAfter(nowMs) + 1_000));
    await ctx.storage.sync();
    ctx.abort(String(error));
  });
}

/** The hosts would take these errors for bugs, and report a launch as invalid, for example. */
function stopAtStorageLimits(
  ctx: DurableObjectState,
  { stopsWhenFull }: { stopsWhenFull: boolean },
): void {
  const { storage } = ctx;
  const stop = (error: unknown): never => {
    if (limitIn(error) || (stopsWhenFull && String(error).includes("SQLITE_FULL")))
      ctx.abort(String(error));
    throw error;
  };
  const watch = (target: object, ...methods: string[]): void => {
    for (const method of methods) {
      const original: (...args: unknown[]) => unknown = Reflect.get(target, method);
      Reflect.set(target, method, (...args: unknown[]): unknown => {
        try {
          const result = original.apply(target, args);
          return result instanceof Promise ? result.catch(stop) : result;
        } catch (error) {
          return stop(error);
        }
      });
    }
  };
  watch(storage.sql, "exec");
  watch(storage.kv, "get", "put", "delete");
  watch(storage, "get", "put", "delete", "getAlarm", "setAlarm", "deleteAlarm", "sync");
}
