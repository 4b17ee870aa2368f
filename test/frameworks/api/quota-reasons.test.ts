/** Every view of work that a quota keeps waiting names the quota, the numbers and a next step. */
import { expect, onTestFinished, test, vi } from "vitest";
import { quotaLine } from "../../../worker/core/records/quota-reason.ts";
import { app, openShell } from "./shell.ts";

const LISTS = ["runs queue", "claim list", "status"];
const WORK = { command: "work", role: "lab", cpus: 8, mem: 64, instances: 2 };

/** Two agents with 8 CPUs each. */
async function clusterWith(quota: string, { secure = false } = {}) {
  const shell = await openShell({ agents: 2, secure, nowMs: Date.now() });
  const { cluster, start } = shell;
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
  const views = (id: string) => [`why ${id}`, `claim show ${id}`];
  await rimrock(`quota set ${quota}`);
  return { ...shell, rimrock, post, views };
}

test("a gang that a lent guarantee blocks is told how to borrow it, and then starts", async () => {
  const { cluster, rimrock, post, views } = await clusterWith("prod --guarantee cpus=4 --lend");
  const reason =
    "Needs 16 cpus, but the team 'lab' may use only 12 of the cluster's 16: the quota guarantee " +
    "of the team 'prod' keeps back 4. Borrow what is lent by making the team preemptible " +
    "(rimrock team set lab --preemptible 30s), lower the guarantee (see: rimrock team list), or add " +
    "agents.";
  expect(await rimrock("what-if --claim 2xcpus:8@lab")).toContain(reason);
  const plan = () => cluster.request("POST", "/runs/plan", { ...WORK, gang: {} });
  expect((await plan()).json).toMatchObject({
    starts: "LATER",
    sentence: expect.stringContaining("Needs 16 cpus, but quota guarantees keep back 4 of"),
  });
  const id = await post("/runs", { ...WORK, gang: {} });
  for (const line of views(id)) expect(await rimrock(line)).toContain(reason);
  for (const line of LISTS)
    expect(await rimrock(line)).toContain(
      "Needs 16 cpus, but too much is guaranteed to team prod;",
    );
  const next = await post("/runs", { ...WORK, gang: {} });
  expect(await rimrock(`why ${next}`)).toContain("Queued behind 1 run of the same size.");
  expect(await rimrock(`why ${next}`)).toContain(reason);
  await rimrock("role preemptible lab=30s");
  await cluster.advance(3_000);
  expect(cluster.tasks()).toHaveLength(2);
  await rimrock(`runs kill ${next} ${id} -y`);
  await cluster.advance(3_000);
  expect((await plan()).json.starts).toBe("NOW");
});

test("a run that holds an agent, but not the quota, is not said to start now", async () => {
  const { cluster, rimrock, post, views } = await clusterWith("prod --guarantee cpus=4");
  const id = await post("/runs", WORK);
  const reason =
    "Needs 8 cpus and holds 4, but the quota guarantee of the team 'prod' keeps back 4. " +
    "Wait for other tasks to finish, lower the guarantee (see: rimrock team list), or add agents.";
  for (const line of views(id)) expect(await rimrock(line)).toContain(reason);
  for (const line of LISTS)
    expect(await rimrock(line)).toContain("Needs 8 cpus, but too much is guaranteed to team prod;");
  const [claim] = (await cluster.request("GET", "/claims")).json.claims;
  expect([claim.blocked_by, claim.expected_start]).toEqual(["QUOTA_GUARANTEE", undefined]);
  cluster.tasks()[0]?.end("TASK_FINISHED");
  await cluster.advance(2_000);
  expect(cluster.tasks()).toHaveLength(1);
  expect(await rimrock("status")).toContain("Nothing needs attention");
});

test("a role's own limit is named", async () => {
  const { rimrock, post, views } = await clusterWith("lab --limit cpus=12");
  const id = await post("/runs", WORK);
  const reason =
    "Needs 8 cpus and holds 4, but the team 'lab' has a quota limit of 12, of which its other " +
    "work takes 8. Wait for that work to finish, or raise the limit (see: rimrock team list).";
  for (const line of views(id)) expect(await rimrock(line)).toContain(reason);
  for (const line of LISTS)
    expect(await rimrock(line)).toContain(
      "Needs 8 cpus, but the quota of team lab (12) is in use;",
    );
});

test("services and jobs name the guarantee", async () => {
  const { cluster, rimrock, post } = await clusterWith("prod --guarantee cpus=12");
  const reason = "the quota guarantee of the team 'prod' keeps back 12";
  await post("/services", app("/web", { cpus: 8, role: "lab" }));
  for (const line of ["why service web", "service show web"])
    expect(await rimrock(line)).toContain(reason);
  expect(await rimrock("status")).toContain("too much is guaranteed to team prod;");
  await post("/jobs", { ...WORK, name: "report", instances: 1 });
  await rimrock("job run report");
  await cluster.advance(7_000);
  expect(await rimrock("why job report")).toContain(reason);
  expect(await rimrock("why task cpus:8 --role lab")).toContain("12 of the 16 free in the cluster");
});

test("a tenant learns the amount of a guarantee, but not whose it is", async () => {
  const shell = await clusterWith("prod --guarantee cpus=4", { secure: true });
  const { cluster, rimrock, post, views } = shell;
  const token = await cluster.token({ kind: "framework", principal: "ann", roles: ["lab"] });
  const id = await post("/runs", { ...WORK, gang: {} }, token);
  for (const line of [...views(id), "what-if --claim 2xcpus:8@lab"]) {
    const text = await rimrock(line, token);
    expect(text, line).toContain("quota guarantees of other teams keep back 4.");
    expect(text).not.toContain("prod");
  }
  for (const line of LISTS) {
    const text = await rimrock(line, token);
    expect(text, line).toContain("too much is guaranteed to other teams;");
    expect(text).not.toContain("prod");
  }
});

test("a gang's plan admits that it leaves out the guarantees that a tenant cannot see", async () => {
  const { cluster } = await clusterWith("prod --guarantee cpus=4", { secure: true });
  const tenant = await cluster.token({ kind: "framework", principal: "ann", roles: ["lab"] });
  const plan = async (cpus: number, token?: string): Promise<string> =>
    (await cluster.request("POST", "/runs/plan", { ...WORK, cpus, gang: {} }, { token })).json
      .sentence;
  expect(await plan(8, tenant)).toBe(
    "Can start now, on 2 agents. Quota guarantees of teams that you cannot see may still delay " +
      "the gang; if it waits, run: rimrock why RUN",
  );
  expect(await plan(6)).toBe("Can start now, on 2 agents.");
});

test("status reports a claim that has waited long without a place in the queue", async () => {
  const { cluster, rimrock, post } = await clusterWith("lab --limit cpus=100");
  await post("/runs", WORK);
  const ids = [await post("/runs", WORK), await post("/runs", { ...WORK, cpus: 7 })];
  await cluster.advance(600_000);
  const status = await rimrock("status");
  for (const id of ids) expect(status).toContain(`Run ${id} has been waiting for 10 min`);
});

test("a tenant cannot tell a hidden role's work from its guarantee", async () => {
  const shell = await clusterWith("prod --guarantee cpus=8", { secure: true });
  const { cluster, rimrock, post } = shell;
  const token = await cluster.token({ kind: "framework", principal: "ann", roles: ["lab"] });
  await post("/services", app("/web", { cpus: 6, role: "prod" }));
  const id = await post("/runs", { ...WORK, cpus: 2, instances: 5, gang: {} }, token);
  expect(await rimrock(`claim show ${id}`, token)).toContain(
    "may use only 8 of the cluster's 16: quota guarantees and other work take 8.",
  );
  expect(await rimrock(`claim show ${id}`)).toContain("'prod' keeps back 2");
});

test.each([{}, { gang: {} }])("a hidden parent role's limit has no figures: %j", async (how) => {
  const shell = await clusterWith("eng --limit cpus=12", { secure: true });
  const token = await shell.cluster.token({ kind: "framework", principal: "a", roles: ["eng/a"] });
  const id = await shell.post("/runs", { ...WORK, role: "eng/a", ...how }, token);
  const text = await shell.rimrock(`why ${id}`, token);
  expect(text).toContain("quota limit of the team 'eng'");
  expect(text).not.toContain("limit of 12");
});

test("a guarantee that is already met is not blamed", () => {
  const amounts = { wanted: 8_000, taken: 12_000, total: 16_000, kept: { amount: 0, largest: [] } };
  const cause = { type: "QUOTA_HEADROOM", role: "lab", kind: "cpus", ...amounts };
  expect(quotaLine(cause, { role: "lab", seesRole: () => true })).toBe(
    "Needs 8 cpus, but services and earlier work leave too little; wait, or add agents.",
  );
});
