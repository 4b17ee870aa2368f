/** Services with shared volumes or on the private network run together. */
import { expect, test } from "vitest";
import { linkFaults } from "../../../worker/frameworks/services/core/facts/signals.ts";
import { REPORT_PATH } from "../../../worker/protocol/link/peers.ts";
import { projectOf } from "../../../worker/protocol/tasks/networks.ts";
import * as sdk from "../../../worker/sdk/index.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const member = (cmd, more = {}) =>
  app(cmd, { cmd, networks: [{ name: "rimrock-private" }], ports: [], ...more });
const user = (cmd, more = {}) =>
  app(cmd, { cmd, volumes: [{ shared: "media", path: "/m" }], ...more });
const single = { upgradeStrategy: { minimumHealthCapacity: 0, maximumOverCapacity: 0 } };
const mounted = (it) => [
  ...new Set(
    it.cluster
      .tasks()
      .flatMap(({ info }) => info.rimrock_terms.shared_volumes?.map(({ id }) => id) ?? []),
  ),
];
const onDisk = (it) =>
  it.cluster.agents.flatMap(({ resources = [] }) =>
    resources.flatMap(({ disk }) => disk?.persistence?.id ?? []),
  );

test("a shared volume outlasts updates, omission and deletion, until --volumes", async () => {
  const it = await openProject();
  const apps = [user("web", { instances: 2 }), user("worker"), member("cache")];
  await it.apply(...apps);
  const [volume] = await it.volumes();
  expect(volume).toMatchObject({
    service: "/shop",
    state: "in-use",
    shared_by: ["/shop/web", "/shop/worker"],
  });
  expect([it.running().length, it.hosts(), mounted(it)]).toEqual([
    4,
    [volume.hostname],
    [volume.id],
  ]);
  expect((await it.get("web")).volumes).toEqual([volume]);
  expect((await it.cli(`volume delete ${volume.name} -y`)).err).toContain(
    "service stop /shop/worker",
  );
  expect((await it.run("orphans")).out).not.toContain("shop");
  await it.run("delete /shop/worker --volumes -y");
  await it.apply(member("cache"));
  expect((await it.run("delete /shop -y")).out).toContain("Keeps 1 shared volume (media)");
  expect(await it.volumes()).toMatchObject([{ state: "kept" }]);
  await it.apply(...apps);
  expect(mounted(it)).toEqual([volume.id]);
  it.cluster.onKill = () => {};
  expect((await it.run("delete /shop --volumes -y")).out).toContain("Destroys 1 shared volume");
  expect(onDisk(it)).toEqual([volume.id]);
  for (const task of it.cluster.tasks()) task.end("TASK_KILLED");
  await it.cluster.advance(10_000);
  expect([onDisk(it), await it.volumes()]).toEqual([[], []]);
});

test("other groups and roles get other volumes, and a kept volume can be deleted", async () => {
  const it = await openProject();
  await it.apply(user("web"), user("other", { role: "other" }));
  await it.deploy(user("/blog/web"));
  expect(mounted(it)).toHaveLength(3);
  await it.run("delete /blog -y");
  expect((await it.cli("volume delete /blog -y")).code).toBe(0);
  await it.cluster.advance(5_000);
  expect(onDisk(it).sort()).toEqual(mounted(it).sort());
});

test("a project waits for the machine with its volumes, until an operator replaces it", async () => {
  const it = await openProject();
  await it.apply(user("db", single), member("web"));
  const { agent } = it.task("db");
  agent.disconnect();
  await it.cluster.advance(300_000);
  expect(it.launched).toHaveLength(2);
  const [, command] = /with empty volumes: rimrock (.*)/.exec((await it.get("web")).why);
  expect((await it.cli(`${command} -y`)).out).toContain("empty shared volumes (media)");
  await it.cluster.advance(60_000);
  agent.reconnect();
  await it.cluster.advance(60_000);
  expect([it.running(), it.hosts().includes(agent.hostname)]).toEqual([["db", "web"], false]);
  expect((await it.volumes()).map(({ state }) => state).sort()).toEqual(["detached", "in-use"]);
});

test("a drain stops a project with volumes until its agent is reactivated", async () => {
  const it = await openProject();
  await it.apply(user("db", single), member("web"));
  const [host] = it.hosts();
  await it.cli(`agent drain ${host} -y`);
  await it.cluster.advance(30_000);
  expect(it.running()).toEqual([]);
  expect((await it.get("web")).why).toMatch(/has their volumes.*agent reactivate/);
  await it.cli(`agent reactivate ${host}`);
  await it.cluster.advance(30_000);
  expect([it.running(), it.hosts()]).toEqual([["db", "web"], [host]]);
});

test.each(["drain", "loss"])(
  "a project without volumes moves as a whole after a %s",
  async (cause) => {
    const it = await openProject(["a", "b", "c", "d"].map((name) => machine(name)));
    await it.apply(member("db", single), member("web", { instances: 2 }), member("worker"));
    const { agent } = it.task("db");
    if (cause === "drain") await it.cli(`agent drain ${agent.hostname} -y`);
    else {
      agent.disconnect();
      await it.cluster.advance(200_000);
      // The database must not run twice, and the others are of no use without it.
      const [, command] = /run: rimrock (agent gone .*)/.exec((await it.get("web")).why);
      expect(it.launched).toHaveLength(4);
      await it.cli(`${command} -y`);
      agent.tasks.clear();
    }
    await it.cluster.advance(60_000);
    expect(it.running()).toEqual(["db", "web", "web", "worker"]);
    expect(it.hosts()).toEqual([expect.not.stringMatching(agent.hostname)]);
  },
);

test("the first service takes an agent that suits all, and says so while there is none", async () => {
  const ssd = { attributes: "disk:ssd" };
  const it = await openProject([
    machine("small", 3, ssd),
    machine("slow"),
    machine("old", 8, { ...ssd, lacks: ["shared_volumes"] }),
  ]);
  const later = { dependencies: ["db"] };
  const file = {
    id: "/shop",
    apps: [
      member("db"),
      member("web", { ...later, instances: 2, constraints: [["disk", "IS", "ssd"]] }),
      user("worker", later),
    ],
  };
  expect((await it.deploy(file)).err).toContain("must fit on one agent together");
  await it.deploy(file, "--anyway");
  expect(it.running()).toEqual([]);
  expect((await it.get("db")).why).toMatch(/must fit them all.*too old to mount shared volumes/);
  await it.cluster.addAgent(machine("right", 4, ssd));
  await it.cluster.advance(20_000);
  expect([it.running().length, it.hosts()]).toEqual([4, ["right"]]);
  await it.run("scale /shop/web 3");
  expect((await it.get("web")).why).toContain("run together on agent right");
});

test("another principal cannot mount or destroy a volume that it finds kept", async () => {
  const it = await openProject(undefined, { secure: true });
  const post = async (principal, path, body) => {
    const token = await it.cluster.token({ kind: "framework", principal, roles: ["team"] });
    const { status } = await it.cluster.request("POST", path, body, { token });
    await it.cluster.advance(5_000);
    return status;
  };
  await post("ann", "/services", user("/shop/web"));
  expect(it.running()).toEqual(["/shop/web"]);
  await post("ann", "/services/delete?id=/shop/web");
  expect(await post("bob", "/services", user("/shop/mine"))).toBe(403);
  expect(await post("bob", "/services/delete?id=/shop&volumes=true")).toBe(403);
  expect(await it.volumes()).toMatchObject([{ state: "kept" }]);
});

test("a project that has moved stays when its machine returns, whatever unused volume is there", async () => {
  const it = await openProject();
  await it.apply(user("db"), member("web"), member("worker"));
  await it.apply(member("web"), member("worker"));
  const { agent } = it.task("web");
  agent.disconnect();
  await it.cluster.advance(200_000);
  agent.reconnect();
  await it.cluster.advance(60_000);
  expect([it.running(), it.hosts().includes(agent.hostname)]).toEqual([["web", "worker"], false]);
});

test("projects that start together take different agents", async () => {
  const it = await openProject(["a", "b", "c"].map((name) => machine(name)));
  const apps = [user("db", { cpus: 0.1 }), member("web", { cpus: 5, dependencies: ["db"] })];
  await it.deploy(["/x", "/y", "/z"].map((id) => ({ id, apps })));
  await it.cluster.advance(10_000);
  expect(it.running()).toHaveLength(6);
});

test("a drain leaves a running step its database", async () => {
  const it = await openProject();
  await it.apply(member("db"), member("web", { dependencies: ["db"], rimrock: { before: "m" } }));
  const [host] = it.hosts();
  await it.cli(`agent drain ${host} -y`);
  await it.cluster.advance(20_000);
  expect([it.launched, it.hosts()]).toEqual([["db", "m"], [host]]);
  await it.end("m");
  expect([it.running(), it.hosts().includes(host)]).toEqual([["db", "web"], false]);
});

test("a service does not lose its data by a change of role, or by a sibling's deletion", async () => {
  const it = await openProject();
  await it.apply(user("db"), user("web"));
  const moved = user("/shop/db", { role: "team" });
  expect((await it.deploy(moved)).err).toContain("shared volumes are in the team 'marathon'");
  await it.deploy(member("/shop/db", { rimrock: { canaries: 1 } }));
  await it.run("delete /shop/web --volumes -y");
  expect(onDisk(it)).toHaveLength(1);
  await it.run("delete /shop --force -y");
  expect((await it.run("delete /shop --volumes -y")).err).toContain("rimrock volume delete");
  expect(JSON.stringify(await it.deploy(moved, "--plan"))).toContain("starts empty");
});

test("the master rejects shared volumes in the terms of another framework's task", async () => {
  const { cluster } = await openProject([machine("a")]);
  const scheduler = new sdk.Scheduler({
    master: cluster.url,
    transport: sdk.inProcessTransport((request) => cluster.site.edge.fetch(request)),
    framework: { user: "", name: "marathon" },
  });
  const rimrock_terms = {
    shared_volumes: [{ role: "marathon", id: "v", path: "v", read_only: false }],
  };
  const firstUpdate = async () => {
    for await (const event of scheduler.subscribe()) {
      if (event.type === "UPDATE") return event.status;
      for (const offer of event.offers ?? []) {
        const task = { name: "t", task_id: { value: "t" }, command: { value: "x" }, rimrock_terms };
        await scheduler.launch(offer, [{ ...task, resources: offer.resources }]);
      }
    }
  };
  expect(await cluster.until(firstUpdate())).toMatchObject({
    state: "TASK_ERROR",
    message: expect.stringContaining("Only services"),
  });
});

const at = (hostname) => ({ constraints: [["hostname", "IS", hostname]] });
const meshed = (name, cpus = 8) =>
  machine(name, cpus, { networks: [{ name: "rimrock-private", maps_ports: true, tunnels: true }] });
const mounting = (...names) => ({
  volumes: names.map((shared) => ({ shared, path: `/${shared}` })),
});
const places = (it) =>
  it.cluster
    .tasks()
    .map(({ info, agent }) => `${info.command.value}@${agent.hostname}`)
    .sort()
    .join(" ");

test("a project spreads over the agents with WireGuard, and volumes tie only their users", async () => {
  const it = await openProject([meshed("a"), meshed("b"), machine("plain", 4)]);
  await it.apply(
    member("db", { ...mounting("data"), ...at("a") }),
    member("x", mounting("one")),
    member("y", mounting("one", "two")),
    member("z", { ...mounting("two"), ...at("b") }),
    member("web", { instances: 2, cpus: 2 }),
  );
  expect(places(it)).toBe("db@a web@a web@b x@b y@b z@b");
  expect((await it.deploy(member("/shop/both", mounting("data", "one")))).err).toContain(
    "on different agents",
  );
  await it.cli("agent drain a -y");
  await it.cluster.advance(60_000);
  expect(places(it)).toBe("web@b web@b x@b y@b z@b");
  await it.deploy(member("/shop/late", at("plain")));
  await it.cluster.advance(5_000);
  expect((await it.get("late")).why).toContain("without WireGuard");
});

test("a broken link is a fault at once, and later moves services, but no one-shot", async () => {
  const it = await openProject([meshed("a")]);
  await it.apply(member("import", { rimrock: { restart: "no" } }), member("web"));
  await it.cluster.addAgent(meshed("b"));
  await it.deploy(member("/shop/db", { cmd: "db", ...mounting("data"), ...at("b") }));
  await it.cluster.advance(5_000);
  const report = async (n, link, handshakes = "heard") => {
    const { id: agentId, hostname } = it.cluster.agents[n];
    const [subnet, other] = [`10.238.${n}.0/24`, `10.238.${1 - n}.0/24`];
    const members = it
      .state()
      .instances.rows()
      .filter(({ site }) => site?.agentId === agentId)
      .map(({ id, serviceId: service }) => {
        const project = projectOf(it.state().services.get(service).spec);
        return { ip: `10.238.${n}.2`, launch: `${id}.1`, service, project };
      });
    const body = {
      ...{ agentId, hostname, machine: hostname, range: "10.238.0.0/15", subnet, members },
      ...{ endpoint: `10.0.0.${n}:51837`, publicKey: `${"AB"[n].repeat(42)}A=`, isRouter: false },
      ...{ heard: [], silent: [], [handshakes]: [other], links: { [other]: link } },
    };
    expect((await it.cluster.request("POST", REPORT_PATH, body, { token: "" })).status).toBe(200);
  };
  const faults = (id) => linkFaults(it.state(), it.state().services.get(id).spec);
  await report(0, "DEAD");
  await report(1, "UP");
  expect(faults("/shop/web")).toEqual([]);
  await report(1, "DEAD");
  expect(faults("/shop/web")).toMatchObject([{ text: expect.stringContaining("a and b cannot") }]);
  expect(faults("/shop/db")).toEqual(faults("/shop/web"));
  await it.cluster.advance(60_000);
  expect(places(it)).toBe("db@b import@a web@a");
  for (const n of [0, 1]) await report(n, "DEAD", "silent");
  await it.cluster.advance(60_000);
  expect(places(it)).toBe("db@b import@a web@b");
});

test("a project that needs an agent without WireGuard stays there as a whole", async () => {
  const it = await openProject([meshed("a"), meshed("b"), machine("plain")]);
  await it.apply(member("db"), member("web", { ...at("plain"), dependencies: ["db"] }));
  expect(places(it)).toBe("db@plain web@plain");
});

test("a changed constraint moves a project without volumes", async () => {
  const it = await openProject();
  for (const host of ["a", "b"])
    await it.apply(member("db"), member("web", { ...at(host), env: { host } }));
  await it.cluster.advance(60_000);
  expect(places(it)).toBe("db@b web@b");
});

test("projects that start together leave room for each other's later services", async () => {
  const it = await openProject([machine("a"), machine("b", 24)]);
  const apps = [user("db", { cpus: 0.1 }), member("web", { cpus: 5, dependencies: ["db"] })];
  await it.deploy({ id: "/x", groups: ["p", "q", "r", "s"].map((id) => ({ id, apps })) });
  await it.cluster.advance(60_000);
  expect(it.running()).toHaveLength(8);
});

test("a kept volume on a drained agent does not stop a member that serves elsewhere", async () => {
  const it = await openProject();
  await it.apply(user("db"), member("web", single));
  await it.apply(member("web", single));
  await it.cluster.advance(10_000);
  await it.cli(`agent drain ${it.hosts()[0]} -y`);
  await it.cluster.advance(30_000);
  await it.apply(user("db"), member("web", single));
  await it.cluster.advance(30_000);
  expect(it.running()).toEqual(["web"]);
});
