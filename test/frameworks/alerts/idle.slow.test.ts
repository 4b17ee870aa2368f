/** Watching a cluster costs nothing while it is healthy. The agent is the production one. */
import { expect, test } from "vitest";
import { PUBLIC_HTTPS } from "../../../worker/api/hook-reach.ts";
import { Keys } from "../../../worker/auth/keys.ts";
import { ROUTER_ATTRIBUTE } from "../../../worker/protocol/agents/router.ts";
import { survey } from "../../../worker/sdk/attention/survey.ts";
import { systemClock } from "../../../worker/sdk/clock.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import { app, dnsCluster } from "../reach/dns-cluster.ts";

const MINUTE_MS = 60_000;

/** What the master and the services are billed for in an hour, some minutes after the last use. */
async function idleHour({ isWatched, instances }) {
  const c = await dnsCluster();
  const network = { reach: PUBLIC_HTTPS, fetch: async () => new Response("") };
  c.site.options = { hookNetwork: network };
  c.site.ports.hooks = { keys: new Keys(c.site.secrets), network };
  c.site.newEdge();
  await c.restartMaster();
  const router = { name: ROUTER_ATTRIBUTE, type: "SCALAR", scalar: { value: 8080 } };
  c.addNode("socket", { hasDns: isWatched, attributes: isWatched ? [router] : [] });
  await c.advance(1_000);
  await c.change("/services", app("/web", instances, { rimrock: { hosts: ["shop.example.com"] } }));
  await c.pass(MINUTE_MS);
  if (isWatched) {
    await c.change("/hooks", { name: "ops", url: "https://ops.example/hook", types: ["alerts"] });
    const { records } = new Operator({ master: c.url, transport: inProcessTransport(c.fetch) });
    const clock = { ...systemClock, now: () => c.nowMs() };
    const found = await c.until(survey((route, query) => records.read(route, query), clock));
    expect([found.concerns, found.unchecked]).toEqual([[], []]);
  }
  await c.pass(5 * MINUTE_MS);
  const objects = [c.plane.master, c.plane.framework("services")];
  const totals = () =>
    objects.flatMap((it) => [it.billed.requests, it.starts, Math.round(it.awakeMs / MINUTE_MS)]);
  const before = totals();
  await c.pass(60 * MINUTE_MS);
  return totals().map((it, at) => it - before[at]);
}

test("a router, a webhook and a status wake nothing on an idle cluster", async () => {
  expect(await idleHour({ isWatched: true, instances: 0 })).toEqual([0, 0, 0, 0, 0, 0]);
});

// A running task has the master record its usage each hour, and a webhook has to pass that event.
test("beside a running service, they cost the master one request an hour", async () => {
  const [requests, ...rest] = await idleHour({ isWatched: false, instances: 1 });
  expect(await idleHour({ isWatched: true, instances: 1 })).toEqual([requests + 1, ...rest]);
  expect(rest.slice(2)).toEqual([0, 0, 0]);
});
