/** Decides whether namespaces that were made in advance still show the host as new ones would. */
import { readFileSync, statSync } from "node:fs";
import { ignoreErrors } from "../../system/files.ts";

/** The text of /proc/self/mountinfo; undefined if unreadable. */
export function hostMounts(): string | undefined {
  return ignoreErrors(() => readFileSync("/proc/self/mountinfo", "utf8"));
}

/**
 * Changes when one of the files is replaced, moved or covered. Linux drops a replaced file's mounts
 * in all namespaces, and may give the next file the same inode number.
 */
export function fingerprintOf(paths: readonly string[]): string {
  const stats = paths.map((path) => ignoreErrors(() => statSync(path)));
  return stats.map((stat) => `${stat?.dev}:${stat?.ino}:${stat?.ctimeMs}`).join();
}

interface Mount {
  readonly above: string;
  readonly text: string;
}

/**
 * Whether an older copy of the host's mounts is still current. As a slave it receives mounts and
 * unmounts under shared parents, and no other change. Pure.
 *
 * The arguments are texts of /proc/self/mountinfo:
 *   `33 25 0:28 / /sys/fs/cgroup/cpu rw,relatime shared:9 - cgroup cgroup rw,cpu`
 * The fields are id, parent id, device, root, path, options and propagation. The part after the
 * dash describes the file system and is the same in every copy.
 */
export function isFollowed(before: string, now: string): boolean {
  if (before === now) return true;
  const [then, current] = [parse(before), parse(now)];
  const isShared = (id: string): boolean =>
    / shared:\d+/.test((then.get(id) ?? current.get(id))?.text ?? "");
  for (const [id, mount] of then) {
    const same = current.get(id);
    if (same === undefined ? !isShared(mount.above) : same.text !== mount.text) return false;
  }
  return [...current].every(([id, { above }]) => then.has(id) || isShared(above));
}

function parse(mountinfo: string): ReadonlyMap<string, Mount> {
  const mounts = new Map<string, Mount>();
  for (const line of mountinfo.split("\n")) {
    const text = line.split(" - ")[0] ?? "";
    const [id = "", above = ""] = text.split(" ");
    if (id !== "") mounts.set(id, { above, text });
  }
  return mounts;
}
