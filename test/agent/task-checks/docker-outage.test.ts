import { expect, test } from "vitest";
import { checkDocker } from "../../../agent/repair.ts";

test("without Docker, a task is given up only if it would be repeated after a success", async () => {
  const policies = {
    always: { mode: "always" },
    "on-failure": { mode: "never", failure_mode: "always" },
    never: { mode: "never" },
    job: undefined,
  };
  const runs = Object.entries(policies).map(([containerId, policy]) => ({
    containerId,
    restart: policy && { policy },
  }));
  const abandoned = [];
  const docker = { checkDaemon: async () => "it is down", abandon: (id) => abandoned.push(id) };
  await checkDocker({ state: { run: runs }, containerizer: { docker } }, () => {});
  expect(abandoned).toEqual(["always"]);
});
