/** How the people of one role share a full cluster: equal parts, their limit, and past use. */
import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../agent/testing/test-cluster.ts";
import { GPU_SHARE } from "../../../worker/protocol/agents/gpu-attributes.ts";
import { runsAllCases } from "../../support/repetitions.ts";
import { openShell } from "../api/shell.ts";

/** A command is its duration: "60" seconds, about that with "~60", or "forever". */
async function startLab(cpus: number, more = "") {
  const agents = { a: `cpus:${cpus};mem:65536;ports:[31000-31099]${more}` };
  const cluster = new TestCluster({ agents });
  onTestFinished(() => cluster.close());
  let launches = 0;
  cluster.tasks(({ command = "" }) => {
    const seconds = Number(/(\d+)\W*$/.exec(command)?.[1]);
    const factor = command.includes("~") ? 0.5 + ((launches++ * 7) % 11) / 10 : 1;
    return seconds ? { after: `${Math.round(seconds * factor)}s` } : {};
  });
  await cluster.advance("2s");
  const { operator } = cluster;
  const { runs } = operator;
  const submit = (user: string, command: string, fields = {}) =>
    runs.create({ role: "lab", user, command, cpus: 1, ...fields });
  const people = async (field = "use") =>
    Object.fromEntries((await runs.people()).people.map((it) => [it.user, it[field]]));
  /** The mean CPUs of each user, by the lists of runs. */
  async function meanUse(seconds: number, sizes: Record<string, number>) {
    const sums = Object.fromEntries(Object.keys(sizes).map((user) => [user, 0]));
    for (let at = 0; at < 40; at++) {
      await cluster.advance(`${seconds / 40}s`);
      for (const { user, counts } of (await runs.list({ state: "live" })).runs)
        sums[user] += (counts.RUNNING * sizes[user]) / 40;
    }
    return sums;
  }
  async function restart(): Promise<void> {
    cluster.master.restart();
    await cluster.advance("10s");
  }
  const limit = (limits) => operator.allocation.setPersonLimit("lab", limits);
  const halfLife = (half_life_seconds?: number) =>
    operator.allocation.setPolicy({ policy: "drf", half_life_seconds });
  const claims = async () => (await operator.allocation.claims()).claims;
  return { cluster, runs, submit, people, meanUse, restart, limit, halfLife, claims };
}

const QUEUE = { instances: 10_000 };

test("people get equal parts whatever the sizes of their tasks, also after a restart", async () => {
  const { cluster, submit, meanUse, restart } = await startLab(32);
  const sizes = { ann: 4, bo: 2, cy: 1 };
  for (const [user, cpus] of Object.entries(sizes)) await submit(user, "~300", { ...QUEUE, cpus });
  await cluster.advance("600s");
  await restart();
  for (const use of Object.values(await meanUse(1_200, sizes)))
    expect(Math.abs(use - 32 / 3)).toBeLessThan(2);
});

test("room that was held for a person goes to the colleague who has fallen behind for it", async () => {
  const { cluster, submit, people } = await startLab(10);
  await submit("ann", "forever", { cpus: 4 });
  await cluster.advance("2s");
  for (const seconds of ["30", "60", "forever"]) await submit("bo", seconds, { cpus: 2 });
  await cluster.advance("2s");
  await submit("ann", "forever", { cpus: 4 });
  await submit("bo", "forever", { cpus: 2, instances: 2 });
  await cluster.advance("80s");
  expect(await people()).toEqual({ ann: 4, bo: 6 });
});

test("a team that catches up does not split the room of a person whose turn has come", async () => {
  const { cluster, submit, people } = await startLab(40);
  await submit("zoe", "forever", { role: "other", cpus: 26 });
  for (const seconds of ["60", "forever"]) await submit("ann", seconds, { cpus: 4 });
  await cluster.advance("2s");
  await submit("bo", "forever", QUEUE);
  await submit("zoe", "forever", { role: "other", cpus: 26 });
  await cluster.advance("2s");
  await submit("ann", "forever", { ...QUEUE, cpus: 4 });
  await cluster.advance("80s");
  expect(await people()).toEqual({ ann: 8, bo: 6, zoe: 26 });
});

test("people share one large offer", async () => {
  const { cluster, runs, submit } = await startLab(24);
  await submit("ann", "30", { cpus: 24 });
  const queues = [await submit("bo", "forever", { ...QUEUE, cpus: 2 })];
  for (let at = 0; at < 20; at++) await submit("cy", "forever");
  queues.push(await submit("di", "forever", QUEUE));
  await cluster.advance("60s");
  const running = queues.map(async ({ id }) => (await runs.get(id)).counts.RUNNING);
  expect(await Promise.all(running)).toEqual([4, 8]);
});

test("a run that can never start wins no turns for its person's other runs", async () => {
  const { cluster, submit, meanUse } = await startLab(8);
  await submit("ann", "forever", { cpus: 100 });
  await submit("ann", "~100", QUEUE);
  await submit("bo", "~100", QUEUE);
  await cluster.advance("200s");
  expect((await meanUse(400, { ann: 1, bo: 1 })).bo).toBeGreaterThan(3.4);
});

test("a gang starts beside a queue, although its person already runs a larger task than a member", async () => {
  const { cluster, runs, submit } = await startLab(10);
  await submit("ann", "forever", { cpus: 3 });
  await submit("bo", "~60", QUEUE);
  await cluster.advance("30s");
  const { id } = await submit("ann", "forever", { instances: 7, gang: {} });
  await cluster.advance("120s");
  expect((await runs.get(id)).counts.RUNNING).toBe(7);
});

test("the list of people has their use, due and pending instances", async () => {
  const { cluster, runs, submit } = await startLab(4, `;gpus:1;${GPU_SHARE}:4`);
  await submit("ann", "forever", { gpus: 1, mem: 128 });
  await submit("bo", "forever", { devices: { [GPU_SHARE]: 1 }, instances: 5, mem: 128 });
  await cluster.advance("10s");
  await submit("cy", "forever", { role: "other" });
  expect(await runs.people({ role: "lab" })).toMatchObject({
    people: [
      { role: "lab", user: "ann", use: 8, due: 7, waiting: 0, resources: { cpus: 1, gpus: 1 } },
      { role: "lab", user: "bo", use: 6, due: 7, waiting: 2, resources: { [GPU_SHARE]: 3 } },
    ],
  });
  const [, , cy] = (await runs.people()).people;
  expect([cy.use, cy.due, cy.waiting, cy.pastUse, cy.limit]).toEqual([
    0,
    0,
    1,
    undefined,
    undefined,
  ]);
});

test("a tenant sees neither a colleague nor a due that reveals the colleague's use", async () => {
  const { cluster } = await openShell({ secure: true });
  const tokens = [];
  for (const principal of ["ann", "bo"]) {
    const token = await cluster.token({ kind: "framework", principal });
    tokens.push(token);
    await cluster.request("POST", "/runs", { command: "x", cpus: 1 }, { token });
  }
  await cluster.advance(5_000);
  const seen = async (token?: string) =>
    (await cluster.request("GET", "/runs/people", undefined, { token })).json.people.map(
      ({ owner, due }) => `${owner} ${due}`,
    );
  expect(await seen(tokens[0])).toEqual(["ann undefined"]);
  expect(await seen()).toEqual(["ann 1", "bo 1"]);
  expect((await cluster.request("GET", "/runs/people?rol=x")).status).toBe(400);
});

test("a person at the limit launches and claims nothing, and blocks no colleague", async () => {
  const { cluster, runs, submit, people, restart, limit, claims } = await startLab(8);
  await limit({ cpus: 5 });
  const { id } = await submit("ann", "forever", QUEUE);
  await cluster.advance("20s");
  await submit("bo", "forever", { instances: 3 });
  await cluster.advance("20s");
  // The cluster is full, so no offer repeats the limit.
  await restart();
  expect([await people(), await claims()]).toEqual([{ ann: 5, bo: 3 }, []]);
  expect(await people("limit")).toEqual({ ann: { cpus: 5 }, bo: { cpus: 5 } });
  const reason =
    "Its owner is at its team's limit of 5 cpus per person; it starts when their other runs end. " +
    "Waiting at the limit of cpus:5 for each person in the team 'lab': this person uses cpus:5, and the run needs cpus:1 more.";
  expect([(await runs.get(id)).why, (await runs.queue()).runs[0].reason]).toEqual([reason, reason]);
});

test("a limit that is raised, lowered or removed applies to the waiting runs", async () => {
  const { cluster, submit, people, limit } = await startLab(8);
  await submit("ann", "30", QUEUE);
  for (const cpus of [2, 4, 0, 1, undefined]) {
    await limit(cpus === undefined ? {} : { cpus });
    await cluster.advance("45s");
    expect(await people()).toEqual({ ann: cpus ?? 8 });
  }
});

test("a run or gang beyond the limit says so, and holds up nothing", async () => {
  const { cluster, runs, submit, people, limit, claims } = await startLab(8);
  await limit({ cpus: 2, gpus: 0 });
  const large = await submit("ann", "forever", { cpus: 3 });
  const gang = await submit("ann", "forever", { instances: 3, gang: {} });
  await submit("ann", "forever");
  await cluster.advance("20s");
  expect([await people(), await claims()]).toEqual([{ ann: 1 }, []]);
  for (const { id } of [large, gang])
    expect((await runs.get(id)).why).toMatch(
      /^It needs more than its team's limit of 2 .*\. The run cannot start: it needs cpus:3 at once, more than the limit of cpus:2 /,
    );
});

test("a person's small runs do not keep their earlier large run at the limit", async () => {
  const { cluster, runs, submit, limit } = await startLab(8);
  await limit({ cpus: 4 });
  await submit("ann", "60");
  await cluster.advance("5s");
  const large = await submit("ann", "forever", { cpus: 4 });
  const small = await submit("ann", "~50", QUEUE);
  await cluster.advance("20s");
  expect((await runs.get(small.id)).why).toContain(`Queued behind run ${large.id} of the same`);
  await cluster.advance("60s");
  expect((await runs.get(large.id)).state).toBe("RUNNING");
});

test("a person at the limit of GPU shares still starts CPU work", async () => {
  const { cluster, submit, people, limit } = await startLab(8, `;${GPU_SHARE}:4`);
  await limit({ [GPU_SHARE]: 2 });
  await submit("ann", "forever", { devices: { [GPU_SHARE]: 1 }, instances: 4 });
  await submit("ann", "forever", { instances: 3 });
  await cluster.advance("20s");
  expect((await people("resources")).ann).toMatchObject({ cpus: 5, [GPU_SHARE]: 2 });
});

test("the end of a task on another agent lets its person use declined resources", async () => {
  const { cluster, runs, submit, limit } = await startLab(2);
  cluster.addAgent("b", "cpus:1;mem:1024");
  await limit({ cpus: 2 });
  await submit("ann", "60", { constraints: [["hostname", "IS", "b"]] });
  await cluster.advance("10s");
  // Such a run makes no claim, which would also bring the resources back.
  const { id } = await submit("ann", "forever", { cpus: 2, spare: true });
  await cluster.advance("70s");
  expect((await runs.get(id)).state).toBe("RUNNING");
});

test("with a half-life, gangs that fill the cluster share it by time, not by turns", async () => {
  const { cluster, submit, meanUse, restart, halfLife } = await startLab(4);
  await halfLife(3_600);
  const gang = { instances: 2, cpus: 2, gang: {} };
  for (let at = 0; at < 8; at++) await submit("ann", "600", gang);
  for (let at = 0; at < 60; at++) await submit("bo", "60", gang);
  await cluster.advance("900s");
  await restart();
  const { ann, bo } = await meanUse(3_600, { ann: 2, bo: 2 });
  expect(Math.abs(ann / (ann + bo) - 0.5)).toBeLessThan(0.15);
});

if (runsAllCases)
  test("a person who was alone yields to a newcomer, but is not locked out", async () => {
    const { cluster, submit, meanUse, restart, halfLife } = await startLab(16);
    await halfLife(36_000);
    await submit("ann", "~600", QUEUE);
    await cluster.advance("7200s");
    await restart();
    await submit("bo", "~600", QUEUE);
    await cluster.advance("900s");
    const { ann } = await meanUse(600, { ann: 1, bo: 1 });
    expect(ann).toBeGreaterThan(16 / 5);
    expect(ann).toBeLessThan(6.5);
  });

test("past use halves with each half-life, also across a restart, until it is turned off", async () => {
  const { cluster, submit, people, restart, halfLife } = await startLab(8);
  await halfLife(1_000);
  await submit("ann", "1000", { cpus: 8 });
  await cluster.advance("1000s");
  expect((await people("pastUse")).ann).toBeCloseTo(4, 1);
  await cluster.advance("990s");
  await restart();
  expect((await people("pastUse")).ann).toBeCloseTo(2, 1);
  await halfLife(2_000);
  await submit("bo", "1");
  await cluster.advance("2000s");
  expect((await people("pastUse")).ann).toBeCloseTo(1, 1);
  await halfLife(undefined);
  await submit("bo", "forever");
  await cluster.advance("10s");
  expect(await people("pastUse")).toEqual({ bo: undefined });
  await halfLife(1_000);
  await submit("cy", "forever");
  await cluster.advance("1000s");
  expect(await people("pastUse")).toEqual({
    bo: expect.closeTo(0.5, 1),
    cy: expect.closeTo(0.5, 1),
  });
});

test("a claim asks for no more than its person's limit allows", async () => {
  const { cluster, submit, limit } = await startLab(8);
  await limit({ cpus: 3 });
  await submit("ann", "forever");
  await submit("bo", "forever", { role: "other", instances: 7 });
  await cluster.advance("10s");
  await cluster.operator.allocation.setPreemptible([{ role: "other", notice_seconds: 1 }]);
  await cluster.cli("quota set lab --guarantee cpus=8 --lend");
  await submit("ann", "forever", QUEUE);
  await cluster.advance("300s");
  expect(cluster.ran().filter(({ state }) => state === "killed")).toHaveLength(2);
});

test("an unreachable instance is replaced although its person is at the limit", async () => {
  const { cluster, runs, submit, limit } = await startLab(1);
  await limit({ cpus: 1 });
  const { id } = await submit("ann", "forever", { retries: 1, unreachableSeconds: 10 });
  await cluster.advance("10s");
  cluster.addAgent("b", "cpus:1;mem:1024");
  cluster.agent("a").cut();
  await cluster.advance("900s");
  expect((await runs.get(id)).tasks[0].agent.hostname).toBe("b");
});

test("a run starts when the run that it waits behind is killed", async () => {
  const { cluster, runs, submit, limit } = await startLab(8);
  await limit({ cpus: 4 });
  await submit("ann", "forever");
  await cluster.advance("10s");
  const large = await submit("ann", "forever", { cpus: 4 });
  // Such a run makes no claim, which would also bring the resources back.
  const small = await submit("ann", "forever", { spare: true });
  await cluster.advance("10s");
  await runs.kill(large.id);
  await cluster.advance("10s");
  expect((await runs.get(small.id)).state).toBe("RUNNING");
});

/** Preemptible work of another role leaves nothing to offer, and runs has stored a limit of 4. */
async function startFullLab() {
  const lab = await startLab(8);
  await lab.limit({ cpus: 4 });
  await lab.submit("ann", "5");
  await lab.cluster.advance("20s");
  await lab.submit("bo", "forever", { role: "other", instances: 8, mem: 8_192 });
  await lab.cluster.advance("10s");
  await lab.cluster.operator.allocation.setPreemptible([{ role: "other", notice_seconds: 1 }]);
  await lab.cluster.cli("quota set lab --guarantee cpus=8 --lend");
  return lab;
}

test.each([{}, { cpus: 6 }])("the new limit %o applies on a full cluster", async (limits) => {
  const { cluster, runs, submit, restart, limit } = await startFullLab();
  const { id } = await submit("ann", "forever", { cpus: 6 });
  await restart();
  expect((await runs.get(id)).why).toContain("more than the limit of cpus:4");
  await limit(limits);
  await cluster.advance("120s");
  expect((await runs.get(id)).state).toBe("RUNNING");
});

test("a new half-life applies on a full cluster", async () => {
  const { cluster, runs, halfLife } = await startFullLab();
  for (const seconds of [600, undefined]) {
    await halfLife(seconds);
    await cluster.advance("2s");
    expect((await runs.people()).halfLifeSeconds).toBe(seconds);
  }
});

test("work that does not wait for resources is not counted, and dilutes no due", async () => {
  const { cluster, submit, people } = await startLab(8);
  await submit("ann", "forever", { hold: true, instances: 50 });
  await submit("bo", "forever", { parallel: 2, instances: 50 });
  await cluster.advance("10s");
  expect(await people("waiting")).toEqual({ ann: 0, bo: 0 });
  expect(await people("due")).toEqual({ ann: 0, bo: 2 });
});

test("a share of a GPU counts as a quarter toward a person's limit of GPUs", async () => {
  const { cluster, submit, people, limit } = await startLab(16, `;gpus:2;${GPU_SHARE}:8`);
  await limit({ gpus: 1 });
  await submit("ann", "forever", { devices: { [GPU_SHARE]: 1 }, instances: 8 });
  await cluster.advance("10s");
  await submit("ann", "forever", { gpus: 1 });
  await cluster.advance("10s");
  const { ann } = await people("resources");
  expect([ann[GPU_SHARE], ann.gpus]).toEqual([4, undefined]);
});

test("a caller who may not view a role does not see its limit in the list of people", async () => {
  const { cluster } = await openShell({ secure: true });
  const token = await cluster.token({ kind: "operator", principal: "ops" });
  await cluster.request("PUT", "/person-limit", { role: "lab", limits: { cpus: 2 } });
  await cluster.request("POST", "/runs", { command: "x", cpus: 1, role: "lab" }, { token });
  await cluster.advance(5_000);
  const limits = async () =>
    (await cluster.request("GET", "/runs/people", undefined, { token })).json.people.map(
      ({ limit }) => limit,
    );
  expect(await limits()).toEqual([{ cpus: 2 }]);
  const view_roles = [{ principals: { values: ["ops"] }, roles: { type: "NONE" } }];
  await cluster.request("PUT", "/acls", { view_roles });
  await cluster.advance(5_000);
  expect(await limits()).toEqual([undefined]);
});
