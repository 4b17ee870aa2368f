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
import { scriptText } from "../../../worker/std/script-text.ts";
import { shellQuoted } from "../../../worker/std/shell-words.ts";
import type { ContainerId, LaunchError, RootFileSystem } from "../containerizer.ts";
import { findProgram, type HostTools } from "./host-tools.ts";
import { BECOME_SCRIPT, REFUSED_STATUS } from "./script.ts";
import rootChange from "./scripts/root-change.sh";
import rootGate from "./scripts/root-gate.sh";
import rootHelper from "./scripts/root-helper.sh";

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
    // Debian has moved pivot_root to a package of its own.
    const names = missing === "pivot_root" ? "util-linux-extra" : "util-linux and coreutils";
    return err(`the program ${missing} is missing; install ${names}`);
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

const HELPER_SCRIPT = scriptText(rootHelper, { ROOT: BOX_FOLDERS.root });

const ROOT_SCRIPT = scriptText(rootChange, {
  RUN: BOX_FOLDERS.run,
  OLD: BOX_FOLDERS.old,
  HELPER: shellQuoted(HELPER_SCRIPT),
  REFUSED_STATUS,
});

const GATE_SCRIPT = scriptText(rootGate, { REFUSED_STATUS, BECOME_SCRIPT });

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
