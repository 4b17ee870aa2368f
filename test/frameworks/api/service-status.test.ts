import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

test("a service sums up each check, and counts its instances by version", async () => {
  const { cluster, deploy, services } = await openShell();
  const web = (cmd: string) =>
    app("web", {
      cmd,
      instances: 2,
      portDefinitions: [{ name: "http" }],
      healthChecks: [{ path: "/up" }, { protocol: "COMMAND", command: { value: "test -f ok" } }],
      check: { tcp: { port: 81 } },
    });
  await deploy(web("one"));
  const health_checks = [{ healthy: true }, { healthy: false, last_failure_cause: "exit code 1" }];
  cluster.tasks()[0]?.report({
    rimrock: { health_checks },
    check_status: { type: "TCP", tcp: { succeeded: true } },
  });
  await cluster.settle();
  expect((await services.get("web")).checks).toMatchObject([
    { kind: "health", probe: "HTTP GET /up on port http", passing: 2, failing: 0, unknown: 0 },
    { kind: "health", probe: "test -f ok", passing: 1, failing: 1, failure: "exit code 1" },
    { kind: "report", probe: "TCP on port 81", passing: 1, failing: 0, unknown: 1 },
  ]);

  cluster.onLaunch = () => {};
  await services.deploy(web("two"));
  await cluster.settle();
  const updating = await services.get("web");
  expect(updating.checks?.[0]).toMatchObject({ passing: 0, failing: 0 });
  expect(updating.launched_versions).toMatchObject([
    { number: 2, outdated: false, ready: 0 },
    { number: 1, outdated: true, ready: 1 },
  ]);
});

test("services can be listed with failures first, across pages, and pending means waiting", async () => {
  const { cluster, deploy, services } = await openShell();
  await deploy([app("a", { instances: 0 }), app("b"), app("c")]);
  await services.deploy(app("d", { cpus: 640 }), { anyway: true });
  cluster.onLaunch = (task) => task.end("TASK_FAILED", "no database");
  await services.deploy(app("e", { rimrock: { crashLimit: 1, rollBack: false } }));
  await cluster.advance(11_000);
  const ids: string[] = [];
  let cursor: string | undefined;
  do {
    const page = await services.list({ order: "state", limit: 2, cursor });
    ids.push(...page.services.map(({ id }) => id));
    cursor = page.next;
  } while (cursor);
  expect(ids).toEqual(["/e", "/d", "/b", "/c", "/a"]);
  expect(await services.list({ limit: 2 })).toMatchObject({ next: "/b" });
  for (const state of ["pending", "waiting"])
    expect((await services.list({ state: [state] })).services).toMatchObject([{ id: "/d" }]);
  expect((await cluster.request("GET", "/services?order=size")).status).toBe(400);
});
