import { expect, onTestFinished, test, vi } from "vitest";
import { principalOfBuiltIn } from "../../worker/api/built-ins.ts";
import { instanceIdOf, taskIdOf } from "../../worker/frameworks/services/model/ids.ts";
import { serviceOf } from "../../worker/protocol/services/framework.ts";
import { secretUsesOf } from "../../worker/protocol/services/secret-uses.ts";
import { currentFailure } from "../../worker/sdk/service-failure.ts";
import { differencesOf } from "../../worker/ui/text/differences.ts";
import { otherMountsOf, programsOf } from "../../worker/ui/text/service-definition.ts";
import { listVerdict, mainUrl, recentSetback, rolloutRows } from "../../worker/ui/text/services.ts";
import { taskName } from "../../worker/ui/text/task-verdict.ts";
import { startCluster } from "../frameworks/support/cluster.ts";
import { surveyOf } from "./surveyor.ts";

test("a difference names the innermost field, and shows a list whole when its length changes", () => {
  const before = { env: { A: "1", B: "2" }, checks: [{ path: "/" }], args: ["a"] };
  const after = { env: { constructor: "3", A: "1" }, checks: [{ path: "/up" }], args: ["b", "a"] };
  expect(differencesOf(before, after)).toEqual([
    { field: "env.B", before: '"2"' },
    { field: "env.constructor", after: '"3"' },
    { field: "checks.0.path", before: '"/"', after: '"/up"' },
    { field: "args", before: '["a"]', after: '["b","a"]' },
  ]);
  expect(differencesOf({ a: 1, b: 2 }, { b: 2, a: 1 })).toEqual([]);
});

test("a deployment under way needs no attention, and one that is paused does", () => {
  expect(listVerdict({ states: { running: 2, deploying: 1 } })).toBe("3 services");
  expect(listVerdict({ states: { running: 2, paused: 1 } })).toBe(
    "1 of 3 services needs attention",
  );
});

test("a failure or a rollback stands out only while it is news", () => {
  const at = (minute: number) => new Date(minute * 60_000).toISOString();
  const shown = (state: string, failed: number) =>
    currentFailure({ state, version: at(50), last_failure: { at: at(failed) } }, 55 * 60_000);
  expect(shown("running", 54)).toBeUndefined();
  expect(shown("deploying", 49)).toBeUndefined();
  expect(shown("degraded", 54)).toBeDefined();
  expect(shown("stopped", 1)).toBeDefined();
  const running = (state: string, more: object) =>
    currentFailure({ state: "running", last_failure: { at: at(54), state }, ...more }, 55 * 60_000);
  expect(running("TASK_FAILED", { restarts: 1 })).toBeDefined();
  expect(running("TASK_ERROR", { restarts: 1 })).toBeUndefined();
  expect(running("TASK_ERROR", { last_deployment: { rolls_back: "d1" } })).toBeDefined();
  const last_deployment = { state: "succeeded", rolls_back: "d1", ended: at(0) };
  expect(recentSetback({ last_deployment }, 59 * 60_000)).toBe(last_deployment);
  expect(recentSetback({ last_deployment }, 61 * 60_000)).toBeUndefined();
});

test("a rollout shows the new version before it has an instance", () => {
  const launched_versions = [{ version: "a", number: 1, outdated: true, instances: 3, ready: 3 }];
  const rows = rolloutRows({
    version: "b",
    version_number: 2,
    counts: { wanted: 3 },
    launched_versions,
  });
  expect(rows.map(({ name, text }) => `${name}: ${text}`)).toEqual([
    "v2 (new): 0 of 3 ready",
    "v1 (old): 3 left",
  ]);
});

test("a service's main URL is its own hostname, unless that is a wildcard", () => {
  const local = "http://web.localhost:80/";
  expect(mainUrl([local, "http://*.example.com/", "http://example.com/"])).toBe(
    "http://example.com/",
  );
  expect(mainUrl([local, "http://*.example.com/"])).toBe(local);
});

test("a pod shows the programs, mounts and secrets of all its containers", () => {
  const pod = {
    secrets: { db: { source: "prod/db:password" }, unused: { source: "other" } },
    environment: { PLAIN: "1" },
    volumes: [{ name: "key", secret: "db" }, { name: "logs", host: "/var/log" }, { name: "tmp" }],
    containers: [
      { name: "web", image: { id: "nginx" }, environment: { PW: { secret: "db" } } },
      { name: "side", exec: { command: { argv: ["echo", "a b"] } }, environment: {} },
    ],
  };
  expect(programsOf(pod)).toEqual([
    { container: "web", image: "nginx", command: "" },
    { container: "side", command: "echo 'a b'" },
  ]);
  expect(otherMountsOf(pod)).toEqual([
    ["logs", "Host path /var/log"],
    ["tmp", "Temporary directory"],
  ]);
  expect(secretUsesOf(pod)).toEqual([
    { secret: "prod/db", as: "file", name: "key" },
    { secret: "prod/db", as: "variable", name: "PW" },
  ]);
});

test("a task leads to its service, unless another Marathon launched it", () => {
  const id = taskIdOf(instanceIdOf("/shop/api.v2", crypto.randomUUID()), "_app", 3);
  const of = (principal: string) =>
    serviceOf({ id, framework: { id: "f", name: "marathon", user: "", principal } });
  expect(of(principalOfBuiltIn("services"))).toBe("/shop/api.v2");
  expect(of("marathon")).toBeUndefined();
});

test("the overview asks for services only in a cluster that has some, and names the troubled", async () => {
  const cluster = await startCluster({ agents: 1 });
  expect((await surveyOf(cluster)).paths).not.toContain("/services");
  cluster.onLaunch = (task) => task.end("TASK_FAILED", "no database");
  const apps = Array.from({ length: 12 }, (_, at) => ({
    id: `/app${at}`,
    cmd: "serve",
    cpus: 0.1,
    mem: 32,
    rimrock: { crashLimit: 1, rollBack: false },
  }));
  const deployed = await cluster.request("POST", "/services", apps);
  expect(deployed.json?.deployment, deployed.text).toBeDefined();
  await cluster.request("POST", "/services?anyway=true", { id: "/huge", cmd: "serve", cpus: 640 });
  await cluster.settle();
  const later = vi.spyOn(Date, "now").mockReturnValue(cluster.nowMs() + 6 * 60_000);
  onTestFinished(() => later.mockRestore());
  const { concerns } = await surveyOf(cluster);
  expect(concerns[0]).toMatchObject({
    what: "Service /app0 is in a crash loop",
    why: expect.stringContaining("no database"),
  });
  expect(concerns.slice(10).map(({ severity, what }) => `${severity}: ${what}`)).toEqual([
    "failed: Service /app8 is in a crash loop",
    "failed: Service /app9 is in a crash loop",
    "failed: Service /huge is still being deployed",
  ]);
});

test("a task is shown under the name of its service or job", () => {
  const instance = instanceIdOf("/shop/web", crypto.randomUUID());
  const shown = (id: string, name: string, principal: string) =>
    taskName({ id, name, framework: { id: "f", name: "f", user: "", principal } });
  const services = principalOfBuiltIn("services");
  expect([
    shown(taskIdOf(instance, "_app", 3), "web.shop", services),
    shown(taskIdOf(instance, "proxy", 1), "proxy", services),
    shown("ct:1000:0:backup:", "ChronosTask:backup", principalOfBuiltIn("jobs")),
    shown(taskIdOf(instance, "_app", 3), "web.shop", "another"),
    shown("task-1", "", "another"),
  ]).toEqual(["/shop/web", "/shop/web (proxy)", "backup", "web.shop", "task-1"]);
});

test("a search of tasks finds a service's by the service's id", async () => {
  const cluster = await startCluster({ agents: 1 });
  const apps = ["/shop/web", "/shop/db"].map((id) => ({ id, cmd: "serve", cpus: 0.1, mem: 32 }));
  await cluster.request("POST", "/services", apps);
  await cluster.settle();
  const found = await cluster.request("GET", "/tasks/search?text=/shop/web");
  expect(found.json?.tasks.map(taskName), found.text).toEqual(["/shop/web"]);
});
