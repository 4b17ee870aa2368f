/**
 * Enforces a container's time limit while the agent is down. The watchdog is a shell beside
 * the supervisor, outside the container. It exits soon after the container's records are removed.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { dirname, join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { scriptText } from "../../../worker/std/script-text.ts";
import { errnoOf } from "../../system/files.ts";
import type { ContainerSpec, LaunchError } from "../containerizer.ts";
import { type HostTools, SYSTEM_PATH } from "./host-tools.ts";
import type { Entry } from "./isolation.ts";
import { CONTAINER_MARK } from "./process-table.ts";
import watchdogScript from "./scripts/watchdog.sh";

const SCRIPT = scriptText(watchdogScript, { CONTAINER_MARK });

interface Watched {
  readonly spec: ContainerSpec;
  readonly entry: Entry;
  readonly tools: HostTools;
}

/** Does nothing for a container without a time limit. `record`: its path without suffix. */
export async function startWatchdog(
  record: string,
  { spec: { containerId, killAfterMs }, entry, tools }: Watched,
): Promise<Result<void, LaunchError>> {
  if (killAfterMs === undefined) return ok(undefined);
  const seconds = String(Math.ceil(killAfterMs / 1_000));
  const lists = entry.joinFiles.map((file) => join(dirname(file), "cgroup.procs"));
  const argv = ["-c", SCRIPT, "rimrock-watchdog", record, seconds, containerId, ...lists];
  try {
    const env = { PATH: SYSTEM_PATH };
    const child = spawn(tools.sh, argv, { cwd: "/", detached: true, stdio: "ignore", env });
    child.unref();
    await once(child, "spawn");
    return ok(undefined);
  } catch (cause) {
    return err({ code: "SPAWN_FAILED", path: tools.sh, errno: errnoOf(cause) });
  }
}
