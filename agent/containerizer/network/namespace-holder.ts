/**
 * A network namespace exists before its first container and after its last, so a shell of its own
 * holds it. A bind mount would do the same, but every container would get a copy of that mount.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { scriptText } from "../../../worker/std/script-text.ts";
import { BARE_ENVIRONMENT, describeExit, exitOf } from "../../system/programs.ts";
import { isAlive } from "../supervisor/ends.ts";
import { signalProcess } from "../supervisor/isolation.ts";
import { bootId, readProcess } from "../supervisor/process-table.ts";
import type { ProcessIdentity } from "../supervisor/records.ts";
import holderScript from "./namespace-holder.sh";

const HOLD = scriptText(holderScript);

export interface NewHolder {
  readonly identity: ProcessIdentity;
  /** Lets it outlive the agent. */
  keep(): void;
}

/** Creates a namespace whose loopback interface is up. The error is a clause. */
export async function startHolder(record: string): Promise<Result<NewHolder, string>> {
  const argv = ["--net", "sh", "-c", HOLD, "rimrock-network", record];
  const child = spawn("unshare", argv, { cwd: "/", detached: true, env: BARE_ENVIRONMENT });
  const exited = exitOf(child);
  // Without free descriptors, the child has no streams.
  const isReady =
    child.pid !== undefined &&
    (await Promise.race([once(child.stdout, "data").then(() => true), exited.then(() => false)]));
  const process = isReady ? readProcess(child.pid) : undefined;
  if (process === undefined) {
    return err(`cannot create a network namespace: ${describeExit("unshare", await exited)}`);
  }
  child.unref();
  child.stdin.on("error", () => {});
  const identity = { bootId: bootId(), pid: process.pid, startTicks: process.startTicks };
  return ok({ identity, keep: () => void child.stdin.end("yes\n") });
}

/** Undefined once the holder is gone, as after a reboot. */
export function namespacePath(holder: ProcessIdentity): string | undefined {
  return isAlive(holder) ? `/proc/${holder.pid}/ns/net` : undefined;
}

export function endHolder(holder: ProcessIdentity): void {
  // Its process group includes sleep(1).
  if (isAlive(holder)) signalProcess(-holder.pid, "SIGKILL");
}
