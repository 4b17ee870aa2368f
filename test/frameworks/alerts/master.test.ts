/** The alerts that the master itself sends, and what they cost a healthy cluster. */

import { expect, test } from "vitest";
import { describeEvent } from "../../../worker/protocol/records/event-text.ts";
import { startScheduler } from "./scheduler.ts";
import { openShop, web } from "./shop.ts";

const MINUTE_MS = 60_000;
const lines = async (shop) => (await shop.alerts()).map((it) => `${it.type} ${describeEvent(it)}`);
const kinds = async (shop) => (await shop.status()).map(({ kind }) => kind);

test("a crashed scheduler has an alert, another when its tasks are killed, and an end after a day", async () => {
  const shop = await openShop([]);
  await (await startScheduler(shop.cluster, { tasks: 2 })).crash();
  await shop.cluster.advance(29_000);
  expect(await lines(shop)).toEqual([]);
  await shop.cluster.advance(5 * MINUTE_MS);
  expect(await kinds(shop)).toEqual(["framework.lost"]);
  for (const agent of shop.cluster.agents) {
    agent.disconnect();
    await shop.rimrock(`agent gone ${agent.hostname} -y`);
  }
  await shop.cluster.advance(24 * 60 * MINUTE_MS);
  expect(await kinds(shop)).toEqual([]);
  expect(await lines(shop)).toEqual([
    expect.stringMatching(/^framework.down Framework brokers is disconnected.*kills its 2 tasks/),
    expect.stringMatching(/^framework.down .*removed with its tasks.*killed its 2 tasks/),
    "framework.up The alert for framework brokers has ended",
  ]);
});

test("a running scheduler with the same name is no successor", async () => {
  const shop = await openShop([]);
  await startScheduler(shop.cluster, { timeout: 0 });
  await (await startScheduler(shop.cluster, { tasks: 1, timeout: 0 })).crash();
  expect(await kinds(shop)).toEqual(["framework.lost"]);
});

test("a successor may connect before its predecessor leaves", async () => {
  const shop = await openShop([]);
  const first = await startScheduler(shop.cluster, { tasks: 1, timeout: 0 });
  await startScheduler(shop.cluster, { timeout: 0 });
  await first.crash();
  expect(await kinds(shop)).toEqual([]);
});

test("a scheduler without a failover timeout has an alert at once", async () => {
  const shop = await openShop([]);
  await (await startScheduler(shop.cluster, { tasks: 1, timeout: 0 })).crash();
  expect(await lines(shop)).toEqual([expect.stringContaining("has no failover timeout")]);
  await shop.cluster.advance(11 * MINUTE_MS);
  expect([await kinds(shop), (await lines(shop)).length]).toEqual([[], 2]);
});

test.each([
  ["a teardown", { tasks: 1 }, (it) => it.tearDown()],
  ["a crash without tasks", {}, (it) => it.crash()],
  [
    "a quick restart",
    { tasks: 1 },
    async (it, cluster) => [await it.crash(), await startScheduler(cluster, { failsOver: true })],
  ],
])("%s sends no alert", async (_, options, act) => {
  const shop = await openShop([]);
  await act(await startScheduler(shop.cluster, options), shop.cluster);
  await shop.cluster.advance(6 * MINUTE_MS);
  expect([await kinds(shop), await lines(shop)]).toEqual([[], []]);
});

test("a drained machine that is switched off is not a problem", async () => {
  const shop = await openShop([]);
  await shop.rimrock("agent drain west -y");
  await shop.cluster.advance(5_000);
  shop.cutPower("west");
  await shop.cluster.advance(5 * MINUTE_MS);
  expect([await kinds(shop), await lines(shop)]).toEqual([[], []]);
});

test("a deployment that succeeds ends no alert that was never sent", async () => {
  const shop = await openShop([web()]);
  await shop.change(web({ cmd: "next" }));
  await shop.rimrock("service delete /shop -y --force");
  expect(await lines(shop)).toEqual([]);
});
