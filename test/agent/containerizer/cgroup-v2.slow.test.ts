import assert from "node:assert/strict";
import { beforeAll, describe, test } from "vitest";
import { requirement } from "../../support/require.ts";
import { seccompChecks } from "./checks/seccomp.ts";
import { RUNTIMES } from "./in-runtime.ts";
import { runtimeCgroupChecks, suites } from "./suite.ts";
import { runGuest } from "./virtual-machine.ts";

const qemu = requirement("qemu");
const packages = requirement("debian-packages");

const need = [qemu, packages, requirement("oci-runtimes")].find(({ missing }) => missing) ?? qemu;
const RUNS = [
  { name: "the cgroups containerizer", checks: { ...suites.cgroups, ...seccompChecks } },
  ...RUNTIMES.map((runtime) => ({ name: runtime, runtime, checks: runtimeCgroupChecks })),
];

describe.skipIf(need.missing).each(RUNS)(
  need.title("$name on cgroup v2"),
  ({ runtime, checks }) => {
    const failures = new Map<string, string>();
    let printed = "";

    beforeAll(async () => {
      printed = await runGuest(runtime);
      for (const [, json] of printed.matchAll(/^CHECK (\{.*\})\r?$/gm)) {
        // Printed by guest.ts.
        const { rule, failure } = JSON.parse(json ?? "") as { rule: string; failure: string };
        failures.set(rule, failure);
      }
    }, 1_260_000);

    test("the virtual machine has a cgroup v2 hierarchy", () => {
      assert.match(printed, /^HIERARCHY v2\r?$/m);
    });

    for (const rule of Object.keys(checks)) {
      test(rule, () => {
        const failure = failures.get(rule);
        assert.ok(
          failure !== undefined,
          `the virtual machine did not get to it:\n${printed.slice(-2_000)}`,
        );
        assert.equal(failure, "");
      });
    }
  },
);
