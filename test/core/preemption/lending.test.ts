/** A lent guarantee comes back, whatever the borrower and the lender run. */
import { expect, test } from "vitest";
import { app, openShell } from "../../frameworks/api/shell.ts";

async function setUp() {
  const agents = [1, 2].map(() => ({ resources: "cpus:4;mem:4096;disk:9000;ports:[31000-31099]" }));
  const shell = await openShell({ agents });
  const rimrock = (line: string) => shell.start(line).end();
  const inRole = (role: string) =>
    shell.cluster.tasks().filter(({ info }) => info.resources?.[0]?.allocation_info?.role === role);
  await rimrock("role preemptible batch=1s");
  await rimrock("quota set prod --guarantee cpus=4 --lend");
  await shell.operator.runs.create({ role: "batch", cpus: 1, instances: 7, command: "work" });
  await shell.cluster.advance(10_000);
  return { ...shell, rimrock, inRole };
}

test("an array whose instances keep launching takes its guarantee back", async () => {
  const { cluster, operator, inRole } = await setUp();
  await operator.runs.create({ role: "prod", cpus: 1, instances: 200, command: "work" });
  for (let round = 0; round < 10; round++) {
    await cluster.advance(1_000);
    inRole("prod")[0]?.end("TASK_FINISHED");
    await cluster.advance(1_000);
  }
  expect([inRole("prod").length, inRole("batch").length]).toEqual([4, 4]);
});

test("a plan says that a service may preempt, if its role has lent the room", async () => {
  const { cluster, rimrock } = await setUp();
  for (const role of ["prod", "other"])
    await cluster.request("POST", "/services", app(`/${role}`, { role, cpus: 2, instances: 0 }));
  const planOf = async (change: string) => (await rimrock(`service scale ${change} --plan`)).out;
  expect(await planOf("prod 2")).toMatch(/may preempt: Team 'prod' has lent .* preemptible teams/);
  expect(await planOf("prod 3")).toMatch(/may keep waiting: .* may preempt .* 2 of its 3/s);
  expect(await planOf("other 2")).toContain("may keep waiting:");
  expect(await planOf("other 2")).not.toContain("preempt");
  await rimrock("role preemptible batch=off");
  expect(await planOf("prod 2")).not.toContain("preempt");
});
