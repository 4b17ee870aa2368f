/** A role that stays below its fair share is reported, unless an operator wants it so. */
import { expect, test } from "vitest";
import { pagerDutyEvent } from "../../../worker/hooks/pagerduty.ts";
import { startCluster } from "../support/cluster.ts";
import { openKit } from "./kit.ts";

const ENDLESS = { instances: 100 };
const hog = { role: "hog", ...ENDLESS };
const lab = { role: "lab", ...ENDLESS };
const on = (host) => ({ constraints: [["hostname", "IS", host]] });

/** Each step is a command, or a run whose tasks never end. */
async function open(steps, agents = { a: "cpus:8;mem:8192" }) {
  const kit = openKit(agents);
  const { cluster } = kit;
  for (const step of steps) await (typeof step === "string" ? cluster.cli(step) : kit.submit(step));
  const reported = async () => (await cluster.operator.allocation.claims()).below_share ?? [];
  return { ...kit, reported };
}

test("the alert follows after 10 min despite a restart, and ends with the shortfall", async () => {
  const { cluster, alerts, reported } = await open([hog, lab]);
  await cluster.advance("9min");
  cluster.master.restart();
  expect([await alerts(), await reported()]).toEqual([[], []]);
  await cluster.advance("2min");
  expect(await cluster.cli("status").catch(String)).toContain("Team lab is below its fair share");
  expect((await reported())[0].message).toMatch(/uses 0 of a fair share of 4 .*--reclaim-after/);
  await cluster.cli("role preemptible hog=1s");
  await cluster.cli("policy set drf --reclaim-after 10s");
  await cluster.advance("2min");
  expect([await alerts(), await reported()]).toEqual([["role.below_share", "role.resolved"], []]);
});

test("a queue whose runs come and go is one shortfall", async () => {
  const { cluster, alerts, submit } = await open([hog]);
  for (let round = 0; round < 4; round++) {
    const id = await submit(lab);
    await cluster.advance("3min");
    await cluster.cli(`runs kill ${id}`);
  }
  await cluster.advance("1min");
  expect(await alerts()).toEqual(["role.below_share", "role.resolved"]);
});

test("the alert is hidden from other tenants, and has its own key in PagerDuty", async () => {
  const cluster = await startCluster({ secure: true, agents: [{ resources: "cpus:4;mem:4096" }] });
  for (const run of [hog, lab]) {
    await cluster.request("POST", "/runs", { command: "work", cpus: 1, ...run });
    await cluster.advance(10_000);
  }
  await cluster.advance(660_000);
  const seenBy = async (role) => {
    const token = await cluster.token({ kind: "framework", principal: role, roles: [role] });
    const get = async (path) => (await cluster.request("GET", path, undefined, { token })).json;
    return [(await get("/claims")).below_share, (await get("/events/search?types=role")).events];
  };
  expect(await seenBy("hog")).toEqual([undefined, []]);
  const [[{ role }], [event]] = await seenBy("lab");
  const delivery = { message: { ...event, text: "" }, clusterId: "c", types: ["alerts"] };
  expect([role, pagerDutyEvent(delivery).dedup_key]).toEqual(["lab", "rimrock/c/role:lab"]);
});

const having = (instances, role = "lab") => ({ role, instances });
const GPUS = { a: "cpus:8;mem:8192;gpus:4" };
const TWO = { a: "cpus:8;mem:8192", b: "cpus:1;mem:8192" };
const inOrg = (run) => ({ ...run, role: `org/${run.role}` });
const forGpus = { ...lab, gpus: 1 };

test.each([
  ["nothing is preemptible", ["lab"], ["policy set drf --reclaim-after 1min", hog, lab]],
  ["it lacks two tasks", ["lab"], [having(2), hog, lab]],
  ["it lacks its only task", ["lab"], [hog, { ...lab, cpus: 4 }]],
  ["a sibling has all", ["org/lab"], [inOrg(hog), inOrg(lab)]],
  ["it has CPUs but no GPU", ["lab"], [having(4), { ...hog, gpus: 1 }, forGpus], GPUS],
  ["CPU work blocks the GPUs", ["lab"], [hog, forGpus], GPUS],
  ["an equal has the rest", ["lab"], ["role priority top=1", having(6, "top"), hog, lab]],
  ["equals split the rest", [], ["role priority top=1", having(5, "top"), having(1), hog, lab]],
  ["it lacks one task", [], [having(3), hog, lab]],
  [
    "it has nine tenths",
    [],
    [
      { role: "lab", cpus: 3.7 },
      { role: "hog", cpus: 4.3 },
      { ...lab, cpus: 0.1 },
    ],
  ],
  ["it has a lower priority", [], ["role priority hog=1", hog, lab]],
  ["it has a lower weight", [], ["weight set hog=3", having(2), hog, lab]],
  ["it is at its limit", [], ["quota set lab --limit cpus=1", having(1), hog, forGpus], GPUS],
  ["the other has a guarantee", [], ["quota set hog --guarantee cpus=7", hog, lab]],
  ["it fills its only machine", [], [{ ...lab, ...on("b") }, hog], TWO],
])("if %s, the reported roles are %j", async (_, roles, steps, agents = undefined) => {
  const { cluster, reported } = await open(steps, agents);
  await cluster.advance("11min");
  expect((await reported()).map(({ role }) => role)).toEqual(roles);
});
