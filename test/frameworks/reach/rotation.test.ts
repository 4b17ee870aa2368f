import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../../../agent/testing/index.ts";

test("a health check that never kills takes an instance out of rotation, and back in", async () => {
  const cluster = new TestCluster({ agents: { a1: "cpus:2;mem:4096;ports:[31000-31009]" } });
  onTestFinished(() => cluster.close());
  const healthChecks = [{ path: "/ready", intervalSeconds: 5, maxConsecutiveFailures: 0 }];
  await cluster.apply({ kind: "service", name: "web", command: "serve", healthChecks });
  await cluster.advance("1m");
  for (const isHealthy of [false, true]) {
    cluster.task("web").setHealthy(isHealthy);
    await cluster.advance("15m");
    const [web] = await cluster.operator.services.endpoints();
    expect(web?.instances).toHaveLength(Number(isHealthy));
    expect(cluster.ran().map(({ state }) => state)).toEqual(["running"]);
  }
});
