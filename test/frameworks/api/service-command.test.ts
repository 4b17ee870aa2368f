import { describe, expect, test } from "vitest";
import { app, openShell, WITH_VOLUME } from "./shell.ts";

const limitOf = (role: string, cpus: number) => ({
  type: "UPDATE_QUOTA",
  update_quota: { quota_configs: [{ role, limits: { cpus: { value: cpus } } }] },
});

test("the text explains canaries, tells updates from restarts, and names flags", async () => {
  const { deploy, run } = await openShell();
  const web = app("web", { instances: 2, rimrock: { canaries: 1 } });
  await deploy(web, "--wait");
  await deploy({ ...web, cmd: "new" }, "--wait");
  expect((await run("list")).out).toMatch(/ 3\/2 .*old and new instances \(2 old\)/);
  await run("promote web --wait");
  await run("restart web");
  const { out } = await run("show web");
  expect(out).toMatch(/^service \/web is /);
  expect(out).toMatch(/Z +restart .*\n.*Z +update .*\n.*Z +create /);
  expect((await run("list --state asleep")).err).toContain("Invalid value 'asleep' for --state:");
});

describe("a plan", () => {
  test("says what restarts, what does not and what goes, and changes nothing", async () => {
    const { cluster, deploy } = await openShell();
    await deploy({ id: "shop", apps: ["a", "b", "c", "d"].map((id) => app(id)) });
    const before = cluster.tasks().map(({ id }) => id);
    const apps = [
      app("a", { mem: 64 }),
      app("b", { labels: { x: "\u009b1" } }),
      app("c"),
      app("e"),
    ];
    const { code, out } = await deploy({ id: "shop", apps }, "--plan");
    expect(out).toMatchInlineSnapshot(`
      "- Delete /shop/d (stops 1 instance)
      ! Update /shop/a (replaces 1 instance, keeping at least 1 running). Rolls back if not healthy within 10 min.
          mem: 128 → 64  (restarts)
      ~ Update /shop/b in place (no restarts)
          labels.x: (none) → "?1"
      + Create /shop/e (1 instance)
      = No changes to /shop/c
      "
    `);
    expect([code, cluster.tasks().map(({ id }) => id)]).toEqual([0, before]);
  });

  test("refuses what the agents can never hold, and takes what just fits", async () => {
    const resources = "cpus:4;cpus(other):4;mem:1024;disk:100;ports:[31000-31009]";
    const { cluster, deploy, services } = await openShell({
      agents: [{ resources, attributes: "rack:2.50" }],
    });
    await cluster.request("POST", "/api/v1", limitOf("team", 1));
    const mount = { containerPath: "data", mode: "RW", persistent: { type: "mount", size: 1 } };
    for (const [fields, why] of [
      [{ cpus: 4.001 }, "Insufficient CPU.*needs 4.*reserved for team 'other'"],
      [{ instances: 5 }, "Only 4 of 5 instances"],
      [{ instances: 2, constraints: [["hostname", "UNIQUE"]] }, "hostname:UNIQUE"],
      [{ constraints: [["rack", "IS", "3"]] }, "rack:IS:3"],
      [{ requirePorts: true, portDefinitions: [{ port: 80 }] }, "unable to provide host port 80"],
      [{ container: { type: "MESOS", volumes: [mount] } }, "short of mount disk space"],
      [{ role: "team/a", instances: 2 }, "quota of team 'team': needs 2, the limit is 1"],
    ] as const) {
      const { code, err } = await deploy(app("web", fields));
      expect([code, err]).toEqual([1, expect.stringMatching(`${why}.*use --anyway`)]);
    }
    expect((await services.list()).count).toBe(0);
    const exact = app("web", { cpus: 8, role: "other", constraints: [["rack", "IS", "2.5"]] });
    expect(await deploy(exact, "--wait")).toMatchObject({ code: 0 });
    expect((await deploy({ ...exact, cmd: "new" }, "--plan")).out).toContain("borrow the CPUs");
    expect((await deploy(app("more"), "--plan")).out).toContain("may keep waiting");
    expect((await deploy({ ...exact, constraints: [["rack", "IS", "3"]] }, "--plan")).code).toBe(1);
  });

  test("counts what a role already uses of its quota limit", async () => {
    const { cluster, deploy } = await openShell();
    await cluster.request("POST", "/api/v1", limitOf("team", 2));
    const planOf = async (file: object) => (await deploy(file, "--plan")).out;
    const web = app("web", { role: "team/a", instances: 2 });
    const more = app("more", { role: "team/b" });
    expect(await planOf([web, more])).toMatch(/^[^:]*\/more[^:]*may keep waiting: .*team 'team'/);
    await deploy(web);
    expect(await planOf(more)).toContain("CPU quota in team 'team': needs 1, none is left");
    expect(await planOf({ ...web, cmd: "new" })).toContain("keeping at least 1 running");
    const rimrock = { whenFull: "borrow" };
    expect(await planOf({ ...web, cmd: "new", rimrock })).toMatch(
      /update would stall.*team 'team'/,
    );
    const upgradeStrategy = { minimumHealthCapacity: 0.5, maximumOverCapacity: 0 };
    expect(await planOf({ ...web, cmd: "new", upgradeStrategy })).not.toContain("wait");
  });
});

test("a service that waits says why, and starts when an agent joins", async () => {
  const { cluster, deploy, services } = await openShell({ agents: 0 });
  const why = async (id: string) => (await services.get(id)).why;
  await deploy(app("web", { role: "team" }), "--anyway");
  expect(await why("web")).toBe("The cluster has no agents.");
  expect((await services.list()).states).toEqual({ deploying: 1 });
  await cluster.advance(10_000);
  expect((await services.list()).states).toEqual({ waiting: 1 });
  await cluster.addAgent();
  await cluster.request("POST", "/api/v1", limitOf("team", 1.5));
  expect((await services.get("web")).state).toBe("running");
  const picky = app("picky", { constraints: [["rack", "IS", "3"]] });
  await deploy([app("limited", { role: "team" }), app("big", { cpus: 8 }), picky], "--anyway");
  expect([await why("limited"), await why("big"), await why("picky")]).toMatchInlineSnapshot(`
    [
      "Needs 1 cpu, but the quota of team team (1.5) is in use; stop other work, or raise the quota. Needs 1 cpu, but the team 'team' has a quota limit of 1.5, of which services, reservations and earlier waiting work take 1. Stop some of that work, or raise the limit (see: rimrock team list).",
      "No agent has room (needs 8 cpus); stop other work that has the CPUs, or add agents. Insufficient CPU on agent agent-1: needs 8, only 7 is free.",
      "Agent agent-1 is excluded by the constraint rack:IS:3.",
    ]
  `);
});

test("a service names the framework that holds the offers, and then claims them", async () => {
  const { cluster, services } = await openShell();
  const subscribe = { framework_info: { name: "hoarder", user: "" } };
  const { body } = await cluster.fetch("/api/v1/scheduler", {
    method: "POST",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ type: "SUBSCRIBE", subscribe }),
  });
  await cluster.until(services.deploy(app("web")));
  expect((await services.list()).services[0]?.why).toContain(
    "offered to framework 'hoarder' (role '*')",
  );
  await cluster.advance(3_000);
  expect(cluster.tasks()).toHaveLength(1);
  await body?.cancel();
});

test("definitions that arrive together get different service ports", async () => {
  const { services } = await openShell();
  await Promise.all(["a", "b"].map((id) => services.deploy(app(id))));
  const [a, b] = await Promise.all(["a", "b"].map((id) => services.definition(id)));
  expect({ ...a, id: "" }).not.toEqual({ ...b, id: "" });
});

test("a service does not carry every service of its large deployment", async () => {
  const { services } = await openShell();
  await services.deploy(Array.from({ length: 101 }, (_, at) => app(`a${at}`, { instances: 0 })));
  expect((await services.get("a100")).last_deployment).toMatchObject({
    services: expect.arrayContaining([{ id: "/a100", action: "create" }]),
    services_left_out: 1,
  });
});

describe("--wait", () => {
  test("exits with 1 after the roll-back of an update that misses its deadline", async () => {
    const { cluster, deploy, start, run, services } = await openShell();
    await deploy(app("web"));
    cluster.onLaunch = () => {};
    const input = app("web", { cmd: "hang", rimrock: { deadlineSeconds: 20 } });
    const begun = JSON.parse((await deploy(input, "--json")).out);
    expect((await run("scale web 2")).err).toContain("--force");
    expect((await run("wait web --timeout 1ms")).code).toBe(124);
    const again = start("service deploy - --wait --json", { input });
    await again.says("0 of 1 ready, 1 outdated");
    await cluster.advance(20_000);
    const { code, out } = await again.end();
    expect([code, JSON.parse(out)]).toMatchObject([
      1,
      {
        deployment: { id: begun.deployment.id, state: "failed" },
        roll_back: { state: "succeeded" },
      },
    ]);
    expect(await services.definition("web")).toMatchObject({ cmd: "serve" });
    expect((await run("wait web")).code).toBe(1);
    expect((await run("rollback web")).err).toContain("no earlier successfully deployed version");
  });

  test("exits with 3 at canaries, which can be cancelled or promoted", async () => {
    const { cluster, deploy, run } = await openShell();
    const web = app("web", { instances: 2, rimrock: { canaries: 1 } });
    const commands = () => cluster.tasks().map(({ info }) => info.command?.value);
    await deploy(web);
    for (const [verb, cmd] of [
      ["cancel", "serve"],
      ["promote", "new"],
    ]) {
      expect((await deploy({ ...web, cmd: "new" }, "--wait")).code).toBe(3);
      expect((await run(`${verb} web --wait`)).code).toBe(0);
      expect(commands()).toEqual([cmd, cmd]);
    }
    expect((await run("promote web")).err).toContain("no deployment is in progress");
  });
});

test("rollback keeps the number of instances, and a shown definition deploys unchanged", async () => {
  const { deploy, run, services } = await openShell();
  await deploy(app("web"));
  await deploy(app("web", { cmd: "new" }));
  await run("scale web 3");
  await run("rollback web");
  const definition = JSON.parse((await run("show web --definition")).out);
  expect(definition).toMatchObject({ cmd: "serve", instances: 3 });
  expect((await deploy(definition)).out).toBe("= No changes to /web\n");
  const { versions } = await services.versions("web");
  expect(versions.map(({ changed }) => changed)).toEqual([["cmd"], ["instances"], ["cmd"], []]);
  await run(`rollback web --to ${versions[2]?.version}`);
  expect(await services.definition("web")).toMatchObject({ cmd: "new", instances: 1 });
});

test("volumes go only by wipe or delete, and only after a yes", async () => {
  const { cluster, deploy, run, services } = await openShell();
  await deploy(app("db", { ...WITH_VOLUME, rimrock: { set: {} } }));
  const volumes = async () => (await services.get("db")).instances.flatMap((it) => it.volumes);
  const before = await volumes();
  expect((await run("kill db 0")).code).toBe(0);
  expect((await run("kill db 0 --replace")).err).toContain("is still reachable");
  expect((await run("kill db 0 7 --wipe")).err).toContain("no instance '7'");
  expect((await run("kill db 0 --wipe", { answer: "n\n" })).err).toContain("1 persistent volume");
  expect((await run("delete db", { answer: "\n" })).err).toContain("persistent volumes?");
  for (const root of ["/", "db/.."]) expect((await run(`delete ${root}`)).code).toBe(1);
  expect(await volumes()).toEqual(before);
  await run("kill db 0 --wipe", { answer: "y\n" });
  expect(await volumes()).toEqual([expect.not.stringContaining(String(before))]);
  expect((await run("delete db --wait", { answer: "y\n" })).code).toBe(0);
  expect(cluster.tasks()).toEqual([]);
});

test("cancelling a first deployment asks before it deletes the service", async () => {
  const { cluster, deploy, run, services } = await openShell();
  cluster.onLaunch = () => {};
  await deploy(app("db", WITH_VOLUME));
  expect((await run("cancel db", { answer: "n\n" })).err).toContain("Canceling deletes /db");
  expect((await run("cancel db --keep", { answer: "n\n" })).code).toBe(0);
  expect(await services.get("db")).toMatchObject({ last_deployment: { state: "cancelled" } });
});

test("lists are filtered and paged, and bad requests get a sentence", async () => {
  const { cluster, deploy, run, start, services } = await openShell();
  await deploy([
    app("shop/web", { instances: 3, labels: { a: "b=c" } }),
    app("shopping"),
    app("db", { instances: 0 }),
  ]);
  for (const filter of ["--group shop", "--label a=b=c", "--text WEB --state running"])
    expect((await run(`list -o name ${filter}`)).out).toBe("/shop/web\n");
  const first = await services.list({ limit: 2 });
  expect(first).toMatchObject({ count: 3, states: { running: 2, suspended: 1 } });
  expect((await services.list({ cursor: first.next })).services).toMatchObject([
    { id: "/shopping" },
  ]);
  const { next: cursor } = await services.instances("shop/web", { limit: 2 });
  expect((await services.instances("shop/web", { cursor })).instances).toHaveLength(1);
  expect((await start("completion --candidates -- service show shop/").end()).out).toBe(
    "shop/web\n",
  );
  for (const [method, path, status, text] of [
    ["GET", "/service?id=web", 404, "Did you mean '/shop/web'?"],
    ["GET", "/deployments/x/events", 404, "no deployment"],
    ["GET", "/db", 404, "/services/service?id="],
    ["GET", "/delete?id=db", 405, "POST"],
    ["POST", "/delete?id=db&plann=true", 400, "'plan'"],
    ["POST", "/delete?id=db&plan", 400, "'plan'"],
    ["POST", "/scale?id=db&instances=-1", 400, "whole number"],
    ["POST", "/scale?id=db", 400, "'instances'"],
    ["POST", "", 400, "JSON"],
  ] as const) {
    expect(await cluster.request(method, `/services${path}`)).toMatchObject({
      status,
      text: expect.stringContaining(text),
    });
  }
});

test("a framework's token neither sees nor changes another's service, and a viewer only reads", async () => {
  const { cluster, run } = await openShell({ secure: true });
  const as = async (terms: Parameters<typeof cluster.token>[0]) => ({
    environment: { RIMROCK_TOKEN: await cluster.token(terms) },
  });
  const owner = await as({ kind: "framework", principal: "a", roles: ["a"] });
  const other = await as({ kind: "framework", principal: "b", roles: ["b"] });
  const viewer = await as({ kind: "viewer", principal: "v" });
  const made = await run("deploy - --json --wait", {
    ...owner,
    input: app("team/web", { cmd: "private" }),
  });
  expect(made.code, made.err).toBe(0);
  const input = app("team/web", { role: "b" });
  for (const line of [
    "show team/web",
    "show web",
    "deploy - --plan",
    "delete team --plan",
    `wait ${JSON.parse(made.out).deployment.id}`,
  ]) {
    const { code, out, err } = await run(line, { ...other, input });
    expect([line, code, out + err]).toEqual([
      line,
      1,
      expect.not.stringMatching(/private|Did you mean/),
    ]);
  }
  expect((await run("list", other)).out).toBe("");
  expect((await run("list -o name", viewer)).out).toBe("/team/web\n");
  expect((await run("delete team/web", viewer)).code).toBe(1);
  expect(cluster.tasks()).toHaveLength(1);
});

test("import takes what it can, reports the rest, and keeps the cluster's token to itself", async () => {
  const { deploy, run, services } = await openShell();
  await deploy(app("shop/mine"));
  const apps = [
    {
      id: "/shop/web",
      cmd: "serve",
      ports: [10_123],
      dependencies: ["/shop/huge"],
      version: "2020-01-01T00:00:00.000Z",
      tasksRunning: 1,
      storeUrls: [],
    },
    { id: "/shop/db", cmd: "serve", ...WITH_VOLUME },
    { id: "/shop/huge", cmd: "serve", cpus: 99 },
    { id: "/shop/bad", cmd: "serve", instances: -1 },
    { id: "/shop/mine", cmd: "theirs" },
  ];
  const containers = [
    { name: "a", exec: { command: { shell: "a" } }, resources: { cpus: 1, mem: 32 } },
  ];
  const requests: string[] = [];
  const elsewhere = ({ method, url, headers }: Request) => {
    requests.push(`${method} ${url} ${headers.get("Authorization")}`);
    return Response.json({
      id: "/",
      pods: [{ id: "/pair", spec: { id: "/pair", containers }, status: "STABLE", instances: [] }],
      groups: [{ id: "/shop", apps }],
    });
  };
  const { code, err } = await run("import http://old.example/ui/#/apps", { elsewhere });
  expect(err).toMatchInlineSnapshot(`
    "rimrock: /shop/web: The service starts without waiting for these dependencies, which are missing: /shop/huge.
    rimrock: /shop/db: Persistent volumes start empty. Copy the data with 'rimrock volume upload'.
    rimrock: skipped /shop/huge: The service cannot run on this cluster. Insufficient CPU on agent agent-1: needs 99, the agent has 8 in total.
    rimrock: skipped /shop/bad: instances: got -1, expected between 0 and 100000.
    rimrock: skipped /shop/mine: A service with this ID and a different definition already exists. Use --replace to overwrite it.
    rimrock: 3 definitions could not be imported
    "
  `);
  expect([code, requests]).toEqual([1, ["GET http://old.example/v2/groups null"]]);
  expect((await services.list()).states).toEqual({ running: 4 });
  expect(await services.definition("shop/web")).toMatchObject({
    portDefinitions: [{ port: 10_123 }],
  });
  expect(await run("import http://old.example --group pair", { elsewhere })).toEqual({
    code: 0,
    out: "= No changes to /pair\n",
    err: "",
  });
});
