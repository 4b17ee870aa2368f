/** Which images this host can run, and whether it can mount their layers. */
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { endianness } from "node:os";
import { join } from "node:path";
import { errnoOf, readIfReadable } from "../../system/files.ts";
import { findProgram } from "../supervisor/host-tools.ts";
import { findRootTools } from "../supervisor/root-change.ts";
import type { MachineFacts } from "./platforms.ts";
import { runImageTool } from "./unpack.ts";

const NEWER = "images need util-linux 2.33 or newer";

/** Arguments: mount(8), umount(8) and a folder. */
const UMOUNT_TRIAL = `"$1" -n -t tmpfs none "$3" && exec "$2" -n -l -N /proc/self/ns/mnt "$3"`;

/** Arguments: a directory with lower, upper, work and root; mount(8); pivot_root(8) if needed. */
const TRIAL = `cd "$1" &&
"$2" -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay root &&
cd root && { [ -z "$3" ] || exec "$3" . .; }`;

export function machineFacts(): MachineFacts {
  const flags = /^flags\s*:(.*)$/m.exec(readIfReadable("/proc/cpuinfo") ?? "")?.[1] ?? "";
  return {
    architecture: process.arch,
    endianness: endianness(),
    processorFlags: new Set(flags.split(" ")),
  };
}

/**
 * Mounts a trial overlay in `directory`, and returns why that failed as a clause, if it did.
 * An OCI runtime changes the root itself, so with one, the programs for that are not needed.
 */
export async function whyNoImages(
  directory: string,
  { hasRuntime = false, umount = findProgram("umount") } = {},
): Promise<string | undefined> {
  if (process.geteuid?.() !== 0) return "only root can mount image layers; run the agent as root";
  const tools = hasRuntime ? undefined : findRootTools();
  if (tools?.ok === false) return tools.error;
  const [mount, unshare, sh] = ["mount", "unshare", "sh"].map((name) => findProgram(name));
  if (mount === undefined || unshare === undefined || sh === undefined) {
    return `the program ${mount ? "unshare" : "mount"} is missing; install util-linux`;
  }
  if (findProgram("tar") === undefined) return "the program tar is missing; install tar";
  let folder: string | undefined;
  try {
    folder = mkdtempSync(join(directory, "trial-"));
    for (const name of ["lower", "upper", "work", "root"]) mkdirSync(join(folder, name));
    const words = [sh, "-c", TRIAL, "sh", folder, mount, tools?.value.pivot_root ?? ""] as const;
    const tried = await runImageTool([unshare, "--mount", ...words], { directory: "/" });
    if (!tried.ok) {
      const where = `mount overlayfs in ${directory}`;
      return `the kernel cannot ${where} (${tried.error}); choose another --docker-store-dir`;
    }
    if (hasRuntime) return undefined;
    const away = [sh, "-c", UMOUNT_TRIAL, "sh", mount, umount ?? "umount", folder] as const;
    const unmounted = await runImageTool([unshare, "--mount", ...away], { directory: "/" });
    if (unmounted.ok) return undefined;
    return `umount cannot work in another mount namespace (${unmounted.error}); ${NEWER}`;
  } catch (cause) {
    return `${directory} is not writable (${errnoOf(cause)})`;
  } finally {
    if (folder !== undefined) rmSync(folder, { recursive: true, force: true });
  }
}
