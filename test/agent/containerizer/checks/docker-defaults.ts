/** What Docker's defaults need of cgroups. These run after `useRuntime`. */
import assert from "node:assert/strict";
import { DOCKER_DEFAULTS } from "../../../../worker/protocol/docker/docker-defaults.ts";
import { AS_DOCKER, imageOverrides } from "../../../../worker/protocol/docker/image-overrides.ts";
import { inLab, MEGABYTE, run, start } from "../harness.ts";
import type { Checks } from "../suite.ts";

const overrides = imageOverrides([AS_DOCKER, DOCKER_DEFAULTS]);
assert.ok(overrides.ok);
const image = { name: "host", cached: true, overrides: overrides.value };
const limits = { cpusRequest: 100, memoryLimitBytes: 48 * MEGABYTE };
const LIMIT = "cd /sys/fs/cgroup; cat memory.max 2>/dev/null || cat memory/memory.limit_in_bytes";
const OPEN_FUSE = "mknod /dev/fuse$$ c 10 229 && cat /dev/fuse$$";

export const dockerDefaultChecks: Checks = {
  "with Docker's defaults, a container sees its limit, and is bound by it": (kind) =>
    inLab(kind, async (lab) => {
      const hog = "exec dd if=/dev/zero of=/dev/null bs=100M";
      const ran = await run(lab, `echo $$; ${LIMIT}; ${hog}`, { image, limits });
      assert.equal(ran.stdout, `1\n${48 * MEGABYTE}\n`);
      assert.equal(ran.termination.kind, "LIMITED");
    }),
  "with Docker's defaults, neither it nor a nested command can open other devices": (kind) =>
    inLab(kind, async (lab) => {
      assert.match((await run(lab, OPEN_FUSE, { image })).stderr, /^cat:.*not permitted/);
      const outer = await start(lab, "exec sleep 1000", { image, limits });
      const { containerId: inside, sandboxDirectory } = outer;
      const nested = await run(lab, `${LIMIT}; ${OPEN_FUSE}`, { inside, sandboxDirectory });
      assert.equal(nested.stdout, `${48 * MEGABYTE}\n`);
      assert.match(nested.stderr, /^cat:.*not permitted/);
    }),
};
