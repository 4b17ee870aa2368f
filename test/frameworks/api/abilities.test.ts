import { expect, test } from "vitest";
import { app, openShell } from "./shell.ts";

const NO_DOCKER = ["docker", "privileged"] as const;
const PROCESS = {
  hostname: "process",
  lacks: [...NO_DOCKER, "cgroups", "images", "relative_uris"],
} as const;
const CGROUPS = { hostname: "cgroups", lacks: [...NO_DOCKER, "relative_uris"] } as const;
const DOCKER = {
  hostname: "docker",
  lacks: ["mesos", "cgroups", "images", "privileged", "relative_uris"],
} as const;

const image = (docker = {}) => ({ container: { docker: { image: "nginx", ...docker } } });
const BRIDGED = { ...image(), networks: [{ mode: "container/bridge" }] };
const NEEDS_DOCKER = image({ parameters: [{ key: "workdir", value: "/" }] });
const MOUNT = { containerPath: "/etc/app", hostPath: "/srv/app", mode: "RO" };

test.for([
  [{}, "cgroups process"],
  [image(), "cgroups docker"],
  [image({ parameters: [{ key: "rm", value: "true" }] }), "cgroups docker"],
  [NEEDS_DOCKER, "docker"],
  [BRIDGED, "docker"],
  [{ container: { type: "MESOS", docker: { image: "nginx" } } }, "cgroups"],
  [{ container: { type: "MESOS", volumes: [MOUNT] } }, "cgroups"],
] as const)("services and jobs with %j run on: %s", async ([fields, hosts]) => {
  const { cluster, operator, deploy } = await openShell({ agents: [PROCESS, CGROUPS, DOCKER] });
  const used = (prefix: string) =>
    [
      ...new Set(
        cluster.tasks().flatMap(({ id, agent }) => (id.startsWith(prefix) ? agent.hostname : [])),
      ),
    ]
      .sort()
      .join(" ");
  await deploy(app("web", { ...fields, instances: 3, cpus: 0.1 }));
  await deploy(app("each", { ...fields, cpus: 0.1, rimrock: { everyAgent: true } }));
  await operator.jobs.save({ name: "j", cmd: "true", cpus: 5, overlap: "allow", ...fields });
  for (const _ of [1, 2, 3]) await operator.jobs.run("j");
  await cluster.advance(5_000);
  expect([used("web"), used("each"), used("ct:")]).toEqual([hosts, hosts, hosts]);
  const { instances } = await operator.services.instances("each");
  expect(instances).toHaveLength(hosts.split(" ").length);
});

test("pods and runs with an image go to the agent that supports images", async () => {
  const { cluster, operator, deploy } = await openShell({ agents: [PROCESS, CGROUPS, DOCKER] });
  const container = {
    name: "a",
    image: { kind: "DOCKER", id: "nginx" },
    resources: { cpus: 0.1, mem: 32 },
  };
  await deploy({ id: "pod", containers: [container], scaling: { kind: "fixed", instances: 2 } });
  await operator.runs.create({ command: "true", image: "nginx", instances: 3 });
  await cluster.advance(5_000);
  expect(cluster.tasks().map(({ agent }) => agent.hostname)).toEqual(Array(5).fill("cgroups"));
});

test.for([
  [image(), "Agent process is unable to run container images"],
  [BRIDGED, "Agent process is unable to run container images"],
  [
    NEEDS_DOCKER,
    "Agent process is unable to run Docker containers (install Docker, or add `container: {type: MESOS}` to run the image without Docker).",
  ],
  [
    { fetch: [{ uri: "app.tgz" }] },
    "unable to fetch a relative path (use a full URL, or start rimrock-agent with --frameworks-home BASE_DIR)",
  ],
] as const)("a plan reports that no agent can run %j", async ([fields, why]) => {
  const { cluster, deploy } = await openShell({ agents: [PROCESS] });
  expect((await deploy(app("web", fields), "--plan")).out).toContain(why);
  expect(await deploy(app("web", fields))).toMatchObject({
    code: 1,
    err: expect.stringContaining(why),
  });
  const job = await cluster.request("POST", "/jobs", { name: "j", cmd: "true", ...fields });
  expect(job).toMatchObject({ status: 422, text: expect.stringContaining(why) });
  const app2 = await cluster.request("POST", "/v2/apps", app("old", fields));
  expect([app2.status, app2.headers.get("Warning")]).toEqual([201, expect.stringContaining(why)]);
  expect(cluster.tasks()).toEqual([]);
});

test("a run that no agent can start says so, attached or not", async () => {
  const { operator, start } = await openShell({ agents: [PROCESS] });
  expect((await start("agent show process").end()).out).toMatch(
    /missing features +cgroups, images without Docker, Docker,/,
  );
  const why = expect.stringContaining("unable to run images without Docker");
  expect(await operator.runs.plan({ command: "true", image: "nginx" })).toMatchObject({
    starts: "NEVER",
    sentence: why,
  });
  expect(await start("run --image nginx true").end()).toMatchObject({ code: 1, err: why });
});

test("a privileged container needs an agent that allows it", async () => {
  const { deploy } = await openShell({ agents: [DOCKER] });
  for (const docker of [
    { privileged: true },
    { parameters: [{ key: "cap-add", value: "SYS_ADMIN" }] },
  ])
    expect((await deploy(app("web", image(docker)))).err).toContain("--docker-allow-privileged");
});

test("an agent of an earlier release gets every kind of container", async () => {
  const { cluster, deploy } = await openShell({ agents: [{ hostname: "old" }, PROCESS] });
  await deploy(app("web", { ...BRIDGED, instances: 2 }));
  expect(cluster.tasks().map(({ agent }) => agent.hostname)).toEqual(["old", "old"]);
});

test("a pending service starts once its agent returns with Docker", async () => {
  const { cluster, deploy, operator } = await openShell({ agents: [PROCESS] });
  await deploy(app("web", NEEDS_DOCKER), "--anyway");
  expect((await operator.services.list()).services[0]?.why).toContain(
    "unable to run Docker containers (install Docker, or add `container: {type: MESOS}` to run the image without Docker)",
  );
  const [agent] = cluster.agents;
  Object.assign(agent, { limits: {} }).reconnect();
  await cluster.advance(5_000);
  expect(cluster.tasks()).toHaveLength(1);
});
