/** Retiring, upgrading and waiting for a drain, as a program or the UI does them. */

import { gzipSync } from "node:zlib";
import { expect, test, vi } from "vitest";
import { timingOf } from "../../../worker/sdk/clock.ts";
import {
  inProcessTransport,
  listAgentLosses,
  Operator,
  planRetirement,
  planUpgrade,
} from "../../../worker/sdk/index.ts";
import { sample } from "../../support/repetitions.ts";
import { machine, openProject } from "./project.ts";
import { app } from "./shell.ts";

const OWN = { volumes: [{ name: "data", size: 10 }] };
const SHARED = { volumes: [{ shared: "data", path: "data" }] };
const ROWS = gzipSync("rows");

/** The services are on the machine `a`, and `b` is empty. */
async function open(apps, b = machine("b")) {
  const project = await openProject([machine("a")]);
  const { cluster } = project;
  await project.apply(...apps);
  await cluster.addAgent(b);
  cluster.agents[0].archive = ROWS;
  cluster.agents[1].archive = gzipSync("");
  /** `around` gets each request, and a function that sends it. */
  const connect = (around = (_request, send) => send(), token = cluster.site.admin) =>
    new Operator({
      master: cluster.url,
      transport: inProcessTransport((request) => {
        request.headers.set("Authorization", `Bearer ${token}`);
        return around(request, () => cluster.site.edge.fetch(request));
      }),
    });
  const retire = (operator = connect(), options = {}, callbacks = {}) =>
    cluster.until(
      planRetirement(operator, { agent: "a", ...options }, callbacks).then((plan) => plan.run()),
    );
  const stateOfA = async () =>
    (await project.operator.records.search("agents", { agent: "a" })).agents[0].state;
  return { ...project, connect, retire, stateOfA };
}

const STEPS = ["volumes/create", "volumes/pause", "upload=", "volumes/attach", "drain-agent"];

test.each(
  sample(
    4,
    [OWN, SHARED].flatMap((data) => STEPS.map((step) => [step, data])),
  ),
)("a retirement whose client dies after %s can be repeated at once: %j", async (step, data) => {
  const { cluster, connect, retire, hosts, volumes, stateOfA, get } = await open(
    [app("db", data), app("web")],
    // The abandoned copy must not take the room that the next one needs.
    machine("b", 2),
  );
  const died = new Promise<void>((resolve) => {
    let isDead = false;
    const operator = connect(async (request, send) => {
      const response = isDead ? undefined : await send();
      isDead ||= request.url.includes(step);
      if (!isDead) return response;
      resolve();
      return new Promise(() => {});
    });
    planRetirement(operator, { agent: "a" })
      .then((plan) => plan.run())
      .catch(() => {});
  });
  await cluster.until(died);
  await retire();
  await cluster.advance(120_000);
  expect([await stateOfA(), hosts(), cluster.agents[1].archive]).toEqual(["GONE", ["b"], ROWS]);
  const onB = (await volumes()).filter(({ hostname }) => hostname === "b");
  expect([onB, await get("db")]).toMatchObject([[{ state: "in-use" }], { state: "running" }]);
  expect((await cluster.until(planRetirement(connect(), { agent: "a" }))).steps).toEqual([]);
});

test.each(sample(2, STEPS))(
  "closing the dialog after %s does not remove the agent",
  async (step) => {
    const { cluster, connect, retire, stateOfA, get } = await open([app("db", OWN), app("web")]);
    const abort = new AbortController();
    const operator = connect(async (request, send) => {
      const response = await send();
      if (request.url.includes(step)) abort.abort();
      return response;
    });
    await expect(retire(operator, {}, { signal: abort.signal })).rejects.toMatchObject({
      code: "ABORTED",
    });
    await cluster.advance(120_000);
    expect(await stateOfA()).toBe(step === "drain-agent" ? "DRAINED" : "ACTIVE");
    expect((await get("db")).state).toBe("running");
    await retire();
    expect([await stateOfA(), cluster.agents[1].archive]).toEqual(["GONE", ROWS]);
  },
);

test("only discardData gives up data: neither confirm nor its absence does", async () => {
  const { cli, retire, stateOfA, cluster, operator } = await open([app("web")]);
  const onA = { constraints: [["hostname", "IS", "a"]] };
  await cluster.until(operator.services.deploy(app("/shop/db", { ...SHARED, ...onA })));
  await cluster.advance(10_000);
  await cli("service delete /shop/db --yes --wait");
  for (const callbacks of [{}, { confirm: () => true }])
    await expect(retire(undefined, {}, callbacks)).rejects.toThrow(/only copy.*'discardData'/);
  expect(await stateOfA()).toBe("ACTIVE");
  const losses = await listAgentLosses(operator, cluster.agents[0].id);
  const onWarning = vi.fn();
  await retire(undefined, { discardData: true }, { onWarning });
  expect([losses.length, onWarning.mock.calls]).toEqual([1, [[`this gives up ${losses[0]}`]]]);
});

test("an old plan stops at a host path that has appeared since", async () => {
  const { cluster, connect, apply, cli, stateOfA } = await open([app("web")]);
  const plan = await cluster.until(planRetirement(connect(), { agent: "a" }));
  const volumes = [{ hostPath: "/srv/uploads", containerPath: "/uploads", mode: "RW" }];
  await cli("agent deactivate b");
  await apply(app("web"), app("files", { container: { type: "MESOS", volumes } }));
  await cli("agent reactivate b");
  await expect(cluster.until(plan.run())).rejects.toThrow("/srv/uploads");
  expect(await stateOfA()).toBe("ACTIVE");
});

test("a retirement does not race a drain that removes the agent", async () => {
  const slow = app("web", { healthChecks: [{ protocol: "HTTP" }] });
  const { cluster, cli, retire } = await open([app("db", OWN), slow]);
  cluster.onLaunch = (task) => task.run();
  await cli("agent drain a --mark-gone");
  await expect(retire()).rejects.toThrow("rimrock agent reactivate S0");
});

test("an agent that stops once it is drained is not removed unseen", async () => {
  const { cluster, retire, stateOfA } = await open([app("web")]);
  const onStepDone = () => cluster.agents[0].stop();
  await expect(retire(undefined, {}, { onStepDone })).rejects.toThrow("is not connected");
  expect(await stateOfA()).toBe("STOPPED");
});

test("bad options and a missing right change nothing", async () => {
  const { cluster, connect, retire, stateOfA, launched } = await open([app("db", OWN)]);
  for (const options of [{ agent: "" }, { agent: undefined }, { to: "" }, { to: "a" }])
    await expect(retire(undefined, options)).rejects.toMatchObject({ code: "INVALID_CALL" });
  await expect(retire(undefined, { agent: "c" })).rejects.toMatchObject({ code: "NOT_FOUND" });
  const viewer = connect(undefined, await cluster.token({ kind: "viewer", principal: "eve" }));
  await expect(retire(viewer)).rejects.toMatchObject({ code: "FORBIDDEN" });
  const upgrading = planUpgrade(connect(), { agents: ["a"], parallel: 0 });
  await expect(upgrading).rejects.toThrow("'parallel'");
  await cluster.addAgent(machine("a"));
  await expect(retire()).rejects.toThrow("2 agents are named a");
  expect([await stateOfA(), launched.length]).toEqual(["ACTIVE", 1]);
});

/** Another team's endless queue takes every CPU that is or becomes free. */
async function openFull({ spare }: { spare: boolean }) {
  const project = await open([app("db", { ...OWN, cpus: 2 }), app("web", { cpus: 2 })]);
  const { cluster, operator, running } = project;
  const queue = { name: "crunch", command: "crunch", role: "lab", cpus: 1, instances: 90, spare };
  await cluster.until(operator.runs.create(queue));
  await cluster.advance(90_000);
  expect(running()).toHaveLength(2 + 12);
  return project;
}

test("beside an endless queue that does not yield, retiring stops nothing", async () => {
  const { retire, stateOfA, launched, volumes } = await openFull({ spare: false });
  await expect(retire()).rejects.toThrow(/web cannot move.*To make room/);
  expect([await stateOfA(), launched.length]).toEqual(["ACTIVE", 14]);
  expect(await volumes()).toMatchObject([{ hostname: "a", state: "in-use" }]);
});

test("a machine is retired beside an endless queue on spare CPUs", async () => {
  const { cluster, connect, stateOfA, get } = await openFull({ spare: true });
  // The cluster's time must pass while the client waits in real time.
  let stepMs = 1_000;
  const patient = connect(async (request, send) => {
    const response = await cluster.until(send());
    // The drain waits for the queue's tasks until its deadline.
    if (request.url.includes("drain-agent")) stepMs = 120_000;
    await cluster.advance(stepMs);
    return response;
  });
  await (await planRetirement(patient, { agent: "a" })).run();
  expect([await stateOfA(), cluster.agents[1].archive]).toEqual(["GONE", ROWS]);
  await cluster.advance(90_000);
  for (const name of ["db", "web"])
    expect((await get(name)).instances).toMatchObject([{ hostname: "b", state: "running" }]);
});

/** The drain waits for a run that never ends. */
async function startWaiting(line: string) {
  const project = await openProject([machine("a")]);
  const { cluster, operator, start } = project;
  await cluster.until(operator.runs.create({ name: "long", command: "long" }));
  await cluster.advance(5_000);
  const waiting = start(line);
  await waiting.says("a: waiting until");
  return { ...project, waiting, agent: cluster.agents[0] };
}

const WAITS = ["agent drain a --wait", "agent drain a --wait --deadline 30s", "agent retire a"];

test.each(WAITS)("'%s' ends with advice when the machine dies", async (line) => {
  const { cluster, waiting, agent } = await startWaiting(line);
  agent.disconnect();
  await cluster.advance(120_000);
  const { code, err } = await waiting.end();
  expect([code, err]).toEqual([1, expect.stringMatching(/is unreachable.*agent gone S0\n$/)]);
});

test("a drain's wait outlasts a short disconnection", async () => {
  const { cluster, waiting, agent, end } = await startWaiting(WAITS[0]);
  agent.disconnect();
  await cluster.advance(40_000);
  agent.reconnect();
  await cluster.advance(5_000);
  await end("long");
  expect((await waiting.end()).code).toBe(0);
});

test("an agent that someone marks gone during the wait does not count as drained", async () => {
  const removed = await startWaiting(WAITS[0]);
  await removed.cli("agent gone a --yes");
  expect(await removed.waiting.end()).toMatchObject({
    code: 1,
    err: expect.stringMatching(/removed during the wait.*rimrock status/),
  });
});

test("a drain that marks the agent gone ends its wait with 0", async () => {
  const { waiting, end } = await startWaiting("agent drain a --wait --mark-gone");
  await end("long");
  expect((await waiting.end()).code).toBe(0);
});

test("a plan that has become outdated is not run", async () => {
  const { cli, cluster, connect, operator, stateOfA } = await open([app("web")]);
  const plan = await cluster.until(planRetirement(connect(), { agent: "a" }));
  await cli("agent deactivate b");
  await cluster.until(operator.services.deploy(app("/db", OWN)));
  await cluster.advance(10_000);
  await cli("agent reactivate b");
  await expect(cluster.until(plan.run())).rejects.toThrow("has changed; review the new plan");
  expect(await stateOfA()).toBe("ACTIVE");
});

test("a machine that is scheduled for maintenance is refused before its volume moves", async () => {
  const { cli, retire, volumes } = await open([app("db", OWN)]);
  expect((await cli("maintenance schedule a --in 30d --for 1h")).code).toBe(0);
  await expect(retire()).rejects.toThrow("rimrock maintenance cancel a");
  expect(await volumes()).toMatchObject([{ hostname: "a" }]);
});

test("a machine that is reactivated after its drain is not removed", async () => {
  const { retire, operator, cluster, connect, stateOfA } = await open([app("web")]);
  const reactivate_agent = { agent_id: { value: cluster.agents[0].id } };
  let phase = "DRAINING";
  const patient = connect(async (_request, send) => {
    if (phase === "DRAINED") {
      phase = "REACTIVATED";
      await operator.change({ type: "REACTIVATE_AGENT", reactivate_agent });
    }
    return await send();
  });
  const onStepDone = () => (phase = "DRAINED");
  await expect(retire(patient, {}, { onStepDone })).rejects.toThrow("was reactivated");
  expect(await stateOfA()).toBe("ACTIVE");
});

test("a volume moves without crypto.randomUUID, which a page on plain HTTP lacks", () => {
  vi.stubGlobal("crypto", { getRandomValues: crypto.getRandomValues.bind(crypto) });
  const ids = [timingOf({}).uuid(), timingOf({}).uuid()];
  vi.unstubAllGlobals();
  expect([ids[0], new Set(ids).size]).toEqual([expect.stringMatching(/^[\da-f-]{36}$/), 2]);
});

test("a retirement works with a control plane that cannot plan a volume's move", async () => {
  const { connect, retire, stateOfA } = await open([app("db", OWN)]);
  const rejection = () => new Response("Unknown parameter 'plan'.", { status: 400 });
  await retire(connect(({ url }, send) => (/create.*plan=/.test(url) ? rejection() : send())));
  expect(await stateOfA()).toBe("GONE");
});
