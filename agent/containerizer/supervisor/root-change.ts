/**
 * Gives a command its own root file system (`ContainerSpec.root`).
 *
 * 1. No program from the image runs before the command, or with more privileges than it.
 * 2. When the command runs, the host's root is gone from its mount namespace, not just hidden.
 * 3. Until then, a process with the command's privileges sees only the host's programs, because
 *    other processes in the container can follow its /proc/<pid>/root.
 *
 * Setup uses the host's programs, so the root must change last, when the command shell is no longer
 * privileged enough to do it. A helper does it instead: pivot_root(2) moves every process in the
 * mount namespace that has the old root. The shell sends `go`, waits, and execs.
 *
 *   unshare --mount → sh ROOT_SCRIPT ─┬─▶ setpriv → env → sh GATE_SCRIPT → the command
 *    (into the toolbox)               └─▶ helper: waits for `go`, pivots, unmounts, says `done`
 *
 * The supervisor stays in the outer namespace, where the toolbox and the new root are mounted in a
 * directory. A nested command starts there and takes the same route into its own mount namespace.
 */
import { createHash } from "node:crypto";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { shellQuoted } from "../../../worker/std/shell-words.ts";
import type { ContainerId, LaunchError, RootFileSystem } from "../containerizer.ts";
import { findProgram, type HostTools } from "./host-tools.ts";
import { BECOME_SCRIPT, REFUSED_STATUS } from "./script.ts";

type Folder = Pick<RootFileSystem, "folder">;

/** The mount point of the toolbox: read-only binds of the host's program directories. */
export function boxOf({ folder }: Folder): string {
  return join(folder, "box");
}

/** Extra directories in the toolbox, for the new root, the old root and the FIFOs. */
export const BOX_FOLDERS = { root: "r", old: "old", run: "run" } as const;

/** Where the root file system is mounted. */
export function rootOf(root: Folder): string {
  return join(boxOf(root), BOX_FOLDERS.root);
}

const PROGRAMS = ["unshare", "nsenter", "pivot_root", "umount", "mkfifo", "rm"] as const;
type RootTools = { readonly [P in (typeof PROGRAMS)[number]]: string };

/** The error is a clause. */
export function findRootTools(): Result<RootTools, string> {
  const missing = PROGRAMS.find((name) => findProgram(name) === undefined);
  if (missing !== undefined) {
    return err(`the program ${missing} is missing; install util-linux and coreutils`);
  }
  const find = (name: (typeof PROGRAMS)[number]): string => findProgram(name) ?? name;
  return ok({
    unshare: find("unshare"),
    nsenter: find("nsenter"),
    pivot_root: find("pivot_root"),
    umount: find("umount"),
    mkfifo: find("mkfifo"),
    rm: find("rm"),
  });
}

/**
 * The helper runs in a copy of the mount namespace, so it keeps the host's programs. It reads EOF
 * if the command shell dies. Descriptor 5 is the namespace whose root it changes. It unlinks the
 * open FIFOs first, because it is killed as soon as a short command ends.
 */
const HELPER_SCRIPT = `gate=$1 sh=$2 nsenter=$3 pivot=$4 umount=$5 rm=$6
"$rm" -f "$gate.go" "$gate.done"
read -r word || exit
said=$("$nsenter" --mount=/proc/self/fd/5 "$sh" -c 'cd /${BOX_FOLDERS.root} && exec "$1" . .' sh \\
  "$pivot" 2>&1) &&
  said=$("$umount" -n -l -N /proc/self/fd/5 / 2>&1) && said=done
echo $said`;

/**
 * Runs in the command's future mount namespace.
 * Arguments: the toolbox, a name for two FIFOs, the shell, the PROGRAMS, an argv.
 */
const ROOT_SCRIPT = `box=$1 gate=/${BOX_FOLDERS.run}/$2 sh=$3 unshare=$4 nsenter=$5 pivot=$6 umount=$7 mkfifo=$8 rm=$9
shift 9
fail() {
  echo "rimrock: cannot switch to the image's root file system" >&2
  exit ${REFUSED_STATUS}
}
cd "$box" && "$pivot" . ${BOX_FOLDERS.old} && cd / && "$umount" -n -l /${BOX_FOLDERS.old} || fail
"$mkfifo" -m 600 "$gate.go" "$gate.done" || fail
exec 5<>"$gate.go" || fail
exec 6<"$gate.go" 7>"$gate.go" || fail
exec 5<>"$gate.done" || fail
exec 8<"$gate.done" 9>"$gate.done" || fail
exec 5</proc/self/ns/mnt || fail
(
  "$unshare" --mount --propagation private "$sh" -c ${shellQuoted(HELPER_SCRIPT)} sh \\
    "$gate" "$sh" "$nsenter" "$pivot" "$umount" "$rm" <&6 >&9 6<&- 7>&- 8<&- 9>&- &
)
exec 5<&- 6<&- 9>&-
exec "$@"`;

/** Arguments: the working directory, then those of BECOME_SCRIPT. */
const GATE_SCRIPT = `echo go >&7
read -r said <&8
[ "$said" = done ] || {
  echo "rimrock: cannot switch to the image's root file system: $said" >&2
  exit ${REFUSED_STATUS}
}
exec 7>&- 8<&-
cd "$1" || exit ${REFUSED_STATUS}
shift
${BECOME_SCRIPT}`;

/** The argv prefix that runs before privileges are dropped. */
export function changeRoot(
  root: RootFileSystem,
  { containerId, tools }: { readonly containerId: ContainerId; readonly tools: HostTools },
): Result<readonly string[], LaunchError> {
  const programs = findRootTools();
  if (!programs.ok) {
    return err({ code: "NOT_SUPPORTED", what: "a separate root file system", why: programs.error });
  }
  const { unshare, nsenter, pivot_root, umount, mkfifo, rm } = programs.value;
  return ok([
    ...[unshare, "--mount", "--propagation", "slave", tools.sh, "-c", ROOT_SCRIPT, "sh"],
    // The id names the FIFOs, because several commands may enter one container at once.
    ...[boxOf(root), containerId, tools.sh, unshare, nsenter, pivot_root, umount, mkfifo, rm],
  ]);
}

/** `become`: the arguments of BECOME_SCRIPT. `shell`: the host's shell that runs it. */
export function throughGate(
  { workingDirectory }: RootFileSystem,
  { become, shell }: { readonly become: readonly string[]; readonly shell: string },
): readonly string[] {
  return [shell, "-c", GATE_SCRIPT, "sh", workingDirectory, ...become];
}

// The toolbox mirrors the host's program and library directories: the same symlinks, and empty
// mount points. It never changes, because running containers would lose their mounts. If the host's
// layout changes, a new toolbox is created.

const NAME = /^(?:usr|bin|sbin|lib\w*)$/;

/** The host's program and library directories, without symlinks. */
export function systemFolders(): readonly string[] {
  return systemEntries().flatMap(({ name, target }) => (target === undefined ? [`/${name}`] : []));
}

/** Returns an absolute path. Throws file system errors. */
export function makeToolbox(storeDirectory: string): string {
  const entries = systemEntries();
  const folders = [...Object.values(BOX_FOLDERS), "proc", "dev"];
  const hash = createHash("sha256")
    .update(JSON.stringify([entries, folders]))
    .digest("hex");
  const path = join(storeDirectory, `toolbox-${hash.slice(0, 16)}`);
  if (existsSync(path)) return path;
  const fresh = join(storeDirectory, "tmp", `toolbox-${process.pid}`);
  rmSync(fresh, { recursive: true, force: true });
  mkdirSync(fresh, { mode: 0o755 });
  for (const name of folders) mkdirSync(join(fresh, name));
  for (const { name, target } of entries) {
    if (target === undefined) mkdirSync(join(fresh, name));
    else symlinkSync(target, join(fresh, name));
  }
  renameSync(fresh, path);
  return path;
}

/** `target` is set for a symlink. */
function systemEntries(): readonly { readonly name: string; readonly target?: string }[] {
  return readdirSync("/").flatMap((name) => {
    if (!NAME.test(name)) return [];
    const stat = lstatSync(`/${name}`);
    if (stat.isSymbolicLink()) return [{ name, target: readlinkSync(`/${name}`) }];
    return stat.isDirectory() ? [{ name }] : [];
  });
}
