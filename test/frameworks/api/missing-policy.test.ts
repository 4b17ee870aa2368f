import { expect, test } from "vitest";
import { policies } from "../../../worker/core/allocator/policies/index.ts";
import { app, openShell } from "./shell.ts";

test("a cluster whose policy is no longer deployed uses drf, and says so", async () => {
  const { cluster, start, deploy } = await openShell();
  const cli = (line: string) => start(line).end();
  Object.assign(policies, { custom: policies.drf });
  await cli("policy set custom");
  Reflect.deleteProperty(policies, "custom");
  await cluster.restartMaster();
  await deploy(app("web"));
  expect(cluster.tasks()).toHaveLength(1);
  expect((await cli("policy show")).err).toMatch(/custom is not deployed.* uses drf/);
  expect((await cli("status")).out).toMatch(/policy is not deployed.*uses drf/s);
  await cli("policy set drf");
  expect((await cli("policy show")).err).toBe("");
  expect((await cli("status")).out).not.toContain("policy");
});
