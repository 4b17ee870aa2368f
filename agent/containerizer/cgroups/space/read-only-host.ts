/**
 * The mounts that show the host read-only to a confined container without an image. They come after
 * the container's own, because a bind inherits the mode of its source.
 */
import { existsSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { isWithin } from "../../../../worker/std/paths.ts";
import type { Result } from "../../../../worker/std/result.ts";
import { ignoreErrors, tryFile, unescapePath } from "../../../system/files.ts";
import type { FileError } from "../../../system/types.ts";
import { bind, type HostMount, line } from "./mount-table.ts";
import { realPath } from "./volumes.ts";

const RUN = "/run";
/** The C library looks up host names and users here. */
const LOOKUPS = ["/run/systemd/resolve", "/run/systemd/userdb", "/run/nscd"];
/** A remount clears the options that it does not repeat. */
const KEPT = ["nodev", "noexec", "noatime", "nodiratime", "relatime", "nosymfollow"];

export interface ReadOnlyHost {
  /** Before the work directory is covered. */
  readonly early: string;
  readonly last: string;
}

/** `covered`: the paths at which the container has mounts of its own. */
export function readOnlyHost(
  runtimeDirectory: string,
  covered: readonly string[],
): Result<ReadOnlyHost, FileError> {
  const stage = join(`${runtimeDirectory}.devices`, "run");
  return tryFile("make", stage, () => {
    mkdirSync(stage, { recursive: true });
    const replaced = [...covered, RUN, "/proc", "/sys", "/dev"];
    const mounts = visibleMounts(readFileSync("/proc/self/mountinfo", "utf8")).filter(
      ({ path }) => !replaced.some((folder) => isWithin(path, folder)) && !isRootOnly(path),
    );
    return { early: emptyRun(stage), last: mounts.map(remount).join("") };
  });
}

/** A read-only mount does not stop connections, and /run has the sockets of Docker and systemd. */
function emptyRun(stage: string): string {
  if (!existsSync(RUN)) return "";
  const resolver = dirname(realPath("/etc/resolv.conf"));
  const kept = [...new Set([...LOOKUPS, resolver])].filter(
    (path) => path.startsWith(`${RUN}/`) && existsSync(path),
  );
  const staged = (source: string): string =>
    bind({ source, target: stage + source.slice(RUN.length), readOnly: true }, "X-mount.mkdir");
  return [
    line("rimrock-run", stage, "tmpfs", "size=4k,nr_inodes=256,mode=755,nosuid,nodev"),
    ...kept.map(staged),
    bind({ source: stage, target: RUN, readOnly: false }),
  ].join("");
}

function remount({ path, options }: HostMount): string {
  const kept = options.filter((option) => KEPT.includes(option));
  return line("rimrock", path, "none", ["remount", "bind", "ro", "nosuid", ...kept].join(","));
}

/** Docker's mounts are below such a directory. One may be gone before its remount, failing it. */
function isRootOnly(path: string): boolean {
  for (let at = dirname(path); at !== "/"; at = dirname(at)) {
    const stat = ignoreErrors(() => statSync(at));
    if (stat?.uid === 0 && stat.gid === 0 && (stat.mode & 0o001) === 0) return true;
  }
  return false;
}

/** The writable mounts that no other mount covers. For the format, see proc_pid_mountinfo(5). */
export function visibleMounts(mountinfo: string): readonly HostMount[] {
  const all = mountinfo.split("\n").flatMap((text) => {
    const [id = "", parent = "", , , path, options = ""] = text.split(" ");
    return path ? { id, parent, path: unescapePath(path), options: options.split(",") } : [];
  });
  type Mount = (typeof all)[number];
  const byId = new Map(all.map((mount) => [mount.id, mount]));
  const places = new Set(
    all.flatMap((it) => (it.id === it.parent ? [] : `${it.parent} ${it.path}`)),
  );
  const isReachable = (mount: Mount): boolean => {
    const parent = byId.get(mount.parent);
    if (parent === undefined || parent === mount) return true;
    for (let at = mount.path; at !== "/";) {
      at = dirname(at);
      if (places.has(`${parent.id} ${at}`)) return false;
    }
    return isReachable(parent);
  };
  return all
    .filter((it) => it.options.includes("rw") && !places.has(`${it.id} ${it.path}`))
    .filter(isReachable)
    .map(({ path, options }) => ({ path, options }));
}
