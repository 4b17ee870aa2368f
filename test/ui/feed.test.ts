import { expect, test } from "vitest";
import { changesOf, feedTypes } from "../../worker/ui/text/feed.ts";
import { startCluster } from "../frameworks/support/cluster.ts";

const linesOf = (page) =>
  changesOf(page).map(({ lead, subject, action, detail }) =>
    [lead, subject, action, detail && `(${detail})`].filter(Boolean).join(" "),
  );

test("the feed tells a deployment from scaling, and has nothing about frameworks", async () => {
  const cluster = await startCluster({ agents: 2 });
  for (const instances of [1, 3]) {
    const web = { id: "/web", cmd: "serve", cpus: 0.1, mem: 32, instances };
    await cluster.request("POST", "/services", web);
    await cluster.advance(30_000);
  }
  const { json } = await cluster.request("GET", `/events/search?types=${feedTypes}`);
  expect(linesOf(json)).toEqual([
    "/web was scaled to 3 instances",
    "/web was deployed (Version 1, 1 instance)",
    "2 machines joined (agent-1, agent-2)",
  ]);
});

test("the feed folds a burst into one change, and admits that a page may cut it", () => {
  const at = (minute: number) => new Date(minute * 60_000).toISOString();
  const preempted = (minute: number) => ({
    type: "task.preempted",
    time: at(minute),
    task: { id: `sweep-0123abcd.${minute}`, framework: { principal: "rimrock:runs" } },
    preemption: { claim: { name: "service /web" } },
  });
  const events = [40, 39, 20, 19].map(preempted);
  expect(linesOf({ events, next: "1@a" })).toEqual([
    "Run sweep-0123abcd was preempted (2 tasks made room for service /web)",
    "Run sweep-0123abcd was preempted (2+ tasks made room for service /web)",
  ]);
});
