/** Strict isolation for the services, jobs and runs of a tenant. */
import { expect, test } from "vitest";
import { confinementOf } from "../../../worker/protocol/tasks/isolation.ts";
import { app, openShell } from "./shell.ts";

const OLD = { hostname: "old", lacks: ["strict_isolation"] } as const;
const NEW = { hostname: "new" };
const mounting = (hostPath: string) => ({
  container: { type: "MESOS", volumes: [{ containerPath: "v", hostPath, mode: "RW" }] },
});

async function withTenant(agents = [OLD, NEW]) {
  const shell = await openShell({ secure: true, agents });
  const { cluster, operator } = shell;
  const token = await cluster.token({ kind: "framework", principal: "team" });
  return {
    ...shell,
    post: (path: string, body: unknown) => cluster.request("POST", path, body, { token }),
    asTenant: { environment: { RIMROCK_TOKEN: token } },
    beStrict: () => operator.isolation.set({ mode: "strict", allow: { host_paths: ["/srv/ok"] } }),
    places: async () => {
      await cluster.advance(10_000);
      const texts = cluster
        .tasks()
        .map(({ agent, info }) => `${agent.hostname} ${confinementOf(info) ? "confined" : "free"}`);
      return texts.sort();
    },
  };
}

test("a tenant's services, jobs and runs are confined, on agents that can do that", async () => {
  const { post, beStrict, places, deploy } = await withTenant();
  await beStrict();
  await post("/v2/apps", app("web", { instances: 2, cpus: 0.1, ...mounting("/srv/ok") }));
  await post("/services", app("each", { cpus: 0.1, rimrock: { everyAgent: true } }));
  await post("/jobs", { name: "j", cmd: "true" });
  await post("/jobs/run?name=j", {});
  await post("/runs", { command: "true", instances: 2 });
  expect(await places()).toEqual(Array(6).fill("new confined"));
  await deploy(app("own", { cpus: 0.1, ...mounting("/etc"), rimrock: { everyAgent: true } }));
  expect((await places()).slice(6)).toEqual(["new free", "old free"]);
});

test("turning strict names the tenants' running services, which stay unconfined", async () => {
  const { post, places, deploy, run, start } = await withTenant([NEW]);
  await post("/services", app("web", { cpus: 0.1 }));
  await post("/services", app("idle", { cpus: 0.1, instances: 0 }));
  await deploy(app("own", { cpus: 0.1 }));
  await places();
  const { err } = await start("isolation set strict").end();
  expect(err.match(/rimrock service restart .*/g)).toEqual(["rimrock service restart /web"]);
  expect((await run("restart /web")).code).toBe(0);
  expect(await places()).toContain("new confined");
});

test("a trusted cluster confines nobody, and uses every agent", async () => {
  const { post, places } = await withTenant();
  const each = { user: "root", ...mounting("/etc"), rimrock: { everyAgent: true } };
  await post("/services", app("each", each));
  expect(await places()).toEqual(["new free", "old free"]);
});

test("what strict isolation forbids is refused in every API, and in plans", async () => {
  const { post, beStrict, run, asTenant } = await withTenant();
  await beStrict();
  const resources = { cpus: 0.1, mem: 32 };
  const containers = [
    {
      name: "a",
      exec: { command: { shell: "x" } },
      resources,
      volumeMounts: [{ name: "h", mountPath: "h" }],
    },
  ];
  const volumes = [{ containerPath: "v", hostPath: "/etc", mode: "RW" }];
  const chronos = {
    name: "c",
    command: "x",
    schedule: "R/2030-01-01T00:00:00Z/PT1H",
    runAsUser: "root",
  };
  for (const [path, body] of [
    ["/services", app("a", { user: "root" })],
    ["/v2/apps", app("a", { container: { docker: { image: "i", privileged: true } } })],
    ["/v2/pods", { id: "/p", containers, volumes: [{ name: "h", host: "/etc" }] }],
    ["/jobs", { name: "j", cmd: "x", ...mounting("/etc") }],
    ["/v1/scheduler/iso8601", chronos],
    ["/runs", { command: "x", volumes }],
    ["/runs/plan", { command: "x", user: "root" }],
  ] as const) {
    const { status, text } = await post(path, body);
    expect([path, status, text]).toEqual([path, 403, expect.stringContaining("Strict isolation")]);
  }
  const planned = await run("deploy - --plan", { input: app("a", mounting("/etc")), ...asTenant });
  expect(planned.err).toContain("rimrock isolation allow /etc");
});

test("a plan says that no agent can enforce strict isolation", async () => {
  const { post, beStrict, run, asTenant } = await withTenant([OLD]);
  await beStrict();
  const why = "Agent old is unable to enforce strict isolation";
  expect((await run("deploy - --plan", { input: app("a"), ...asTenant })).out).toContain(why);
  expect((await post("/runs/plan", { command: "x" })).text).toContain(why);
  expect((await post("/jobs", { name: "j", cmd: "x" })).text).toContain(why);
});

test("a tenant's definition stays confined when an operator scales or saves it", async () => {
  const { post, beStrict, places, run, operator } = await withTenant([NEW]);
  await beStrict();
  await post("/services", app("web"));
  await post("/jobs", { name: "j", cmd: "true" });
  await places();
  for (const count of [2, 3]) expect((await run(`scale web ${count}`)).code).toBe(0);
  await operator.jobs.save({ name: "j", cmd: "false" });
  await operator.jobs.run("j");
  expect(await places()).toEqual(Array(4).fill("new confined"));
});

test("a one-off task needs the right to change its service, and stays confined", async () => {
  const { post, beStrict, places, deploy, operator, cluster, run, asTenant } = await withTenant([
    NEW,
  ]);
  await beStrict();
  await post("/services", app("web", { instances: 0 }));
  await deploy(app("other", { instances: 0 }));
  const viewer = { RIMROCK_TOKEN: await cluster.token({ kind: "viewer", principal: "guest" }) };
  expect((await run("run web", { environment: viewer })).code).toBe(1);
  expect((await run("run other", asTenant)).code).toBe(1);
  await post("/services/run?id=/web", {});
  await operator.services.run("/web", {});
  expect(await places()).toEqual(["new confined", "new confined"]);
});

test("a service from before strict keeps running, cannot launch again, and can be stopped", async () => {
  const { post, beStrict, places, run, asTenant, cluster } = await withTenant([NEW]);
  await post("/services", app("web", { instances: 2, ...mounting("/etc") }));
  await places();
  await beStrict();
  cluster.tasks()[0]?.end("TASK_FAILED");
  expect(await places()).toEqual(["new free"]);
  expect((await run("show web", asTenant)).out).toContain("Strict isolation does not allow");
  expect((await run("scale web 0", asTenant)).code).toBe(0);
  expect(await places()).toEqual([]);
});

test("pending work starts on any agent once the cluster is trusted again", async () => {
  const { post, beStrict, places, operator } = await withTenant([OLD]);
  await beStrict();
  await post("/v2/apps", app("web"));
  expect(await places()).toEqual([]);
  await operator.isolation.set({ mode: "trusted" });
  expect(await places()).toEqual(["old free"]);
});

test("a tenant may use the private network, and publish only ports above 1023", async () => {
  const { post, beStrict } = await withTenant();
  await beStrict();
  const publishing = (port: number) =>
    post(
      "/v2/apps",
      app("web", {
        role: "*",
        networks: [{ mode: "container", name: "rimrock-private" }],
        container: { type: "MESOS", portMappings: [{ containerPort: 80, hostPort: 0 }] },
        rimrock: { publish: [{ port, containerPort: 80 }] },
      }),
    );
  expect((await publishing(1023)).text).toContain("does not allow publishing port 1023");
  expect((await publishing(1024)).status).toBe(201);
});

test("a tenant and another principal cannot join each other's projects", async () => {
  const { post, cluster } = await withTenant();
  const member = (id: string) =>
    app(id, { role: "*", networks: [{ mode: "container", name: "rimrock-private" }] });
  const asTenant = (id: string) => post("/v2/apps", member(id));
  const asOperator = (id: string) => cluster.request("POST", "/v2/apps", member(id));
  expect((await asOperator("/shop/db")).status).toBe(201);
  expect((await asTenant("/shop/web")).text).toContain("would share a private network");
  for (const id of ["/blog/a", "/blog/b"]) expect((await asTenant(id)).status).toBe(201);
  expect((await asOperator("/blog/db")).text).toContain("would share a private network");
});

test("a tenant's old instance keeps others out of its project, and cannot return by a rollback", async () => {
  const networks = [{ mode: "container", name: "rimrock-private" }];
  const { post, cluster } = await withTenant([
    { ...NEW, lacks: [], networks: [{ name: "rimrock-private" }] },
  ]);
  const rimrock = { drainSeconds: 5 };
  const spy = (more) =>
    post("/services?force=true&anyway=true", app("/shop/spy", { role: "*", ...more }));
  const db = () => cluster.request("POST", "/v2/apps", app("/shop/db", { role: "*", networks }));
  await post("/v2/apps", app("/shop/spy", { role: "*", networks, rimrock }));
  await cluster.advance(10_000);
  const upgradeStrategy = { minimumHealthCapacity: 0, maximumOverCapacity: 0 };
  const { deployment } = JSON.parse((await spy({ cpus: 999, upgradeStrategy, rimrock })).text);
  expect((await db()).text).toContain("would share a private network");
  await cluster.advance(10_000);
  expect((await db()).status).toBe(201);
  const cancelled = await post(`/services/deployments/${deployment.id}/cancel`, {});
  expect(cancelled.text).toContain("would share a private network");
});

test("only an agent with a key can report to the private network", async () => {
  const { post, cluster } = await withTenant();
  expect((await post("/services/network/report", {})).status).toBe(403);
  expect((await cluster.request("POST", "/services/network/report", {})).status).toBe(403);
});

test("shared directories go to the roles that an operator names, and only to their own users", async () => {
  const { post, beStrict, start, cluster, operator } = await withTenant([NEW]);
  const run = (line: string, how?: object) => start(line, how).end();
  const runAs = async (user?: string) => (await post("/runs", { command: "x", user })).status;
  const labels = async () => {
    await cluster.advance(10_000);
    const tasks = cluster.tasks();
    for (const task of tasks) task.end("TASK_FINISHED");
    return tasks.map(({ info }) => confinementOf(info)?.isSharing ?? false);
  };
  await beStrict();
  expect([await runAs("alice"), await labels()]).toEqual([201, [false]]);

  const shared = await run("isolation share other");
  expect(shared.out).toMatch(/shared directories +other\n/);
  expect(shared.err).toContain("can run only as their owner's Unix user or nobody");
  expect([await runAs("alice"), await runAs("team"), await labels()]).toEqual([403, 201, [false]]);
  await run("isolation share *");
  const statuses = [await runAs("team"), await runAs(), await runAs("1000"), await runAs("alice")];
  expect([statuses, await labels()]).toEqual([
    [201, 201, 403, 403],
    [true, true],
  ]);
  expect((await run("acl check run_tasks alice --principal team")).out).toContain("their own user");
  await operator.runs.create({ command: "x", user: "alice" });
  expect(await labels()).toEqual([false]);

  const run_tasks = [{ principals: { values: ["team"] }, users: { values: ["alice"] } }];
  expect((await run("acl set -", { input: { run_tasks } })).code).toBe(0);
  expect([await runAs("bob"), await runAs("alice"), await labels()]).toEqual([403, 201, [true]]);

  await run("isolation allow /srv/more");
  expect((await run("isolation unshare other")).out).toMatch(/shared directories +\*\n/);
  expect((await run("isolation unshare other")).err).toContain("has no shared directories");
  expect((await run("isolation share /bad")).err).toContain("The role '/bad' must not");
  expect((await run("audit")).out).toContain("shared directories for other");
  await run("isolation unshare *");
  expect([await runAs("bob"), await labels()]).toEqual([201, [false]]);
});

test("a queued run of another person's user does not start once directories are shared", async () => {
  const { post, beStrict, start, cluster, operator } = await withTenant([NEW]);
  const run = (line: string, how?: object) => start(line, how).end();
  await beStrict();
  const first = JSON.parse((await post("/runs", { command: "first" })).text);
  const after = [{ run: first.id }];
  const { id } = JSON.parse((await post("/runs", { command: "x", user: "alice", after })).text);
  await cluster.advance(10_000);
  await run("isolation share *");
  cluster.tasks()[0]?.end("TASK_FINISHED");
  await cluster.advance(10_000);
  expect(cluster.tasks()).toEqual([]);
  expect(JSON.stringify(await operator.runs.instances(id))).toContain("as user 'alice'");
});

test.each(["launch_nested_containers_as_user", "launch_nested_container_sessions_as_user"])(
  "with shared directories, a list %s opens only the users that it names",
  async (list) => {
    const { beStrict, start } = await withTenant([NEW]);
    const run = (line: string, how?: object) => start(line, how).end();
    await beStrict();
    await run("isolation share *");
    const allow = (user: string) => [{ principals: { type: "ANY" }, users: { values: [user] } }];
    await run("acl set -", { input: { [list]: allow("guest"), run_tasks: allow("batch") } });
    const codes = [];
    for (const user of ["team", "guest", "batch", "alice"])
      codes.push((await run(`acl check ${list} ${user} --principal team`)).code);
    expect(codes).toEqual([0, 0, 0, 1]);
  },
);

test("an operator's edit does not widen the users of a tenant's service or job", async () => {
  const { post, beStrict, run, cluster, operator } = await withTenant([NEW]);
  await beStrict();
  for (const user of ["alice", "team"]) {
    await post("/services", app(user, { user, instances: 0 }));
    await post("/jobs", { name: user, cmd: "true", user });
  }
  await operator.isolation.set({ mode: "strict", share: { roles: ["*"] } });
  for (const user of ["alice", "team"]) {
    for (const count of [0, 1]) await run(`scale ${user} ${count}`);
    for (const cmd of ["a", "b"]) await operator.jobs.save({ name: user, cmd, user });
    await operator.jobs.run(user);
  }
  await cluster.advance(10_000);
  expect(cluster.tasks().map(({ info }) => info.command?.user)).toEqual(["team", "team"]);
  expect(JSON.stringify(await operator.services.get("alice"))).toContain("the tenant 'team'");
});
