import { createServer } from "node:http";
import { expect, test } from "vitest";
import { plannedChecks } from "../../../agent/core/check-plan.ts";
import { checkOf } from "../../../agent/task-checks/definition.ts";
import { checkHttp } from "../../../agent/task-checks/network.ts";
import { servicesCore } from "../../../worker/frameworks/services/core/core.ts";
import { services } from "../../../worker/frameworks/services/services.ts";
import type * as mesos from "../../../worker/protocol/v1/mesos.ts";
import { listen } from "../../agent/router/scene.ts";
import { app, openShell } from "../api/shell.ts";

const hosts = ["*.shop.example", "shop.example/a", "b.example"];
const ports = [{ name: "http" }, { name: "admin" }];
const web = (fields: object, rimrock: object = { hosts }) =>
  app("web", { portDefinitions: ports, ...fields, rimrock });
const pod = (fields: object) => ({
  id: "pod",
  containers: [
    {
      name: "c",
      resources: { cpus: 1, mem: 32 },
      exec: { command: { shell: "serve" } },
      endpoints: ports,
      ...fields,
    },
  ],
  rimrock: { hosts },
});
const CHECKED = { healthChecks: [{}] };

/** The Host and X-Key that a server gets from the tasks' checks. */
async function sentBy(tasks: readonly { readonly info: mesos.TaskInfo }[]): Promise<string> {
  const sent: unknown[] = [];
  const port = await listen(
    createServer(({ headersDistinct }, response) => {
      sent.push(headersDistinct.host, headersDistinct["x-key"] ?? []);
      response.end();
    }),
  );
  for (const { info } of tasks)
    for (const { kind } of plannedChecks(info)) {
      const check = checkOf(info, kind)?.definition;
      if (check?.type === "HTTP") await checkHttp({ ...check, port }, new AbortController().signal);
    }
  return sent.flat().join(" ").replaceAll(`127.0.0.1:${port}`, "ADDRESS");
}

test.each([
  ["a health check", "shop.example", web(CHECKED)],
  ["MESOS_HTTP", "shop.example", web({ healthChecks: [{ protocol: "MESOS_HTTP" }] })],
  ["a readiness check", "shop.example", web({ readinessChecks: [{ portName: "http" }] })],
  ["a plain check", "shop.example", web({ check: { http: { portIndex: 0 } } })],
  ["a pod's health check", "shop.example", pod({ healthCheck: { http: { endpoint: "http" } } })],
  ["a pod's plain check", "shop.example", pod({ check: { http: { endpoint: "http" } } })],
  ["a wildcard", "www.shop.example", web(CHECKED, { hosts: ["*.shop.example"] })],
  [
    "a port with its own host",
    "b.example",
    web(
      { healthChecks: [{ portIndex: 1 }] },
      { hosts: ["a.example", { host: "b.example", port: "admin" }] },
    ),
  ],
  ["a port without visitors", "shop.example", web({ healthChecks: [{ portIndex: 1 }] })],
  ["a Marathon app", "ADDRESS", web({ ...CHECKED, labels: { HAPROXY_0_VHOST: "a.example" } }, {})],
  ["checkHeaders", "own 1", web(CHECKED, { hosts, checkHeaders: { host: "own", "X-Key": 1 } })],
])("%s sends %s", async (_, expected, definition) => {
  const { cluster, deploy } = await openShell();
  await deploy(definition);
  expect(await sentBy(cluster.tasks())).toBe(expected);
});

test("new headers replace the instances, and invalid ones are rejected", async () => {
  const { cluster, deploy } = await openShell();
  await deploy(web(CHECKED));
  await deploy(web(CHECKED, { checkHeaders: { Host: "own" } }));
  expect(await sentBy(cluster.tasks())).toBe("own");
  for (const [checkHeaders, why] of [
    [{ "a b": "" }, "name must be"],
    [{ A: "b\r\nC: d" }, "printable ASCII"],
    [{ Host: "http://a" }, "must be a hostname"],
    [{ "Content-Length": "1" }, "cannot set"],
  ])
    expect((await deploy(web(CHECKED, { checkHeaders }))).err).toContain(why);
});

test("the plan warns about headers that no check sends", async () => {
  const { deploy } = await openShell();
  expect((await deploy(web({}, { checkHeaders: { A: "b" } }))).out).toContain("has no HTTP check");
  await deploy(web(CHECKED, {}));
  expect((await deploy(web(CHECKED))).out).toContain("rimrock service restart /web");
  const { out } = await deploy(web(CHECKED, { hosts: [...hosts, "c.example"] }));
  expect(out).not.toContain("service restart");
});

test("a service of an earlier release is checked by its address until it is redeployed", async () => {
  let isEarlierRelease = true;
  const step: typeof servicesCore.step = (state, stamped) => {
    for (const row of isEarlierRelease ? state.services.rows() : []) {
      const { seq: _, ...stored } = state.services.put({ ...row, checksHost: undefined });
      state.cold.definitions.put(`${row.id} ${row.version}`, stored);
    }
    return servicesCore.step(state, stamped);
  };
  const builtIns = { services: { ...services, core: { ...servicesCore, step } } };
  const { cluster, deploy, run } = await openShell({ builtIns });
  await deploy(web(CHECKED));
  isEarlierRelease = false;
  await deploy(web({ ...CHECKED, instances: 2, labels: { a: "b" } }));
  expect(await sentBy(cluster.tasks())).toBe("ADDRESS ADDRESS");
  await run("restart web");
  expect(await sentBy(cluster.tasks())).toBe("shop.example shop.example");
});

test("a redirect to the check's own Host stays with the task, and no other server gets its headers", async () => {
  const seen: unknown[] = [];
  const serve = (locations: string[]) =>
    listen(
      createServer(({ headers }, response) => {
        seen.push(headers["x-key"]);
        response.writeHead(302, { location: locations.splice(0, 1) }).end();
      }),
    );
  const other = await serve([]);
  const port = await serve([`http://localhost:${other}/`, `http://127.0.0.1:${other}/`]);
  const headers = [
    { name: "Host", value: "localhost" },
    { name: "X-Key", value: "k" },
  ];
  await checkHttp(
    { type: "HTTP", scheme: "http", host: "127.0.0.1", port, path: "/", headers },
    new AbortController().signal,
  );
  expect(seen).toEqual(["k", "k", undefined]);
});
