/**
 * Enforces a Docker container's time limit while the agent is down. The watchdog is a shell that
 * outlives the agent, and exits soon after its marker file is removed.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { scriptText } from "../../../worker/std/script-text.ts";
import { errnoOf, writePrivate } from "../../system/files.ts";
import { SYSTEM_PATH } from "../../system/programs.ts";
import type { LaunchError } from "../containerizer.ts";
import watchdogScript from "./watchdog.sh";

const SCRIPT = scriptText(watchdogScript);

/** Only the daemon may signal its containers, and Node is the one HTTP client that must exist. */
const KILL = `const [socketPath, id] = process.argv.slice(1);
const path = "/containers/" + id + "/kill";
require("http")
  .request({ socketPath, path, method: "POST" }, (r) => process.exit(r.statusCode < 500 ? 0 : 1))
  .end();`;

interface Watched {
  readonly marker: string;
  readonly socketPath: string;
  readonly dockerId: string;
  readonly killAfterMs: number;
}

export async function startDockerWatchdog(watched: Watched): Promise<Result<void, LaunchError>> {
  const { marker, socketPath, dockerId, killAfterMs } = watched;
  const written = writePrivate(marker, "");
  if (!written.ok) return written;
  const kill = [process.execPath, "-e", KILL, socketPath, dockerId];
  const seconds = String(Math.ceil(killAfterMs / 1_000));
  const argv = ["-c", SCRIPT, "rimrock-watchdog", marker, seconds, ...kill];
  try {
    const env = { PATH: SYSTEM_PATH };
    const child = spawn("/bin/sh", argv, { cwd: "/", detached: true, stdio: "ignore", env });
    child.unref();
    await once(child, "spawn");
    return ok(undefined);
  } catch (cause) {
    return err({ code: "SPAWN_FAILED", path: "/bin/sh", errno: errnoOf(cause) });
  }
}
