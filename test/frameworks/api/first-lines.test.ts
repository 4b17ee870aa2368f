/** A reason begins with one short line about the deciding cause, and lists show only that line. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { shortId } from "../../../worker/protocol/ids.ts";
import { FIRST_LINE_MAX, firstLine } from "../../../worker/std/first-line.ts";
import { percentOf } from "../../../worker/std/readable.ts";
import { runFramework } from "../../core/fair-shares/offers-framework.ts";
import { app, openShell, WITH_VOLUME } from "./shell.ts";

const agents = ["r1", "r2"].map((rack) => ({
  resources: "cpus:4;mem:4096;disk:9000;ports:[31000-31002]",
  attributes: `rack:${rack}`,
}));
const WORK = { name: "it", role: "shop", command: "work", cpus: 1, mem: 64 };
const ON_R2 = { constraints: [["rack", "IS", "r2"]] };
const KINDS = ["service", "job", "run"] as const;
type Kind = (typeof KINDS)[number];
const LISTS = { service: "service list", job: "job list", run: "runs list" };

async function open() {
  const { cluster, start } = await openShell({ agents, nowMs: Date.now() });
  const clock = vi.spyOn(Date, "now").mockImplementation(() => cluster.nowMs());
  onTestFinished(() => clock.mockRestore());
  const rimrock = async (line: string, input?: object): Promise<string> => {
    const { out, err } = await start(line, { input }).end();
    return (out + err).replace(/\s+/g, " ");
  };
  const get = async (path: string) => (await cluster.request("GET", path)).json;
  const post = async (path: string, body: object): Promise<string> => {
    const { json, status, text } = await cluster.request("POST", path, body);
    expect(status, text).toBeLessThan(300);
    await cluster.advance(7_000);
    return json.id;
  };
  /** Returns its ID. */
  const submit = async (kind: Kind, fields: object = {}): Promise<string> => {
    const work = { ...WORK, ...fields };
    if (kind === "service") return post("/services?anyway=true", work).then(() => `/${work.name}`);
    if (kind === "run") return post("/runs", work);
    await rimrock("job create - --anyway", work);
    await rimrock(`job run ${work.name}`);
    await cluster.advance(7_000);
    return work.name;
  };
  const whyOf = async (kind: Kind, id: string): Promise<string> => {
    if (kind === "run") return (await get(`/runs/${id}`)).why;
    const { services, jobs } = await get(`/${kind}s`);
    return (services ?? jobs).find((it) => (it.id ?? it.name) === id).why;
  };
  const check = async (kind: Kind, id: string, cause: RegExp): Promise<string> => {
    const why = await whyOf(kind, id);
    const line = firstLine(why);
    expect(line, why).toMatch(cause);
    expect(why.startsWith(line), why).toBe(true);
    expect(line.length, line).toBeLessThanOrEqual(FIRST_LINE_MAX);
    expect(why).not.toMatch(/marathon|chronos|revocable/);
    const list = await rimrock(LISTS[kind]);
    expect(list).toMatch(cause);
    const rest = why.slice(line.length).trim();
    for (const text of rest ? [list, await rimrock("claim list")] : [])
      expect(text).not.toContain(rest);
    expect(await rimrock(`why ${kind} ${id}`)).toContain(why);
    for (const { reason } of (await get("/claims")).claims)
      expect(firstLine(reason).length, reason).toBeLessThanOrEqual(FIRST_LINE_MAX);
    return line;
  };
  const fill = (fields: object = {}) =>
    submit("run", { name: "fill", role: "ml", instances: 8, ...fields });
  return { cluster, rimrock, get, post, submit, check, fill };
}

type Scene = Awaited<ReturnType<typeof open>>;

/** Each prepares the cluster, and returns the fields of work that then has to wait. */
const SITUATIONS: Record<string, [cause: RegExp, prepare: (scene: Scene) => Promise<object>]> = {
  "tasks without a time limit": [
    /No agent has room; it waits for up to \d running tasks? to end/,
    ({ fill }) => fill().then(() => ({})),
  ],
  "tasks with a time limit": [
    /No agent has room; it starts within 10 min\./,
    ({ fill }) => fill({ timeLimitSeconds: 600 }).then(() => ({})),
  ],
  services: [
    /No agent has room \(needs 1 cpu\); stop other work that has the CPUs/,
    ({ submit }) => submit("service", { name: "web", cpus: 4, instances: 2 }).then(() => ({})),
  ],
  "a team with a smaller share": [
    /No agent has room; its team has its fair share of 4 cpus \(uses 7\), so team ml goes first\./,
    async ({ cluster, submit, fill }) => {
      await submit("run", { name: "own", instances: 7 });
      await fill({ instances: 20 });
      await cluster.advance(7_000);
      return {};
    },
  ],
  "a quota that is in use": [
    /Needs 1 cpu, but the quota of team shop \(2\) is in use/,
    async ({ rimrock, fill }) => {
      await rimrock("quota set shop --limit cpus=2");
      return fill({ role: "shop", instances: 2 }).then(() => ({}));
    },
  ],
  "a quota that is too small": [
    /Needs 3 cpus, more than the quota of team shop \(2\)/,
    ({ rimrock }) => rimrock("quota set shop --limit cpus=2").then(() => ({ cpus: 3 })),
  ],
  "another team's guarantee": [
    /too much is guaranteed to team prod/,
    ({ rimrock }) => rimrock("quota set prod --guarantee cpus=7").then(() => ({ cpus: 2 })),
  ],
  "a larger agent": [/needs 16, the largest agent has 4 in total/, async () => ({ cpus: 16 })],
  "a larger agent, on a full cluster": [
    /needs 16, the largest agent has 4 in total/,
    ({ fill }) => fill().then(() => ({ cpus: 16 })),
  ],
  "a constraint": [
    /Both agents are excluded by the constraint rack/,
    async () => ({ constraints: [["rack", "IS", "r9"]] }),
  ],
  "a constraint, on a full cluster": [
    /excluded by the constraint rack|No agent matches/,
    ({ fill }) => fill().then(() => ({ constraints: [["rack", "IS", "r9"]] })),
  ],
  "the one agent that matches": [
    /The agents that it may use are full/,
    ({ fill }) => fill({ instances: 4, ...ON_R2 }).then(() => ON_R2),
  ],
  "a port": [
    /Host port 31000 is in use by task/,
    ({ fill }) => fill({ instances: 2, ports: [31000] }).then(() => ({ ports: [31000] })),
  ],
  "a drained agent": [
    /agent.* is drained/i,
    ({ cluster, rimrock }) =>
      rimrock(`agent drain ${shortId(cluster.agents[1].id)} -y`).then(() => ON_R2),
  ],
  "a dead agent": [
    /agent.* is unreachable/i,
    async ({ cluster }) => {
      cluster.agents[1].disconnect();
      await cluster.advance(700_000);
      return ON_R2;
    },
  ],
};

describe.each(KINDS)("a %s", (kind) => {
  test.each(Object.entries(SITUATIONS))("that waits for %s says so first", async (_, situation) => {
    const [cause, prepare] = situation;
    const scene = await open();
    await scene.check(kind, await scene.submit(kind, await prepare(scene)), cause);
  });
});

test("a gang says whether it has to wait, or can never start", async () => {
  const { submit, check, fill } = await open();
  await fill({ instances: 5 });
  await check("run", await submit("run", { instances: 4, gang: {} }), /whole gang of 4; it waits/);
  const next = await submit("run", { instances: 5, gang: {} });
  await check("run", next, /No room for the whole gang of 5/);
  const huge = await submit("run", { role: "lab", instances: 9, gang: {} });
  await check("run", huge, /Too few agents can run the gang of 9, even when idle/);
});

test("a run names its owner's limit, and the run that it follows", async () => {
  const { rimrock, submit, check } = await open();
  await rimrock("quota per-person shop cpus=2");
  const first = await submit("run", { cpus: 2 });
  await check("run", await submit("run"), /at its team's limit of 2 cpus per person/);
  await check("run", await submit("run", { cpus: 3 }), /needs more than its team's limit of 2/);
  await check("run", await submit("run", { after: [first] }), /Waiting for the end of/);
});

test("a run that accepts spare CPUs says that there are none", async () => {
  const { submit, check } = await open();
  await submit("service", { name: "web", cpus: 4, instances: 2 });
  await check("run", await submit("run", { spare: true }), /spare/);
});

test("a service that keeps crashing says that first, also while it waits for room", async () => {
  const { cluster, rimrock, submit, check, fill } = await open();
  await submit("service");
  const crash = async (): Promise<void> => {
    const task = cluster.tasks().find(({ info }) => info.name === "it");
    task.end("TASK_FAILED", "Command exited with status 3. Core dumped.");
    await cluster.settle();
  };
  await crash();
  await check(
    "service",
    "/it",
    /It crashed \(on \S+: Command exited with status 3\), and restarts/,
  );
  await cluster.advance(7_000);
  await fill({ instances: 100 });
  await crash();
  const line = await check(
    "service",
    "/it",
    /It keeps crashing \(2 times, last on \S+: Command exited/,
  );
  expect(await rimrock("status")).not.toContain("Core dumped");
  expect(await rimrock("status")).toContain(line);
  await cluster.advance(7_000);
  await crash();
  await cluster.advance(20_000);
  expect(await rimrock("service list")).toMatch(/failing .* It keeps crashing \(3 times/);
});

test("a service still keeps crashing just after a long wait for its next start", async () => {
  const { cluster, rimrock, submit } = await open();
  await submit("service");
  const { onLaunch } = cluster;
  const task = () => cluster.tasks().find(({ info }) => info.name === "it");
  for (let crashes = 1; crashes <= 3; crashes++) {
    await cluster.advance(10_000);
    if (crashes === 3) cluster.onLaunch = () => {};
    task().end("TASK_FAILED", "Command exited with status 3");
  }
  await cluster.advance(90_000);
  onLaunch(task());
  await cluster.advance(5_000);
  expect(await rimrock("why service /it")).toContain("/it is failing reason It keeps crashing");
  await cluster.advance(60_000);
  expect(await rimrock("why service /it")).toContain("no problems found");
});

test("a service names its dependency, and the agent of its volume", async () => {
  const { cluster, rimrock, post, check } = await open();
  await post("/services", app("/db", WITH_VOLUME));
  const [{ agent }] = cluster.tasks();
  await rimrock(`agent drain ${shortId(agent.id)} -y`);
  await cluster.advance(30_000);
  await check("service", "/db", /pinned to agent \S+ by its volume, and that agent is drained/);
  await post("/services?anyway=true", [
    app("/big", { cpus: 16 }),
    app("/web", { dependencies: ["/big"] }),
  ]);
  await check("service", "/web", /Waiting for \/big to be deployed first/);
});

test("work of the same team is named by its kind", async () => {
  const { submit, check, fill } = await open();
  await fill({ role: "shop", instances: 8 });
  await submit("job");
  const id = await submit("run", { cpus: 4, instances: 2 });
  await check("run", id, /the jobs of its own team go first/);
});

test.each(["drf", "drf --half-life 10min"])(
  "the CLI and the reasons give one weighted share under %s, with spare CPUs",
  async (policy) => {
    const { cluster, rimrock, get, submit, check } = await open();
    await rimrock(`policy set ${policy}`);
    await rimrock("weight set ml=2");
    await submit("run", { name: "own", instances: 8 });
    cluster.agents[0].estimateSpare(3);
    await submit("run", { role: "ml", instances: 3, spare: true });
    await submit("run", { role: "ml", cpus: 2 });
    const id = await submit("run");
    await cluster.advance(120_000);
    const { roles } = await get("/roles");
    const [ml, shop] = ["ml", "shop"].map((role) =>
      percentOf(roles.find(({ name }) => name === role).rimrock.share),
    );
    if (policy === "drf") expect([ml, shop]).toEqual([18.8, 100]);
    for (const share of [ml, shop])
      expect(await rimrock("role list -o wide")).toContain(` ${share}% `);
    await check("run", id, /fair share of 2\.\d+ cpus \(uses 8\), so team ml goes first/);
    expect(await rimrock("why framework runs")).toContain(`(role ml: ${ml} %`);
  },
);

test("a reason counts the tasks in the way once", async () => {
  const { cluster, get, submit, fill } = await open();
  await fill();
  await submit("run");
  await cluster.advance(30_000);
  const [{ reason }] = (await get("/claims")).claims;
  expect(reason.match(/up to \d/g), reason).toHaveLength(1);
});

test("an offer that is not used adds nothing to a share", async () => {
  const { cluster, get } = await open();
  runFramework(cluster.plane, "idle", "idle", "ignores").catch((it) =>
    cluster.plane.clock.fail(it),
  );
  await cluster.advance(2_000);
  const [{ offered, rimrock }] = (await get("/roles")).roles;
  expect([offered.cpus, rimrock.share]).toEqual([8, 0]);
});

test("a line that quotes a long message is cut, but not for its names", () => {
  expect(firstLine(`It failed: ${"again and ".repeat(30)}`)).toHaveLength(FIRST_LINE_MAX);
  const named = `Waiting for /${"a".repeat(60)}, /${"b".repeat(60)} to be deployed first.`;
  expect(firstLine(`${named} See the rest.`)).toBe(named);
  expect(firstLine("Needs 0.5 cpus on a.example.\nMore")).toBe("Needs 0.5 cpus on a.example.");
});
