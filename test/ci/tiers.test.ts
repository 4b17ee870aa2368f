import { existsSync, readdirSync } from "node:fs";
import { expect, test } from "vitest";
import { DURATIONS, isSlow, total } from "./durations.ts";
import {
  affectedBy,
  CHEAP_CHECKS,
  FIRST_TIER_CPU_SECONDS,
  ON_INSTALLER_NODE,
  SECOND_TIER,
  WITH_ALL_CASES,
} from "./tiers.ts";

const QEMU = "test/agent/containerizer/cgroup-v2.slow.test.ts";
const JAVA = "test/compat/java-driver.slow.test.ts";
const GO = "test/compat/mesos-go.slow.test.ts";

test("the tiers name files and covered paths that exist", () => {
  const paths = [...SECOND_TIER, ON_INSTALLER_NODE.covered, WITH_ALL_CASES.covered, CHEAP_CHECKS];
  expect(paths.flat(2).filter((path) => !existsSync(path))).toEqual([]);
});

test("the first tier is within its budget of CPU time", () => {
  const files = readdirSync("test", { recursive: true })
    .map((path) => `test/${path}`)
    .filter((file) => isSlow(file) && !SECOND_TIER.has(file));
  const advice =
    "Add the two figures that `npm run test:file -- FILE` prints to test/ci/durations.json";
  expect(
    files.filter((file) => !DURATIONS.has(file)),
    advice,
  ).toEqual([]);
  const cpuSeconds = total(
    files.map((file) => DURATIONS.get(file)),
    "cpuSeconds",
  );
  expect(cpuSeconds, "Move repetitions to the second tier in test/ci/tiers.ts").toBeLessThanOrEqual(
    FIRST_TIER_CPU_SECONDS,
  );
});

test("the second tier repeats every file that leaves out cases", () => {
  // A helper that left them out would hide that from the second tier.
  const modules = readdirSync("test", { recursive: true }).filter((path) => path.endsWith(".ts"));
  const importers = modules.map((path) => `test/${path}`).filter(WITH_ALL_CASES.includes);
  expect(importers).toContain("test/compat/old-release.slow.test.ts");
  expect(importers.filter((path) => !path.endsWith(".test.ts"))).toEqual([]);
});

test("compatibility and access control stay in the first tier, unless they need a toolchain", () => {
  const kept = /^test\/(?:compat|access)\//;
  expect([...SECOND_TIER.keys()].filter((file) => kept.test(file))).toEqual([
    "test/compat/contract/contract.slow.test.ts",
    "test/compat/cpp/library.slow.test.ts",
    JAVA,
    GO,
    "test/compat/outward/clients.slow.test.ts",
    "test/compat/python-mesos.slow.test.ts",
  ]);
});

test.each([
  ["worker/sdk/java/build.mjs", JAVA],
  ["worker/protocol/wire/record-io.ts", GO],
  ["wrangler.toml", "test/e2e/cloudflare/wrangler.slow.test.ts"],
  ["package.json", "test/e2e/packaging/package.slow.test.ts"],
])("a change of %s selects %s", (path, file) => {
  expect(affectedBy([path])).toContain(file);
});

test("a change selects the files that cover it, and a changed test selects itself", () => {
  expect(affectedBy(["agent/containerizer/cgroups/new.ts"])).toContain(QEMU);
  for (const file of SECOND_TIER.keys()) expect(affectedBy([file])).toContain(file);
  expect(affectedBy(["LICENSE", ""])).toEqual([]);
});
