/** Preemption as its users meet it: commands, services and runs, on agents of 4 CPUs. */
import { expect, test } from "vitest";
import { describeEvent } from "../../../worker/protocol/records/event-text.ts";
import type { TestTask } from "../support/task.ts";
import { app, openShell } from "./shell.ts";

const AGENTS = [1, 2].map(() => ({ resources: "cpus:4;mem:4096;disk:9000;ports:[31000-31099]" }));
const NOTICE_MS = 30_000;

/** Tasks ignore SIGTERM for the whole notice. */
async function setUp({ secure = false } = {}) {
  const shell = await openShell({ agents: AGENTS, secure });
  const { cluster } = shell;
  const rimrock = (line: string) => shell.start(line).end();
  const killed = new Set<TestTask>();
  cluster.onKill = (task) => {
    killed.add(task);
    cluster.site.clock.after(NOTICE_MS, () => task.end("TASK_KILLED"));
  };
  const inRole = (role: string) =>
    cluster.tasks().filter(({ info }) => info.resources?.[0]?.allocation_info?.role === role);
  await rimrock("role preemptible batch=30s");
  await rimrock("quota set prod --guarantee cpus=4 --lend");
  const preemptions = async (token?: string) => {
    const path = "/events/search?types=task.preempted";
    return (await cluster.request("GET", path, undefined, { token })).json.events;
  };
  return { ...shell, rimrock, killed, inRole, preemptions };
}

test("the settings are listed, audited, kept over a restart, and can be turned off", async () => {
  const { cluster, rimrock } = await setUp();
  await cluster.restartMaster();
  const { out } = await rimrock("role list");
  expect(out).toMatch(/^batch .* 30 s$/m);
  expect(out).toMatch(/^prod .* cpus=4 \(lent when unused\) /m);
  expect((await rimrock("audit")).out).toMatch(/role batch: preemption notice +- +30secs/);
  expect((await rimrock("role preemptible batch/x=off")).out).toContain("parent role batch");
  expect((await rimrock("role preemptible batch=25h")).err).toContain("set 0 to 86400 seconds");
  expect((await rimrock("role preemptible batch")).err).toContain("expected ROLE=NOTICE");
  expect((await rimrock("quota set a --limit cpus=1 --lend")).err).toContain("needs a --guarantee");
  expect((await rimrock("role preemptible batch=off")).out).toContain("no longer preemptible");
  await rimrock("quota set prod --guarantee cpus=4");
  expect((await rimrock("quota list")).out).not.toContain("lent");
});

test("batch borrows the whole cluster, and a service gets its half back in time", async () => {
  const { cluster, operator, killed, inRole, preemptions } = await setUp();
  await operator.runs.create({ role: "batch", cpus: 1, instances: 20, command: "work" });
  await cluster.advance(10_000);
  expect(inRole("batch")).toHaveLength(8);
  await cluster.request("POST", "/services", app("/web", { role: "prod", cpus: 2, instances: 2 }));
  await cluster.advance(10_000);
  await cluster.restartMaster();
  await cluster.advance(NOTICE_MS - 10_000 + 2_000);
  expect([inRole("prod").length, inRole("batch").length, killed.size]).toEqual([2, 4, 4]);
  await cluster.advance(600_000);
  expect(killed.size).toBe(4);
  const events = await preemptions();
  expect(events.map(({ task }) => task.id).sort()).toEqual(
    [...killed].map(({ info }) => info.task_id.value).sort(),
  );
  expect(describeEvent(events[0])).toMatch(
    /on agent-\d was preempted for service \/web: team prod was below its quota guarantee$/,
  );
  const usage = await cluster.request("GET", "/history/usage?role=batch&since=1h");
  // Four tasks ran throughout, and four until the end of their notice.
  expect(usage.json.total.allocated.cpus).toBe(4 * 642 + 4 * 40.5);
});

test("a preemption shows to the task's owner, without another tenant's claim", async () => {
  const { cluster, rimrock, preemptions } = await setUp({ secure: true });
  await rimrock("role priority urgent=1");
  await rimrock("quota delete prod");
  const submit = async (principal: string, role: string, instances: number) => {
    const token = await cluster.token({ kind: "framework", principal, roles: [role] });
    const run = { role, cpus: 4, instances, command: "work" };
    await cluster.request("POST", "/runs", run, { token });
    await cluster.advance(10_000);
    return token;
  };
  const [ann, bob] = [await submit("ann", "batch", 2), await submit("bob", "urgent", 1)];
  await cluster.advance(NOTICE_MS);
  const [{ preemption }] = await preemptions();
  expect(preemption).toMatchObject({ claim: { author: "bob" }, ground: "PRIORITY" });
  const [seen] = await preemptions(ann);
  expect(seen.preemption).toEqual({ ground: "PRIORITY" });
  expect(describeEvent(seen)).toContain("for other work: its team has a higher priority");
  expect(await preemptions(bob)).toEqual([]);
});

test("an array gets a lent guarantee back at once, not one instance for each notice", async () => {
  const { cluster, operator, killed, inRole } = await setUp();
  await operator.runs.create({ role: "batch", cpus: 1, instances: 20, command: "work" });
  await cluster.advance(10_000);
  await operator.runs.create({ role: "prod", cpus: 1, instances: 20, command: "work" });
  await cluster.advance(5_000 + NOTICE_MS + 2_000);
  expect([inRole("prod").length, killed.size]).toEqual([4, 4]);
});

test("a preempted instance drains first, is not a crash, and keep limits the victims", async () => {
  const { cluster, services, killed, inRole, preemptions } = await setUp();
  const options = { keep: 3, drainSeconds: 5 };
  const cache = app("/cache", { role: "batch", cpus: 2, instances: 4, rimrock: options });
  await cluster.request("POST", "/services", cache);
  await cluster.advance(10_000);
  const states = async () =>
    (await services.instances("/cache")).instances.map(({ state }) => state).sort();
  await cluster.request("POST", "/services", app("/big", { role: "prod", cpus: 4 }));
  await cluster.advance(60_000);
  expect(killed.size).toBe(0);
  expect((await cluster.request("DELETE", "/v2/apps/big?force=true")).status).toBe(200);
  await cluster.request("POST", "/services", app("/web", { role: "prod", cpus: 2 }));
  await cluster.advance(3_000);
  expect([await states(), killed.size]).toEqual([["draining", "running", "running", "running"], 0]);
  await cluster.advance(40_000);
  expect([inRole("prod").length, killed.size]).toEqual([1, 1]);
  expect(await preemptions()).toMatchObject([{ preemption: { claim: { name: "service /web" } } }]);
  expect((await cluster.request("GET", "/v2/apps/cache")).json.app.lastTaskFailure).toBeUndefined();
  await cluster.addAgent();
  await cluster.advance(1_000);
  expect(inRole("batch")).toHaveLength(4);
});

test("a drain stops no instance below keep before its deadline, and its plan says so", async () => {
  const { cluster, rimrock, killed } = await setUp();
  const upgradeStrategy = { minimumHealthCapacity: 0, maximumOverCapacity: 0 };
  await cluster.request("POST", "/services", app("/db", { upgradeStrategy, rimrock: { keep: 1 } }));
  await cluster.advance(5_000);
  const host = cluster.tasks()[0]?.agent.hostname;
  expect((await rimrock(`agent drain ${host} --plan`)).out).toContain("'rimrock.keep'");
  await rimrock(`agent drain ${host} -y`);
  await cluster.advance(590_000);
  expect(killed.size).toBe(0);
  await cluster.advance(20_000);
  expect(killed.size).toBe(1);
});

test.each(["pack", "spread"])("an update uses the room that its claim held: %s", async (how) => {
  const { cluster, operator, deploy, inRole, rimrock, killed } = await setUp();
  await rimrock("quota delete prod");
  await rimrock("role preemptible batch=off");
  const upgradeStrategy = { minimumHealthCapacity: 0.5, maximumOverCapacity: 0.5 };
  const web = { role: "prod", cpus: 2, instances: 2, upgradeStrategy, rimrock: { placement: how } };
  const work = { role: "batch", cpus: 2, instances: 2, command: "work" };
  await deploy(app("web", web));
  await operator.runs.create(work);
  await cluster.advance(1_000);
  await deploy(app("web", { ...web, cmd: "new" }), "--anyway");
  await operator.runs.create(work);
  await cluster.advance(NOTICE_MS + 5_000);
  const commands = inRole("prod").map(({ info }) => info.command.value);
  expect(commands.sort()).toEqual(["new", "serve"]);
  expect([inRole("batch").length, killed.size]).toEqual([2, 2]);
});

test("a guarantee keeps an update's room from work that has waited longer", async () => {
  const { cluster, operator, deploy, inRole, rimrock } = await setUp();
  await rimrock("quota set prod --guarantee cpus=4");
  await rimrock("role preemptible batch=off");
  const upgradeStrategy = { minimumHealthCapacity: 0.5, maximumOverCapacity: 0.5 };
  const web = { role: "prod", cpus: 2, instances: 2, upgradeStrategy };
  const packed = { ...web, rimrock: { placement: "pack" } };
  await deploy(app("web", packed));
  await operator.runs.create({ role: "batch", cpus: 2, instances: 20, command: "work" });
  await cluster.advance(10_000);
  await deploy(app("web", { ...packed, cmd: "new" }), "--anyway");
  await cluster.advance(4 * NOTICE_MS);
  expect(inRole("prod").map(({ info }) => info.command.value)).toEqual(["new", "new"]);
  expect(inRole("batch")).toHaveLength(2);
});
