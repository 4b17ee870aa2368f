/** Puts a marker into every value that `.env` can reach, and reads every route as a viewer. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { masterCalls } from "../../worker/api/master-calls.ts";
import { listedPaths } from "../../worker/api/master-endpoints.ts";
import { ROUTES } from "../../worker/frameworks/services/marathon/serve.ts";
import { HIDDEN } from "../../worker/protocol/tasks/confidential.ts";
import { machine } from "../frameworks/api/project.ts";
import { app, openShell } from "../frameworks/api/shell.ts";

const MARKER = "hunter2hunter";
const ENCODED = btoa(MARKER.slice(0, 12));
const openapi = JSON.parse(
  readFileSync(new URL("../../worker/protocol/http/openapi.json", import.meta.url), "utf8"),
);

const web = (id, version, rimrock, more = {}) =>
  app(id, {
    cmd: undefined,
    args: [MARKER],
    env: { PASSWORD: MARKER + version },
    fetch: [{ uri: `data:;base64,${ENCODED}`, destPath: "key" }],
    container: { docker: { image: "web", parameters: [{ key: "entrypoint", value: MARKER }] } },
    healthChecks: [{ protocol: "COMMAND", command: { value: MARKER }, args: [MARKER] }],
    check: { exec: { command: { shell: MARKER } } },
    rimrock,
    ...more,
  });

/** Every GET request, for a cluster with these objects. */
function pathsFor(values) {
  const fill = (path) => path.replace(/\{(\w+)\}/g, (_, name) => values[name] ?? "");
  const own = Object.entries(openapi.paths).flatMap(([path, { get }]) => {
    const named = (get?.parameters ?? []).filter((it) => it.in === "query" && it.name in values);
    const queries = [named, named.filter(({ required }) => required)].map(
      (some) => new URLSearchParams(some.map(({ name }) => [name, values[name]])),
    );
    return get ? queries.map((query) => `${fill(path)}?${query}`) : [];
  });
  const embeds = ["apps.tasks", "apps.failures", "group.apps", "group.groups", "lastUnusedOffers"];
  const marathon = ROUTES.map(({ path }) => {
    const filled = path
      .replace("{id}", values.id.slice(1))
      .replace("{group}", "shop")
      .replace("{part}", values.version);
    return `/marathon${filled}?embed=${embeds.join("&embed=")}`;
  });
  // A scrape waits for the scripted agents, which never answer it, and has only numbers.
  return [...listedPaths, ...own, ...marathon].filter((path) => !path.startsWith("/metrics"));
}

test.each([
  ["a confidential service", { confidential: true }],
  ["a Compose service of an earlier release", { plainEnvironment: true }],
])("a viewer reads no value of %s", async (_, rimrock) => {
  const it = await openShell({ secure: true, agents: [machine("a")] });
  const { cluster } = it;
  const token = await cluster.token({ kind: "viewer", principal: "v" });
  const received = new Map();
  /** Streams stay open, and add to their text. */
  async function read(path, body, as = token) {
    const headers = {
      Authorization: `Bearer ${as}`,
      Accept: path.includes("v2/events") ? "text/event-stream" : "application/json",
      ...(body && { "Content-Type": "application/json" }),
    };
    const init = { method: body ? "POST" : "GET", headers, body: JSON.stringify(body) };
    const response = await cluster.until(cluster.fetch(cluster.url + path, init));
    const key = `${path} ${body?.type ?? ""} ${as === token}`;
    const add = async () => {
      for await (const chunk of response.body ?? [])
        received.set(key, (received.get(key) ?? "") + Buffer.from(chunk));
    };
    void add().catch(() => {});
    await cluster.settle();
    return () => received.get(key) ?? "";
  }
  const streams = [
    await read("/marathon/v2/events"),
    await read("/api/v1", { type: "SUBSCRIBE" }),
    await read("/events"),
  ];
  const deploy = async (version) => {
    const apps = [web("web", version, rimrock), web("queued", 1, rimrock, { cpus: 99 })];
    expect((await it.deploy({ id: "/shop", apps }, "--anyway --force")).err).not.toMatch(/error/);
    return (await cluster.request("GET", "/services/service?id=/shop/web")).json;
  };
  const { version } = await deploy(1);
  cluster.tasks()[0].report({ data: Buffer.from(MARKER) });
  cluster.tasks()[0].setHealthy(false);
  const { framework_id: framework, instances, deployment } = await deploy(2);
  const task = instances.at(-1).tasks[0].id;
  for (const path of pathsFor({ id: "/shop/web", version, framework, task, deployment }))
    await read(path);
  for (const type of Object.keys(masterCalls))
    if (type.startsWith("GET_")) await read("/api/v1", { type });
  await cluster.advance(5_000);

  const leaks = [...received].filter(([, text]) => text.includes(MARKER) || text.includes(ENCODED));
  expect(leaks.map(([request]) => request)).toEqual([]);
  const marked = [...received].flatMap(([key, text]) => (text.includes(HIDDEN) ? key : [])).join();
  for (const path of [
    "/services/service",
    "/services/definition",
    "/services/file",
    "/task-command",
    "/v2/queue",
  ])
    expect(marked).toContain(path);
  for (const stream of streams.slice(0, 2)) expect(stream()).toContain(HIDDEN);

  const definition = "/services/definition?id=/shop/web";
  expect((await read(definition, undefined, cluster.site.admin))()).toContain(MARKER);
  const shown = JSON.parse((await read(definition))());
  const stored = await it.deploy({ ...shown, fetch: [] }, "--force");
  expect(stored).toMatchObject({ code: 1, err: expect.stringContaining(`contains '${HIDDEN}'`) });
  const environment = { RIMROCK_TOKEN: token };
  expect((await it.run("show /shop/web", { environment })).out).toContain(HIDDEN);
});

test("a viewer cannot search hidden commands, and reads those of other services", async () => {
  const { cluster, deploy } = await openShell({ secure: true });
  const token = await cluster.token({ kind: "viewer", principal: "v" });
  await deploy([app("a", { rimrock: { confidential: true } }), app("b")]);
  const { json } = await cluster.request("GET", "/marathon/v2/apps?cmd=serve", undefined, {
    token,
  });
  expect(json.apps).toMatchObject([{ id: "/b", cmd: "serve" }]);
});

test("a custom executor is rejected only with an explicit `confidential`", async () => {
  const { deploy } = await openShell();
  const custom = (rimrock) => deploy(app("a", { executor: "/bin/own", rimrock }));
  expect((await custom({ confidential: true })).err).toContain("with a custom executor");
  expect((await custom({ plainEnvironment: true })).code).toBe(0);
});
