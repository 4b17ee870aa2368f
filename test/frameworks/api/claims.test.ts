import { expect, test } from "vitest";
import { budgetsOf } from "../../../worker/frameworks/services/core/instances/preemption.ts";
import type { State } from "../../../worker/frameworks/services/core/state.ts";
import { app, openShell } from "./shell.ts";

const FOUR_CPUS = "cpus:4;mem:4096;disk:1000;ports:[31000-31009]";

/** A task whose command ends in a number exits after that many seconds. */
async function open({ agents = 1, ...options } = {}) {
  const specs = Array.from({ length: agents }, () => ({ resources: FOUR_CPUS }));
  const shell = await openShell({ agents: specs, ...options });
  const { cluster, operator } = shell;
  const startMs = cluster.nowMs();
  const now = () => (cluster.nowMs() - startMs) / 1_000;
  const launches = [];
  cluster.onLaunch = (task) => {
    const [name, seconds = Infinity] = task.info.command.value.split(" ");
    launches.push({ name, task, at: now(), end: now() + Number(seconds) });
    task.run();
  };
  const claims = async () => (await cluster.until(operator.allocation.claims())).claims;
  return {
    ...shell,
    now,
    claims,
    claimed: async () => (await claims()).map(({ name, status }) => `${name} ${status}`),
    launchesOf: (wanted) => launches.filter(({ name }) => name === wanted),
    async rimrock(line, input?) {
      const { code, out, err } = await shell.start(line, { input }).end();
      expect(code, err).toBe(0);
      return out;
    },
    async deploy(input) {
      const { code, err } = await shell.deploy(input, "--anyway");
      expect(code, err).toBe(0);
    },
    async submit(command, fields = {}, token?) {
      const run = { name: command.split(" ")[0], command, cpus: 1, ...fields };
      const response = await cluster.request("POST", "/runs", run, { token });
      expect(response.status, response.text).toBe(201);
      return response.json.id;
    },
    why: async (id) => (await cluster.request("GET", `/runs/${id}`)).json.why,
    async pass(seconds, eachSecond = async () => {}) {
      for (let left = seconds * 2; left > 0; left--) {
        await cluster.advance(500);
        for (const { task, end } of launches) if (end <= now()) task.end("TASK_FINISHED");
        await cluster.settle();
        if (left % 2 === 1) await eachSecond();
      }
    },
  };
}

test("a large job starts although small jobs keep filling each gap", async () => {
  const { rimrock, pass, launchesOf, now } = await open();
  await rimrock("job create - --anyway", [
    { name: "small", schedule: "* * * * * *", cmd: "small 2.5", cpus: 1.2, overlap: "allow" },
    { name: "large", cmd: "large 1", cpus: 4, highPriority: true },
  ]);
  await pass(4);
  await rimrock("job run large");
  const dueAt = now();
  await pass(6);
  expect(await rimrock("job history large")).toContain("It gets what becomes free on 1 agent");
  await pass(8);
  const [large] = launchesOf("large");
  expect(large.at - dueAt).toBeLessThanOrEqual(5 + 2.5 + 0.5);
  expect(launchesOf("small").at(-1).at).toBeGreaterThan(large.at);
});

test.each(["*", "other"])(
  "a large run behind a steady stream of small ones in the role %s starts when the tasks that ran at its claim have ended",
  async (role) => {
    const { cluster, submit, pass, launchesOf, claimed, why, now } = await open();
    let small = "";
    const stream = async () => {
      small = await submit("small 4", { role });
    };
    await pass(5, stream);
    const large = await submit("large 1", { cpus: 4 });
    const claimAt = now() + 5;
    await pass(4, stream);
    expect(await claimed()).toEqual([]);
    await pass(2, stream);
    expect(await claimed()).toEqual([`run ${large} HOLDING`]);
    expect(await why(large)).toContain("It gets what becomes free on 1 agent");
    expect(await why(small)).toMatch(/held for/);
    cluster.restartFramework("runs");
    await pass(6, stream);
    const ends = launchesOf("small").flatMap(({ at, end }) => (at <= claimAt ? end : []));
    expect(launchesOf("large").map(({ at }) => at)).toEqual([Math.max(...ends)]);
  },
);

test("work that starts in time sends no REQUEST, and a claim is sent again only after a new subscription", async () => {
  const requests = [];
  const observeFramework = () => () => (outcome) => {
    for (const { call } of outcome.effects)
      if (call?.type === "REQUEST") requests.push(call.request.rimrock.claims?.length ?? 0);
  };
  const { cluster, submit, pass, claimed } = await open({ observeFramework });
  await pass(8, () => submit("small 1"));
  await submit("long");
  await pass(2);
  const large = await submit("large", { cpus: 4 });
  await pass(4);
  expect(requests).toEqual([]);
  cluster.restartFramework("runs");
  await pass(10);
  cluster.restartFramework("runs");
  await submit("large", { cpus: 4, mem: 32 }).then((id) =>
    cluster.request("POST", `/runs/${id}/kill`),
  );
  expect(requests).toEqual([1]);
  cluster.network = async (call) => {
    const answer = await call();
    const hasRequest = answer?.calls?.some((each) => each.call.type === "REQUEST");
    if (hasRequest && requests.length === 2) throw new Error("the answer was lost");
    return answer;
  };
  await cluster.request("POST", `/runs/${large}/kill`);
  await pass(10);
  expect([requests, await claimed()]).toEqual([[1, 0, 0], []]);
});

test("a run that can never fit does not keep the next one from being claimed", async () => {
  const { submit, pass, claimed } = await open();
  await submit("long");
  const huge = await submit("huge", { cpus: 64 });
  await submit("absurd", { mem: 2e9 });
  const large = await submit("large", { cpus: 4 });
  await pass(6);
  expect(await claimed()).toEqual([`run ${large} HOLDING`, `run ${huge} IMPOSSIBLE`]);
});

test("only work whose time limit ends in time uses resources that are held", async () => {
  const { submit, rimrock, pass, launchesOf } = await open();
  await submit("blocker 60", { timeLimitSeconds: 60 });
  await submit("large 1", { cpus: 4 });
  await pass(6);
  await submit("unlimited 1");
  await submit("slow 1", { timeLimitSeconds: 120 });
  await submit("short 10", { timeLimitSeconds: 20 });
  await rimrock("job create quick --cpus 1 --limit 20s --cmd quick");
  await rimrock("job run quick");
  await pass(20);
  const started = () =>
    ["unlimited", "slow", "short", "quick"].filter((name) => launchesOf(name).length > 0);
  expect(started()).toEqual(["short", "quick"]);
  launchesOf("quick")[0].task.end("TASK_FINISHED");
  await pass(45);
  expect(launchesOf("large")[0].at).toBe(launchesOf("blocker")[0].end);
  expect(started()).toHaveLength(4);
});

test("an agent whose port is taken is not held again and again", async () => {
  const { submit, deploy, pass, claims, launchesOf } = await open({ agents: 2 });
  const portDefinitions = [{ port: 31_000 }];
  const on = (hostname) => [["hostname", "IS", hostname]];
  const fixed = { portDefinitions, requirePorts: true };
  await deploy(app("/first", { cmd: "first", ...fixed, constraints: on("agent-1") }));
  await submit("filler 20", { cpus: 4 });
  await deploy(app("/second", { cmd: "second", cpus: 3, ...fixed }));
  await pass(5);
  expect(await claims()).toMatchObject([{ status: "HOLDING", agents: [{ hostname: "agent-2" }] }]);
  await pass(15);
  expect(launchesOf("second").map(({ at }) => at)).toEqual([launchesOf("filler")[0].end]);
});

test("a gang whose delivery has one unsuitable agent is planned around that agent alone", async () => {
  const { cluster, submit, pass, claims, launchesOf } = await open();
  await submit("blocker 10", { cpus: 4 });
  await cluster.addAgent({ resources: FOUR_CPUS });
  await cluster.addAgent({ resources: "cpus:4;mem:4096;disk:1000" });
  await submit("member", { cpus: 4, ports: ["mpi"], instances: 2, gang: {} });
  await pass(4);
  const [{ status, agents }] = await claims();
  const hostnames = agents.map(({ hostname }) => hostname).sort();
  expect([status, hostnames]).toEqual(["HOLDING", ["agent-1", "agent-2"]]);
  await pass(6);
  expect(launchesOf("member").map(({ at }) => at)).toEqual([10, 10]);
});

test("work whose author has lost access holds nothing", async () => {
  const { cluster, rimrock, submit, pass, claimed } = await open({ secure: true });
  const token = await cluster.token({ kind: "operator", principal: "ann" });
  await submit("long");
  await submit("revoked", { cpus: 4 }, token);
  const kept = await submit("kept", { cpus: 3.5 });
  await rimrock("token revoke ann");
  await pass(6);
  expect(await claimed()).toEqual([`run ${kept} HOLDING`]);
});

test.each([
  [{}, "succeeded", ["first", "first", "second"]],
  [{ requeue: false, retries: 2 }, "failed", ["first", "second"]],
])("a job with %j that a service preempts has %s", async (fields, state, order) => {
  const { cluster, operator, rimrock, deploy, pass, launchesOf } = await open();
  await rimrock("role preemptible batch=1s");
  await rimrock("quota set prod --guarantee cpus=4 --lend");
  await rimrock("job create -", [
    { name: "first", cmd: "first 20", cpus: 4, role: "batch", ...fields },
    { name: "second", cmd: "second 1", cpus: 4, role: "batch" },
  ]);
  await rimrock("job run first");
  await rimrock("job run second");
  await deploy(app("/web", { cmd: "web", role: "prod" }));
  await pass(1);
  expect(launchesOf("web")).toHaveLength(1);
  await rimrock("service delete /web -y");
  await pass(30);
  const jobs = [...launchesOf("first"), ...launchesOf("second")].sort((a, b) => a.at - b.at);
  expect(jobs.map(({ name }) => name)).toEqual(order);
  expect((await cluster.until(operator.jobs.history("first"))).runs).toMatchObject([{ state }]);
});

test("a service's tasks from before the term 'endless' are not waited for", async () => {
  const { cluster, deploy, submit, pass, claims, launchesOf } = await open();
  await deploy(app("/web", { cmd: "web", cpus: 1 }));
  const { state } = cluster.plane;
  for (const { terms: _, ...task } of state.tables.task.rows()) state.tables.task.put(task);
  await submit("large 1", { cpus: 4 });
  await pass(7);
  expect(await claims()).toHaveLength(1);
  expect(cluster.plane.state.tables.hold.size).toBe(0);
  await submit("small 1");
  await pass(2);
  expect(launchesOf("small")).toHaveLength(1);
});

test("tenants that fill the totals of claims leave the built-in schedulers their room", async () => {
  const { cluster, submit, pass, claims } = await open();
  const { holdings } = cluster.plane.state.index.usage;
  for (const tenant of ["a", "b"]) holdings.add(tenant, { claims: 3_000, claimBytes: 2 ** 22 }, 1);
  await submit("first", { cpus: 4 });
  await submit("second", { cpus: 4 });
  await pass(7);
  expect(await claims()).toMatchObject([{ name: expect.stringContaining("second") }]);
  expect(holdings.tally("claims").sum).toBe(6_000);
});

test("the services' budgets are bounded, and one owner cannot crowd out another", async () => {
  let state: State;
  const observeFramework = (name) => (seen) => () => {
    if (name === "services") state = seen;
  };
  const { cluster, deploy } = await open({ secure: true, observeFramework });
  const kept = (id) => app(id, { cpus: 0.1, instances: 2, rimrock: { keep: 1 } });
  await deploy(["/a", "/b", "/c"].map(kept));
  const token = await cluster.token({ kind: "framework", principal: "team", roles: ["team"] });
  await cluster.request("POST", "/services", kept("/z"), { token });
  await cluster.advance(3_000);
  expect(budgetsOf(state)).toHaveLength(4);
  expect(budgetsOf(state, 250).map(({ key }) => key)).toEqual(["/a", "/z"]);
});
