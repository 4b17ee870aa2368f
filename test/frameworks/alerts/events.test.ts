/** The events that begin and end an alert, at their boundaries. */
import { expect, test } from "vitest";
import { describeEvent } from "../../../worker/protocol/records/event-text.ts";
import { advisedCommands, judgeFault } from "../../support/operator-judge.ts";
import { app } from "../api/shell.ts";
import { db, openShop, web } from "./shop.ts";

const lines = async (shop) => (await shop.alerts()).map((it) => `${it.type} ${describeEvent(it)}`);
const types = async (shop) => (await shop.alerts()).map(({ type }) => type);

test("an alert follows after 30 s, and ends after 20 s without a symptom", async () => {
  const shop = await openShop();
  const [task] = shop.tasks("db");
  const after = async (isHealthy, ms) => {
    shop.setHealthy(task, isHealthy);
    await shop.cluster.advance(ms);
    return (await types(shop)).join();
  };
  expect(await after(false, 29_000)).toBe("");
  expect(await after(false, 2_000)).toBe("service.down");
  expect(await after(true, 19_000)).toBe("service.down");
  expect(await after(false, 10_000)).toBe("service.down");
  expect(await after(true, 21_000)).toBe("service.down,service.up");
  expect((await lines(shop))[1]).toBe("service.up Service /shop/db is up again, after 60 s.");
});

test("an open alert about some instances does not hide the loss of the rest", async () => {
  const shop = await openShop();
  for (const task of shop.tasks("web")) {
    shop.setHealthy(task, false);
    await shop.cluster.advance(100_000);
  }
  expect(await types(shop)).toEqual(["service.degraded", "service.down"]);
});

test.each(["stop /shop/web", "delete /shop/web -y"])(
  "`service %s` ends the alert",
  async (line) => {
    const shop = await openShop();
    for (const task of shop.tasks("web")) shop.setHealthy(task, false);
    await shop.cluster.advance(40_000);
    await shop.rimrock(`service ${line}`);
    await shop.cluster.advance(5_000);
    expect((await lines(shop)).slice(1)).toEqual([expect.stringMatching(/up.*stopped or deleted/)]);
  },
);

test("an alert names the first cause along the dependencies, and `service show` does too", async () => {
  const api = web({ id: "api", cmd: "api", dependencies: ["db"], rimrock: { hosts: [] } });
  const shop = await openShop([db(), api, web({ dependencies: ["api"] })]);
  for (const task of [...shop.tasks("web"), ...shop.tasks("api")]) shop.setHealthy(task, false);
  shop.crashAfter("db", 0);
  await shop.cluster.advance(40_000);
  const cause = /The likely cause is \/shop\/db, which keeps failing.*status 7/;
  expect((await lines(shop)).find((it) => it.includes("Service /shop/web"))).toMatch(cause);
  expect((await shop.get("web")).why).toMatch(cause);
});

test("an alert does not describe a dependency in another role", async () => {
  const shop = await openShop([]);
  await shop.deploy(app("vault", { cmd: "vault", role: "private" }));
  await shop.apply(web({ dependencies: ["/vault"] }));
  shop.crashAfter("vault", 0);
  for (const task of shop.tasks("web")) shop.setHealthy(task, false);
  await shop.cluster.advance(40_000);
  expect((await lines(shop)).find((it) => it.includes("/shop/web"))).not.toContain("vault");
});

test("a machine's fault has one alert, whatever it turns into", async () => {
  const shop = await openShop([]);
  shop.agent("west").obstruct("its disk is full");
  await shop.cluster.advance(10_000);
  shop.cutPower("west");
  await shop.cluster.advance(100_000);
  await shop.rimrock("agent gone west -y");
  expect(await lines(shop)).toEqual([
    "agent.down Agent west cannot start tasks: its disk is full",
    "agent.up The alert for agent west has ended: it is gone",
  ]);
});

test("the judge complains of a clean status, a missing alert and an alert that never ends", () => {
  const calls = Array.from({ length: 200 }, (_, at) => ({ atMs: at * 1_000, ok: at >= 120 }));
  const samples = calls.map(({ atMs }) => ({ atMs, concerns: [] }));
  const late = { type: "service.down", time: new Date(100_000).toJSON(), definition: { id: "/a" } };
  const fault = { cause: /disk/, inflictedMs: 0, repairedMs: 120_000 };
  expect(judgeFault(fault, { calls, samples, alerts: [late, late] }).complaints).toEqual([
    "90 s after the fault, status lacks /disk/: (clean)",
    "90 s after the fault, no alert is open.",
    "The events of /a are: down, down.",
    expect.stringContaining("Open alerts: /a."),
  ]);
  expect(advisedCommands('Run "rimrock a b.c" now. Or: rimrock d --e. See: rimrock f')).toEqual([
    "a b.c",
    "d --e",
    "f",
  ]);
});

test("the command that starts a stopped database does not run into the next sentence", async () => {
  const shop = await openShop();
  await shop.rimrock("service stop /shop/db");
  await shop.reportRequests("REQUESTS_FAIL");
  const [{ why }] = await shop.status();
  expect(why).toMatch(/ start \/shop\/db"\. Requests fail/);
  expect(advisedCommands(why)).toEqual(["service start /shop/db"]);
});
