import { expect, test } from "vitest";
import { busyPortsText } from "../../../worker/protocol/agents/busy-ports.ts";
import type { AgentSpec } from "../support/cluster.ts";
import type { TestTask } from "../support/task.ts";
import { app, openShell } from "./shell.ts";

const hostsOf = (tasks: readonly TestTask[]) =>
  tasks
    .map(({ agent }) => agent.hostname)
    .sort()
    .join("");
const portOf = ({ info }: TestTask) =>
  Number(info.resources?.find(({ name }) => name === "ports")?.ranges?.range?.[0]?.begin);

/** Every task fails on the agents in `broken`. */
async function withAgents(names: string, specs: Record<string, AgentSpec> = {}) {
  const shell = await openShell({
    agents: [...names].map((hostname) => ({ hostname, ...specs[hostname] })),
  });
  const launched: TestTask[] = [];
  const broken = new Set(["b"]);
  const start = shell.cluster.onLaunch;
  shell.cluster.onLaunch = (task) => {
    launched.push(task);
    if (broken.has(task.agent.hostname)) task.end("TASK_FAILED", "Command exited with status 1");
    else start(task);
  };
  const launchesOn = (name: string) =>
    launched.filter(({ agent }) => agent.hostname === name).length;
  return { ...shell, launched, broken, launchesOn };
}

test.for([0, 0.1, 30])(
  "after a failure another machine comes first, with a backoff of %d s",
  async (backoffSeconds) => {
    const { cluster, deploy, launchesOn } = await withAgents("abc");
    await deploy(app("web", { instances: 3, backoffSeconds }));
    await cluster.advance(40_000);
    expect(hostsOf(cluster.tasks())).toMatch(/^a[ac]c$/);
    expect(launchesOn("b")).toBe(1);
  },
);

test("a machine that failed is avoided after the framework's restart, and tried again later", async () => {
  const { cluster, deploy, run, broken, launchesOn } = await withAgents("ab");
  await deploy(app("web", { instances: 2 }));
  cluster.restartFramework();
  await run("scale web 3");
  expect([hostsOf(cluster.tasks()), launchesOn("b")]).toEqual(["aaa", 1]);
  broken.clear();
  await cluster.advance(601_000);
  await run("scale web 4");
  expect(hostsOf(cluster.tasks())).toBe("aaab");
});

test("a machine that failed is still used when no other fits", async () => {
  const { cluster, deploy, broken } = await withAgents("ab", {
    a: { resources: "cpus:1;mem:512;ports:[1-9]" },
  });
  await deploy(app("web", { instances: 2 }));
  broken.clear();
  await cluster.advance(10_000);
  expect(hostsOf(cluster.tasks())).toBe("ab");
});

test("an app of Marathon's API leaves the machine on which it fails its health check", async () => {
  const { cluster } = await withAgents("ab");
  cluster.onLaunch = (task) => {
    task.run();
    task.setHealthy(task.agent.hostname === "a");
    if (task.agent.hostname === "b") task.report({ state: "TASK_KILLED", healthy: false });
  };
  await cluster.request("POST", "/v2/apps", {
    id: "web",
    cmd: "serve",
    instances: 2,
    healthChecks: [{ path: "/" }],
  });
  await cluster.advance(10_000);
  expect(hostsOf(cluster.tasks())).toBe("aa");
});

test("an outage everywhere, or one crash after a long time, leaves the instances spread", async () => {
  const { cluster, deploy, broken } = await withAgents("abc");
  broken.add("a").add("c");
  await deploy(app("web", { instances: 3 }));
  broken.clear();
  await cluster.advance(3_600_000);
  expect(hostsOf(cluster.tasks())).toBe("abc");
  cluster.tasks()[0]?.end();
  await cluster.advance(5_000);
  expect(hostsOf(cluster.tasks())).toBe("abc");
});

test.for([0, 10])(
  "a job's retries and later runs avoid the machine that failed, with a backoff of %d s",
  async (seconds) => {
    const { cluster, operator, launchesOn } = await withAgents("ab");
    await operator.jobs.save({ name: "j", cmd: "true", retries: 1, backoff: { seconds } });
    const once = async () => {
      await operator.jobs.run("j");
      await cluster.advance(15_000);
      expect(hostsOf(cluster.tasks())).toBe("a");
      cluster.tasks()[0]?.end("TASK_FINISHED");
      await cluster.advance(2_000);
    };
    while (launchesOn("b") === 0) await once();
    for (let left = 9; left > 0; left--) await once();
    expect(launchesOn("b")).toBe(1);
    // After ten successes it is tried again.
    for (let left = 30; left > 0 && launchesOn("b") === 1; left--) await once();
    expect(launchesOn("b")).toBe(2);
  },
);

test("a machine that fails at once does not use up the pending instances of a run", async () => {
  const small = { resources: "cpus:1;mem:512" };
  const { cluster, operator, launchesOn } = await withAgents("ab", { a: small, b: small });
  await operator.runs.create({ command: "true", cpus: 1, instances: 6 });
  for (let left = 12; left > 0; left--) {
    await cluster.advance(300);
    cluster.tasks()[0]?.end("TASK_FINISHED");
  }
  expect([launchesOn("a"), launchesOn("b")]).toEqual([5, 1]);
});

test("a launch on a busy port is repeated with another, for services and jobs", async () => {
  const { cluster, operator, deploy } = await withAgents("a", {
    a: { resources: "cpus:8;mem:4096;disk:999;ports:[1-6]" },
  });
  const tried: number[] = [];
  cluster.onLaunch = (task) => {
    tried.push(portOf(task));
    if (tried.length > 3) task.run();
    else task.end("TASK_FAILED", `Failed to launch container: ${busyPortsText([portOf(task)])}`);
  };
  const container = { docker: { image: "x" }, portMappings: [{ containerPort: 80 }] };
  await deploy(app("web", { backoffSeconds: 0 }));
  await cluster.advance(10_000);
  const ofService = tried.splice(0);
  await operator.jobs.save({
    name: "j",
    cmd: "true",
    retries: 0,
    container,
    networks: [{ mode: "container/bridge" }],
  });
  await operator.jobs.run("j");
  await cluster.advance(10_000);
  expect(cluster.tasks().map(portOf)).toEqual([ofService[3], tried[3]]);
  for (const ports of [ofService, tried])
    expect([ports.length, new Set(ports).size]).toEqual([4, 4]);
});

test("scaling in keeps instances spread over zones and hosts, whatever their age", async () => {
  const zone = (name: string) => ({
    domain: { fault_domain: { region: { name: "r" }, zone: { name } } },
  });
  const { cluster, deploy, run } = await withAgents("a", { a: zone("1") });
  await deploy(app("web", { instances: 3 }));
  await cluster.addAgent({ hostname: "c", ...zone("1") });
  await cluster.addAgent({ hostname: "d", ...zone("2") });
  await run("scale web 8");
  expect(hostsOf(cluster.tasks())).toBe("aaacdddd");
  await run("scale web 4");
  expect(hostsOf(cluster.tasks())).toBe("acdd");
  await run("scale web 2");
  expect(hostsOf(cluster.tasks())).toMatch(/^[ac]d$/);
});
