/**
 * A container without an image has its resolver files mounted over the machine's. When the machine
 * replaces such a file, as DHCP clients and systemd-resolved do, the kernel removes that mount.
 */

import { closeSync, openSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { realPath } from "../containerizer/cgroups/space/volumes.ts";
import type { ResolverFiles } from "../containerizer/resolver-files.ts";
import { ignoreErrors, unescapePath } from "../system/files.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../system/programs.ts";

/** The mounts of all containers wait for each other. */
const MOUNT_MS = 10_000;

/** Mounts the files again in the namespace of `pid`, if they are missing. The error is a clause. */
export async function remount(
  pid: number,
  { directory, names }: Pick<ResolverFiles, "directory" | "names">,
): Promise<Result<void, string>> {
  // Opened first: if the mounts below are the container's, so is this namespace.
  const namespace = ignoreErrors(() => openSync(`/proc/${pid}/ns/mnt`, "r"));
  if (namespace === undefined) return ok(undefined);
  try {
    for (const name of names) {
      const mounts = mountsOf(pid);
      // Only such a container has the directory as a mount point. The machine never has.
      if (!mounts.some(({ path }) => path === directory)) break;
      const target = realPath(join("/etc", name));
      const source = `/${basename(directory)}/${name}`;
      if (mounts.some(({ root, path }) => path === target && root.endsWith(source))) continue;
      // Unlike nsenter(1), this runs no program from the container's view of the file system.
      const argv = ["-N", "/proc/self/fd/3", "-nci", "--bind", join(directory, name), target];
      const exit = await captureProgram("mount", argv, {
        env: BARE_ENVIRONMENT,
        timeout: MOUNT_MS,
        stdio: ["ignore", "ignore", "pipe", namespace],
      });
      if (exit.code !== 0) return err(describeExit("mount", exit));
    }
    return ok(undefined);
  } finally {
    closeSync(namespace);
  }
}

/** For the format, see proc_pid_mountinfo(5). */
function mountsOf(pid: number): readonly { readonly root: string; readonly path: string }[] {
  const text = ignoreErrors(() => readFileSync(`/proc/${pid}/mountinfo`, "utf8")) ?? "";
  return text.split("\n").map((line) => {
    const [, , , root = "", path = ""] = line.split(" ");
    return { root: unescapePath(root), path: unescapePath(path) };
  });
}
