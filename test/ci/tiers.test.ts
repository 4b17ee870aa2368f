import { existsSync } from "node:fs";
import { expect, test } from "vitest";
import { affectedBy, ON_INSTALLER_NODE, SECOND_TIER } from "./tiers.ts";

const QEMU = "test/agent/containerizer/cgroup-v2.slow.test.ts";
const JAVA = "test/compat/java-driver.slow.test.ts";
const GO = "test/compat/mesos-go.slow.test.ts";

test("the second tier names files and covered paths that exist", () => {
  const paths = [...SECOND_TIER, ON_INSTALLER_NODE.covered];
  expect(paths.flat(2).filter((path) => !existsSync(path))).toEqual([]);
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
