/** The contract suite. Docker and cgroup v2 run it in files of their own. */
import { describe, test } from "vitest";
import { type ContainerizerKind, containerizers } from "../../../agent/containerizer/index.ts";
import { type Requirement, requirement } from "../../support/require.ts";
import { suites } from "./suite.ts";

const nothing: Requirement = { missing: false, title: (text) => text };

// `Object.keys` widens the keys to strings.
for (const kind of Object.keys(containerizers) as ContainerizerKind[]) {
  if (kind === "docker") continue;
  const need = kind === "cgroups" ? requirement("cgroups") : nothing;
  describe.skipIf(need.missing)(need.title(`the ${kind} containerizer`), () => {
    for (const [rule, check] of Object.entries(suites[kind])) test(rule, () => check(kind));
  });
}
