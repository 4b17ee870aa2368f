/**
 * Runs a program in new network, process and mount namespaces, and removes all that it leaves.
 * The network has only loopback, so nothing inside can reach a cloud's metadata service.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { text } from "node:stream/consumers";

const NAMESPACES = ["--net", "--pid", "--mount-proc", "--kill-child"];
/** An empty /run hides the host's daemons, whose Unix sockets ignore network namespaces. */
const PREPARE = "ip link set lo up; mount -t tmpfs none /run";
/** Nomad's cgroups, v1 and v2, have fixed names and outlive the namespaces. */
const FIND_CGROUPS = "ls -d /sys/fs/cgroup/*/nomad /sys/fs/cgroup/nomad.slice 2>/dev/null";

/**
 * Cleans up when its input ends, so also after this process was interrupted or killed. /var/tmp is
 * on disk where /tmp is not. The inner shell stays, as process 1, to reap orphans.
 */
const KEEPER = `
folder=$(mktemp -d /var/tmp/rimrock-peers-XXXXXX) || exit
env -i PATH="$PATH" HOME="$folder" TMPDIR="$folder" \\
  unshare ${NAMESPACES.join(" ")} sh -ec '${PREPARE}; "$@"; exit' init "$@" &
exec >/dev/null; read -r _
kill -9 $! 2>/dev/null; wait $! 2>/dev/null; status=$?
for _ in $(seq 100); do
  sleep 0.2
  for cgroup in $(${FIND_CGROUPS}); do
    # Nomad freezes a task to kill it, and in cgroups v1 a frozen process cannot die.
    for state in "$cgroup"/*/freezer.state; do echo THAWED >"$state"; done
    find "$cgroup" -depth -type d -delete
  done 2>/dev/null
  rm -rf "$folder" && [ -z "$(${FIND_CGROUPS})" ] && exit $status
done
echo "cannot remove $folder or these cgroups:" $(${FIND_CGROUPS}) >&2; exit 1`;

/** Throws unless `runIsolated` can work here. */
export function requireNamespaces(): void {
  const probe = spawnSync("unshare", [...NAMESPACES, "sh", "-ec", PREPARE], { encoding: "utf8" });
  if (probe.status === 0) return;
  throw new Error(
    `peers runs only in a network namespace, and cannot create one: ${probe.error?.message ?? probe.stderr.trim()}. ` +
      "Run it as root on Linux, with unshare and ip (apt-get install util-linux iproute2).",
  );
}

/** Returns the standard output. HOME and TMPDIR are a new directory; only PATH is inherited. */
export async function runIsolated(argv: readonly string[]): Promise<string> {
  const cgroups = spawnSync("sh", ["-c", FIND_CGROUPS], { encoding: "utf8" }).stdout.trim();
  if (cgroups !== "")
    throw new Error(
      `peers would change the cgroups of another Nomad. Stop it, and remove these:\n${cgroups}`,
    );
  // Detached and unknown to `endEverything`, so that nothing interrupts the cleanup.
  const keeper = spawn("sh", ["-c", KEEPER, "keeper", ...argv], {
    detached: true,
    stdio: ["pipe", "pipe", "inherit"],
  });
  const closed = once(keeper, "close");
  const output = await text(keeper.stdout);
  keeper.stdin.end();
  const [code, signal] = await closed;
  if (code !== 0) throw new Error(`${argv.join(" ")} exited with ${signal ?? code}`);
  return output;
}

/** Throws if this process's network has another interface than loopback, even one that is down. */
export function requireOnlyLoopback(devices = readFileSync("/proc/net/dev", "utf8")): void {
  const names = [...devices.matchAll(/^\s*(\S+):/gm)].map(([, name]) => name).join(", ");
  if (names !== "lo")
    throw new Error(`peers needs a network namespace with only loopback, but this has: ${names}`);
}
