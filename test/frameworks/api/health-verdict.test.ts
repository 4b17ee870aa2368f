/** A service or project has one verdict of health, which stays while it crashes in a loop. */
import { expect, test } from "vitest";
import { TestCluster } from "../../../agent/testing/index.ts";

async function crashing({ after, instances = 1, healthy = 0 }) {
  const cluster = new TestCluster({ agents: { a: "cpus:8;mem:8192" } });
  const { services } = cluster.operator;
  let launches = 0;
  cluster.tasks(({ info }) =>
    info.command.value.includes("crash") && ++launches > healthy ? { after, exits: 1 } : {},
  );
  await services.deploy({ name: "shop/db", command: "./serve" });
  await services.deploy({ name: "shop/web", command: "./crash", instances });
  await cluster.advance("4min");
  async function verdicts(looks) {
    const seen = new Set();
    for (let look = 0; look < looks; look++) {
      await cluster.advance("1700ms");
      seen.add((await services.get("/shop/web")).state);
      if (look % 10 === 0) seen.add(/ is (\w+)/.exec(await cluster.cli("why /shop"))?.[1]);
    }
    return [...seen];
  }
  return { cluster, services, verdicts };
}

test.each(["15s", "50s"])(
  "a service that crashes after %s is failing until it is fixed",
  async (after) => {
    const { cluster, services, verdicts } = await crashing({ after });
    expect(await verdicts(100)).toEqual(["failing"]);
    await services.deploy({ name: "shop/web", command: "./serve" }, { force: true });
    await cluster.advance("30s");
    expect(await verdicts(10)).toEqual(["running"]);
  },
);

test("a service of which only one instance crashes stays degraded", async () => {
  const { verdicts } = await crashing({ after: "15s", instances: 2, healthy: 1 });
  expect(await verdicts(100)).toEqual(["degraded"]);
});

test("a crashing service that is stopped is suspended", async () => {
  const { cluster, services, verdicts } = await crashing({ after: "15s" });
  await services.stop("/shop", { force: true });
  await cluster.advance("10s");
  expect(await verdicts(1)).toEqual(["suspended"]);
});

test("a service that has recovered from two crashes is not said to keep crashing", async () => {
  const cluster = new TestCluster({ agents: { a: "cpus:8;mem:8192" } });
  let launches = 0;
  cluster.tasks(() => (++launches <= 2 ? { after: "5s", exits: 1 } : {}));
  await cluster.operator.services.deploy({ name: "web", command: "./serve" });
  const lines = new Set();
  for (let look = 0; look < 100; look++) {
    await cluster.advance("1s");
    for (const command of ["service list", "service show web"])
      lines.add((await cluster.cli(command)).replace(/\s+/g, " "));
  }
  const running = [...lines].filter((it) => /\/web (is )?running/.test(it)).join("\n");
  expect(running).not.toContain("keeps crashing");
  expect(running).toContain("It is running again after repeated crashes (last on a: ");
});
