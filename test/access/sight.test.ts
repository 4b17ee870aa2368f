/** What a caller with limited rights sees of a cluster. */
import { expect, test } from "vitest";
import { infoOf, Lab, MARK, ROLE, TASK } from "./walk/lab.ts";

const notRoot = [{ principals: { type: "NONE" }, users: { values: ["root"] } }];
const watch = (lab: Lab, as: string) => lab.open("/api/v1", { as, body: { type: "SUBSCRIBE" } });

test("a framework finds the leader, and sees and ends what is its own", async () => {
  const lab = await Lab.start();
  const as = lab.tokens.framework;
  const { frameworkId } = lab.framework;
  const state = await lab.json("/state", { as });
  expect(state).toMatchObject({ leader: state.pid, frameworks: [{ tasks: [{ id: TASK }] }] });
  expect(state.flags).toBeUndefined();
  expect(await lab.site.status("/redirect", { as })).toBe(307);
  await lab.call("GET_MASTER", undefined, as);
  const metrics = Object.keys(await lab.json("/metrics/snapshot", { as }));
  expect(metrics).toContain(`rimrock/frameworks/${frameworkId}/shares/dominant`);
  expect(metrics).toContain(`allocator/mesos/quota/roles/${ROLE}/resources/cpus/limit`);
  await lab.json("/kill-task", { as, body: { framework_id: frameworkId, task_id: TASK } });
  await lab.call("TEARDOWN", { framework_id: { value: frameworkId } }, as);
  expect((await lab.json("/tasks", { as })).tasks).toMatchObject([{ id: TASK }]);
  const other = await lab.token("framework", "other");
  expect(JSON.stringify(await lab.json("/state", { as: other }))).not.toContain(MARK);
});

test("totals count the hidden frameworks of a shared role, without naming them", async () => {
  const lab = await Lab.start();
  const as = await lab.token("framework", "other", [ROLE]);
  expect(await lab.json("/state", { as })).toMatchObject({
    frameworks: [],
    slaves: [{ used_resources: { cpus: 1 } }],
  });
  expect((await lab.json("/roles", { as })).roles).toMatchObject([
    { frameworks: [], allocated: { cpus: 1 } },
  ]);
  expect((await lab.json("/metrics/snapshot", { as }))["master/tasks_staging"]).toBe(1);
});

test("why and what-if explain a lack without naming its holder", async () => {
  const lab = await Lab.start();
  await lab.site.clock.runUntil(lab.site.clock.nowMs + 1_000);
  const as = await lab.token("framework", "other", ["other"]);
  await lab.subscribe(as, infoOf("mine", "other"));
  for (const [cpus, reason] of [
    [1, "OFFERED_TO_OTHER"],
    [4, "IN_USE"],
    [8, "RESERVED"],
  ]) {
    const wish = { framework: "mine", resources: `cpus:${cpus}` };
    for (const [path, body] of [
      ["/why", wish],
      ["/what-if", { tasks: [wish] }],
    ] as const) {
      expect(JSON.stringify(await lab.json(path, { body }))).toContain(MARK);
      const text = JSON.stringify(await lab.json(path, { as, body }));
      expect(text).toContain(`"${reason}"`);
      expect(text).not.toContain(MARK);
    }
  }
  await expect(lab.json(`/why?framework=${MARK}-nam`, { as })).rejects.toThrow(/^4(?!.*-name)/);
  expect(await lab.site.status(`/why?role=${ROLE}`, { as })).toBe(403);
  expect(
    await lab.site.status("/what-if", { as, body: { weights: [{ role: ROLE, weight: 1 }] } }),
  ).toBe(403);
});

test("a forecast for services takes only valid claims in the caller's roles", async () => {
  const lab = await Lab.start();
  const as = await lab.token("framework", "other", ["other"]);
  const statusOf = (fields: object, length = 1) => {
    const claim = { id: "plan", role: "other", resources: { cpus: 1 }, ...fields };
    return lab.site.status("/what-if", { as, body: { services: Array(length).fill({ claim }) } });
  };
  expect([await statusOf({}), await statusOf({ role: ROLE })]).toEqual([200, 403]);
  for (const wrong of [{ role: "other//" }, { count: 0 }]) expect(await statusOf(wrong)).toBe(400);
  expect(await statusOf({}, 101)).toBe(400);
});

test("an event stream omits hidden events, and shows a new agent without hidden reservations", async () => {
  const lab = await Lab.start();
  const as = await lab.token("framework", "other", ["other"]);
  const [limited, whole] = [await watch(lab, as), await watch(lab, lab.tokens.operator)];
  await lab.launch(`${MARK}-second`, { command: { value: "true" } });
  await lab.register(await lab.machine(), "second");
  await lab.call("TEARDOWN", { framework_id: { value: lab.framework.frameworkId } });
  await lab.subscribe(as, infoOf("mine", "other"));
  for (const stream of [limited, whole]) await lab.site.settle(stream.next("FRAMEWORK_ADDED"));
  const types = limited.events.map(({ type }) => type).filter((type) => type !== "HEARTBEAT");
  expect(types).toEqual(["SUBSCRIBED", "AGENT_ADDED", "FRAMEWORK_ADDED"]);
  expect(JSON.stringify(limited.events)).not.toContain(MARK);
  const added = whole.events.filter(({ type }) => type === "AGENT_ADDED");
  expect(added.map((event) => JSON.stringify(event))).toEqual([expect.stringContaining(MARK)]);
});

test("view_tasks goes by a task's own user, in lists and events, also after its end", async () => {
  const lab = await Lab.start();
  await lab.setAcls({ view_tasks: notRoot });
  const as = lab.tokens.operator;
  const stream = await watch(lab, as);
  await lab.launch("rooted", { command: { value: "true", user: "root" } });
  expect((await lab.json("/tasks", { as })).tasks).toMatchObject([{ id: TASK }]);
  await lab.call("TEARDOWN", { framework_id: { value: lab.framework.frameworkId } });
  await lab.site.settle(stream.next("FRAMEWORK_REMOVED"));
  expect((await lab.json("/tasks")).tasks).toHaveLength(2);
  expect(
    JSON.stringify([stream.events, await lab.json("/tasks", { as }), await lab.call("GET_STATE")]),
  ).not.toContain("rooted");
  expect(await lab.site.status("/audit", { as })).toBe(403);
});

test("maintenance and unavailable agents are filtered too", async () => {
  const lab = await Lab.start();
  const body = { ...lab.session, report_number: 1, standing: { number: 1, obstacle: "full" } };
  await lab.json("/agent-link/v1/relay/relay-1/report", { as: lab.tokens.agent, body });
  await lab.setAcls({ permissive: false });
  for (const path of ["/maintenance/schedule", "/maintenance/status", "/unavailable-agents"]) {
    expect(JSON.stringify(await lab.json(path))).toMatch(/draining|topsecret/);
    expect(JSON.stringify(await lab.json(path, { as: lab.tokens.operator }))).not.toMatch(
      /draining|topsecret/,
    );
  }
});

test("new lists end exactly the event streams whose view they change", async () => {
  const lab = await Lab.start();
  const as = await lab.token("viewer", "v");
  const [narrowed, kept] = [await watch(lab, as), await watch(lab, lab.tokens.operator)];
  await lab.setAcls({
    view_frameworks: [{ principals: { values: ["v"] }, users: { type: "NONE" } }],
  });
  await lab.site.settle(narrowed.ended);
  const widened = await watch(lab, as);
  expect(JSON.stringify(widened.events)).not.toContain(TASK);
  await lab.setAcls({});
  await lab.site.settle(widened.ended);
  await lab.launch("later", { command: { value: "true" } });
  await lab.site.settle(kept.next("TASK_ADDED"));
});

test("an agent that drops the caller's rights serves only callers without limits", async () => {
  const lab = await Lab.start();
  lab.knowsRights = false;
  void lab.serveCalls();
  const ask = (as: string) =>
    lab.json(`/agent/${lab.session.agent_id.value}/api/v1`, { as, body: { type: "GET_TASKS" } });
  await expect(ask(lab.tokens.framework)).rejects.toThrow(/^403.*Upgrade the agent/);
  await lab.setAcls({ run_tasks: notRoot });
  await ask(await lab.token("viewer", "v"));
  await lab.setAcls({ view_tasks: notRoot });
  await expect(ask(lab.tokens.operator)).rejects.toThrow(/^403.*Upgrade the agent/);
  await ask(lab.site.admin);
});
