/** Bridge mode and named networks without Docker: launches, placement and addresses. */
import { expect, test } from "vitest";
import { surveyMachines } from "../../../worker/frameworks/fit/survey.ts";
import { Operator } from "../../../worker/sdk/operator.ts";
import { inProcessTransport } from "../../../worker/sdk/transport.ts";
import type { TestTask } from "../support/task.ts";
import { app, openShell } from "./shell.ts";

const NO_DOCKER = ["docker", "privileged"] as const;
const BRIDGE = { name: "mesos-bridge", maps_ports: true };
const FULL = {
  hostname: "full",
  resources: "cpus:8;mem:8192;disk:1000;ports:[31000-31000]",
  lacks: NO_DOCKER,
  networks: [BRIDGE, { name: "blue", maps_ports: true }, { name: "plain" }],
};
const OLD = { hostname: "old", lacks: NO_DOCKER };
const PROCESS = { hostname: "process", lacks: [...NO_DOCKER, "cgroups", "images"] } as const;
const BROKEN = {
  hostname: "broken",
  lacks: NO_DOCKER,
  networks: [
    { name: "mesos-bridge", problem: "the program iptables is missing; install iptables" },
  ],
};
const BRIDGED = { networks: [{ mode: "container/bridge" }] };
const on = (...names: string[]) => ({ networks: names.map((name) => ({ name })) });
const MAPPING = { host_port: 31_000, container_port: 80, protocol: "tcp" };

function pod(fields: object, ...endpoints: object[]) {
  const containers = endpoints.map((endpoint, at) => ({
    name: `c${at}`,
    exec: { command: { shell: "serve" } },
    resources: { cpus: 0.1, mem: 32 },
    endpoints: [endpoint],
  }));
  return { id: "pod", containers, rimrock: { proofSeconds: 0 }, ...fields };
}

const variablesOf = (task: TestTask | undefined) =>
  Object.fromEntries(
    task?.info.command?.environment?.variables?.map((it) => [it.name, it.value]) ?? [],
  );

test("an app in bridge mode is checked at its own port, and reached at the agent's", async () => {
  const { cluster, deploy, services, run } = await openShell({ agents: [FULL] });
  const ports = [{ name: "http", port: 80 }];
  await deploy(app("web", { ...BRIDGED, ports, healthChecks: [{ protocol: "HTTP" }] }));
  const [task] = cluster.tasks();
  expect(task?.info).toMatchObject({
    container: {
      type: "MESOS",
      network_infos: [{ name: "mesos-bridge", port_mappings: [MAPPING] }],
    },
    health_check: { http: { port: 80 } },
  });
  expect(variablesOf(task)).toMatchObject({
    HOST: "full",
    PORT0: "31000",
    PORT_80: "31000",
    PORT_HTTP: "31000",
  });
  expect((await services.endpoints())[0]?.instances).toMatchObject([
    { ip: "10.0.0.1", addresses: [{ ip: "10.0.0.1", port: 31_000 }] },
  ]);
  expect((await run("show web")).out).toMatch(/full +172\.16\.0\.2 +31000/);
  expect(JSON.parse((await cluster.request("GET", "/v2/tasks")).text).tasks).toMatchObject([
    { ports: [31_000], ipAddresses: [{ ipAddress: "172.16.0.2" }] },
  ]);
});

test("an app on a named network is reached at its own address, also on a spare port", async () => {
  const { cluster, deploy, services } = await openShell({ agents: [FULL] });
  const networks = [{ name: "plain", labels: { tier: "db" } }];
  expect((await deploy(app("web", { networks }))).err).not.toContain("ignored");
  const [task] = cluster.tasks();
  expect(task?.info.container?.network_infos).toMatchObject([
    { name: "plain", labels: { labels: [{ key: "tier", value: "db" }] } },
  ]);
  const port = Number(variablesOf(task).PORT0);
  expect((await services.endpoints())[0]?.instances).toMatchObject([
    { ip: "172.16.0.2", addresses: [{ ip: "172.16.0.2", port }] },
  ]);
});

test("a task cannot publish an address that is local to a router's machine", async () => {
  const { cluster, deploy, services } = await openShell({ agents: [FULL] });
  await deploy(app("web", on("plain")));
  const local = ["127.0.0.1", "0.0.0.0", "0177.0.0.1", "169.254.0.1", "localhost", "::ffff:7f00:1"];
  const ip_addresses = [...local, "::1", "fd00::2"].map((ip_address) => ({ ip_address }));
  cluster.tasks()[0]?.report({ container_status: { network_infos: [{ ip_addresses }] } });
  await expect.poll(async () => (await services.endpoints())[0]?.instances[0]?.ip).toBe("fd00::2");
});

test("the bridge by its name is bridge mode, whose addresses are not published", async () => {
  const { deploy, services } = await openShell({ agents: [FULL] });
  await deploy(app("web", on("mesos-bridge")));
  expect((await services.endpoints())[0]?.instances).toMatchObject([
    { ip: "10.0.0.1", addresses: [{ ip: "10.0.0.1", port: 31_000 }] },
  ]);
});

test("a pod's executor joins the networks, and a host port leads into the one it names", async () => {
  const { cluster, deploy } = await openShell({ agents: [FULL] });
  const web = { name: "web", containerPort: 80, hostPort: 0, networkNames: ["blue"] };
  await deploy(pod(on("plain", "blue"), { name: "db", containerPort: 5432 }, web));
  const [task] = cluster.tasks();
  const infos = task?.launch.executor?.container?.network_infos;
  expect(infos?.map(({ name, port_mappings = [] }) => [name, port_mappings])).toEqual([
    ["plain", []],
    ["blue", [MAPPING]],
  ]);
  expect(task?.info.container?.network_infos ?? []).toEqual([]);
  const variables = Object.entries(variablesOf(task)).filter(([name]) => /^E[NP]/.test(name));
  expect(Object.fromEntries(variables)).toEqual({
    ENDPOINT_DB: "5432",
    EP_CONTAINER_DB: "5432",
    ENDPOINT_WEB: "80",
    EP_CONTAINER_WEB: "80",
    EP_HOST_WEB: "31000",
  });
  const status = JSON.parse((await cluster.request("GET", "/v2/pods/pod::status")).text);
  expect(status.instances[0].networks).toEqual([
    { name: "plain", addresses: ["172.16.0.2"] },
    { name: "blue", addresses: ["172.16.1.2"] },
  ]);
});

test("a pod's endpoint in bridge mode always gets a host port", async () => {
  const { deploy, services } = await openShell({ agents: [FULL] });
  await deploy(pod(BRIDGED, { name: "web", containerPort: 80 }));
  expect((await services.endpoints())[0]?.instances).toMatchObject([
    { addresses: [{ ip: "10.0.0.1", port: 31_000 }] },
  ]);
});

test.for([
  ["/jobs", { name: "j", command: "true", ports: ["31000:80"] }],
  ["/runs", { command: "true", ports: ["31000:80"] }],
  ["/runs", { tasks: [{ command: "a" }, { command: "b", ports: [80] }], ...BRIDGED }],
  ["/services", { id: "web", command: "serve", ports: ["31000:80"] }],
] as const)("%s maps the port of %j through the bridge", async ([path, body]) => {
  const { cluster } = await openShell({ agents: [OLD, FULL, BROKEN] });
  expect((await cluster.request("POST", path, body)).status).toBeLessThan(300);
  if (path === "/jobs") await cluster.request("POST", "/jobs/run?name=j", {});
  await cluster.advance(5_000);
  const [task] = cluster.tasks();
  expect(task?.agent.hostname).toBe("full");
  expect((task?.launch.executor ?? task?.info)?.container?.network_infos).toMatchObject([
    { name: "mesos-bridge", port_mappings: [MAPPING] },
  ]);
});

test("a Chronos job keeps each mapping with its network", async () => {
  const { cluster, operator } = await openShell({ agents: [FULL] });
  const portMappings = [{ hostPort: "31000", containerPort: "80" }];
  const networkInfos = [{ name: "plain" }, { name: "blue", portMappings }];
  const container = { type: "MESOS", image: "alpine", networkInfos };
  const job = { name: "j", command: "true", schedule: "R/2999-01-01T00:00:00Z/PT1H", container };
  expect(await cluster.request("POST", "/v1/scheduler/iso8601", job)).toMatchObject({
    status: 204,
  });
  await operator.jobs.run("j");
  await cluster.advance(5_000);
  const infos = cluster.tasks()[0]?.info.container?.network_infos;
  expect(infos?.map(({ port_mappings = [] }) => port_mappings)).toEqual([[], [MAPPING]]);
});

test("only agents that have the network get its tasks, also after the master restarts", async () => {
  const { cluster, deploy, start } = await openShell({ agents: [OLD, PROCESS, BROKEN, FULL] });
  await cluster.restartMaster();
  await deploy(app("each", { ...on("plain"), cpus: 0.1, rimrock: { everyAgent: true } }));
  await deploy({ id: "image", image: "nginx", ports: [80], rimrock: { proofSeconds: 0 } });
  expect((await start("run --detach --instances 2 --network blue true").end()).code).toBe(0);
  await cluster.advance(5_000);
  expect(cluster.tasks().map(({ agent }) => agent.hostname)).toEqual(Array(4).fill("full"));
  expect((await start("agent show broken").end()).out).toMatch(
    /networks +mesos-bridge \(unusable: the program/,
  );
});

test.for([
  [OLD, BRIDGED, "too old to use bridge mode"],
  [
    PROCESS,
    BRIDGED,
    "unable to use bridge mode (needs --containerizer cgroups as root, or a local cluster from 'rimrock start --docker')",
  ],
  [BROKEN, BRIDGED, "unable to use bridge mode (the program iptables is missing; install iptables"],
  [BROKEN, { image: "nginx", ports: [80] }, "the program iptables is missing"],
  [FULL, on("red"), "without the network 'red' (define it in --network-cni-config-dir"],
  [
    FULL,
    { ...on("plain"), ports: ["31000:80"] },
    "unable to map host ports in the network 'plain'",
  ],
] as const)(
  "the plan and the pending service say what is missing: %#",
  async ([agent, fields, why]) => {
    const { cluster, deploy, services, start } = await openShell({ agents: [agent] });
    expect((await deploy(app("web", fields), "--plan")).out).toContain(why);
    await deploy(app("web", fields), "--anyway");
    expect((await services.list()).services[0]?.why).toContain(why);
    expect((await start("why web").end()).out.replace(/\s+/g, " ")).toContain(why);
    expect(cluster.tasks()).toEqual([]);
  },
);

test("a pending service starts once its agent returns with the plugins", async () => {
  const { cluster, deploy } = await openShell({ agents: [BROKEN] });
  await deploy(app("web", BRIDGED), "--anyway");
  const [agent] = cluster.agents;
  Object.assign(agent ?? {}, { limits: { ...agent?.limits, networks: [BRIDGE] } });
  agent?.reconnect();
  await cluster.advance(5_000);
  expect(cluster.tasks()).toHaveLength(1);
});

test("strict isolation lets a tenant use the bridge, but no named network", async () => {
  const { cluster, operator } = await openShell({ secure: true, agents: [FULL] });
  const token = await cluster.token({ kind: "framework", principal: "team" });
  const post = (path: string, body: unknown) => cluster.request("POST", path, body, { token });
  await post("/services", pod(on("plain"), { name: "a", containerPort: 80 }));
  await cluster.advance(5_000);
  await operator.isolation.set({ mode: "strict" });
  const refusal = "Strict isolation does not allow the network 'plain'";
  for (const [path, body] of [
    ["/v2/apps", app("web", on("plain"))],
    ["/v2/pods", pod({ ...on("plain"), id: "other" }, { name: "a", containerPort: 80 })],
    ["/jobs", { name: "j", cmd: "true", ...on("plain") }],
    ["/runs", { command: "true", ...on("plain") }],
  ] as const)
    expect((await post(path, body)).text).toContain(refusal);
  // The master checks the launch of a pod that was saved before the cluster became strict.
  cluster.tasks()[0]?.end();
  await post("/v2/apps", app("web", BRIDGED));
  await cluster.advance(30_000);
  expect(cluster.tasks().map(({ info }) => info.name)).toEqual(["web"]);
  expect((await operator.services.get("pod")).last_failure?.message).toContain(refusal);
});

test.for([
  [{ ...BRIDGED, gang: {} }, "conflicts with 'gang'"],
  [{ ...on("plain", "blue"), ports: ["31000:80"] }, "only if the run has a single network"],
  [{ ports: ["31000:80", "31000:81"] }, "must not repeat a host port"],
  [{ networks: [{}] }, "Network name must be specified"],
] as const)("a run with %j is rejected", async ([fields, error]) => {
  const { cluster } = await openShell({ agents: [FULL] });
  expect((await cluster.request("POST", "/runs", { command: "true", ...fields })).text).toContain(
    error,
  );
});

test("plans still see the agents of an older master, which does not know networks", async () => {
  const { cluster } = await openShell({ agents: [OLD] });
  const transport = inProcessTransport((request) =>
    cluster.fetch(new Request(request.url.replace("networks", "unknown"), request)),
  );
  const operator = new Operator({ master: cluster.url, transport });
  const { machines } = await surveyMachines(operator, { limit: 10, wantsDetails: false });
  expect(machines).toMatchObject([{ hostname: "old", lacks: NO_DOCKER }]);
});

const PRIVATE = { ...FULL, networks: [BRIDGE, { name: "rimrock-private", maps_ports: true }] };
const HTTP = { port: 80, containerPort: 8000 };
const member = (id: string, fields = {}) =>
  app(id, {
    ...on("rimrock-private"),
    ports: [{ port: 8000, hostPort: 0 }, { port: 9000 }],
    rimrock: { publish: [HTTP] },
    ...fields,
  });

test("a published port is listed, and belongs to one service", async () => {
  const { deploy, run, services } = await openShell({ agents: [PRIVATE] });
  const plan = (input: object) => run("deploy - --dry-run", { input });
  expect((await plan(member("/shop/web"))).out).toContain("Published ports: 80/tcp -> 8000");
  await deploy(member("/shop/web"));
  expect((await run("show /shop/web")).out).toMatch(/published.* 80\/tcp -> 8000/i);
  expect((await services.endpoints())[0]?.instances[0]?.addresses).toMatchObject([
    { port: 31_000 },
    null,
  ]);
  expect((await plan(member("/blog/web"))).err).toContain("80/tcp, because /shop/web does");
  expect((await plan(member("/x", { role: "x" }))).err).toContain("a service in another team does");
  const moved = { id: "/shop", apps: [member("new"), member("web", { rimrock: {} })] };
  expect((await plan(moved)).out).toContain("Published ports");
});

test.each([
  [BRIDGED, "needs 'networks: [{name: rimrock-private}]'"],
  [on("rimrock-private", "blue"), "cannot combine rimrock-private"],
  [{ ports: [] }, "needs {port: 8000, hostPort: 0, protocol: tcp}"],
  [{ rimrock: { publish: [{ ...HTTP, protocol: "udp" }] } }, "protocol: udp}"],
  [{ rimrock: { publish: [{ ...HTTP, port: 32_000 }] } }, "agents assign the ports"],
  [{ rimrock: { publish: [HTTP, HTTP] } }, "repeats 80/tcp"],
  [{ rimrock: { aliases: ["two\nlines"] } }, "must be a name"],
  [{ rimrock: { aliases: ["10.0.0.1"] } }, "must be a name"],
  [{ rimrock: { hosts: [{ host: "a.example.com", port: 9000 }] } }, "routers cannot reach"],
  [{}, "too old to use the network 'rimrock-private'"],
])("the plan explains why %j cannot use the private network", async (fields, message) => {
  const { run } = await openShell({ agents: [FULL] });
  const { out, err } = await run("deploy - --dry-run", {
    input: member("/shop/web", fields),
  });
  expect(out + err).toContain(message);
});
