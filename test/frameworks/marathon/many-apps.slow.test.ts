import { expect, test } from "vitest";
import { startCluster } from "../support/cluster.ts";

const idle = { cmd: "./x", instances: 0 };

test("10,000 apps use up a principal's share, and their list shows one moment", async () => {
  const cluster = await startCluster({ agents: 0 });
  const apps = Array.from({ length: 10_000 }, (_, index) => ({ ...idle, id: `/a${index}` }));
  expect((await cluster.request("PUT", "/v2/apps", apps)).status).toBe(200);
  const extra = await cluster.request("PUT", "/v2/apps/extra", idle);
  expect([extra.status, extra.json.message]).toEqual([
    409,
    expect.stringContaining("per-user limit of 10,000"),
  ]);

  const unread = await cluster.fetch("/v2/apps?embed=apps.tasks");
  expect((await cluster.request("DELETE", "/v2/apps/a9999")).status).toBe(200);
  const listed = JSON.parse(await cluster.until(unread.text())).apps;
  expect(listed.length).toBe(10_000);
  expect(listed.at(-1)).toMatchObject({ id: "/a9999", tasks: [], labels: {} });
}, 120_000);
