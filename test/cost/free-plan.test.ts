import { expect, test, vi } from "vitest";
import { linkError } from "../../agent/host/link/poll.ts";
import { linkErrors } from "../../worker/api/edge-errors.ts";
import { readConfig } from "../../worker/config/config.ts";
import { LimitWatch } from "../../worker/durable/records/limit-watch.ts";
import { callDepthOf, limitGuardOf } from "../../worker/objects/at-limits.ts";
import { LimitGuard, SILENCE_EXCUSED } from "../../worker/objects/limit-guard.ts";
import { linkError as linkAnswer } from "../../worker/ports/link-api.ts";
import { usedToday } from "../../worker/ports/meter.ts";
import { limitIn } from "../../worker/protocol/cloudflare/account-limits.ts";
import { billedUsage } from "../../worker/protocol/cloudflare/billing.ts";
import { DAILY_LIMITS, DAY_MS, warningFor } from "../../worker/protocol/cloudflare/free-plan.ts";
import { systemRuntime } from "../../worker/runtime/runtime.ts";

const HOUR_MS = 3_600_000;
const SILENT = { messages: [{ type: "SILENT" }] };
const SPENDING_CAP = "Exceeded the account's spending cap for Durable Objects.";
const PAID = { isFreePlan: false };
const rows = (count) => billedUsage((item) => (item === "rows_written" ? count : 0));
const settled = () => new Promise((resolve) => setImmediate(resolve));

function master(nowMs = 12 * HOUR_MS, changes = {}) {
  const clock = { nowMs };
  const ports = {
    isFreePlan: true,
    wakeSchedulers: vi.fn(async () => {}),
    runtime: { ...systemRuntime, nowMs: () => clock.nowMs, log: vi.fn() },
    load: () => ({ origin: "https://own.invalid", savedMs: 0, countAtMs: 0 }),
    save: vi.fn(),
    fetch: vi.fn(async () => new Response("pong")),
    clusterIds: vi.fn(async () => ["default", "blue"]),
    usedToday: vi.fn(async () => rows(0)),
    takeTurn: vi.fn(),
    stop: vi.fn(async () => {}),
    ...changes,
  };
  return { ...ports, clock, guard: new LimitGuard(ports) };
}

function object(RIMROCK_PLAN, sql = {}) {
  const storage = { sql, kv: {}, setAlarm: vi.fn(async () => {}), sync: async () => {} };
  const ctx = { storage: { ...storage }, abort: vi.fn(), blockConcurrencyWhile: (work) => work() };
  const depth = callDepthOf(
    ctx,
    { RIMROCK_PLAN, RIMROCK_VERSION: RIMROCK_PLAN && {} },
    systemRuntime,
  );
  depth.serve(1, () => {});
  return { ...storage, abort: ctx.abort, depth };
}

test("a misspelled plan is a configuration error", () => {
  expect(readConfig({ RIMROCK_PLAN: "Free" }).error).toMatchObject([{ variable: "RIMROCK_PLAN" }]);
});

test.each([
  [49_000, 1, undefined],
  [50_000, 11, 50],
  [50_000, 13, undefined],
  [85_000, 23.9, undefined],
  [90_000, 23.9, 90],
])("%i rows after %d hours give the warning %s", (count, hours, percent) => {
  expect(warningFor(rows(count), DAY_MS + hours * HOUR_MS)).toEqual(
    percent && { item: "rows_written", percent, untilMs: 2 * DAY_MS },
  );
});

test("a warning shows the present use for the rest of its day, even at a slower pace", () => {
  const earlier = warningFor(rows(50_000), 6 * HOUR_MS);
  expect(warningFor(rows(88_000), 23 * HOUR_MS, earlier)).toMatchObject({ percent: 88 });
  expect(warningFor(rows(100), 23 * HOUR_MS, earlier)).toBe(earlier);
  expect(warningFor(rows(100), 25 * HOUR_MS, earlier)).toBeUndefined();
});

test("today's use counts the objects that respond", async () => {
  const working = { counts: async () => ({ causes: [["other", rows(5)]] }) };
  const broken = { counts: () => Promise.reject(new Error("lost")) };
  const cluster = { master: working, relay: () => broken, framework: () => working };
  expect(await usedToday([cluster], systemRuntime)).toEqual({ used: rows(20), missing: 1 });
});

test("the master logs that its own request is blocked", async () => {
  const { guard, fetch, runtime } = master();
  await guard.stopIfLockedOut();
  fetch.mockResolvedValueOnce(new Response("", { status: 403 }));
  await guard.stopIfLockedOut();
  expect(runtime.log).toHaveBeenCalledExactlyOnceWith(expect.stringContaining("HTTP 403"));
});

test("a master counts all clusters at intervals and on each new day, and keeps its warning", async () => {
  const { guard, clock, usedToday, takeTurn } = master(DAY_MS - 1_500_000);
  const after = async (ms) => {
    clock.nowMs += ms;
    guard.noteEvent(undefined);
    await settled();
    return usedToday.mock.calls.length;
  };
  usedToday.mockResolvedValueOnce(rows(95_000)).mockResolvedValueOnce(rows(96_000));
  expect([await after(0), await after(1_199_000), await after(1_000)]).toEqual([1, 1, 2]);
  expect(usedToday).toHaveBeenCalledWith(["default", "blue"]);
  expect(guard.warning()).toMatchObject({ percent: 96 });
  expect(takeTurn).toHaveBeenCalledTimes(2);
  expect(await after(300_000)).toBe(3);
});

test("an agent's silence stops the master only if a limit locks agents out", async () => {
  const { guard, fetch, clusterIds, stop } = master();
  await guard.admit({ messages: [{ type: "ALIVE" }] });
  expect(fetch).not.toHaveBeenCalled();
  await guard.admit(SILENT);
  fetch.mockRejectedValueOnce(new Error("Network connection lost."));
  await guard.admit(SILENT);
  expect(stop).not.toHaveBeenCalled();
  fetch.mockResolvedValueOnce(new Response("error code: 1027", { status: 429 }));
  await guard.admit(SILENT);
  clusterIds.mockRejectedValueOnce(new Error(DAILY_LIMITS.object_requests.error));
  await guard.admit(SILENT);
  expect(stop).toHaveBeenCalledTimes(2);
});

test.each([
  [500, "error code: 1103", 1],
  [429, "error code: 1027", 1],
  [500, "error code: 1101", 0],
])("on the paid plan, %i %j stops the master %i times", async (status, body, times) => {
  const { guard, stop } = master(DAY_MS + 60_000, {
    ...PAID,
    fetch: async () => new Response(body, { status }),
  });
  await guard.admit(SILENT);
  expect(stop).toHaveBeenCalledTimes(times);
});

test("on the paid plan, a master writes a row and restores lost alarms once a day", async () => {
  const { guard, clock, save, wakeSchedulers, usedToday } = master(DAY_MS, PAID);
  const after = async (ms) => {
    clock.nowMs += ms;
    guard.noteEvent("https://own.invalid");
    await settled();
    return wakeSchedulers.mock.calls.length;
  };
  expect([await after(0), await after(DAY_MS - 1), await after(1)]).toEqual([1, 1, 2]);
  expect(save).toHaveBeenCalledTimes(2);
  wakeSchedulers.mockRejectedValueOnce(new Error("lost"));
  expect([await after(DAY_MS), await after(59_000), await after(1_000)]).toEqual([3, 3, 4]);
  expect(usedToday).not.toHaveBeenCalled();
});

test("on the paid plan, a master does nothing until it has an address that it can request", () => {
  const { guard, save } = master(DAY_MS, { ...PAID, load: () => undefined });
  for (const origin of [undefined, "http://127.0.0.1:5050"]) guard.noteEvent(origin);
  expect([guard.isActive, save.mock.calls.length]).toEqual([false, 0]);
  guard.noteEvent("https://own.invalid");
  expect([guard.isActive, save.mock.calls.length]).toEqual([true, 1]);
});

test.each([
  [{ RIMROCK_PLAN: "paid", RIMROCK_VERSION: { id: "1" } }, true],
  [{ RIMROCK_OPEN: "yes" }, true],
  [{ RIMROCK_OPEN: "agents" }, false],
  [{}, false],
])("with %j, a master requests the address that agents name: %s", (env, isGuarded) => {
  const ctx = { storage: { kv: { get: () => undefined } } };
  expect(limitGuardOf(ctx, env, {}) !== undefined).toBe(isGuarded);
});

test("the edge names the spending limit of the objects", () => {
  expect(limitIn(new Error(SPENDING_CAP))?.text).toMatch(/spending limit for Durable Obj/);
});

test("a silence that began before midnight restarts the relay instead", async () => {
  const { depth, abort } = object("free");
  const call = depth.call(() => master(DAY_MS + 60_000).guard.admit(SILENT));
  await expect(call).rejects.toThrow(SILENCE_EXCUSED);
  expect(abort).toHaveBeenCalledOnce();
});

test("a check stops the master although the limit also blocks its note", async () => {
  const { guard, save, clusterIds, stop } = master();
  await guard.checkBeforeRemoval();
  const error = new Error(DAILY_LIMITS.rows_written.error);
  clusterIds.mockRejectedValueOnce(error);
  save.mockImplementation(() => {
    throw error;
  });
  await guard.checkBeforeRemoval();
  expect(stop).toHaveBeenCalledOnce();
});

test("the master checks for a limit before it removes a disconnected framework", () => {
  let nowMs = 0;
  const framework = new Map([["a", { connection: { state: "CONNECTED" } }]]);
  const context = { ports: { runtime: { nowMs: () => nowMs } }, state: { tables: { framework } } };
  const checkBeforeRemoval = vi.fn();
  const watch = new LimitWatch(context, { checkBeforeRemoval, isActive: true });
  expect(watch.dueMs()).toBeUndefined();
  framework.set("b", { connection: { state: "DISCONNECTED", removeAtMs: 200_000 } });
  expect(new LimitWatch(context, { isActive: false }).dueMs()).toBeUndefined();
  for (nowMs = 0; nowMs < 200_000; nowMs += 1_000) watch.proceed();
  expect(checkBeforeRemoval).toHaveBeenCalledTimes(5);
});

test.each([
  ["free", 500],
  ["paid", 1_001],
])("of 1,001 calls, an event on the %s plan makes %i", (plan, count) => {
  const { depth } = object(plan);
  const send = vi.fn(async () => {});
  for (let at = 0; at < 1_001; at++) depth.call(send);
  expect(send).toHaveBeenCalledTimes(count);
});

test.each([
  ["free", DAILY_LIMITS.rows_read.error],
  ["paid", DAILY_LIMITS.rows_read.error],
  ["paid", SPENDING_CAP],
  ["paid", "error code: 1103"],
])("on the %s plan, an object whose call meets %j sets its alarm, and ends", async (plan, text) => {
  const { depth, abort, setAlarm } = object(plan);
  await depth.call(() => Promise.reject(new Error("lost"))).catch(settled);
  expect(abort).not.toHaveBeenCalled();
  await depth.call(() => Promise.reject(new Error(text))).catch(settled);
  expect(setAlarm).toHaveBeenCalledOnce();
  expect(abort).toHaveBeenCalledWith(expect.stringContaining(text));
});

test.each([
  ["free", DAILY_LIMITS.rows_written.error, 1],
  ["free", "database or disk is full: SQLITE_FULL", 1],
  ["free", "no such table", 0],
  // An account can lose its paid plan between two deployments.
  ["paid", DAILY_LIMITS.rows_written.error, 1],
  ["paid", SPENDING_CAP, 1],
  ["paid", "database or disk is full: SQLITE_FULL", 0],
  [undefined, SPENDING_CAP, 0],
])("on the %s plan, the storage error %j ends the object %i times", (plan, message, times) => {
  const { sql, abort } = object(plan, { exec: vi.fn().mockThrow(new Error(message)) });
  expect(() => sql.exec("INSERT")).toThrow(message);
  expect(abort).toHaveBeenCalledTimes(times);
});

test("an agent pauses at a limit", () => {
  const { status, body, headers } = linkAnswer(linkErrors.DAILY_LIMIT("Used up"));
  const error = linkError({ code: "STATUS", status, body, retryAfter: headers["Retry-After"] });
  expect(error).toMatchObject({ code: "FAILED", waitMs: 30_000, isLasting: true });
});
