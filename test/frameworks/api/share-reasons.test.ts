/** Every view of work that waits for another role names that role, and both shares. */
import { expect, onTestFinished, test, vi } from "vitest";
import { runFramework } from "../../core/fair-shares/offers-framework.ts";
import { openShell } from "./shell.ts";

const WORK = { command: "work", cpus: 1, mem: 64, timeLimitSeconds: 600 };

/** One agent with 8 CPUs, which the role "big" has filled with its queue. */
async function fullCluster({ secure = false, policy = "drf", instances = 100 } = {}) {
  const { cluster, start } = await openShell({ agents: 1, secure, nowMs: Date.now() });
  const clock = vi.spyOn(Date, "now").mockImplementation(() => cluster.nowMs());
  onTestFinished(() => clock.mockRestore());
  const rimrock = async (line: string, token = cluster.site.admin): Promise<string> => {
    const { out, err } = await start(line, { environment: { RIMROCK_TOKEN: token } }).end();
    return (out + err).replace(/\s+/g, " ");
  };
  const post = async (path: string, body: object, token?: string): Promise<string> => {
    const { json, status, text } = await cluster.request("POST", path, body, { token });
    expect(status, text).toBeLessThan(300);
    await cluster.advance(7_000);
    return json.id;
  };
  const claimOf = async (role: string, token?: string) =>
    (await cluster.request("GET", `/claims?role=${role}`, undefined, { token })).json.claims[0];
  const finish = async (count: number) => {
    for (let left = count; left > 0; left--) {
      cluster.tasks()[0].end("TASK_FINISHED");
      await cluster.advance(7_000);
    }
  };
  const framework = async (role: string, work) => {
    runFramework(cluster.plane, role, role, work).catch((it) => cluster.plane.clock.fail(it));
    await cluster.advance(2_000);
  };
  if (policy !== "drf") await rimrock(`policy set ${policy}`);
  const big = await post("/runs", { ...WORK, role: "big", instances });
  return { cluster, rimrock, post, claimOf, finish, framework, big };
}

test("work behind a role with a smaller share is told its fair share, and no start", async () => {
  const { rimrock, post, claimOf, finish, big } = await fullCluster();
  expect((await claimOf("big")).expected_start).toBeDefined();
  await post("/runs", { ...WORK, role: "small", instances: 100 });
  await finish(1);
  const reason = "its team has its fair share of 4 cpus (uses 7), so team small goes first.";
  const views = [`why ${big}`, `claim show ${big}`];
  for (const line of [...views, "what-if --claim 1xcpus:1@big"])
    expect(await rimrock(line), line).toContain(reason);
  for (const line of ["claim list", "runs queue"]) expect(await rimrock(line)).toContain(reason);
  expect(await rimrock("claim list -o wide")).toContain("small (12.5 % vs. 87.5 %)");
  const claim = await claimOf("big");
  const shares = { share: 0.125, own_share: 0.875 };
  expect(claim.waits_for).toEqual({ cause: "SMALLER_SHARE", role: "small", ...shares });
  expect(claim.expected_start).toBeUndefined();
  expect((await claimOf("small")).waits_for).toBeUndefined();
});

test("a framework is named while it uses its offers, but not once it declines them", async () => {
  const { claimOf, finish, framework } = await fullCluster();
  await framework("plain", { cpus: 1, mem: 64, demand: 1 });
  await finish(1);
  expect((await claimOf("big")).waits_for).toMatchObject({ role: "plain", share: 0.125 });
  await finish(1);
  const claim = await claimOf("big");
  expect([claim.waits_for, typeof claim.expected_start]).toEqual([undefined, "string"]);
});

test("a level role is not said to have the smaller share", async () => {
  const { claimOf, finish, framework } = await fullCluster();
  await framework("plain", { cpus: 1, mem: 64 });
  await finish(4);
  const { waits_for, reason } = await claimOf("big");
  expect(waits_for).toMatchObject({
    cause: "SMALLER_SHARE_AFTER_START",
    share: 0.5,
    own_share: 0.5,
  });
  expect(reason).toContain("its team has its fair share of 4 cpus (uses 4), so it waits.");
});

test("two teams that each have their fair share do not wait for each other", async () => {
  const { rimrock, post, finish } = await fullCluster();
  await post("/runs", { ...WORK, role: "small", instances: 100 });
  await finish(4);
  for (let look = 0; look < 4; look++) {
    await finish(1);
    const list = await rimrock("runs list");
    expect(list).toContain("its team has its fair share");
    expect(list).not.toContain("goes first");
  }
});

test("a framework on a full cluster is not blamed for declining what is left", async () => {
  const { rimrock, post, finish, framework } = await fullCluster({ instances: 8 });
  await framework("plain", { cpus: 1, mem: 64 });
  await finish(2);
  expect(await rimrock("why framework plain")).toContain("IN_USE Insufficient free resources");
  await post("/runs", { ...WORK, role: "lab", cpus: 4 });
  await finish(1);
  for (const line of ["why framework plain", "why agent S0 --role plain"]) {
    const text = await rimrock(line);
    expect(text).toContain("Team 'lab' goes first, because it uses less for its weight.");
    expect(text).not.toContain("declin");
  }
  await framework("late", { cpus: 1, mem: 64 });
  expect(await rimrock("why framework late")).toContain(
    "Team 'lab' goes first, because it is the turn of its waiting work.",
  );
});

test("a framework that has declined a whole agent is told so, even once that is full", async () => {
  const { rimrock, post, finish, framework } = await fullCluster({ instances: 8 });
  await finish(8);
  await framework("idle", 3_600);
  await post("/runs", { ...WORK, role: "big", instances: 100 });
  expect(await rimrock("why framework idle")).toContain("The framework declined these resources");
  expect(await rimrock("claim list -o wide")).not.toContain("idle");
});

test("priorities and lotteries are not explained by shares", async () => {
  const ranked = await fullCluster({ policy: "priority" });
  await ranked.rimrock("role priority urgent=5");
  await ranked.post("/runs", { ...WORK, role: "urgent", instances: 100 });
  expect((await ranked.claimOf("big")).waits_for).toEqual({ cause: "PRIORITY", role: "urgent" });
  const drawn = await fullCluster({ policy: "random" });
  await drawn.post("/runs", { ...WORK, role: "small", instances: 100 });
  const claims = [await drawn.claimOf("big"), await drawn.claimOf("small")];
  expect(new Set(claims.flatMap((it) => it.waits_for?.cause ?? []))).toEqual(new Set(["POLICY"]));
});

test("a guarantee is the reason only if the waiting work has none", async () => {
  const { rimrock, post, claimOf } = await fullCluster();
  await rimrock("quota set lab --guarantee cpus=2");
  await post("/runs", { ...WORK, role: "lab", instances: 100 });
  const { waits_for, reason } = await claimOf("big");
  expect(waits_for).toEqual({ cause: "GUARANTEE", role: "lab" });
  expect(reason).toContain("Team 'lab' goes first, because its work is within a quota guarantee.");
  await rimrock("quota set bio --guarantee cpus=2");
  await post("/runs", { ...WORK, role: "bio", instances: 100 });
  expect((await claimOf("bio")).waits_for).toMatchObject({ cause: "TURN", role: "lab" });
});

test("a team that has nothing in the queue is not said to go first", async () => {
  const { cluster, claimOf, finish } = await fullCluster();
  runFramework(cluster.plane, "plain", "ops", { cpus: 1, mem: 64 }).catch((it) =>
    cluster.plane.clock.fail(it),
  );
  await cluster.advance(2_000);
  await finish(1);
  const { reason, waits_for } = await claimOf("big");
  expect(waits_for).toMatchObject({ role: "ops" });
  expect(reason).not.toContain("goes first");
});

test("a framework in the claim's own role is named", async () => {
  const { cluster, rimrock, claimOf, finish } = await fullCluster();
  runFramework(cluster.plane, "plain", "big", { cpus: 1, mem: 64 }).catch((it) =>
    cluster.plane.clock.fail(it),
  );
  await cluster.advance(2_000);
  await finish(1);
  expect((await claimOf("big")).reason).toContain(
    "Framework 'plain' of this team goes first, because it uses less for its weight.",
  );
  expect(await rimrock("claim list -o wide")).toContain("plain (12.5 % vs. 87.5 %)");
});

test("a tenant learns neither the name nor the share of a hidden role", async () => {
  const { rimrock, post, claimOf, finish, cluster } = await fullCluster({
    secure: true,
    instances: 8,
  });
  const token = await cluster.token({ kind: "framework", principal: "ann", roles: ["lab"] });
  const id = await post("/runs", { ...WORK, role: "lab", instances: 100 }, token);
  await finish(2);
  await post("/runs", { ...WORK, role: "secret", instances: 100 });
  expect((await claimOf("lab")).waits_for.role).toBe("secret");
  expect((await claimOf("lab", token)).waits_for).toEqual({ cause: "HIDDEN" });
  for (const line of [`why ${id}`, "claim list -o wide", "runs queue"]) {
    const text = await rimrock(line, token);
    expect(text).toContain("; other work goes first.");
    expect(text).not.toMatch(/secret|%/);
  }
});

test("a service that catches up is still reported as too large, and only once", async () => {
  const { cluster, rimrock, post, claimOf, finish } = await fullCluster();
  await post("/services?anyway=true", {
    name: "huge",
    role: "web",
    command: "serve",
    cpus: 3,
    instances: 9,
  });
  expect(await claimOf("web")).toMatchObject({ status: "HOLDING", too_large: true });
  expect((await claimOf("web")).expected_start).toBeUndefined();
  expect(await rimrock("status")).toContain("Only some of its instances fit, even on idle agents;");
  await finish(3);
  const statuses = [];
  for (const weight of [100, 0.01, 100, 0.01, 100]) {
    await rimrock(`weight set big=${weight}`);
    await cluster.advance(7_000);
    statuses.push((await claimOf("web")).status);
  }
  expect(statuses.join()).toBe("IMPOSSIBLE,HOLDING,IMPOSSIBLE,HOLDING,IMPOSSIBLE");
  const { events } = (await cluster.request("GET", "/events/search?types=claim")).json;
  expect(events.filter(({ type }) => type === "claim.impossible")).toHaveLength(1);
});

test("a gang shows no start if waiting for one agent takes it into another's maintenance", async () => {
  const { cluster, start } = await openShell({ agents: 2 });
  const submit = async (run: object) => {
    await cluster.request("POST", "/runs", { ...WORK, cpus: 8, ...run });
    await cluster.advance(2_000);
    return (await cluster.request("GET", "/claims")).json.claims[0];
  };
  await submit({});
  const { hostname, ip } = cluster.agents.find((it) => it !== cluster.tasks()[0].agent);
  const gang = await submit({ role: "lab", instances: 2, gang: {}, timeLimitSeconds: 300 });
  expect(gang.expected_start).toBeDefined();
  const unavailability = { start: { nanoseconds: (cluster.nowMs() + 700_000) * 1e6 } };
  const windows = [{ machine_ids: [{ hostname, ip }], unavailability }];
  await cluster.request("POST", "/maintenance/schedule", { windows });
  await cluster.advance(2_000);
  const { out } = await start("claim list --json").end();
  expect(out).toContain("unknown, because it could run into the maintenance window of an agent");
});
