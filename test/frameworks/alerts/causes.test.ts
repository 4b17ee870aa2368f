/** One cause is one problem, and the known cause comes first. */
import { expect, test } from "vitest";
import { describeEvent } from "../../../worker/protocol/records/event-text.ts";
import { Machine } from "../../access/machine.ts";
import { app, openShell, WITH_VOLUME } from "../api/shell.ts";
import { on, openShop, web } from "./shop.ts";

const USES = { secrets: { password: { source: "pw" } }, env: { P: { secret: "password" } } };
const apps = (count, more, prefix = "s") =>
  Array.from({ length: count }, (_, at) => app(`${prefix}${at}`, { cpus: 0.01, mem: 32, ...more }));
const lines = async (shop) => (await shop.alerts()).map((it) => `${it.type} ${describeEvent(it)}`);
const types = async (shop) => (await shop.alerts()).map(({ type }) => type);

/** The services have lost their tasks, and the secret that they need. */
async function withoutSecret(services) {
  const shop = await openShop([]);
  const setSecret = async (name = "pw") =>
    expect((await shop.shell(`secret set ${name}`, { input: "value" }).end()).code).toBe(0);
  await setSecret();
  await shop.apply(...services);
  await shop.cluster.advance(70_000);
  await shop.rimrock("secret delete pw -y");
  for (const task of shop.tasks("serve")) shop.crash(task);
  await shop.cluster.advance(300_000);
  return { ...shop, setSecret };
}

test("a secret that many services lack is one line and one alert, and setting it starts them", async () => {
  const shop = await withoutSecret(apps(12, USES));
  expect(await shop.status()).toMatchObject([
    {
      what: "12 services fail for one reason: /shop/s0, /shop/s1, /shop/s10 and others",
      why: expect.stringMatching(/^Secret 'pw' does not exist; create it/),
      outage: true,
    },
  ]);
  expect(await lines(shop)).toEqual([
    expect.stringMatching(/is down\. It cannot start on \w+: Secret 'pw' .* 11 other services/),
  ]);
  expect((await shop.get("s0")).why).toMatch(/^It cannot start on \w+: Secret 'pw' does not exist/);
  expect((await shop.cli("service list --text s0")).out.match(/Secret 'pw'/g)).toHaveLength(1);
  expect((await shop.cli("service show s0")).out).not.toContain("warning");
  const delays = () =>
    shop
      .state()
      .targets.rows()
      .filter(({ backoff }) => backoff).length;
  await shop.setSecret("another");
  expect(delays()).toBe(12);
  await shop.setSecret();
  await shop.cluster.advance(3_000);
  expect(shop.tasks("serve")).toHaveLength(12);
  expect(await shop.status()).toEqual([]);
  await shop.cluster.advance(300_000);
  expect(await types(shop)).toEqual(["service.down", "service.up"]);
});

test("when the service with the alert goes, another one sends it", async () => {
  const shop = await withoutSecret(apps(3, USES));
  const [{ definition }] = await shop.alerts();
  await shop.rimrock(`service delete ${definition.id} -y`);
  await shop.cluster.advance(31_000);
  expect(await types(shop)).toEqual(["service.down", "service.up", "service.down"]);
  expect((await lines(shop))[2]).toContain("1 other service has the same cause");
});

test("an old alert does not stand for a service that fails much later", async () => {
  const shop = await withoutSecret([...apps(2, USES), app("late", { cmd: "late", ...USES })]);
  await shop.cluster.advance(60_000);
  shop.crash(shop.tasks("late")[0]);
  await shop.cluster.advance(40_000);
  expect((await lines(shop)).slice(1)).toEqual([expect.stringContaining("/shop/late is down")]);
  expect(await shop.status()).toHaveLength(1);
});

test("each team gets its alert, which names no other team's service", async () => {
  const shop = await withoutSecret([...apps(2, USES), ...apps(2, { ...USES, role: "ml" }, "m")]);
  const alerts = await shop.alerts();
  expect(alerts.map(({ definition }) => definition.role).sort()).toEqual(["*", "ml"]);
  for (const { definition } of alerts)
    expect(definition.message).not.toContain(definition.role === "ml" ? "/shop/s" : "/shop/m");
  expect(await shop.status()).toHaveLength(1);
});

test("a covered service that then fails for a reason of its own sends its alert", async () => {
  const shop = await withoutSecret(apps(2, USES));
  const [{ definition }] = await shop.alerts();
  shop.launches.serve = (task) =>
    task.id.startsWith(definition.id.replace("/shop/", "shop_"))
      ? shop.refuse(task)
      : shop.crash(task);
  await shop.setSecret();
  await shop.cluster.advance(60_000);
  expect((await shop.alerts()).map((it) => it.definition.id).sort()).toEqual([
    "/shop/s0",
    "/shop/s1",
  ]);
});

test.each([
  [3, 3],
  [4, 1],
])("a lost machine with %i services has %i alerts for them", async (count, expected) => {
  const shop = await openShop(apps(count, on("south")));
  shop.cutPower("south");
  await shop.cluster.advance(200_000);
  expect((await types(shop)).filter((it) => it === "service.down")).toHaveLength(expected);
  expect((await shop.status()).filter(({ outage }) => outage)).toHaveLength(expected);
});

test("services with data on a lost machine keep their own advice", async () => {
  const shop = await openShop(apps(4, { ...on("south"), ...WITH_VOLUME }));
  shop.cutPower("south");
  await shop.cluster.advance(200_000);
  expect((await types(shop)).filter((it) => it === "service.down")).toHaveLength(4);
});

test("a revoked key is named as the cause", async () => {
  const { cluster, start } = await openShell({ agents: 0 });
  const capabilities = ["MULTI_ROLE", "HIERARCHICAL_ROLE", "RESERVATION_REFINEMENT"];
  const facts = { hostname: "a", resourceNames: ["cpus", "mem", "disk"], capabilities };
  const own = await cluster.until(Machine.joined(cluster.site, {}, facts));
  void own.poll();
  await cluster.request(
    "POST",
    "/services",
    app("/db", { cpus: 0.1, mem: 32, portDefinitions: [], ...WITH_VOLUME }),
  );
  await cluster.advance(5_000);
  await start(`token revoke ${own.keyId}`).end();
  await cluster.advance(5_000);
  const { concerns } = JSON.parse((await start("status --json").end()).out);
  const { events } = (await cluster.request("GET", "/events/search?types=alerts")).json;
  const texts = [...concerns.map(({ why }) => why), ...events.map(describeEvent)];
  expect(texts).toEqual(Array(4).fill(expect.stringContaining("Its key was revoked")));
});

test("requests that fail after an update point to it, but not after the first deployment", async () => {
  const shop = await openShop();
  const why = async () => {
    await shop.reportRequests("REQUESTS_FAIL");
    const [found] = await shop.status();
    await shop.reportRequests(undefined);
    return found.why;
  };
  expect(await why()).not.toContain("update");
  await shop.change(web({ cmd: "web --port 1" }));
  expect(await why()).toMatch(/^This began just after an update\. .*service rollback \/shop\/web"/);
  await shop.cluster.advance(700_000);
  expect(await why()).not.toContain("update");
});

test("partial failures are a degraded service, and name the failing instance", async () => {
  const shop = await openShop();
  const [task] = shop.tasks("web");
  const { id } = shop
    .state()
    .instances.rows()
    .find((it) => it.launch.tasks[0].id === task.id);
  await shop.reportRequests("REQUESTS_FAIL", { type: "PART", instanceId: id });
  await shop.cluster.advance(31_000);
  expect(await lines(shop)).toEqual([
    `service.degraded Service /shop/web fails some of its requests. Some requests fail with a 5xx status at the router on west. All of them went to task ${task.id} on south.`,
  ]);
  expect((await shop.status()).map(({ outage }) => outage)).toEqual([undefined]);
});

test("one client on one URL is a line in `status`, and no alert", async () => {
  const shop = await openShop();
  await shop.reportRequests("REQUESTS_FAIL", { type: "URL", path: "/old" });
  await shop.cluster.advance(100_000);
  expect(await shop.status()).toMatchObject([
    { severity: "waiting", why: expect.stringContaining("requests for /old fail") },
  ]);
  expect(await shop.alerts()).toEqual([]);
});

test("a service that lacks its secret keeps its room on a full cluster", async () => {
  const shop = await openShop([]);
  const setSecret = () => shop.shell("secret set pw", { input: "value" }).end();
  await setSecret();
  await shop.apply(...apps(1, { ...USES, cpus: 1 }));
  const queue = { name: "queue", command: "work", role: "lab", cpus: 1, mem: 16, instances: 100 };
  await shop.cluster.until(shop.operator.runs.create(queue));
  await shop.cluster.advance(70_000);
  await shop.rimrock("secret delete pw -y");
  shop.crash(shop.tasks("serve")[0]);
  await shop.cluster.advance(40_000);
  await setSecret();
  await shop.cluster.advance(3_000);
  expect(shop.tasks("serve")).toHaveLength(1);
});
