import { expect, onTestFinished, test, vi } from "vitest";
import { principalOfBuiltIn } from "../../worker/api/built-ins.ts";
import { instanceIdOf, taskIdOf } from "../../worker/frameworks/services/model/ids.ts";
import { serviceOf } from "../../worker/protocol/services/framework.ts";
import { differencesOf } from "../../worker/ui/text/differences.ts";
import { listVerdict } from "../../worker/ui/text/services.ts";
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
