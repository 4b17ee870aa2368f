/** The contract suite, for containers that crun or runc starts. */
import { afterAll, beforeAll, describe, test } from "vitest";
import { requirement } from "../../support/require.ts";
import { RUNTIMES, useRuntime } from "./in-runtime.ts";
import { runtimeSuite } from "./suite.ts";

const runtimes = requirement("oci-runtimes");

describe.skipIf(runtimes.missing).each(RUNTIMES)(runtimes.title("a container of %s"), (name) => {
  beforeAll(() => useRuntime(name));
  afterAll(() => useRuntime(undefined));
  for (const [rule, check] of Object.entries(runtimeSuite)) test(rule, () => check("cgroups"));
});
