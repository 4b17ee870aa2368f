/** What one team's services may take, and what that leaves to another. */
import { expect, test } from "vitest";
import { TOTALS } from "../../../worker/api/totals.ts";
import { servicesCore } from "../../../worker/frameworks/services/core/core.ts";
import { brokenInvariant } from "../../../worker/frameworks/services/core/invariants.ts";
import type { State } from "../../../worker/frameworks/services/core/state.ts";
import { fill, startTeams, times } from "./teams.ts";

const app = (id: string, fields: object = {}) => ({ id, cmd: "./serve", instances: 0, ...fields });
const labels = (kilobytes: number) =>
  Object.fromEntries(times(kilobytes / 10, (at) => [`l${at}`, "x".repeat(10_000)]));

async function begin(options?: Parameters<typeof startTeams>[0]) {
  const teams = await startTeams(options);
  await teams.greedy("PUT", "/v2/apps/first", app("/first"));
  const state = () => teams.state<State>("services");
  return { ...teams, state, holdings: () => state().index.usage.holdings };
}

test.each([
  ["POST", "/services?anyway=true"],
  ["POST", "/services?plan=true"],
  ["PUT", "/v2/apps?force=true"],
])("%s %s refuses 600 apps of 1,000 instances, and stores nothing", async (method, path) => {
  const { greedy, state } = await begin();
  const version = state().groups.get("/")?.version;
  const apps = times(600, (at) => app(`/a${at}`, { instances: 1_000 }));
  expect(await greedy(method, path, apps)).toMatchObject({
    status: 409,
    text: expect.stringContaining(
      "Limit reached for service instances: 'greedy' has 0, and 600,000 more would exceed the per-user limit of 20,000",
    ),
  });
  expect([state().services.size, state().groups.get("/")?.version]).toEqual([1, version]);
});

test("scaling, pods and everyAgent services count as instances", async () => {
  const { greedy, holdings } = await begin();
  fill(holdings(), "serviceTasks", 99);
  const container = (name: string) => ({
    name,
    resources: { cpus: 1, mem: 1 },
    exec: { command: { shell: "./x" } },
  });
  const pod = {
    id: "/pod",
    scaling: { kind: "fixed", instances: 50 },
    containers: ["a", "b"].map(container),
  };
  const responses = [
    await greedy("POST", "/services/scale?id=/first&instances=100&anyway=true"),
    await greedy("POST", "/v2/pods", pod),
    await greedy(
      "PUT",
      "/v2/apps/all",
      app("/all", { instances: 1, rimrock: { everyAgent: true } }),
    ),
    await greedy("PUT", "/v2/apps/first", { instances: 99 }),
  ];
  expect(responses.map(({ status }) => status)).toEqual([409, 409, 409, 200]);
});

test("definitions of 1 MB are refused beyond the share, also after a restart", async () => {
  const { cluster, greedy, modest } = await begin();
  const big = (id: string) => app(id, { labels: labels(1_000) });
  let stored = 0;
  while ((await greedy("PUT", `/v2/apps/big${stored}`, big(`/big${stored}`))).status === 201)
    stored++;
  expect(stored).toBe(Math.floor((TOTALS.serviceBytes.total * 2) / 3 / 1_015_000));
  cluster.restartFramework();
  expect((await greedy("PUT", "/v2/apps/more", big("/more"))).text).toContain(
    "service definitions",
  );
  expect((await modest("PUT", "/v2/apps/more", big("/more"))).status).toBe(201);
});

test.each(["services", "groups", "servicePorts", "serviceBytes"] as const)(
  "a team that has its share of %s leaves room for another, and for operators",
  async (name) => {
    const { cluster, greedy, modest, holdings } = await begin();
    fill(holdings(), name);
    const refused = await greedy("POST", "/services", app("/greedy/web"));
    expect([refused.status, refused.text]).toEqual([
      409,
      expect.stringContaining(TOTALS[name].what),
    ]);
    expect((await modest("POST", "/services", app("/modest/web"))).status).toBe(200);
    expect((await cluster.request("POST", "/services", app("/admin/web"))).status).toBe(200);
  },
);

test("a team's stuck deployments, even forced ones, do not block another team", async () => {
  const { greedy, modest } = await begin();
  const stuck = (team: typeof greedy, id: string, query = "") =>
    team("PUT", `/v2/apps${id}${query}`, app(id, { instances: 1 }));
  for (let at = 0; at < 100; at++) expect((await stuck(greedy, `/a${at}`)).status).toBe(201);
  expect((await stuck(greedy, "/b")).text).toContain("running deployments");
  for (let at = 0; at < 50; at++)
    expect((await stuck(greedy, `/b${at}`, "?force=true")).status).toBe(201);
  expect((await stuck(modest, "/c")).status).toBe(201);
});

test("a team's 1,000 roles leave roles and offers to another", async () => {
  const { cluster, greedy, modest, state } = await begin();
  const inRole = (role: string) => app(`/${role.replace("/", "-")}`, { role, instances: 1 });
  expect(
    (
      await greedy(
        "PUT",
        "/v2/apps",
        times(999, (at) => inRole(`greedy/r${at}`)),
      )
    ).status,
  ).toBe(200);
  expect((await greedy("PUT", "/v2/apps", [inRole("greedy/more")])).text).toContain(
    "roles of services",
  );
  expect((await modest("PUT", "/v2/apps", ["modest/a", "modest/b"].map(inRole))).status).toBe(200);
  await cluster.advance(1_000);
  expect(servicesCore.demand(state()).wanting.slice(0, 2)).toEqual(["modest/a", "modest/b"]);
});

test("above the totals, services are updated, rolled back, scaled down and deleted", async () => {
  const { cluster, greedy, modest, holdings } = await begin({ agents: 1 });
  const web = (cmd: string) => app("/web", { cmd, cpus: 0.1, instances: 2 });
  const change = async (path: string, body?: object) => {
    const { status } = await greedy("POST", path, body);
    await cluster.advance(30_000);
    return status;
  };
  await change("/services", web("./serve v9"));
  for (const name of ["services", "serviceTasks", "serviceBytes", "servicePorts"] as const)
    holdings()
      .tally(name)
      .add("greedy", 10 * TOTALS[name].total);
  expect([
    await change("/services", web("./serve v10")),
    await change("/services/rollback?id=/web"),
    await change("/services/restart?id=/web"),
    await change("/services/scale?id=/web&instances=3"),
    await change("/services/scale?id=/web&instances=1"),
    await change("/services/delete?id=/web"),
  ]).toEqual([200, 200, 200, 409, 200, 200]);
  expect((await modest("POST", "/services", web("./serve"))).status).toBe(200);
});

test("cancelling a scale-down cannot take the cluster above its total", async () => {
  const { cluster, greedy, holdings } = await begin({ agents: 1 });
  cluster.onKill = () => {};
  await greedy("PUT", "/v2/apps/web", app("/web", { cpus: 0.1, instances: 3 }));
  await cluster.advance(30_000);
  const { deploymentId } = (await greedy("PUT", "/v2/apps/web", { instances: 0 })).json;
  holdings()
    .tally("serviceTasks")
    .add("greedy", TOTALS.serviceTasks.total - 2);
  const cancelled = await greedy("DELETE", `/v2/deployments/${deploymentId}`);
  expect([cancelled.status, cancelled.text]).toEqual([
    409,
    expect.stringContaining("cluster-wide limit"),
  ]);
});

test("beyond its share of old versions, a team loses its own oldest", async () => {
  const { cluster, greedy, modest, state, holdings } = await begin();
  const save = (team: typeof greedy, id: string, at: number) =>
    team("PUT", `/v2/apps${id}`, app(id, { cmd: `./v${at}`, labels: labels(100) }));
  const versions = async (path: string) =>
    (await cluster.request("GET", `/v2/${path}/versions`)).json;
  for (let at = 0; at < 5; at++) await save(modest, "/modest/web", at);
  await save(greedy, "/gone/web", 0);
  await greedy("DELETE", "/v2/groups/gone");
  fill(holdings(), "oldVersionBytes", 150_000);
  for (let at = 0; at < 10; at++) await save(greedy, "/greedy/web", at);
  expect((await versions("apps/modest/web")).versions).toHaveLength(5);
  expect((await versions("apps/greedy/web")).versions).toHaveLength(4);
  // No version of the group is left that would lack the service.
  expect(await versions("groups/greedy")).toHaveLength(4);
  const { definitions, groups, deletions, historyKeys } = state().cold;
  const ofGone = [definitions, groups, historyKeys].flatMap((it) =>
    it.keys({ prefix: "/gone", limit: 9 }),
  );
  expect([ofGone, deletions.keys({ limit: 9 }), brokenInvariant(state())]).toEqual([
    [],
    [],
    undefined,
  ]);
  expect((await greedy("POST", "/services/rollback?id=/greedy/web")).status).toBe(200);
});

test("versions that are dropped by their number or age no longer count", async () => {
  const { cluster, greedy, holdings } = await begin();
  const held = () => holdings().tally("oldVersionBytes").of("greedy");
  const amounts: number[] = [];
  // In the end, the numbers of all stored versions have two digits.
  for (let at = 100; at < 170; at++) {
    await greedy("PUT", "/v2/apps/first", { cmd: `./v${at}` });
    amounts.push(held());
  }
  expect(amounts.at(-1)).toBe(amounts.at(-5));
  await greedy("DELETE", "/v2/apps/first");
  cluster.site.clock.nowMs += 31 * 86_400_000;
  await greedy("PUT", "/v2/apps/second", app("/second"));
  expect(held()).toBe(0);
});
