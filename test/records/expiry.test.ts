/** Nothing stops at a token's expiry without a warning two weeks ahead. */

import { expect, onTestFinished, test, vi } from "vitest";
import { unfolded } from "../support/status.ts";
import { HookScene } from "./hook-scene.ts";

const DAY_MS = 86_400_000;
const OPS = { kind: "operator", principal: "ops" };

async function start() {
  const scene = await HookScene.start();
  const clock = vi.spyOn(Date, "now").mockImplementation(() => scene.site.clock.nowMs);
  onTestFinished(() => clock.mockRestore());
  const status = async (token = scene.site.admin) =>
    unfolded((await scene.run("status --all", { env: { RIMROCK_TOKEN: token } })).out);
  return { scene, site: scene.site, status };
}

test("a webhook warns once of its own end, whatever its filter, and then stops", async () => {
  const { scene, site, status } = await start();
  await scene.add("a", { role: "web" }, (await site.token(OPS)).token);
  await scene.add("watch", { types: ["hook.disabled"] });
  await scene.pass(75 * DAY_MS);
  expect(await scene.sent("a")).toEqual([]);
  expect(await status()).not.toMatch(/Webhook|token/);
  scene.deploy();
  await scene.pass(DAY_MS + 1_000);
  expect(await scene.sent("a")).toEqual(["hook.expiring"]);
  expect(await scene.sent("watch")).toEqual(["token.expiring"]);
  expect(scene.messages("a")[0].text).toContain("rimrock hook enable a --take-over");
  expect(await status()).toMatch(/Webhook a stops in 14 days.*rimrock hook enable a --take-over/);
  expect(await status()).toMatch(/The operator token \w+ of ops expires in 14 days/);
  await scene.pass(DAY_MS);
  scene.deploy();
  await scene.pass(13 * DAY_MS);
  expect(await scene.sent("a")).toEqual(["hook.expiring"]);
  expect(await scene.sent("watch")).toEqual(["token.expiring", "hook.disabled"]);
  // This deletes the expired token.
  await site.token(OPS);
  expect(await status()).toMatch(/Webhook a is disabled: its owner's token expired/);
  expect(await status()).not.toContain("expires in");
});

test("a newer token renews a webhook, and the administrator gives it to the cluster", async () => {
  const { scene, site, status } = await start();
  await scene.add("a", {}, (await site.token({ ...OPS, lifetime_seconds: 3_600 })).token);
  expect(await scene.sent("a")).toEqual(["hook.expiring"]);
  const env = { RIMROCK_TOKEN: (await site.token(OPS)).token };
  const renewed = await scene.json("hook enable a --take-over", { env });
  expect(Date.parse(renewed.expires) - Date.now()).toBeGreaterThan(89 * DAY_MS);
  expect(renewed.cluster_owned).toBeUndefined();
  expect(await status()).not.toContain("Webhook");
  await scene.pass(DAY_MS);
  expect((await scene.run("hook enable a --take-over")).out).toContain("belongs to the cluster");
  await scene.json("token revoke ops");
  await scene.pass(400 * DAY_MS);
  await scene.change("x");
  expect(await scene.sent("a")).toEqual(["hook.expiring", "x"]);
});

test("revoking a token names the webhooks that stop with it", async () => {
  const { scene, site } = await start();
  await scene.add("a", {}, (await site.token(OPS)).token);
  expect((await scene.run("token revoke ops")).err).toContain("rimrock hook enable a");
});

test.each([
  ["viewer", 90, 1],
  ["framework", 15, 1],
  ["join", 30, 1],
  ["operator", 14, 0],
])("a %s token for %i days gets %i warnings", async (kind, days, warnings) => {
  const { scene, site, status } = await start();
  await site.token({ kind, principal: "ci", lifetime_seconds: days * 86_400 });
  await scene.pass((days - 1) * DAY_MS);
  expect((await site.json("/events/search?types=token")).events).toHaveLength(warnings);
  expect((await status()).match(/of ci expires in 24 h/g) ?? []).toHaveLength(warnings);
});

test("a viewer learns only how many tokens expire, and is not denied anything", async () => {
  const { scene, site, status } = await start();
  await scene.add("a", {}, (await site.token(OPS)).token);
  await scene.pass(80 * DAY_MS);
  const { token: as } = await site.token({ kind: "viewer", principal: "guest" });
  const audited = scene.tables.audit.size;
  expect(await site.json("/events/search?types=token,hook", { as })).toEqual({ events: [] });
  expect(await status(as)).toMatch(/1 webhook will stop within.*\n\n.*1 token will expire within/);
  expect(scene.tables.audit.size).toBe(audited);
});
