import { randomBytes } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { describe, expect, onTestFinished, test } from "vitest";
import { shortId } from "../../../worker/protocol/ids.ts";
import { app, openShell } from "./shell.ts";

function withVolumes(sizes: Record<string, number>) {
  const volumes = Object.entries(sizes).map(([containerPath, size]) => ({
    containerPath,
    mode: "RW",
    persistent: { size },
  }));
  return { container: { type: "MESOS", volumes } };
}

const db = (fields = {}) => app("/t/db", { ...withVolumes({ data: 10 }), ...fields });
const WITHOUT_DB = { id: "/t", apps: [app("api", { instances: 0 })], pods: [] };
const pod = (mem: number, size: number) => ({
  id: "/t/db",
  volumes: [{ name: "data", persistent: { size } }],
  containers: [
    {
      name: "main",
      resources: { cpus: 1, mem },
      exec: { command: { shell: "serve" } },
      volumeMounts: [{ name: "data", mountPath: "data" }],
    },
  ],
  rimrock: { proofSeconds: 0, drainSeconds: 0 },
});

async function setUp(file: object = db(), options = {}) {
  const shell = await openShell({ agents: 2, ...options });
  const { cluster, services } = shell;
  const resources = () => cluster.agents.flatMap((it) => it.resources ?? []);
  const onDisk = () => resources().flatMap((it) => it.disk?.persistence?.id ?? []);
  expect(await shell.deploy(file)).toMatchObject({ code: 0, err: "" });
  return {
    ...shell,
    onDisk: () => onDisk().sort(),
    /** The volumes of the instances that run. */
    inUse: async () =>
      (await services.get("/t/db")).instances
        .flatMap(({ state, volumes }) => (state === "running" ? volumes : []))
        .sort(),
    /** By volume path or resource name. */
    reserved() {
      const sums: Record<string, number> = {};
      for (const { name, disk, scalar, reservations } of resources()) {
        const key = disk?.volume?.container_path ?? name;
        if (reservations?.length && scalar) sums[key] = (sums[key] ?? 0) + scalar.value;
      }
      return sums;
    },
    async volume(line: string, how = {}) {
      const result = await shell.start(`volume ${line}`, how).end();
      await cluster.advance(3_000);
      return result;
    },
  };
}

describe("removal", () => {
  test.each([
    ["an app", db({ instances: 2 })],
    ["a set", db({ instances: 3, rimrock: { set: {} } })],
    ["a service on every agent", db({ rimrock: { everyAgent: true } })],
    ["a pod", pod(64, 10)],
  ])("%s that a group file leaves out gets its volumes back", async (_, file) => {
    const { cluster, ...shell } = await setUp(file);
    const before = await shell.inUse();
    expect((await shell.deploy(WITHOUT_DB, "--wait")).out).toMatch(/Keeps \d persistent vol/);
    expect([cluster.tasks(), shell.onDisk()]).toEqual([[], before]);
    cluster.restartFramework();
    for (const path of ["/v2/tasks", "/v2/queue", "/v2/pods/::status", "/services/metrics"])
      expect((await cluster.request("GET", path)).status).toBe(200);
    expect((await shell.deploy(file, "--wait")).out).toMatch(/Reattaches \d persistent volume/);
    expect([await shell.inUse(), shell.onDisk()]).toEqual([before, before]);
  });

  test("service delete --keep-volumes leaves them for the next deployment", async () => {
    const shell = await setUp();
    const before = await shell.inUse();
    expect((await shell.run("delete /t --keep-volumes --volumes")).err).toContain("not both");
    expect((await shell.run("delete /t --keep-volumes")).out).toContain("Keeps 1 persistent");
    await shell.deploy(db());
    expect(await shell.inUse()).toEqual(before);
  });

  test.each([
    ["y\n", 1],
    ["destroy\n", 0],
  ])("the answer %j to the prompt keeps %i volumes", async (answer, kept) => {
    const shell = await setUp();
    expect((await shell.run("delete /t/db", { answer })).err).toContain("and keep the");
    expect([shell.cluster.tasks().length, shell.onDisk().length]).toEqual([0, kept]);
  });

  test("service delete and a group of Marathon's API destroy volumes", async () => {
    const { cluster, ...shell } = await setUp();
    expect((await shell.run("delete /t/db")).out).toMatch(/Destroys 1 persistent volume/);
    expect(shell.reserved()).toEqual({});
    await shell.deploy(db());
    await cluster.request("PUT", "/v2/groups/t", WITHOUT_DB);
    await cluster.advance(3_000);
    expect(shell.reserved()).toEqual({});
  });

  test.each(["ours", "Marathon's"])("cancelling a return in %s API keeps the data", async (api) => {
    const { cluster, services, ...shell } = await setUp();
    const before = shell.onDisk();
    await shell.deploy(WITHOUT_DB);
    await shell.deploy(db({ rimrock: { proofSeconds: 99 } }));
    const { deployment } = await services.get("/t/db");
    expect(deployment).toBeDefined();
    if (api === "ours") await shell.run("cancel /t/db");
    else await cluster.request("DELETE", `/v2/deployments/${deployment}`);
    await cluster.advance(3_000);
    expect([cluster.tasks(), shell.onDisk()]).toEqual([[], before]);
  });

  test("cancelling the deployment that created a service keeps what it has written", async () => {
    const shell = await setUp(db({ rimrock: { proofSeconds: 99 } }));
    await shell.run("cancel /t/db");
    expect([shell.cluster.tasks().length, shell.onDisk().length]).toEqual([0, 1]);
  });

  test("a service that returns with other volumes is warned, and the old ones stay", async () => {
    const shell = await setUp();
    const [old] = shell.onDisk();
    await shell.deploy(WITHOUT_DB);
    const { out } = await shell.deploy(db(withVolumes({ other: 10 })), "--wait");
    expect(out).toMatch(/warning: Cannot reattach 1 persistent volume from the earlier service/);
    expect(await shell.inUse()).toEqual([expect.stringMatching(/#other$/)]);
    expect(shell.onDisk()).toContain(old);
  });

  test("scaling down and importing the group without the service destroy nothing", async () => {
    const { services, cluster, ...shell } = await setUp(db({ instances: 2 }));
    const before = shell.onDisk();
    await shell.run("scale /t/db 1");
    await services.import({ services: [], groups: [{ id: "/t", apps: [] }] }, { replace: true });
    await cluster.advance(3_000);
    expect([cluster.tasks().length, shell.onDisk()]).toEqual([1, before]);
  });

  test("replacing an instance on a lost machine keeps its volume there", async () => {
    const { cluster, ...shell } = await setUp();
    const [old] = shell.onDisk();
    const [{ agent, id }] = cluster.tasks();
    agent.disconnect();
    await cluster.advance(100_000);
    expect((await shell.run(`kill /t/db ${id} --replace`)).code).toBe(0);
    agent.reconnect();
    await cluster.advance(5_000);
    expect([cluster.tasks().length, shell.onDisk().length]).toEqual([1, 2]);
    expect(await shell.inUse()).not.toContain(old);
  });
});

describe("resizing", () => {
  test("CPU, memory and two volumes grow and shrink in place", async () => {
    const small = db({ mem: 64, ...withVolumes({ data: 10, log: 5 }) });
    const shell = await setUp(small);
    const before = await shell.inUse();
    const large = db({ cpus: 2, mem: 256, ...withVolumes({ data: 20, log: 50 }) });
    expect((await shell.deploy(large, "--wait")).code).toBe(0);
    expect(shell.reserved()).toEqual({ cpus: 2, mem: 256, data: 20, log: 50 });
    expect((await shell.run("rollback /t/db --wait")).code).toBe(0);
    expect(shell.reserved()).toEqual({ cpus: 1, mem: 64, data: 10, log: 5 });
    expect([await shell.inUse(), shell.onDisk()]).toEqual([before, before]);
  });

  test.each([
    ["a pod", pod(64, 10), pod(128, 30), 30],
    [
      "a set",
      db({ instances: 2, rimrock: { set: {} } }),
      db({ instances: 2, mem: 200, rimrock: { set: {} }, ...withVolumes({ data: 30 }) }),
      60,
    ],
  ])("%s grows in place", async (_, small, large, data) => {
    const shell = await setUp(small);
    const before = await shell.inUse();
    expect((await shell.deploy(large, "--wait")).code).toBe(0);
    expect([await shell.inUse(), shell.reserved().data]).toEqual([before, data]);
  });

  test("growth that its own agent has no room for is refused before anything stops", async () => {
    const { cluster, operator, ...shell } = await setUp();
    const [task] = cluster.tasks();
    const { hostname } = task.agent;
    const [{ total }] = (await operator.records.search("agents", {})).agents;
    const constraints = [["hostname", "IS", hostname]];
    await shell.deploy(app("/filler", { cpus: total.cpus - 1.5, constraints }));
    const { code, err } = await shell.deploy(db({ cpus: 2 }));
    expect(err).toContain(
      `pinned to ${hostname} by its persistent volume and needs 1 more CPU there`,
    );
    expect([code, task.isLive]).toEqual([1, true]);
  });

  test("a volume cannot be renamed", async () => {
    const { err } = await (await setUp()).deploy(db(withVolumes({ other: 10 })));
    expect(err).toContain("can be added and resized, but not removed or renamed");
  });
});

describe("the volume commands", () => {
  test("list, show and service show follow a volume until it is deleted", async () => {
    const { volume, ...shell } = await setUp();
    const name = (await volume("list -o {{.name}}")).out.trim();
    expect(name).toMatch(/^[0-9a-f]{8}\/data$/);
    expect((await shell.run("show /t/db")).out).toMatch(
      new RegExp(`${name} +in-use +agent-. +10 M`),
    );
    expect((await volume(`delete ${name}`)).err).toContain(
      "in use. Stop the service first: rimrock service stop /t/db",
    );
    await shell.run("stop /t/db");
    expect((await volume("show /t/db")).out).toContain(`volume ${name} is idle`);
    await shell.deploy(WITHOUT_DB);
    expect((await volume("list --service /t")).out).toMatch(/\/t\/db +kept/);
    expect((await volume(`delete ${name}`, { answer: "n\n" })).code).toBe(1);
    expect(shell.onDisk()).toHaveLength(1);
    expect((await volume(`delete ${name}`)).code).toBe(0);
    expect([shell.reserved(), (await volume("list --json")).out.trim()]).toEqual([{}, "[]"]);
  });

  test("an upload goes in parts, and only a complete download replaces a file", async () => {
    const { cluster, volume, ...shell } = await setUp();
    const [{ agent }] = cluster.tasks();
    const folder = mkdtempSync(join(tmpdir(), "rimrock-volume-"));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const file = join(folder, "db.tgz");
    expect((await volume(`download /t/db ${file}`)).err).toMatch(/in use.*--live.*service stop/);
    expect((await volume(`download /t/db ${file} --live`)).err).toContain("rimrock agent upgrade");
    await shell.run("stop /t/db");
    const large = randomBytes(9_000_000);
    writeFileSync(file, large);
    agent.archive = Buffer.alloc(0);
    expect((await volume(`upload /t/db ${file}`)).code).toBe(0);
    expect(agent.archive.equals(large)).toBe(true);
    const whole = gzipSync("content");
    agent.archive = whole;
    expect((await volume(`download /t/db ${file}`)).err).toContain("overwrite it with --force");
    expect((await volume(`download /t/db ${file} --force`)).code).toBe(0);
    for (const length of [0, whole.length - 4]) {
      agent.archive = whole.subarray(0, length);
      expect((await volume(`download /t/db ${file} --force`)).err).toContain("is incomplete");
    }
    expect([readdirSync(folder), readFileSync(file)]).toEqual([["db.tgz"], whole]);
  });

  test("one of an instance's two volumes is not deleted alone", async () => {
    const { volume, ...shell } = await setUp(db(withVolumes({ data: 10, log: 5 })));
    await shell.run("stop /t/db");
    const names = (await volume("list -o name")).out.trim().split("\n");
    expect((await volume(`delete ${names[0]}`)).err).toContain("deleted together");
    expect((await volume(`delete ${names.join(" ")}`)).code).toBe(0);
    expect(shell.reserved()).toEqual({});
  });

  test.each([
    ["an app", db(), undefined],
    ["a member", db({ rimrock: { set: {} } }), 0],
  ])("%s moves to a new volume on another agent, and back", async (_, file, member) => {
    const { cluster, operator, volume, ...shell } = await setUp(file);
    const [old] = await shell.inUse();
    const other = cluster.agents.find((it) => it !== cluster.tasks()[0].agent);
    const [{ id, state }] = (await operator.volumes.create("/t/db", { agent: other.id, member }))
      .volumes;
    await cluster.advance(3_000);
    expect([state, (await operator.volumes.get(id)).state]).toEqual(["creating", "detached"]);
    expect((await volume(`attach ${id}`)).err).toContain(
      "is running. Stop the service first: rimrock service stop",
    );
    await expect(operator.volumes.get("/t/db", { use: "upload" })).rejects.toThrow(
      /matches 2 volumes/,
    );
    for (const next of [id, old]) {
      await shell.run("stop /t/db");
      expect((await volume(`attach ${next}`)).code).toBe(0);
      expect((await shell.run("start /t/db --wait")).code).toBe(0);
      expect([await shell.inUse(), shell.onDisk()]).toEqual([[next], [id, old].sort()]);
    }
  });

  test("a new volume takes over from a dead machine, or says why it does not fit", async () => {
    const { cluster, operator, volume, ...shell } = await setUp(db({ cpus: 5 }));
    const [{ agent }] = cluster.tasks();
    const other = cluster.agents.find((it) => it !== agent);
    await shell.deploy(app("/filler", { cpus: 5 }));
    const [misfit] = (await operator.volumes.create("/t/db", { agent: other.id })).volumes;
    await cluster.advance(3_000);
    expect((await volume(`show ${misfit.id}`)).out).toMatch(/creating.*short of CPU \(needs 5\)/s);
    await volume(`delete ${misfit.id}`);
    await shell.run("delete /filler");
    agent.disconnect();
    await cluster.advance(100_000);
    const [{ id }] = (await operator.volumes.create("/t/db", { agent: other.id })).volumes;
    await cluster.advance(3_000);
    expect((await volume(`attach ${id}`)).code).toBe(0);
    agent.reconnect();
    await cluster.advance(5_000);
    expect([await shell.inUse(), cluster.tasks().length, shell.onDisk().length]).toEqual([
      [id],
      1,
      2,
    ]);
  });
});

test("a team resizes its own volume; others neither read, write, delete nor inherit it", async () => {
  const { cluster, operator, ...shell } = await setUp(app("/other", { instances: 0 }), {
    secure: true,
  });
  const tokenOf = async (principal, kind, roles) =>
    (await operator.tokens.create({ principal, kind, roles })).token;
  const own = await tokenOf("a", "framework", ["a"]);
  const strangers = [
    [await tokenOf("b", "framework", ["b"]), 404],
    [await tokenOf("same-role", "framework", ["a"]), 404],
    [await tokenOf("v", "viewer"), 403],
  ];
  const deploy = async (file, token) => {
    const { status } = await cluster.request("POST", "/services", file, { token });
    await cluster.advance(5_000);
    return status;
  };
  await deploy(db({ role: "a", mem: 256 }), own);
  await deploy(db({ role: "a", mem: 64, ...withVolumes({ data: 20 }) }), own);
  expect(shell.reserved()).toEqual({ cpus: 1, mem: 64, data: 20 });
  const id = encodeURIComponent(shell.onDisk()[0]);
  expect(await deploy({ id: "/t", apps: [] }, own)).toBe(200);
  for (const [token, status] of strangers) {
    for (const route of [
      "GET archive",
      "PUT archive",
      "POST delete",
      "POST pause",
      ...(status === 404 ? ["GET usage"] : []),
    ]) {
      const [method, path] = route.split(" ");
      const body = method === "GET" ? undefined : {};
      const response = await cluster.request(method, `/volumes/${path}?id=${id}`, body, { token });
      expect(response.status, route).toBe(status);
    }
    for (const role of ["a", "b"]) expect(await deploy(db({ role }), token)).toBe(403);
  }
  const listed = await cluster.request("GET", "/volumes", undefined, { token: strangers[0][0] });
  expect(JSON.parse(listed.text).volumes).toEqual([]);
  await cluster.request("POST", `/volumes/delete?id=${id}`, {}, { token: own });
  await cluster.advance(3_000);
  expect(shell.reserved()).toEqual({});
});

test("attaching a detached volume needs permission to change its owner's services", async () => {
  const { cluster, operator, ...shell } = await setUp(app("/other", { instances: 0 }), {
    secure: true,
  });
  const postAs = async (principal: string, path: string, body = {}) => {
    const { token } = await operator.tokens.create({ principal, kind: "operator" });
    const response = await cluster.request("POST", path, body, { token });
    await cluster.advance(5_000);
    return response;
  };
  await postAs("ann", "/services", db({ instances: 0 }));
  const [{ id }] = (await operator.volumes.create("/t/db", { agent: cluster.agents[0].id }))
    .volumes;
  await cluster.advance(3_000);
  await shell.deploy(WITHOUT_DB);
  await postAs("bob", "/services", db({ instances: 0 }));
  const teardown_frameworks = [
    { principals: { values: ["bob"] }, framework_principals: { type: "NONE" } },
  ];
  await cluster.site.json("/acls", { method: "PUT", body: { teardown_frameworks } });

  const attach = `/volumes/attach?id=${encodeURIComponent(id)}`;
  expect(await postAs("bob", attach)).toMatchObject({
    status: 403,
    text: expect.stringContaining("Not authorized to change both the volume and service"),
  });
  expect((await operator.volumes.get(id)).state).toBe("detached");
  expect((await postAs("ann", attach)).status).toBe(200);
});

test("the list is filtered by words and state, and its totals cover all pages", async () => {
  const { cluster } = await setUp(db(withVolumes({ data: 10, logs: 5 })));
  const list = async (query: string) =>
    JSON.parse((await cluster.request("GET", `/volumes?${query}`)).text);
  const totals = { count: 2, size_mb: 15, states: { "in-use": 2 } };
  expect(await list("limit=1")).toMatchObject({ volumes: [{ path: "data" }], ...totals });
  expect(await list("text=/T/db+logs")).toMatchObject({ volumes: [{ path: "logs" }], size_mb: 5 });
  expect(await list("state=kept,detached")).toEqual({
    ...totals,
    volumes: [],
    count: 0,
    size_mb: 0,
  });
  expect((await cluster.request("GET", "/volumes?state=full")).status).toBe(400);
});

test("the secret * lists all services and jobs that use a secret, with its name", async () => {
  const { cluster, services, deploy } = await setUp();
  const env = { KEY: { secret: "a" } };
  await cluster.request("PUT", "/secrets/a", { value: "eA==" });
  await deploy(app("/t/user", { env }));
  const jobs = [
    { name: "user", cmd: "x", env },
    { name: "other", cmd: "x" },
  ];
  await cluster.request("POST", "/jobs?anyway=true", jobs);
  expect((await services.list({ secret: "*" })).services).toMatchObject([
    { id: "/t/user", secrets: ["a"] },
  ]);
  expect(JSON.parse((await cluster.request("GET", "/jobs?secret=*")).text).jobs).toMatchObject([
    { name: "user", secrets: ["a"] },
  ]);
});

test("stop and start keep the number of instances, also across an update", async () => {
  const shell = await setUp(db({ instances: 3 }));
  const before = await shell.inUse();
  for (const _ of [1, 2]) expect((await shell.run("stop /t/db --wait")).code).toBe(0);
  await shell.deploy(db({ cmd: "next" }));
  expect(shell.cluster.tasks()).toEqual([]);
  for (const _ of [1, 2]) expect((await shell.run("start /t/db --wait")).code).toBe(0);
  expect(await shell.inUse()).toEqual(before);
});

test.each(["", " --now"])(
  "a database whose agent is drained%s names the way back",
  async (flag) => {
    const { cluster, ...shell } = await setUp();
    const before = await shell.inUse();
    const { id, hostname } = cluster.tasks()[0].agent;
    await shell.start(`agent drain ${hostname}${flag}`).end();
    await cluster.advance(10_000);
    const hint = `agent reactivate ${shortId(id)}`;
    expect((await shell.run("list")).out).toContain("is drained");
    expect((await shell.start("status --json").end()).out).toContain(hint);
    const { why: out } = (await cluster.request("GET", "/services")).json.services[0];
    expect(out).toMatch(/agent is drained\. .* "rimrock volume move \w+\/data --agent auto"/);
    expect(out).toContain(`To stay, run: rimrock ${hint}`);
    await shell.start(hint).end();
    await cluster.advance(10_000);
    expect(await shell.inUse()).toEqual(before);
  },
);

test("stopping a job or a volume suggests nothing that deletes", async () => {
  const { start } = await openShell();
  expect((await start("job stop nightly").end()).err).toContain("job kill");
  expect((await start("volume stop db").end()).err).toContain("service stop");
});
