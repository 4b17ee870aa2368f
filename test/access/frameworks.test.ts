/** A framework's principal, its roles and the users of its tasks. */
import { expect, test } from "vitest";
import { COMPLETED_FRAMEWORKS_MAX } from "../../worker/core/state/constants.ts";
import { TestDeployment } from "../control-plane/deployment.ts";
import { infoOf, Lab, OWNER, ROLE, reserved, scalar, TASK } from "./walk/lab.ts";

const notRoot = [{ principals: { type: "NONE" }, users: { values: ["root"] } }];
const nobody = [{ principals: { type: "ANY" }, roles: { type: "NONE" } }];
const lastAudit = async (lab: Lab) => (await lab.json("/audit?limit=1")).entries[0];

test("no other principal takes over a framework, even in the same role", async () => {
  const lab = await Lab.start();
  const { frameworkId } = lab.framework;
  for (const as of [await lab.token("framework", "other", [ROLE]), lab.site.admin]) {
    expect((await lab.subscribe(as, infoOf("n", ROLE), frameworkId)).error).toContain(
      "another principal",
    );
    expect(await lastAudit(lab)).toMatchObject({
      call: "SUBSCRIBE",
      refusal: "NOT_AUTHORIZED REGISTER_FRAMEWORK",
    });
  }
  expect((await lab.json("/frameworks")).frameworks).toMatchObject([
    { principal: OWNER, connected: true },
  ]);
});

test("a token's roles bound subscriptions, updates and calls", async () => {
  const lab = await Lab.start();
  const as = await lab.token("framework", OWNER, ["a/%"]);
  expect((await lab.subscribe(as, infoOf("n", "a/b"))).error).toBeUndefined();
  for (const role of ["a", "ab/c", "*"])
    expect((await lab.subscribe(as, infoOf("n", role))).error).toContain("Not authorized");
  const framework_info = { ...infoOf("n", "a/b"), id: { value: lab.framework.frameworkId } };
  for (const sent of [
    lab.schedulerCall("UPDATE_FRAMEWORK", { framework_info }),
    { ...lab.schedulerCall("REVIVE"), as },
  ]) {
    expect(await lab.site.status("/api/v1/scheduler", sent)).toBe(403);
  }
});

test("a framework without a principal is adopted once, with its tasks", async () => {
  const lab = await Lab.start(await TestDeployment.start({ openRealms: ["frameworks"] }));
  await lab.call("TEARDOWN", { framework_id: { value: lab.framework.frameworkId } });
  const info = infoOf("old", "a");
  lab.framework = await lab.subscribe(undefined, info);
  lab.tokens.framework = "";
  await lab.launch("kept", { command: { value: "true" } });
  const claim = async (as: string | undefined, claimed = info) =>
    (await lab.subscribe(as, claimed, lab.framework.frameworkId)).error;
  const heir = await lab.token("framework", "heir", ["a"]);
  expect(await claim(await lab.token("framework", "b", ["b"]), infoOf("old", "b"))).toContain(
    "all its roles",
  );
  expect(await claim(heir, infoOf("guess", "a"))).toContain("same name");
  expect(await claim(heir)).toBeUndefined();
  expect((await lastAudit(lab)).changes).toMatchObject([{ field: "principal", after: "heir" }]);
  expect((await lab.json("/tasks", { as: heir })).tasks).toMatchObject([
    { id: "kept", state: "TASK_STAGING" },
  ]);
  expect(await claim(await lab.token("framework", "late", ["a"]))).toContain("another principal");
  expect(await claim(undefined)).toContain("Changing framework_info.principal");
});

test("the id of a framework that the master has forgotten is not given to another", async () => {
  const lab = new Lab(await TestDeployment.start());
  const as = await lab.token("framework", "p");
  const ids: string[] = [];
  while (ids.length <= COMPLETED_FRAMEWORKS_MAX) {
    ids.push((await lab.subscribe(as, infoOf("n", "*"))).frameworkId);
    await lab.call("TEARDOWN", { framework_id: { value: ids.at(-1) } }, as);
  }
  expect((await lab.subscribe(as, infoOf("n", "*"), ids[0])).error).toContain("removed");
}, 60_000);

test("lists take an anonymous framework for the principal that it names", async () => {
  const lab = new Lab(await TestDeployment.start({ openRealms: ["frameworks"] }));
  await lab.setAcls({
    register_frameworks: [{ principals: { values: ["p"] }, roles: { type: "ANY" } }, ...nobody],
  });
  expect((await lab.subscribe(undefined, infoOf("n", "a"))).error).toContain("Not authorized");
  expect(
    (await lab.subscribe(undefined, { ...infoOf("n", "a"), principal: "p" })).error,
  ).toBeUndefined();
});

const [plain, asRoot] = [{ value: "true" }, { value: "true", user: "root" }];
const executor = {
  executor_id: { value: "e" },
  command: asRoot,
  resources: [scalar("cpus", 0.1), scalar("mem", 32), scalar("disk", 1)],
};

test.each([
  { command: asRoot },
  { command: { ...plain, user: "0" } },
  { executor },
  { command: plain, health_check: { type: "COMMAND", command: asRoot } },
  { command: plain, check: { type: "COMMAND", command: { command: asRoot } } },
])("run_tasks refuses root in %j", async (task) => {
  const lab = await Lab.start();
  await lab.setAcls({ run_tasks: notRoot });
  await lab.launch("t", task);
  const { update } = await lab.site.settle(lab.framework.next("UPDATE"));
  expect(update.status).toMatchObject({ state: "TASK_ERROR", reason: "REASON_TASK_UNAUTHORIZED" });
  expect(await lastAudit(lab)).toMatchObject({
    principal: OWNER,
    refusal: "NOT_AUTHORIZED RUN_TASK",
  });
});

test("run_tasks covers the executor of a group", async () => {
  const lab = await Lab.start();
  await lab.setAcls({ run_tasks: notRoot });
  const launch_group = {
    executor: { ...executor, type: "CUSTOM", framework_id: { value: lab.framework.frameworkId } },
    task_group: { tasks: [lab.task("t", { command: { ...plain, user: "u" } })] },
  };
  await lab.accept({ type: "LAUNCH_GROUP", launch_group });
  const { update } = await lab.site.settle(lab.framework.next("UPDATE"));
  expect(update.status.reason).toBe("REASON_TASK_GROUP_UNAUTHORIZED");
});

test("a framework reserves only through offers, and within the lists", async () => {
  const lab = await Lab.start();
  const reserve = { agent_id: lab.session.agent_id, resources: [reserved] };
  await expect(lab.call("RESERVE_RESOURCES", reserve, lab.tokens.framework)).rejects.toThrow(
    /^403/,
  );
  await lab.accept({ type: "RESERVE", reserve });
  await lab.setAcls({ reserve_resources: nobody });
  await lab.accept({ type: "RESERVE", reserve });
  expect((await lab.json("/slaves")).slaves[0].reserved_resources[ROLE].disk).toBe(24);
  expect(await lastAudit(lab)).toMatchObject({
    call: "RESERVE",
    refusal: "NOT_AUTHORIZED RESERVE_RESOURCES",
  });
});

test("a framework that loses its role is cut off, and returns to its tasks when it gets it back", async () => {
  const lab = await Lab.start();
  const again = () =>
    lab.subscribe(lab.tokens.framework, infoOf("n", ROLE), lab.framework.frameworkId);
  await lab.setAcls({ register_frameworks: nobody });
  await lab.site.settle(lab.framework.ended);
  expect((await again()).error).toContain("Not authorized");
  await lab.setAcls({});
  expect((await again()).error).toBeUndefined();
  expect((await lab.json("/tasks")).tasks).toMatchObject([{ id: TASK, state: "TASK_STAGING" }]);
});

test("an agent's refusal reaches the audit log", async () => {
  const lab = await Lab.start();
  void lab.serveCalls();
  const body = { type: "LIST_FILES", list_files: { path: "/" } };
  expect(
    await lab.site.status(`/agent/${lab.session.agent_id.value}/api/v1`, {
      as: lab.tokens.framework,
      body,
    }),
  ).toBe(403);
  expect(await lastAudit(lab)).toMatchObject({ call: "LIST_FILES", principal: OWNER });
});

test("revoking a framework's token ends its call to an agent", async () => {
  const { site, session, tokens } = await Lab.start();
  const { id, token } = await site.token({ kind: "framework", principal: OWNER });
  const status = site.status(`/agent/${session.agent_id.value}/api/v1`, {
    as: token,
    body: { type: "GET_TASKS" },
  });
  const body = { ...session, poll_number: 0, acknowledged_command: 0 };
  for (let hasArrived = false; !hasArrived;) {
    body.poll_number++;
    const { commands } = await site.json("/agent-link/v1/relay/relay-1/poll", {
      as: tokens.agent,
      body,
    });
    for (const { number, call } of commands) {
      body.acknowledged_command = number ?? body.acknowledged_command;
      hasArrived ||= call?.restricted !== undefined;
    }
  }
  await site.json(`/tokens/${id}`, { method: "DELETE" });
  expect(await status).toBe(401);
});
