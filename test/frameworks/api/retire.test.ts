/** Routine work on a cluster in memory. `test/network/retire.slow.test.ts` moves real files. */

import { gzipSync } from "node:zlib";
import { expect, test, vi } from "vitest";
import { moveVolume } from "../../../worker/sdk/volume-operations/move.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const OWN = { volumes: [{ name: "data", size: 10 }] };
const SHARED = { volumes: [{ shared: "data", path: "data" }] };
const ONE = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };
const DAY_MS = 86_400_000;

/** The services are on the machine `a`. */
async function open(...apps) {
  const project = await openProject([machine("a")]);
  await project.apply(...apps);
  const agents = async () => JSON.parse((await project.cli("agent list --json")).out);
  return { ...project, agents };
}

/** Lets the agents copy volumes. */
function withArchives({ agents }) {
  for (const agent of agents) agent.archive = gzipSync("files");
}

/** Calls `see` before each request. */
function watch({ site: { edge } }, see) {
  const send = edge.fetch.bind(edge);
  vi.spyOn(edge, "fetch").mockImplementation(async (request) => {
    await see(request);
    return send(request);
  });
}

test("retire does not list the volumes for each move, and moves each once", async () => {
  const own = ["a", "b", "c", "d", "e"].map((name) => app(name, OWN));
  const shared = ["x", "y"].map((name) => ({ shared: name, path: name }));
  const { cluster, cli, hosts } = await open(...own, app("db", { volumes: shared }));
  await cluster.addAgent(machine("b"));
  withArchives(cluster);
  let lists = 0;
  watch(cluster, ({ url }) => (lists += Number(/\/volumes\?.*agent=/.test(url))));
  const { code, err } = await cli("agent retire a");
  expect([code, err.match(/^Moved/gm)?.length, hosts()], err).toEqual([0, 6, ["b"]]);
  expect(lists).toBe(6);
});

test("retire stops at data that has appeared since its plan", async () => {
  const { cluster, cli, start, apply, agents } = await open(app("web"));
  await cluster.addAgent(machine("b"));
  const retiring = start("agent retire a --yes");
  // The drain's own request is held back, so every check before it has passed.
  const release = await cluster.until(
    new Promise((hold) =>
      watch(cluster, ({ url }) => url.includes("/drain-agent") && new Promise(hold)),
    ),
  );
  await apply(app("web"), app("db", { ...SHARED, constraints: [["hostname", "IS", "a"]] }));
  await cli("service delete /shop/db --yes --wait");
  release();
  const { code, err } = await retiring.end();
  expect([code, err]).toEqual([1, expect.stringContaining("these volumes cannot be moved")]);
  expect(await agents()).toHaveLength(2);
});

test.each([OWN, SHARED])("retire stops at a backup repository on the machine: %j", async (data) => {
  const { cluster, cli, start, apply, operator, volumes } = await openProject([machine("a")]);
  await cluster.until(operator.secrets.set("key", { value: Buffer.from("x") }));
  const secrets = {
    RESTIC_PASSWORD: "key",
    AWS_ACCESS_KEY_ID: "key",
    AWS_SECRET_ACCESS_KEY: "key",
  };
  const db = (repository) =>
    app("db", {
      ...data,
      ...ONE,
      rimrock: { backup: { schedule: "0 3 1 1 *", repository, secrets } },
    });
  await apply(db("/srv/backups"));
  await cluster.addAgent(machine("b"));
  withArchives(cluster);
  const refusal = {
    code: 1,
    out: expect.stringContaining("Give up the backups in /srv/backups (/shop/db)"),
    err: expect.stringContaining("backup repositories cannot be moved"),
  };
  expect(await cli("agent retire a --plan")).toMatchObject(refusal);
  expect((await cli(`volume move ${(await volumes())[0].name} --agent b`)).code).toBe(0);
  expect(await cli("agent retire a --plan")).toMatchObject(refusal);
  expect((await start("agent gone a", { answer: "n\n" }).end()).err).toContain("/srv/backups");
  expect((await cli("agent retire a --plan --discard-data")).code).toBe(0);
  await apply(db("s3:https://s3.example.com/backups"));
  expect((await cli("agent retire a --plan")).code).toBe(0);
});

test("a copy that lacks extended attributes is not used", async () => {
  const { cluster, cli, hosts, volumes } = await open(app("db", OWN));
  await cluster.addAgent(machine("b"));
  withArchives(cluster);
  cluster.agents[1].incomplete = "Could not set 1 extended attribute.";
  const { code, err } = await cli("agent retire a --yes --discard-data");
  expect([code, err]).toEqual([1, expect.stringMatching(/on b is incomplete.*1 extended attr/)]);
  await cluster.advance(60_000);
  expect([hosts(), await volumes()]).toMatchObject([["a"], [{ hostname: "a", state: "in-use" }]]);
});

test.each(["a", "b"])("a copy needs consent if %s is of an earlier release", async (old) => {
  const agent = (name) => machine(name, 8, name === old ? { limits: { lacks_seeding: true } } : {});
  const { cluster, cli, apply, operator, launched, hosts } = await openProject([agent("a")]);
  await apply(app("db", OWN));
  await cluster.addAgent(agent("b"));
  withArchives(cluster);
  const advice = expect.stringContaining(`rimrock agent upgrade ${old}`);
  const move = "volume move /shop/db --agent b";
  for (const line of ["agent retire a --to b --plan", "agent retire a --yes", move])
    expect(await cli(line), line).toMatchObject({ code: 1, err: advice });
  const moving = moveVolume(operator, "/shop/db", { agent: "auto" });
  await expect(cluster.until(moving)).rejects.toThrow("pass 'confirm'");
  await cluster.advance(10_000);
  expect(launched).toHaveLength(1);
  const accepted = await cli(old === "a" ? `${move} --yes` : "agent retire a --discard-data");
  expect([accepted, hosts()]).toMatchObject([{ code: 0, err: advice }, ["b"]]);
  // The old copy may have attributes that the new one lacks.
  if (old === "a") expect((await cli("agent retire a")).err).toContain("may be the only copy");
});

test("retire moves the services, removes the agent, and can be repeated", async () => {
  const { cluster, cli, hosts, agents } = await open(app("web", { instances: 2 }));
  const refused = await cli("agent retire a");
  expect([refused.code, refused.err]).toEqual([
    1,
    expect.stringContaining("/shop/web cannot move"),
  ]);
  await cluster.addAgent(machine("b"));
  expect(await cli("agent retire a --plan")).toMatchObject({
    code: 0,
    out: expect.stringContaining("Drain /shop/web"),
  });
  expect(await agents()).toMatchObject([{ state: "ACTIVE" }, { state: "ACTIVE" }]);
  for (const word of ["a", "a", "S0"]) {
    const { code, out, err } = await cli(`agent retire ${word}`);
    expect([code, out], err).toEqual([0, expect.stringMatching(/is retired.*--uninstall/s)]);
  }
  expect(hosts()).toEqual(["b"]);
  expect(await agents()).toMatchObject([{ hostname: "b" }]);
});

test("retire gives up a host path that a service writes to only with --discard-data", async () => {
  const mount = (hostPath, mode) => ({ hostPath, containerPath: hostPath, mode });
  const volumes = [
    mount("/srv/uploads", "RW"),
    mount("/etc/app", "RO"),
    mount("/run/a.sock", "RW"),
  ];
  const { cluster, cli } = await open(app("web", { container: { type: "MESOS", volumes } }));
  await cluster.addAgent(machine("b"));
  const refused = await cli("agent retire a --yes");
  expect([refused.code, refused.err]).toEqual([
    1,
    expect.stringContaining(": /srv/uploads (/shop/web);"),
  ]);
  const { code, err } = await cli("agent retire a --discard-data");
  expect([code, err]).toEqual([0, expect.stringContaining("gives up the host paths /srv/uploads")]);
});

test("a detached copy counts as data while the current one is unreachable", async () => {
  const { cluster, cli } = await open(app("db", OWN));
  await cluster.addAgent(machine("b"));
  withArchives(cluster);
  await cli("volume move /shop/db --agent b");
  expect(await cli("agent retire a --plan")).toMatchObject({
    code: 0,
    out: expect.stringContaining("Give up the detached volume"),
  });
  cluster.agents[1].disconnect();
  await cluster.advance(600_000);
  const { code, err } = await cli("agent retire a --plan");
  expect([code, err]).toEqual([1, expect.stringContaining("may be the only copy")]);
});

test.each([{}, { keep: 1 }])(
  "retire does not stop a single copy that has no room elsewhere: %j",
  async (rimrock) => {
    const { cluster, cli, agents } = await open(app("db", { ...ONE, rimrock }));
    await cluster.addAgent(machine("tiny", 0.5));
    const { code, err } = await cli("agent retire a");
    expect([code, err]).toEqual([1, expect.stringContaining("/shop/db cannot move")]);
    expect(await agents()).toMatchObject([{ state: "ACTIVE" }, { state: "ACTIVE" }]);
  },
);

test("retire and gone name a detached copy, which may have other data than the current one", async () => {
  const { cluster, cli, start, operator, agents } = await open(app("db", OWN));
  const [{ id: agent }] = await agents();
  const { volumes } = await cluster.until(operator.volumes.create("/shop/db", { agent }));
  await cluster.advance(10_000);
  const loss = `the volume ${volumes[0].name} of /shop/db. It may be the only copy`;
  expect((await cli("agent retire a --plan")).out).toContain(loss);
  expect((await start("agent gone a", { answer: "n\n" }).end()).err).toContain(loss);
});

test("retire does not call a forgotten agent retired", async () => {
  const { cluster, cli } = await open(app("db", ONE));
  cluster.agents[0].disconnect();
  await cluster.advance(15 * DAY_MS);
  expect(await cli("agent retire a")).toMatchObject({ code: 1, out: "" });
});

test("retire rejects a bad target, and an agent that it cannot reach", async () => {
  const { cluster, cli } = await open(app("db", OWN));
  await cluster.addAgent(machine("b"));
  expect((await cli("agent retire a --to a")).code).toBe(2);
  expect((await cli("agent retire nowhere")).code).toBe(1);
  await cli("agent deactivate b");
  expect((await cli("agent retire a --to b")).err).toContain("is not active");
  expect((await cli("agent retire a")).err).toContain("no other active agent");
  cluster.agents[0].disconnect();
  await cluster.advance(600_000);
  expect((await cli("agent retire a")).err).toContain("is not connected");
});

test.each([
  ["of a deleted service", SHARED, "service delete /shop/db --yes --wait"],
  ["of a service on every agent", { ...OWN, rimrock: { everyAgent: true } }, "agent list"],
])("retire gives up the volume %s only with --discard-data", async (_, fields, line) => {
  const { cluster, cli, agents } = await open(app("db", fields));
  await cli(line);
  await cluster.addAgent(machine("b"));
  const refused = await cli("agent retire a --yes");
  expect([refused.code, refused.err]).toEqual([
    1,
    expect.stringMatching(/volume download.*only copy/s),
  ]);
  expect(await agents()).toMatchObject([{ state: "ACTIVE" }, { state: "ACTIVE" }]);
  const { code, err } = await cli("agent retire a --discard-data");
  expect([code, err]).toEqual([0, expect.stringContaining("this gives up the volume")]);
});

test.each([OWN, SHARED])("reachable data is moved, and never restored: %j", async (data) => {
  const { cluster, cli, start, volumes } = await open(app("db", { ...data, ...ONE }));
  const [{ name }] = await volumes();
  const lines = ["agent drain a --mark-gone", "agent gone a", "agent drain a --plan"];
  const said = [];
  for (const line of lines) said.push(await start(line, { answer: "n\n" }).end());
  expect(said[0].err + said[1].err).toMatch(/only current copy.*only current copy/s);
  said.push(await cli("agent drain a --wait"));
  await cluster.advance(120_000);
  said.push(await cli("why /shop/db"), await start("agent gone a", { answer: "n\n" }).end());
  for (const { out, err } of said) {
    expect.soft(out + err).toContain(`rimrock volume move ${name} --agent auto`);
    expect.soft(out + err).not.toMatch(/restore|backup/);
  }
  expect((await cli("agent gone a --yes")).code).toBe(0);
});

test("a transfer restarts nothing, and lets only the new owner deploy", async () => {
  const { cluster, operator, cli, start, launched, volumes } = await openProject([machine("a")]);
  await cluster.until(operator.secrets.set("key", { value: Buffer.from("x") }));
  const apps = [app("db", { ...SHARED, env: { KEY: { secret: "key" } } }), app("files", OWN)];
  const deploy = (environment, more = []) =>
    start("service deploy -", {
      input: { id: "/shop", apps: [...apps, ...more] },
      environment,
    }).end();
  const tokenOf = async (line) => ({ RIMROCK_TOKEN: (await cli(line)).out.trim() });
  const other = await tokenOf("token create --kind framework --principal eve --role marathon");
  expect((await deploy({})).code).toBe(0);
  await cluster.advance(10_000);
  const before = (await volumes()).map(({ id }) => id);
  for (const id of ["/", "/none", "/shop/db"])
    expect((await cli(`service transfer ${id} --to ci`)).code).toBe(1);
  expect((await cli("service transfer /shop --to ci-*")).code).toBe(1);
  const { out } = await cli("service transfer /shop --to ci");
  const ci = await tokenOf(/run: rimrock (.*)/.exec(out)[1]);
  const refusals = [other, ci].map((environment) =>
    start("service transfer /shop --to eve", { environment }),
  );
  for (const refusal of refusals) expect((await refusal.end()).err).toContain("Only an operator");
  cluster.plane.framework("services").evict();
  await cluster.advance(10_000);
  expect(launched).toHaveLength(2);
  expect((await deploy(other)).err).toContain("another user");
  const { code, err } = await deploy(ci, [app("reader", SHARED)]);
  expect(code, err).toBe(0);
  await cluster.advance(10_000);
  expect(launched).toHaveLength(3);
  expect((await volumes()).map(({ id }) => id)).toEqual(before);
  expect((await cli("events --type service.saved --since 1h")).out).toMatch(/reader.* by ci/);
});

/** Transfers `id`, and returns a function that runs a command with the advised token. */
async function handOver({ cli, start, cluster }, id) {
  const { out, err } = await cli(`service transfer ${id} --to ci`);
  expect(out, err).toContain("ci now owns");
  // A shell would remove the quotes around the role `*`.
  const advice = /run: rimrock (.*)/.exec(out)[1].replaceAll("'", "");
  const environment = { RIMROCK_TOKEN: (await cli(advice)).out.trim() };
  return async (line, input?) => {
    const result = await start(line, { input, environment }).end();
    expect(result.code, result.err).toBe(0);
    await cluster.advance(10_000);
    return result.out;
  };
}

test("a tenant moves its volume between current agents without a question", async () => {
  const project = await open(app("db", OWN));
  await project.cluster.addAgent(machine("b"));
  withArchives(project.cluster);
  const asCi = await handOver(project, "/shop");
  await asCi("volume move /shop/db --agent auto");
  expect(project.hosts()).toEqual(["b"]);
});

test("the new owner keeps the volume of an instance that runs an older version", async () => {
  const project = await open(app("db", OWN));
  const { cluster, cli, volumes } = project;
  await cli("service scale /shop/db 2");
  await cluster.advance(10_000);
  const ids = async () => (await volumes()).map(({ id }) => id).sort();
  const before = await ids();
  const asCi = await handOver(project, "/shop");
  await asCi("service deploy - -y", { id: "/shop", apps: [app("other")] });
  await asCi("service deploy - -y", { id: "/shop", apps: [app("db", { ...OWN, instances: 2 })] });
  expect(await ids()).toEqual(before);
  expect(await volumes()).toMatchObject([{ state: "in-use" }, { state: "in-use" }]);
});

test("what the new owner deploys still gets the addresses of the unchanged services", async () => {
  const db = app("db", { portDefinitions: [{ name: "sql" }] });
  const project = await open(db, app("web", { cmd: "old" }));
  const asCi = await handOver(project, "/shop");
  await asCi("service deploy -", { id: "/shop", apps: [db, app("web", { cmd: "new" })] });
  const { variables } = project.task("new").info.command.environment;
  expect(variables.map(({ name }) => name).join()).toMatch(/DB_\w*HOST/);
});

test("a single service is transferred with its step, and a pool with its grant", async () => {
  const pool = { max: 2, demand: { command: "echo 1", from: "/shop/web" } };
  const project = await open(app("web"), app("worker", { rimrock: { pool } }));
  await handOver(project, "/shop");
  expect(project.state().services.get("/shop/worker").demandGrant.owner).toBe("ci");
  await project.deploy(app("/solo", { rimrock: { before: "migrate" } }));
  await project.end("migrate");
  await handOver(project, "/solo");
  expect(project.state().services.get("/solo.before").owner).toBe("ci");
});

test.each([
  ["that waits for it", ONE, 0],
  ["with a volume", OWN, 1],
  ["that was replaced", {}, 0],
])(
  "after a month, the agent of a service %s is remembered or not, and can return",
  async (_, fields, count) => {
    const { cluster, cli, agents, get } = await open(app("db", fields));
    cluster.agents[0].disconnect();
    await cluster.addAgent(machine("b"));
    await cluster.advance(3_600_000);
    cluster.agents[1].disconnect();
    for (const days of [15, 15]) await cluster.advance(days * DAY_MS);
    expect((await agents()).filter(({ hostname }) => hostname === "a")).toHaveLength(count);
    cluster.agents[0].reconnect();
    await cluster.advance(600_000);
    expect((await get("db")).instances).toMatchObject([{ hostname: "a", state: "running" }]);
    expect((await cli("agent gone a --yes")).code).toBe(0);
  },
);

test("a service waits for a forgotten agent until the advised command has removed it", async () => {
  const { cluster, cli, get, launched } = await open(app("db", ONE));
  cluster.agents[0].disconnect();
  await cluster.advance(30 * DAY_MS);
  await cluster.addAgent(machine("b"));
  await cluster.advance(600_000);
  expect(launched).toHaveLength(1);
  expect((await cli("agent gone S77777")).code).toBe(1);
  const [, advice] = /: rimrock (agent gone .*)/.exec((await cli("why service /shop/db")).out);
  expect((await cli(advice)).code).toBe(0);
  await cluster.advance(600_000);
  expect((await get("db")).instances).toMatchObject([{ hostname: "b", state: "running" }]);
  cluster.agents[0].reconnect();
  await cluster.advance(600_000);
  expect((await cli("agent list -o name")).out.trim().split("\n")).toHaveLength(1);
});
