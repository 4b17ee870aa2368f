/** `why` finds no problems only in what works, and a service's alert ends with its cause. */
import { expect, test } from "vitest";
import { openKit } from "./kit.ts";
import { openShop, web } from "./shop.ts";

const FINE = /no problems found/;
const api = { kind: "service", name: "shop/api", command: "api", cpus: 1 };
const job = { kind: "job", name: "render", role: "batch", command: "render", cpus: 2 };

test("a job whose instances were preempted is waiting", async () => {
  const { cluster, headline, submit } = openKit();
  await cluster.cli("role preemptible batch=1s");
  await cluster.cli("role priority prod=10");
  await cluster.apply({ ...job, instances: 3, parallel: 2 });
  await cluster.cli("job run render");
  await cluster.advance("5s");
  expect(await headline("job render")).toMatch(FINE);
  await submit({ role: "prod", cpus: 2 });
  expect(await headline("job render")).toBe("job render is running");
  await submit({ role: "prod", cpus: 2 });
  expect(await headline("job render")).toBe("job render is waiting");
});

test.each([
  ["an open alert", { alarms: { longSeconds: 5 } }, () => ({})],
  ["a failed instance", { instances: 2, retries: 0 }, (at) => (at === 0 ? { exits: 1 } : {})],
  ["repeated failures", { retries: 5, backoff: { seconds: 1 } }, (at) => at < 2 && { exits: 1 }],
  ["a task that does not start", {}, () => ({ starts: "1h" })],
])("a job with %s has a problem", async (_, fields, behavior) => {
  const { cluster, headline } = openKit();
  let launches = 0;
  cluster.tasks(() => behavior(launches++) || undefined);
  await cluster.apply({ ...job, ...fields });
  await cluster.cli("job run render");
  await cluster.advance("30s");
  expect(await headline("job render")).toBe("job render is running");
});

test("a job that skips its runs without an alert has a problem", async () => {
  const { cluster, headline, submit } = openKit();
  await submit({ cpus: 4, instances: 100 });
  const rules = { schedule: "* * * * *", startDeadlineSeconds: 2, alarms: { lateSeconds: 0 } };
  await cluster.apply({ ...job, ...rules });
  await cluster.advance("65s");
  expect(await headline("job render")).toBe("job render is scheduled");
});

test.each([
  ["keeps failing", (at) => (at < 2 ? { exits: 1 } : {})],
  ["does not start", () => ({ starts: "1h" })],
])("a run whose task %s has a problem", async (_, behavior) => {
  const { cluster, headline, submit } = openKit();
  let launches = 0;
  cluster.tasks(() => behavior(launches++));
  const id = await submit({ retries: 5 });
  await cluster.advance("1min");
  expect(await headline(`run ${id}`)).toBe(`run ${id} is running`);
});

test.each([2, 4])("a service has a problem after %i crashes, until it is fixed", async (count) => {
  const { cluster, headline } = openKit();
  cluster.tasks(({ command }) => (command === "api" ? { exits: 1, after: "20s" } : undefined));
  await cluster.apply(api);
  await cluster.until(() => cluster.ran().length > count, { within: "10min" });
  await cluster.advance("15s");
  const [{ id }] = (await cluster.operator.services.get("/shop/api")).instances;
  for (const subject of ["service api", "group shop", `instance shop/api/${id.slice(-36, -28)}`])
    expect.soft(await headline(subject)).not.toMatch(FINE);
  await cluster.apply({ ...api, command: "fixed" });
  await cluster.cli("service wait shop/api");
  for (const subject of ["service api", "group shop"])
    expect(await headline(subject)).toMatch(FINE);
  expect(await cluster.cli("service list")).not.toContain("crashing");
  await cluster.cli("service stop shop/api");
  await cluster.advance("10s");
  expect(await headline("project shop")).toBe("project /shop is suspended");
});

test("failing requests, a frozen task and a machine's fault are problems", async () => {
  const shop = await openShop([web()]);
  await shop.reportRequests("REQUESTS_FAIL");
  expect.soft(await shop.rimrock("why group shop")).toMatch(/is degraded.*responds with errors/s);
  const [task] = shop.tasks("web");
  shop.setUnreachable(task, "Its process is frozen");
  shop.agent("west").setAttribute("rimrock_fault.clock", "It is 5 min behind.");
  await shop.cluster.advance(2_000);
  expect.soft(await shop.rimrock(`why task ${task.id}`)).toMatch(/is running\n.*frozen/s);
  expect(await shop.rimrock("why west")).toMatch(/^agent west is ACTIVE: The clock .* behind/);
});

const THREE = { a: "cpus:4;mem:8192", b: "cpus:4;mem:8192", c: "cpus:4;mem:8192" };
const set = {
  ...{ ...api, instances: 3, constraints: [["hostname", "UNIQUE"]] },
  ...{ volumes: [{ name: "data", size: "100M" }], rimrock: { set: {} } },
};

test("a member without a volume is not tied to another's", async () => {
  const { cluster, submit } = openKit(THREE);
  await submit({ role: "lab", cpus: 4, instances: 100, constraints: [["hostname", "IS", "c"]] });
  await cluster.apply(set);
  await cluster.advance("30s");
  expect(await cluster.cli("why service api")).not.toContain("with its volume");
});

test("each pending member names the agent of its own volume", async () => {
  const { cluster } = openKit(THREE);
  await cluster.apply(set);
  await cluster.cli("service wait shop/api");
  await cluster.cli("agent deactivate a b c");
  for (const { id } of cluster.ran()) cluster.task(id).exit(1);
  await cluster.advance("30s");
  for (const { why, hostname } of (await cluster.operator.services.get("/shop/api")).instances)
    expect(why).toContain(`with its volume on agent ${hostname},`);
});

test("the alert of a failed deployment ends once its version runs after all", async () => {
  const { cluster, alerts, submit } = openKit();
  const ofDeployment = async () => (await alerts()).filter((type) => type.includes("fail"));
  const rimrock = { deadlineSeconds: 20 };
  const id = await submit({ cpus: 4, instances: 100 });
  await cluster.apply({ ...api, rimrock });
  await cluster.advance("30s");
  await cluster.cli(`runs kill ${id}`);
  await cluster.advance("30s");
  expect(await ofDeployment()).toEqual(["service.failed"]);
  await cluster.advance("1min");
  expect(await ofDeployment()).toEqual(["service.failed", "service.failure_resolved"]);
  // After a rollback, the new version still needs a fix.
  await cluster.apply({ ...api, rimrock: { ...rimrock, whenFull: "wait" }, cpus: 4 });
  await cluster.advance("2min");
  expect((await ofDeployment()).slice(2)).toEqual(["service.failed"]);
});
