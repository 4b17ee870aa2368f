/** A client of Mesos' v0 protocol ignores responses, so the operator is told instead. */

import { expect, test } from "vitest";
import { systemRuntime } from "../../worker/runtime/runtime.ts";
import { libmesosConcerns } from "../../worker/sdk/attention/concerns.ts";
import { TestDeployment } from "../control-plane/deployment.ts";

const PATH = "/master/mesos.scheduler.Call";
const V0 = { body: "\x10\x01", headers: { "Libprocess-From": "scheduler@192.0.2.1:4" } };
const MINUTE_MS = 60_000;

async function start(openRealms = ["frameworks"]) {
  const site = await TestDeployment.start({ openRealms });
  const lines = [];
  const runtime = { ...systemRuntime, nowMs: () => site.clock.nowMs };
  site.options = { runtime, log: (_, message) => lines.push(message) };
  site.newEdge();
  const concerns = async () => libmesosConcerns(await site.json("/metrics/snapshot"));
  const advance = (ms) => site.clock.runUntil(site.clock.nowMs + ms);
  return { site, lines, concerns, advance };
}

test("attempts without credentials stay in status, even across evictions, until they stop", async () => {
  const { site, concerns, advance } = await start();
  expect(await site.status(PATH, { ...V0, headers: {} })).toBe(404);
  expect(await site.status(`/c/other${PATH}`, V0)).toBe(404);
  expect(await concerns()).toEqual([]);

  for (let minute = 0; minute < 25; minute++) {
    expect(await site.status(PATH, V0)).toBe(404);
    await advance(MINUTE_MS - 1_000);
    site.plane().master.evict();
    expect(await concerns()).toMatchObject([{ why: expect.stringContaining("Java driver") }]);
  }
  await advance(15 * MINUTE_MS);
  expect(await concerns()).toEqual([]);
});

test("constant attempts cost a call and a log line every ten minutes, and the master sleeps", async () => {
  const { site, lines, advance } = await start();
  const { master } = site.plane();
  for (let elapsedMs = 0; elapsedMs < 25 * MINUTE_MS; elapsedMs += 10_000) {
    expect(await site.status(PATH, V0)).toBe(404);
    await advance(10_000);
    expect(master.sleep(), `after ${elapsedMs} ms`).toBe(true);
  }
  expect(lines).toEqual(Array(3).fill(expect.stringContaining("v0 protocol")));
  expect(master.starts).toBe(3);
});

test("where frameworks need credentials, an attempt is only logged, and wakes nothing", async () => {
  const { site, lines, concerns } = await start([]);
  const { master } = site.plane();
  const { starts } = master;
  expect(await site.status(PATH, V0)).toBe(404);
  expect([lines, master.starts]).toEqual([[expect.stringContaining("v0 protocol")], starts]);
  expect(await concerns()).toEqual([]);
});

test("further isolates cause no further writes within a minute", async () => {
  const { site, advance } = await start();
  await site.status(PATH, V0);
  const stored = () => site.plane().store.values.get("libmesos");
  const first = site.clock.nowMs;
  await advance(MINUTE_MS - 1);
  site.newEdge();
  await site.status(PATH, V0);
  expect(stored()).toBe(first);
});
