/** What Slack, Discord and PagerDuty receive. */

import { readFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { expect, test } from "vitest";
import { HookFeed } from "../../worker/durable/records/hook-feed.ts";
import { bodies } from "../../worker/hooks/formats.ts";
import type { HookMessage } from "../../worker/hooks/message.ts";
import { furtherPagerDutyEvents } from "../../worker/hooks/pagerduty.ts";
import type { Announcement } from "../../worker/protocol/records/events.ts";
import type { HookFormat } from "../../worker/protocol/records/hooks.ts";
import { Lab, ROLE } from "../access/walk/lab.ts";
import { HookScene } from "./hook-scene.ts";

const KEY = "0123456789abcdef0123456789abcdef";

function bodyOf(format: HookFormat, type: Announcement["type"], text: string, types = ["*"]) {
  const message = {
    type,
    text,
    id: "event_1",
    number: 1,
    life: "a",
    time: "2030-01-01T00:00:00.000Z",
    definition: { id: text, message: text, role: "web" },
  } as HookMessage;
  const body = bodies[format]({ message, clusterId: "c", types, routingKey: KEY });
  return JSON.parse(JSON.stringify(body));
}

test("a task's name stays text in Slack and Discord", async () => {
  const scene = await HookScene.start();
  const lab = await Lab.start(scene.site);
  for (const format of ["slack", "discord"]) {
    const line = `hook create - --name ${format} --format ${format} --on task.staging --role ${ROLE}`;
    const { out } = await scene.run(line, { input: `https://${format}.example/in\n` });
    expect(out).toContain(`test it with: rimrock hook test ${format}`);
  }
  await lab.launch("t", {
    name: "<!channel>\n@everyone <@&1> [a](b) *c*",
    command: { value: "a" },
  });
  await scene.sent("slack");
  await scene.sent("discord");
  expect(scene.messages("slack")).toEqual([
    {
      text: expect.stringContaining(
        "&lt;!channel&gt; @\u200beveryone &lt;@\u200b&amp;1&gt; [a]\u200b",
      ),
      mrkdwn: false,
      unfurl_links: false,
      unfurl_media: false,
    },
  ]);
  expect(scene.messages("discord")).toEqual([
    {
      content: expect.stringContaining(
        "\\<!channel\\> @\u200beveryone \\<@\u200b&1\\> \\[a\\](b) \\*c\\*",
      ),
      allowed_mentions: { parse: [] },
      flags: 4,
    },
  ]);
  expect((await scene.run("hook list")).out).toContain("https://discord.example (discord)");
});

test("long texts are cut to each service's limit, and never within an escape or a character", () => {
  const sent = (format: HookFormat, text: string) => bodyOf(format, "job.failing", text);
  expect(sent("slack", "a".repeat(4_000)).text).toBe("a".repeat(4_000));
  expect(sent("slack", "&".repeat(4_000)).text).toMatch(/^(&amp;){700,799}…$/);
  expect(sent("discord", "a".repeat(2_001)).content).toBe(`${"a".repeat(1_999)}…`);
  expect(sent("discord", "*".repeat(2_000)).content).toMatch(/^(\\\*){900,999}…$/);
  expect(sent("discord", "😀".repeat(2_000)).content).toBe(`${"😀".repeat(999)}…`);
  const [a, b] = ["a", "b"].map((end) => sent("pagerduty", "x".repeat(600_000) + end));
  expect([a.payload.summary.length, a.dedup_key.length]).toEqual([1_024, 255]);
  expect(a.dedup_key).not.toBe(b.dedup_key);
  expect(JSON.stringify(a).length).toBeLessThan(512_000);
});

test("an ending event resolves only if the hook has chosen its beginning", () => {
  const sent = (type: Announcement["type"], ...types: string[]) => {
    const { event_action, dedup_key, payload } = bodyOf("pagerduty", type, "nightly", types);
    return [event_action, dedup_key, payload?.severity];
  };
  expect(sent("job.late", "job")).toEqual(["trigger", "rimrock/c/job:nightly", "warning"]);
  expect(sent("job.failing", "job")).toEqual(["trigger", "rimrock/c/job:nightly", "error"]);
  expect(sent("job.deleted", "job")).toEqual(["resolve", "rimrock/c/job:nightly", undefined]);
  expect(sent("job.deleted", "job.deleted")).toEqual(["trigger", "rimrock/c/event_1", "info"]);
  expect(sent("run.failed", "*")).toEqual(["trigger", "rimrock/c/event_1", "error"]);
});

test("deleting a service resolves the alert for its backups too", () => {
  const message = { type: "service.deleted", text: "", definition: { id: "/db" } };
  const delivery = { message, clusterId: "c", types: ["service"] } as never;
  expect([bodies.pagerduty(delivery), ...furtherPagerDutyEvents(delivery)]).toEqual([
    { event_action: "resolve", dedup_key: "rimrock/c/service:/db" },
    { event_action: "resolve", dedup_key: "rimrock/c/deployment:/db" },
    { event_action: "resolve", dedup_key: "rimrock/c/backup:/db" },
  ]);
});

test.each([
  ["service.crash_loop", "service.recovered", true],
  ["service.stuck", "service.recovered", true],
  ["service.backup_failed", "service.backup_disabled", true],
  ["service.failed", "service.deployed", true],
  // The old version runs well after a rollback, but the new one still needs a fix.
  ["service.failed", "service.recovered", false],
] as const)("the alert for %s is resolved by %s: %s", (begins, ends, isResolved) => {
  const [first, last] = [begins, ends].map((type) => {
    const message = { type, text: "", definition: { id: "/db" } };
    const delivery = { message, clusterId: "c", types: ["service"] } as never;
    return [bodies.pagerduty(delivery), ...furtherPagerDutyEvents(delivery)];
  });
  const resolution = { event_action: "resolve", dedup_key: first[0].dedup_key };
  expect(last.some((it) => isDeepStrictEqual(JSON.parse(JSON.stringify(it)), resolution))).toBe(
    isResolved,
  );
});

test("a good backup does not resolve the alert while another member's backup fails", () => {
  const log = { first: 1, cursor: { life: "a", number: 0 } };
  const row = { name: "pd", format: "pagerduty", filter: { types: ["service.backup_failed"] } };
  const sent = [undefined, true].map((ongoing) => {
    const definition = { id: "/db", message: "", ongoing };
    const event = { type: "service.backed_up", number: 1, definition };
    const read = () => [{ ...event, text: JSON.stringify(event) }];
    return new HookFeed(log as never, row as never, undefined).next({ kind: "admin" }, 0, read);
  });
  expect(sent.map((it) => it?.message.type)).toEqual(["service.backed_up", undefined]);
});

test("a stored PagerDuty hook gets the resolving types that its filter lacks", () => {
  const event = { type: "service.recovered", number: 1, definition: { id: "/db", message: "" } };
  const line = { ...event, text: JSON.stringify(event) };
  const log = { first: 1, cursor: { life: "a", number: 0 } };
  const [pagerDuty, slack] = ["pagerduty", "slack"].map((format) => {
    const row = { name: "old", format, filter: { types: ["service.stuck", "service.deployed"] } };
    return new HookFeed(log as never, row as never, undefined).next({ kind: "admin" }, 0, () => [
      line,
    ]);
  });
  expect([pagerDuty?.message.type, slack]).toEqual(["service.recovered", undefined]);
});

test("PagerDuty's alert is triggered and resolved, and its key stays sealed", async () => {
  const scene = await HookScene.start();
  await scene.add("other");
  await scene.run("hook create --name events --format pagerduty --on hook.disabled", {
    input: KEY,
  });
  await scene.run("hook disable other");
  await scene.sent("events");
  scene.deploy();
  await scene.run("hook enable other");
  await scene.sent("events");
  await scene.run("hook test events");
  expect(scene.received[0]?.url).toBe("https://events.pagerduty.com/v2/enqueue");
  const messages = scene.messages("events");
  const keys = { routing_key: KEY, dedup_key: expect.stringMatching(/^rimrock\/.+\/hook:other$/) };
  expect(messages[0]).toMatchObject({
    ...keys,
    event_action: "trigger",
    payload: {
      summary: expect.stringContaining("Webhook other was disabled"),
      severity: "error",
      class: "hook.disabled",
      custom_details: { hook: { name: "other" } },
    },
  });
  expect(messages.slice(-2)).toEqual([
    { ...keys, event_action: "resolve" },
    expect.objectContaining({ routing_key: KEY, event_action: "trigger" }),
  ]);
  await scene.json(`cluster export ${scene.backup}`);
  const { site } = scene;
  const shown = JSON.stringify([
    await Promise.all(["/hooks", "/audit", "/events/search"].map((path) => site.json(path))),
    site.plane().logged,
    readFileSync(scene.backup, "utf8"),
  ]);
  expect(shown).toContain("pagerduty");
  expect(shown).not.toContain(KEY);
});

test("a key in place of the URL is refused without being sent or shown", async () => {
  const scene = await HookScene.start();
  const refusal = await scene.refusal(`hook create ${KEY} --format pagerduty --on job`);
  expect(refusal).toContain("the integration key is read from a prompt");
  expect(refusal).not.toContain(KEY);
});
