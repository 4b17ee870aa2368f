import { expect, test } from "vitest";
import { GroupMemory } from "../../../agent/containerizer/cgroups/cgroup-isolation.ts";
import { containerId, describeLaunchError } from "../../../agent/containerizer/containerizer.ts";
import { assert } from "../../../worker/std/assert.ts";

test("a folder that cannot be created fails the launch, not the agent", () => {
  const id = containerId("c");
  assert(id.ok, "it is one");
  // An overlong file name stands in for a file system without free inodes.
  const added = new GroupMemory().add("x".repeat(300) as typeof id.value, id.value);
  if (added.ok) expect.fail("there is no such name");
  expect(describeLaunchError(added.error)).toMatch(/^Failed to create \/dev\/shm.*: ENAMETOOLONG$/);
});
