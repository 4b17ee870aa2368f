import { expect, test } from "vitest";
import { startEngine } from "./engine.ts";

test("an agent of an earlier release stops getting a policy, until it is upgraded", async () => {
  const { cluster, deploy, state, task } = await startEngine();
  const request = () => state().instances.rows()[0]?.launch?.tasks[0]?.policyRequest;
  await deploy({});
  await cluster.advance(20_000);
  await deploy({ rimrock: { offline: "never" } });
  await cluster.advance(3_600_000);
  expect(request()).toEqual({ number: 1, tries: 10 });
  task().report({ rimrock: { restart: { count: 0 } } });
  await cluster.advance(1_000);
  expect(request()).toEqual({ number: 1, tries: 1, dueMs: expect.any(Number) });
});
