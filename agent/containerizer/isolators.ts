/** The isolators that `--isolation` accepts, under Mesos' names. Pure. */
import { err, ok, type Result } from "../../worker/std/result.ts";

export const isolators = {
  "cgroups/cpu": "CPU shares, and a hard cap if the task has a CPU limit",
  "cgroups/mem": "a hard memory limit, and detection of out-of-memory kills",
  "cgroups/pids": "a limit on the number of processes and threads",
  "cgroups/blkio": "disk I/O statistics",
  "cgroups/devices": "device access control (cgroup v1 only)",
  "filesystem/linux":
    "a mount namespace: volumes, private /tmp and /dev, the agent's work directory hidden, /sys read-only",
  "namespaces/pid": "a PID namespace: the task sees and signals only its own processes",
  "namespaces/ipc": "private shared memory, semaphores and message queues",
  "namespaces/uts": "a custom hostname",
  "namespaces/user": "a user namespace: root in the container is unprivileged on the host",
  "linux/capabilities": "restricts Linux capabilities",
  "linux/nnp": "prevents privilege escalation (no_new_privs)",
  "linux/seccomp": "restricts system calls with seccomp profiles",
  "posix/rlimits": "process limits from rlimit_info",
  "volume/host_path": "host directories and files as volumes",
  "volume/sandbox_path": "directories of the task's or its executor's sandbox as volumes",
  "disk/du": "disk usage measurement and limits",
  "gpu/nvidia": "NVIDIA GPUs, each dedicated to one container",
} as const;

export type Isolator = keyof typeof isolators;

/** Mesos' names for isolators that have an equivalent here, or are always on. */
const SYNONYMS: { readonly [name: string]: readonly Isolator[] } = {
  "cgroups/all": ["cgroups/cpu", "cgroups/mem", "cgroups/pids", "cgroups/blkio", "cgroups/devices"],
  "posix/disk": ["disk/du"],
  "posix/cpu": [],
  "posix/mem": [],
  "filesystem/posix": [],
  environment_secret: [],
  "volume/secret": [],
  "network/cni": ["filesystem/linux"],
  // These keep a container with an image away from the host.
  "docker/runtime": ["filesystem/linux", "namespaces/pid", "linux/capabilities"],
};

export const isolatorNames = Object.keys(isolators) as readonly Isolator[];

/** Isolators that require filesystem/linux. */
export const NEEDS_MOUNTS: readonly Isolator[] = [
  ...(["volume/host_path", "volume/sandbox_path", "namespaces/pid"] as const),
  ...(["namespaces/user", "linux/seccomp"] as const),
];

/** Without one of these, an agent cannot enforce strict isolation. */
export const STRICT_ISOLATORS: readonly Isolator[] = [
  ...(["filesystem/linux", "namespaces/pid", "namespaces/ipc"] as const),
  ...(["linux/capabilities", "linux/nnp"] as const),
];

/** Parses comma-separated names. The error reads on from the option's name. */
export function parseIsolation(text: string): Result<ReadonlySet<Isolator>, string> {
  const chosen = new Set<Isolator>();
  for (const name of text.split(",").map((word) => word.trim())) {
    const known = isolatorNames.find((isolator) => isolator === name);
    const several = Object.hasOwn(SYNONYMS, name) ? SYNONYMS[name] : undefined;
    if (known === undefined && several === undefined) {
      const names = [...isolatorNames, ...Object.keys(SYNONYMS)].join(", ");
      return err(`has the unknown isolator '${name}'; choose from ${names}`);
    }
    for (const isolator of several ?? (known === undefined ? [] : [known])) chosen.add(isolator);
  }
  for (const name of NEEDS_MOUNTS) {
    if (chosen.has(name) && !chosen.has("filesystem/linux")) {
      return err(`has ${name} without filesystem/linux, which it requires; add filesystem/linux`);
    }
  }
  return ok(chosen);
}
