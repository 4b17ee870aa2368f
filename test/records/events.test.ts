/** `/events` through the edge: what is reported, resuming, gaps, and who may read on. */
import { expect, test } from "vitest";
import { describeEvent } from "../../worker/protocol/records/event-text.ts";
import { parseMomentMs } from "../../worker/std/moment.ts";
import { down, Lab, ROLE, registration, reserved, TASK } from "../access/walk/lab.ts";
import { type Sent, TestDeployment } from "../control-plane/deployment.ts";
import { Yard } from "./lists/yard.ts";
import { ServerEvents } from "./server-events.ts";

async function open(site: TestDeployment, query = "", sent: Sent = {}) {
  const stream = new ServerEvents(
    await site.request(`/events?${query}`, { as: site.admin, ...sent }),
  );
  await site.settle(undefined);
  return stream;
}

const wait = ({ clock }: TestDeployment, ms: number) => clock.runUntil(clock.nowMs + ms);
const weigh = (site: TestDeployment, weight: number, roles = ["web"]) =>
  site.json("/weights", { method: "PUT", body: roles.map((role) => ({ role, weight })) });
const manyRoles = Array.from({ length: 100 }, (_, at) => `role${at}`);

test("everything that an operator can see change is an event", async () => {
  const lab = await Lab.start();
  const {
    site,
    session: { agent_id },
  } = lab;
  await lab.launch("bad", {});
  await lab.json("/policy", { method: "PUT", body: { policy: "priority" } });
  await lab.call("UNRESERVE_RESOURCES", { agent_id, resources: [reserved] });
  await lab.call("STOP_MAINTENANCE", { machines: [down] });
  for (const type of ["DEACTIVATE_AGENT", "REACTIVATE_AGENT"]) await lab.call(type, { agent_id });
  await wait(site, 200_000);
  await lab.json("/agent-link/v1/register", {
    as: lab.tokens.agent,
    body: registration("next", agent_id),
  });
  await lab.call("DRAIN_AGENT", { agent_id });
  await lab.call("MARK_AGENT_GONE", { agent_id });
  await lab.call("TEARDOWN", { framework_id: { value: lab.framework.frameworkId } });
  const { events } = await open(site, "after=0");
  expect(events.map(({ number }) => number)).toEqual(events.map((_, at) => at + 1));
  const lines = events
    .filter(({ type }) => !/^(audit|usage)/.test(type))
    .map((event) => `${event.type}: ${describeEvent(event)}\n`);
  await expect(
    lines.join("").replaceAll("topsecret-", "").replaceAll(agent_id.value, "AGENT"),
  ).toMatchFileSnapshot("events.txt");
});

test.each([
  "/state",
  "/slaves",
  "/tasks",
  "/roles",
  "/weights",
  "/audit",
  "/tokens",
  "/events/search",
  "/services",
  "/jobs",
  "/runs",
  "GET_TASKS",
  "GET_QUOTA",
])("the events after the number of %s are the changes since it was read", async (read) => {
  const site = await TestDeployment.start();
  await weigh(site, 2);
  const [path, body] = read.startsWith("/") ? [read] : ["/api/v1", { type: read }];
  const { headers } = await site.request(path, { as: site.admin, body });
  await weigh(site, 3);
  const { events } = await open(site, `types=weight&after=${headers.get("Rimrock-Event")}`);
  expect(events).toMatchObject([{ before: 2, after: 3, life: headers.get("Rimrock-Life") }]);
});

test("each new status is one event, whether or not the framework acknowledges", async () => {
  const yard = await Yard.start();
  await yard.launchAll(["a"]);
  const stream = await open(yard.site, "types=task");
  const first = await yard.report("a", "TASK_RUNNING");
  await yard.report("a", "TASK_RUNNING", { healthy: false });
  expect(stream.types).toEqual(["task.running", "task.updated"]);
  await yard.call("ACKNOWLEDGE", { acknowledge: first });
  await yard.report("a", "TASK_FAILED", { message: "Command terminated with signal Killed" });
  expect(stream.events.map(({ task }) => task.status)).toMatchObject([
    {},
    { healthy: false },
    { exit_code: 137 },
  ]);
});

test("Last-Event-ID resumes across a restart, and wins over the URL", async () => {
  const site = await TestDeployment.start();
  const first = await open(site, "after=0&types=weight.*");
  await weigh(site, 2);
  site.plane().master.evict();
  await site.settle(first.ended);
  await weigh(site, 3);
  const second = await open(site, "after=0&types=weight.*", {
    headers: { "Last-Event-ID": first.messages.at(-1)?.id ?? "" },
  });
  expect([...first.events, ...second.events].map(({ after }) => after)).toEqual([2, 3]);
});

test("filters choose by role tree, task and agent; a heartbeat moves past the rest", async () => {
  const { site } = await Lab.start();
  const stream = await open(site, "role=web");
  await weigh(site, 2, ["web", "web/a", "webs"]);
  await wait(site, 15_000);
  expect(stream.events.map(({ role }) => role)).toEqual(["web", "web/a"]);
  const [last] = (await site.json("/events/search?limit=1")).events;
  expect(stream.messages.at(-1)).toMatchObject({
    event: "heartbeat",
    id: `${last.number}@${last.life}`,
  });
  expect((await open(site, `after=0&task=${TASK}&agent=host&role=${ROLE}`)).types).toEqual([
    "task.staging",
  ]);
});

test("a gap is refused with the oldest cursor, and ends the stream of a slow reader", async () => {
  const site = await TestDeployment.start();
  Object.assign(site.ports, { logBounds: { events: 10, bytes: 1 } });
  const unread = await site.request("/events", { as: site.admin });
  for (let weight = 2; weight < 10; weight++) await weigh(site, weight, manyRoles);
  const slow = new ServerEvents(unread);
  await site.settle(slow.ended);
  expect(slow.messages.at(-1)).toMatchObject({
    event: "gap",
    data: expect.stringContaining("/tasks/search"),
  });
  const refusal = await site.json("/events?after=0").catch(String);
  const oldest = Number(/410 Events were missed.* (\d+)@/.exec(refusal)?.[1]);
  expect((await open(site, `after=${oldest}`)).events[0].number).toBe(oldest + 1);
  for (const after of [oldest - 1, 999_999, `${oldest}@other`])
    expect(await site.status(`/events?after=${after}`, { as: site.admin })).toBe(410);
});

test("a reader that takes nothing is dropped", async () => {
  const site = await TestDeployment.start();
  await site.request("/events", { as: site.admin });
  const readers = async () => (await site.json("/metrics/snapshot"))["rimrock/events/readers"];
  expect(await readers()).toBe(1);
  await wait(site, 150_000);
  expect(await readers()).toBe(0);
});

test("offers cost no row of their own while nobody reads them", async () => {
  const lab = await Lab.start();
  const { site } = lab;
  const decline = async () => {
    await wait(site, 5_000);
    const { offers } = await site.settle(lab.framework.next("OFFERS"));
    await lab.json(
      "/api/v1/scheduler",
      lab.schedulerCall("DECLINE", { offer_ids: [offers.offers[0].id] }),
    );
  };
  const before = site.plane().store.rowsWritten;
  for (let round = 0; round < 8; round++) await decline();
  // The minute's own records may fall into this time.
  expect(site.plane().store.rowsWritten - before).toBeLessThan(5);
  const stream = await open(site, "after=0&types=offer.declined");
  await decline();
  expect(stream.events.map(({ offers }) => offers.count)).toEqual(Array(9).fill(1));
});

test("an open stream obeys new access lists, and ends with its token", async () => {
  const site = await TestDeployment.start();
  const { token, id } = await site.token({ kind: "viewer", principal: "v" });
  const stream = await open(site, "", { as: token });
  await weigh(site, 2);
  await site.json("/acls", { method: "PUT", body: { permissive: false } });
  await weigh(site, 3);
  await site.json(`/tokens/${id}`, { method: "DELETE" });
  await site.settle(stream.ended);
  expect(stream.events).toMatchObject([{ type: "weight.changed", after: 2 }]);
});

test("an open read-only realm shows no audit entries", async () => {
  const site = await TestDeployment.start({ openRealms: ["readonly"] });
  const stream = await open(site, "types=audit,weight", { as: undefined });
  await weigh(site, 2);
  expect(stream.types).toEqual(["weight.changed"]);
  expect(await site.json("/events/search?types=audit", { as: undefined })).toEqual({ events: [] });
});

test("pages go back without gap or repeat while new events arrive", async () => {
  const site = await TestDeployment.start();
  await weigh(site, 2, manyRoles);
  const roles = [];
  for (let cursor = ""; cursor !== undefined;) {
    const page = await site.json(`/events/search?types=weight&limit=25&since=1h&cursor=${cursor}`);
    await weigh(site, roles.push(...page.events.map(({ role }) => role)));
    cursor = page.next;
  }
  expect(roles).toEqual(manyRoles.toReversed());
  expect(await site.json("/events/search?until=1h")).toEqual({ events: [] });
});

test.each([
  ["/events?after=-1", "an event number"],
  ["/events?type=task", "Did you mean 'types'"],
  ["/events?types=task.faild", "task.failed"],
  ["/events?role=a&role=b", "one value"],
  ["/events/search?limit=1001", "1 to 1000"],
  ["/events/search?since=2026-02-30", "a date like"],
])("%s is refused", async (path, words) => {
  await expect((await TestDeployment.start()).json(path)).rejects.toThrow(
    new RegExp(`^400 .*${words}`),
  );
});

test.each([
  "2h",
  "-2h",
  "2026-03-01",
  "2026-03-01 00:00",
  "2026-03-01T01:00:00 01:00",
  "2026-02-28T19:00-0500",
  "1772323200",
])("%s is a moment", (text) =>
  expect(parseMomentMs(text, Date.UTC(2026, 2, 1, 2))).toBe(Date.UTC(2026, 2, 1)),
);

test("an event names its job, even if the name is a part of a word in the message", () => {
  const definition = { id: "lim", message: "It passed its time limit" };
  expect(describeEvent({ type: "job.failing", definition })).toMatch(/^Job lim\b/);
});
