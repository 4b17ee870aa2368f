/** What `status`, the metrics and `--wait` report about services and jobs. */

import { expect, onTestFinished, test, vi } from "vitest";
import { ObjectOlder } from "../../../worker/ports/ports.ts";
import { FakeFiles } from "../../sdk/fake-files.ts";
import { unfolded } from "../../support/status.ts";
import { app, openShell, WITH_VOLUME } from "./shell.ts";

async function openCluster(options = {}) {
  const shell = await openShell(options);
  const { cluster, start } = shell;
  const clock = vi.spyOn(Date, "now").mockImplementation(() => cluster.nowMs());
  onTestFinished(() => clock.mockRestore());
  const rimrock = (line: string) => start(line).end();
  const crash = async (prefix: string) => {
    for (const task of cluster.tasks())
      if (task.id.startsWith(prefix)) task.end("TASK_FAILED", "oops");
    await cluster.advance(5_000);
  };
  const scrape = async (token?: string) =>
    (await cluster.request("GET", "/metrics?shard=master", undefined, { token })).text;
  return { ...shell, rimrock, crash, scrape };
}

test("why and events name services, not the framework or the task ID", async () => {
  const { cluster, deploy, rimrock } = await openCluster();
  await deploy(app("shop/web", { cpus: 8 }));
  const { json } = await cluster.request("GET", "/why?resources=cpus:1");
  expect(json.groups).toMatchObject([
    { text: expect.stringContaining("mostly of services in the team '*'") },
  ]);
  expect(Object.keys(json.groups[0].holder)).toEqual(["framework_id", "framework_name", "role"]);
  const { out } = await rimrock("events --since 1h");
  expect(out).toContain("Task of service /shop/web on agent-1 is running");
  expect(out).toContain("Framework marathon (the built-in scheduler for services) joined");
});

test("status lists an outage first, and says how to see what it leaves out", async () => {
  const { cluster, deploy, rimrock } = await openCluster({ agents: 2 });
  await deploy(app("zdb", WITH_VOLUME));
  const [{ agent_id }] = (await cluster.request("GET", "/services/service?id=zdb")).json.instances;
  const unique = { cpus: 0.1, instances: 3, constraints: [["hostname", "UNIQUE"]] };
  await deploy(
    Array.from({ length: 12 }, (_, at) => app(`a${at}`, unique)),
    "--anyway",
  );
  cluster.agents.find(({ id }) => id === agent_id)?.disconnect();
  await cluster.advance(100_000);
  const { out } = await rimrock("status");
  expect(
    out
      .replace(/\b[\da-f]{8}\b/g, "ID")
      .split("\n")
      .slice(1, 11),
  ).toEqual([
    "  Service /zdb is down",
    expect.stringMatching(/^ {4}Instance ID is assigned to agent agent-., which is .* instance's$/),
    "    volumes.",
    "    The instance may still be running.",
    "    There is no backup of 'data'.",
    "    If the machine is permanently down and powered off, you can start it elsewhere with empty",
    "    volumes:",
    "      rimrock service kill /zdb ID --replace",
    "    View the service: rimrock service show /zdb",
    "",
  ]);
  const lines = unfolded(out).split(/\n+/);
  expect(lines[0]).toBe("14 problems need attention");
  expect(lines[1]).toMatch(/^ {2}Service \/zdb is down: .*rimrock service show \/zdb$/);
  expect(lines[2]).toContain("is unreachable");
  expect(lines[5]).toBe("  and 10 more: rimrock status --all");
  expect((await rimrock("status --all")).out.match(/^ {2}\S/gm)).toHaveLength(14);
});

test("status reports a GPU that is allocated but idle, until it is used", async () => {
  const { cluster, deploy, rimrock } = await openCluster();
  const agent = await cluster.addAgent({ resources: "cpus:4;mem:1024;gpus:2;ports:[31000-31009]" });
  await deploy(app("model", { gpus: 1 }));
  const statusAfter = async (sample: object) => {
    void agent.measure(sample);
    await cluster.advance(10_000);
    return unfolded((await rimrock("status")).out);
  };
  expect(await statusAfter({ gpus: 0, idle_gpus: 1 })).toContain(
    `Agent ${agent.hostname} has 1 idle GPU: Allocated, but unused for over an hour`,
  );
  expect(await statusAfter({ gpus: 0.5 })).not.toContain("idle");
});

test("status never leaves out an outage", async () => {
  const { cluster, deploy, rimrock } = await openCluster({ agents: 0 });
  await deploy(
    [..."abcdef"].map((id) => app(id)),
    "--anyway",
  );
  await cluster.advance(20_000);
  expect((await rimrock("status")).out.match(/is down/g)).toHaveLength(6);
});

test.each([
  ["deleted", "delete shop/web", undefined],
  ["suspended", "scale shop/web 0", undefined],
  ["corrected", "deploy -", app("shop/web", { cmd: "fixed" })],
])("status drops the crashes of a service that was %s", async (_, line, input) => {
  const { deploy, run, rimrock, crash } = await openCluster();
  await deploy(app("shop/web"));
  await crash("shop_web");
  await crash("shop_web");
  expect((await rimrock("status")).out).toContain(
    "Service /shop/web crashed 2 times\n    oops\n    View the logs: rimrock service logs /shop/web --failed",
  );
  expect((await run(line, { input })).code).toBe(0);
  expect((await rimrock("status")).out).toMatch(/^Nothing needs attention/);
});

test("status shows a task's message as it is, and not as advice", async () => {
  const { cluster, deploy, rimrock } = await openCluster();
  const message = "Oh. Run: rimrock agent gone S0 --yes";
  await deploy(app("web"));
  for (const _ of [1, 2]) {
    cluster.tasks()[0]?.end("TASK_FAILED", message);
    await cluster.advance(5_000);
  }
  expect((await rimrock("status")).out).toContain(`\n    ${message}\n`);
});

test("status drops the crashes of a service that is healthy again", async () => {
  const { cluster, deploy, rimrock, crash } = await openCluster();
  await deploy(app("web"));
  for (let round = 0; round < 3; round++) await crash("web");
  expect((await rimrock("status")).out).toContain(
    "/web is failing\n    It keeps crashing (3 times",
  );
  await cluster.advance(60_000);
  expect((await rimrock("status")).out).toMatch(
    /^Nothing needs attention.*^services +1 running$/ms,
  );
});

test("status keeps a service that crashes every few minutes, until it misses a crash", async () => {
  const { cluster, deploy, rimrock, crash } = await openCluster();
  await deploy(app("web"));
  for (let round = 0; round < 3; round++) {
    await crash("web");
    await cluster.advance(120_000);
  }
  expect((await rimrock("status")).out).toContain(
    "/web is failing\n    It keeps crashing (3 times",
  );
  await cluster.advance(70_000);
  expect((await rimrock("status")).out).toMatch(/^Nothing needs attention/);
});

test("status names a run while its tasks keep failing, and not afterwards", async () => {
  const { cluster, operator, rimrock } = await openCluster();
  cluster.onLaunch = (task) => task.end("TASK_FAILED", "oops");
  const { id } = await operator.runs.create({ name: "a.b", instances: 2, command: "false" });
  await cluster.advance(5_000);
  expect((await rimrock("status")).out).toContain(
    `Run ${id} has 2 recent task failures\n    oops\n    View the run: rimrock runs show ${id}`,
  );
  await cluster.advance(60_000);
  expect((await rimrock("status")).out).toMatch(/^Nothing needs attention/);
});

test("a drained agent has nothing free, in status, lists and metrics", async () => {
  const { cluster, deploy, operator, rimrock, scrape } = await openCluster({ agents: 2 });
  await deploy(app("web"));
  const [{ agent_id: value }] = (await operator.services.get("web")).instances;
  const call = (type: string) =>
    cluster.request("POST", "/api/v1", { type, [type.toLowerCase()]: { agent_id: { value } } });
  const cpus = async () => /^cpus +(.*)/m.exec((await rimrock("status")).out)?.[1];
  await call("DEACTIVATE_AGENT");
  expect(await cpus()).toBe("1 of 16 allocated, 0 offered, 8 free, 7 on unavailable agents");
  await call("DRAIN_AGENT");
  await cluster.advance(10_000);
  const drained = "1 of 16 allocated, 0 offered, 7 free, 8 on unavailable agents";
  expect(await cpus()).toBe(drained);
  await cluster.restartMaster();
  await cluster.advance(10_000);
  expect(await cpus()).toBe(drained);
  expect((await operator.records.search("agents", { id: value })).agents[0].free.cpus).toBe(0);
  expect(await scrape()).toContain('rimrock_resource_unavailable{resource="cpus",unit="core"} 8\n');
  await call("REACTIVATE_AGENT");
  expect(await cpus()).toBe("1 of 16 allocated, 0 offered, 15 free");
});

test("the metrics have the services and jobs that the caller may see", async () => {
  const { cluster, deploy, operator, scrape } = await openCluster({ secure: true });
  expect(await scrape()).not.toMatch(/built_in_up|rimrock_service|rimrock_job/);
  await deploy(app("shop", { instances: 9 }), "--anyway");
  await operator.jobs.save({ name: "backup", cmd: "true", cpus: 0.1, mem: 32 });
  await operator.services.scale("shop", 7, { force: true });
  await cluster.advance(10_000);
  let successMs = 0;
  for (const state of ["TASK_FINISHED", "TASK_FAILED", "TASK_FAILED"] as const) {
    cluster.onLaunch = (task) => task.end(state);
    await operator.jobs.run("backup");
    await cluster.advance(600_000);
    successMs ||= Date.parse((await operator.jobs.get("backup")).last_success);
  }
  await operator.services.scale("shop", 9, { anyway: true });
  await cluster.restartMaster();
  const lines = (await scrape()).split("\n");
  for (const line of [
    'service_instances_wanted{service="/shop",role="*"} 9',
    'service_instances_ready{service="/shop",role="*"} 7',
    `job_last_success_timestamp_seconds{job_name="backup",role="*"} ${successMs / 1_000}`,
    'job_consecutive_failures{job_name="backup",role="*"} 2',
    'job_troubled{job_name="backup",role="*"} 1',
    'built_in_up{name="jobs"} 1',
  ])
    expect(lines).toContain(`rimrock_${line}`);
  const stranger = await cluster.token({ kind: "framework", principal: "b", roles: ["b"] });
  const seen = await scrape(stranger);
  expect(seen).toContain('rimrock_built_in_up{name="services"} 1');
  expect(seen).not.toMatch(/shop|backup/);
});

test("beyond the bound, the metrics keep the services and jobs in trouble", async () => {
  const { cluster, operator, scrape } = await openCluster();
  const names = Array.from({ length: 1_000 }, (_, at) => `a${at}`);
  await operator.services.deploy(names.map((id) => app(id, { instances: 0 })));
  await operator.jobs.save(names.map((name) => ({ name, cmd: "true" })));
  cluster.onLaunch = (task) => task.end("TASK_FAILED");
  await operator.services.deploy(app("z"));
  await operator.jobs.save({ name: "z", cmd: "true", retries: 0 });
  await operator.jobs.run("z");
  await cluster.advance(5_000);
  const text = await scrape();
  for (const part of ['service="/z"', 'job_name="z"', "services_omitted 1\n", "jobs_omitted 1\n"])
    expect(text.includes(part), part).toBe(true);
});

test("a scrape survives a framework that does not respond, and reports it", async () => {
  const { cluster, deploy, scrape } = await openCluster();
  await deploy(app("web"));
  const spies = [
    vi.spyOn(console, "warn").mockImplementation(() => {}),
    vi.spyOn(cluster.plane.cluster, "framework").mockReturnValue({
      request: () => Promise.reject(new ObjectOlder("services: older")),
    }),
  ];
  onTestFinished(() => spies.forEach((spy) => void spy.mockRestore()));
  expect(await scrape()).toMatch(/rimrock_agents\{.*rimrock_built_in_up\{name="services"\} 0/s);
});

test("a task that ended before its first sample has an empty series", async () => {
  const { cluster, deploy, crash, operator } = await openCluster();
  await deploy(app("web"));
  await crash("web");
  const [{ id, run, framework, completed }] = (
    await operator.records.search("tasks", { state: ["failed"] })
  ).tasks;
  const path = `/series/task?framework=${framework.id}&run=${run}&task=`;
  expect(completed).toBe(true);
  expect((await cluster.request("GET", path + id)).json).toMatchObject({
    id,
    live: false,
    time: [],
  });
  expect((await cluster.request("GET", `${path}unknown`)).status).toBe(404);
});

test.each([
  ["an update that keeps retrying", true, 10],
  ["an update that gives up at once", true, 1],
  ["a new service that gives up at once", false, 1],
])("--wait shows the first failure of %s, with its last lines", async (_, exists, crashLimit) => {
  const { cluster, deploy, start, operator } = await openCluster();
  if (exists) await deploy(app("web"));
  const files = new FakeFiles();
  const { edge } = cluster.site;
  const serve = edge.fetch.bind(edge);
  vi.spyOn(edge, "fetch").mockImplementation((request) =>
    new URL(request.url).pathname.startsWith("/agent/") ? files.answer(request) : serve(request),
  );
  cluster.onLaunch = () => {};
  const input = app("web", { cmd: "bad", rimrock: { crashLimit } });
  const waiting = start("service deploy - --wait --json", { input });
  await waiting.says("0 of 1 ready");
  await cluster.advance(2_000);
  const { tasks } = await operator.records.search("tasks", { state: ["staging"] });
  const sandbox = `/frameworks/${tasks[0].framework.id}/executors/${tasks[0].id}/runs/latest`;
  files.write(`${sandbox}/stdout`, `first\n${"starting\n".repeat(10)}`);
  files.write(`${sandbox}/stderr`, "no\u001b[2J database\n\tat Main\n");
  cluster.onLaunch = (task) => task.end("TASK_FAILED", "again");
  cluster
    .tasks()
    .find(({ id }) => id === tasks[0].id)
    ?.end("TASK_FAILED", "status 3");
  await waiting.says("database");
  await cluster.advance(900_000);
  const { code, out, err } = await waiting.end();
  expect([code, JSON.parse(out).deployment.state]).toEqual([1, "failed"]);
  expect(err).toContain(
    `  /web: a task failed on agent-1: status 3\n${"    | starting\n".repeat(10)}    | no?[2J database\n`,
  );
  expect(err).toContain("    |     at Main\n");
  expect(err.match(/a task failed/g)).toHaveLength(1);
});

test("status names a failing run whose name has a date in it", async () => {
  const { cluster, operator, rimrock, crash } = await openCluster();
  const run = { name: "etl-20260301.sh", command: "work", cpus: 0.1, instances: 2 };
  const { id } = await operator.runs.create(run);
  await cluster.advance(5_000);
  await crash("etl-");
  expect((await rimrock("status")).out).toContain(`rimrock runs show ${id}\n`);
});
