/** A client of Mesos' v0 protocol ignores responses, so the operator is told instead. */

import { expect, test } from "vitest";
import { systemRuntime } from "../../worker/runtime/runtime.ts";
import { libmesosConcerns } from "../../worker/sdk/attention/concerns.ts";
import { TestDeployment } from "../control-plane/deployment.ts";

const PATH = "/master/mesos.scheduler.Call";
const V0 = { body: "\x10\x01", headers: { "Libprocess-From": "scheduler@192.0.2.1:4" } };

test("attempts without credentials reach status, at most once a minute, until they stop", async () => {
  const site = await TestDeployment.start();
  const lines = [];
  const runtime = { ...systemRuntime, nowMs: () => site.clock.nowMs };
  site.options = { runtime, log: (_, message) => lines.push(message) };
  site.newEdge();
  const concerns = async () => libmesosConcerns(await site.json("/metrics/snapshot"));
  const advance = (ms) => site.clock.runUntil(site.clock.nowMs + ms);
  expect(await site.status(PATH, { ...V0, headers: {} })).toBe(404);
  expect(await site.status(`/c/other${PATH}`, V0)).toBe(404);
  expect(await concerns()).toEqual([]);

  for (let second = 0; second < 150; second++) {
    expect(await site.status(PATH, V0)).toBe(404);
    await advance(1_000);
  }
  expect(lines).toEqual(Array(3).fill(expect.stringContaining("v0 protocol")));
  expect(await concerns()).toMatchObject([{ why: expect.stringContaining("Java driver") }]);
  await advance(300_000);
  expect(await concerns()).toEqual([]);
});
