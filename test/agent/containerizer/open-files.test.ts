import { expect, test } from "vitest";
import { originalOpenFiles } from "../../../agent/containerizer/supervisor/open-files.ts";

test.each([
  ["a shell", { soft: 1_024, hard: 65_536 }, 1_024],
  ["a shell whose limit is raised too", { soft: 65_536, hard: 65_536 }, undefined],
  ["a service manager that sets the agent's limit", { soft: 1_024, hard: 524_288 }, undefined],
])("tasks of an agent that %s started through Node get the right limit", (_, limits, expected) => {
  const raised = { soft: 65_536, hard: 65_536, isNode: true };
  const processes = new Map([
    [process.pid, { ...raised, parent: -1 }],
    [-1, { ...raised, parent: -2 }],
    [-2, { ...limits, parent: 0, isNode: false }],
  ]);
  expect(originalOpenFiles((pid) => processes.get(pid))).toBe(expected);
});
