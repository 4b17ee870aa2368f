/** Marathon's API among several callers, and beside Rimrock's own API. */
import { expect, test } from "vitest";
import { startCluster } from "../support/cluster.ts";
import { refusedFields } from "./allowed-fields.ts";
import { listen } from "./listen.ts";

const app = { cmd: "./web" };

test("strangers get 401 and viewers 403, as JSON, and viewers may read", async () => {
  const cluster = await startCluster({ secure: true });
  const token = await cluster.token({ kind: "viewer", principal: "monitor" });
  const json = { message: expect.any(String) };
  expect(await cluster.request("GET", "/v2/apps", undefined, { token: "" })).toMatchObject({
    status: 401,
    json,
  });
  expect(await cluster.request("PUT", "/v2/apps/web", app, { token })).toMatchObject({
    status: 403,
    json,
  });
  const answer = await cluster.fetch("/v2/apps", { headers: { Authorization: `token=${token}` } });
  expect(answer.status).toBe(200);
  expect(answer.headers.get("X-Marathon-Leader")).toBe("http://master.example:80/");
  expect((await listen(cluster, { token })).events).toHaveLength(1);
});

test("a team neither sees nor changes another team's apps", async () => {
  const cluster = await startCluster({ secure: true });
  const token = await cluster.token({ kind: "framework", principal: "shop", roles: ["shop"] });
  const ask = (method: string, path: string, body?: unknown) =>
    cluster.request(method, path, body, { token });
  const heard = await listen(cluster, { token });
  const theirs = { ...app, role: "bank", instances: 2, constraints: [["hostname", "UNIQUE"]] };
  const { version, deploymentId } = (await cluster.request("PUT", "/v2/apps/bank/web", theirs))
    .json;
  await cluster.request("PUT", "/v2/apps/bank/web", { instances: 3 });
  const ids = cluster.tasks().map(({ id }) => id);
  expect(ids).toHaveLength(1);

  for (const path of [
    "apps",
    "apps/*",
    "tasks",
    "groups",
    "groups/apps",
    `groups/versions/${version}`,
    "deployments",
    "queue",
  ])
    expect(await ask("GET", `/v2/${path}`)).toMatchObject({
      status: 200,
      text: expect.not.stringContaining("bank"),
    });
  for (const path of [
    "apps/bank/web",
    "apps/bank/web/tasks",
    "groups/bank",
    "queue/bank/web/delay",
    `deployments/${deploymentId}`,
  ])
    expect((await ask("DELETE", `/v2/${path}`)).status, path).toBe(404);
  expect((await ask("PUT", "/v2/apps/bank/web?force=true", { role: "shop" })).status).toBe(403);
  expect((await ask("PUT", "/v2/groups/bank?dryRun=true", { apps: [] })).status).toBe(403);
  expect((await ask("DELETE", "/v2/groups?force=true")).status).toBe(403);
  expect((await ask("POST", "/marathon/logging", { logger: "ROOT", level: "debug" })).status).toBe(
    403,
  );
  expect((await ask("POST", "/v2/tasks/delete", { ids })).json).toEqual({ tasks: [] });
  expect(cluster.tasks().map(({ id }) => id)).toEqual(ids);

  expect((await ask("PUT", "/v2/apps/shop/web", { ...app, role: "shop" })).status).toBe(201);
  await cluster.request("PUT", "/v2/groups/bank/empty", {});
  expect(heard.text).toContain("api_post_event");
  expect(heard.text).not.toContain("bank");
});

test("a stream has CR LF and signs of life, and reports other readers", async () => {
  const cluster = await startCluster();
  const heard = await listen(cluster, { query: "plan-format=light" });
  await cluster.advance(10_000);
  expect(heard.text).toMatch(/^event: event_stream_attached\r\ndata: \{.*\}\r\n\r\n\r?\n$/);
  await (await listen(cluster)).close();
  const types = heard.events.slice(1).map(({ eventType }) => eventType);
  expect(types).toEqual(["event_stream_attached", "event_stream_detached"]);
});

test("a service of Rimrock's own API shows as an app, and survives a round trip", async () => {
  const cluster = await startCluster();
  const heard = await listen(cluster, { query: "event_type=api_post_event" });
  const healthChecks = [{ intervalSeconds: 0.1, timeoutSeconds: 0.05 }];
  await cluster.request("POST", "/services", {
    ...app,
    id: "web",
    healthChecks,
    rimrock: { canaries: 1 },
  });
  expect(heard.events).toMatchObject([{ appDefinition: { id: "/web" } }]);
  const shown = (await cluster.request("GET", "/v2/apps/web")).json.app;
  expect(refusedFields([shown, heard.events])).toEqual([]);
  expect(shown.healthChecks).toMatchObject([{ intervalSeconds: 1 }]);
  expect((await cluster.request("PUT", "/v2/apps/web?partialUpdate=false", shown)).status).toBe(
    200,
  );
  expect((await cluster.request("GET", "/v2/apps/web/versions")).json.versions).toHaveLength(1);
});

test("the check of allowed fields finds a foreign field at any depth", () => {
  const apps = [{ backoffSeconds: 1, owner: "a", tasks: [{ healthCheckResults: [{ why: "" }] }] }];
  expect(refusedFields({ apps })).toEqual(["app.owner", "health.why"]);
});
