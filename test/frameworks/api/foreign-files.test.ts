/** Definitions as they were written for Marathon and Chronos, and as people write YAML. */
import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

const docker = (parameters: Record<string, string>) => ({
  image: "web:1",
  network: "BRIDGE",
  parameters: Object.entries(parameters).map(([key, value]) => ({ key, value })),
});
const VIP = { portDefinitions: [{ labels: { VIP_0: "/web:80" } }] };

test.each<[object, string]>([
  [VIP, "VIP_0 is ignored: Rimrock has no virtual IPs. Use the DNS name web.marathon.mesos"],
  [{ env: { DB: "db.marathon.l4lb.thisdcos.directory:5432" } }, "thisdcos.directory do not"],
  [
    { labels: { HAPROXY_0_STICKY: "true", HAPROXY_0_PATH: "/" } },
    "load balancer labels, so they have no effect: HAPROXY_0_STICKY.",
  ],
  [
    { labels: { HAPROXY_1_VHOST: "a.example" } },
    "load balancer labels, so they have no effect: HAPROXY_1_VHOST.",
  ],
  [{ container: { docker: docker({ restart: "always" }) } }, "'restart' is ignored"],
  [{ healthChecks: [{ intervalSecs: 1 }] }, "'healthChecks[0].intervalSecs' is unknown"],
  [{ container: { type: "MESOS", portMappings: [{}] } }, "container.portMappings is ignored"],
])("/v2 and import accept %j with a warning", async (fields, warning) => {
  const { cluster, services } = await openShell();
  const sent = { id: "/web", cmd: "serve", instances: 0, ...fields };
  const found = { services: [sent], groups: [] };
  const { notes } = await cluster.until(services.import(found, { plan: true }));
  expect(notes).toEqual([{ id: "/web", why: expect.stringContaining(warning) }]);
  const { status, headers } = await cluster.request("POST", "/v2/apps", sent);
  expect([status, headers.get("Warning")]).toEqual([201, expect.stringContaining(warning)]);
});

test("a response that is sent back gets no warning", async () => {
  const { cluster } = await openShell();
  await cluster.request("POST", "/v2/apps", app("web", { healthChecks: [{}] }));
  const { json } = await cluster.request("GET", "/v2/apps/web");
  const sent = { ...json.app, version: undefined };
  const { status, headers } = await cluster.request("PUT", "/v2/apps/web?force=true", sent);
  expect([status, headers.get("Warning")]).toEqual([200, null]);
});

test("the plans of services and jobs show the warnings", async () => {
  const { deploy, start } = await openShell();
  expect((await deploy(app("web", VIP), "--plan")).out).toContain("warning: The port label VIP_0");
  const input = { name: "a", cmd: "curl leader.mesos" };
  expect((await start("job create - --plan", { input }).end()).out).toContain(
    "! The name leader.mesos",
  );
});

test("Docker's net becomes the network of apps and Chronos jobs, and name stays behind", async () => {
  const { cluster } = await openShell();
  const sent = docker({ net: "backend", name: "web", "shm-size": "1g" });
  await cluster.request("POST", "/v2/apps", { id: "web", container: { docker: sent } });
  const job = { name: "a", command: "true", container: sent, retrys: 1 };
  const { status, headers } = await cluster.request("POST", "/scheduler/iso8601", job);
  expect([status, headers.get("Warning")]).toEqual([
    204,
    expect.stringMatching(/'retrys' is unknown.*'name' is ignored/),
  ]);
  await cluster.advance(5_000);
  const container = {
    docker: { network: "USER", parameters: [{ key: "shm-size" }, { key: "label" }] },
    network_infos: [{ name: "backend" }],
  };
  expect(cluster.tasks().map(({ info }) => info.container)).toMatchObject([container, container]);
  const { json } = await cluster.request("GET", "/v2/apps/web");
  expect(json.app.container.docker.parameters).toEqual(sent.parameters);
});

test("an app without a role takes the one whose resources it accepts", async () => {
  const { cluster } = await openShell();
  const accepting = (role: string) => app("web", { acceptedResourceRoles: ["*", role] });
  const created = await cluster.request("POST", "/v2/apps", accepting("slave_public"));
  expect([created.status, created.json.role]).toEqual([201, "slave_public"]);
  const changed = await cluster.request("PUT", "/v2/apps/web?force=true", accepting("other"));
  expect(changed.json.details[0].errors).toEqual([expect.stringContaining("set 'role'")]);
});

test("services, jobs and runs take units, unquoted variables and commands of one letter", async () => {
  const { cluster } = await openShell();
  const post = async (path: string, more: object) => {
    const fields = { cpus: 0.1, mem: "0.25G", env: { PORT: 8080, DEBUG: true }, ...more };
    return (await cluster.request("POST", path, fields)).status;
  };
  expect(
    await post("/services", { id: "a", cmd: "w", rimrock: { drainSeconds: "1m" } }),
  ).toBeLessThan(300);
  expect(await post("/jobs", { name: "a", cmd: "w", timeLimitSeconds: "1h" })).toBeLessThan(300);
  expect(await post("/runs", { command: "w", timeoutSeconds: "90s" })).toBe(201);
  expect(await post("/services", { id: "b", cmd: "w", env: { VERSION: 1.1 } })).toBe(400);
  const { json } = await cluster.request("GET", "/services/service?id=/a");
  expect(json.definition).toMatchObject({
    mem: 256,
    env: { PORT: "8080", DEBUG: "true" },
    rimrock: { drainSeconds: 60 },
  });
});
