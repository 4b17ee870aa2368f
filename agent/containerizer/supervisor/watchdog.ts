/**
 * Enforces a container's time limit while the agent is down. The watchdog is a shell beside
 * the supervisor, outside the container. It exits soon after the container's records are removed.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { dirname, join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { ContainerSpec, LaunchError } from "../containerizer.ts";
import { errnoOf } from "../host/files.ts";
import { type HostTools, SYSTEM_PATH } from "./host-tools.ts";
import type { Entry } from "./isolation.ts";
import { CONTAINER_MARK } from "./process-table.ts";

/**
 * Arguments: the record path without suffix, seconds, the container's id, and the process lists of
 * its cgroups. The mode bit on `.ended` means that a kill's grace period has begun. Like the
 * agent's clock, sleep(1) pauses while the machine is suspended.
 *
 * The command's PID is used only while the same supervisor runs, since it may be reused later.
 * Killing takes several rounds, because processes may fork in the meantime.
 */
const SCRIPT = `record=$1 seconds=$2 id=$3
shift 3
sleep "$seconds" &
timer=$!
while sleep 2; do
  [ -e "$record.started" ] && [ ! -g "$record.ended" ] || { kill "$timer"; exit; }
  kill -0 "$timer" || break
done
wait "$timer" || exit
start_of() { shift 21; echo "$1"; }
{ read -r boot line; read -r command; } <"$record.started"
read -r current <"/proc/\${line%% *}/stat" &&
  [ "$(start_of $line)" = "$(start_of $current)" ] && kill -9 "-$command" "$command"
for round in 1 2 3 4 5; do
  marked=$(grep -lsxzF "${CONTAINER_MARK}=$id" /proc/[0-9]*/environ | cut -d/ -f3)
  kill -9 $marked $(cat /dev/null "$@")
  sleep 0.2
done`;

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
