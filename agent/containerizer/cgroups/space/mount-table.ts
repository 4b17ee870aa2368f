/**
 * Builds a container's mounts as fstab(5) lines, applied in order to a copy of the host's mounts.
 * Lines common to ordinary containers come first, so that a template can hold them. Pure.
 *
 * 1. Sources are paths as they were *before* the first line. Those under the base directory are
 *    relative to it, which bypasses anything mounted over it.
 * 2. No line covers a source that a later line needs.
 * 3. Targets are spelled unlike any host mount, so that mount(8) skips no line.
 */

import type { OwnFile } from "../../own-files.ts";

export interface HostMount {
  readonly path: string;
  /** Like ["rw", "nosuid", "nodev"]. */
  readonly options: readonly string[];
}

export interface Bind {
  /** Absolute, or relative to the base folder. */
  readonly source: string;
  /** Absolute. */
  readonly target: string;
  readonly readOnly: boolean;
  /** The agent's files that the bind would show, by their paths below `target`. */
  readonly covers?: readonly OwnFile[];
  /** A mount that a device spec describes in full. */
  readonly as?: { readonly type: string; readonly options: string };
}

export interface MountPlan {
  /** The host's mounts at and under /sys. */
  readonly systemMounts: readonly HostMount[];
  /** Files that its processes must not change: the agent's program, or its folder, and helpers. */
  readonly readOnlyFiles: readonly string[];
  /** Files that they must not even read. */
  readonly ownFiles: readonly OwnFile[];
  /** Directories that they must not rename, outermost first. */
  readonly fixedFolders: readonly string[];
  /** Further lines: after the volumes, and at the very end. See `read-only-host.ts`. */
  readonly readOnlyHost?: { readonly early: string; readonly last: string } | undefined;
  /** Binds device files into `deviceFolder`, which becomes /dev. */
  readonly devices: readonly Bind[];
  readonly deviceFolder: string;
  /** A private /dev/shm, by default half the host's memory in size. Undefined: the host's. */
  readonly sharedMemory: { readonly bytes: number | undefined } | undefined;
  /** Volumes outside /tmp. */
  readonly volumes: readonly Bind[];
  /** Becomes /tmp, unless a volume does. */
  readonly temporaryFolder: string | undefined;
  readonly volumesInTemporaryFolder: readonly Bind[];
  /** The work directory, which appears empty except for `exposed`. */
  readonly hidden: string | undefined;
  /** Mounted back at their original paths. */
  readonly exposed: readonly Bind[];
  /** Only its volumes and its own directories differ from other containers. */
  readonly isOrdinary: boolean;
  /** It has a PID namespace, and so needs its own /proc. */
  readonly ownProcesses: boolean;
  /** It has a network namespace, whose interfaces /sys must show. */
  readonly ownNetwork?: boolean;
  /** The existing paths under /proc through which root could change the host. */
  readonly guarded: readonly string[];
}

/** Mounted in this order. */
export interface MountTables {
  /** The same for all ordinary containers, which may share these mounts; empty for others. */
  readonly common: string;
  /** The files that it protects, and the directory behind /dev. */
  readonly commonPaths: readonly string[];
  readonly own: string;
}

export function mountTables(plan: MountPlan): MountTables {
  const volumes = [...plan.volumes, ...plan.volumesInTemporaryFolder];
  // Such a source refers to the host's /proc, so it must be bound before that is covered.
  const needsProc = volumes.some(({ source }) => `${source}/`.startsWith("/proc/"));
  const [system, devices] = [systemLines(plan), privateDeviceLines(plan)];
  const [own, processes] = [ownLines(plan), processLines(plan)];
  if (!plan.isOrdinary || needsProc)
    return { common: "", commonPaths: [], own: system + devices + own + processes };
  const { fixedFolders, readOnlyFiles, ownFiles, deviceFolder } = plan;
  const covered = ownFiles.map(({ path }) => path);
  const commonPaths = [...fixedFolders, ...readOnlyFiles, ...covered, deviceFolder];
  return { common: system, commonPaths, own: devices + processes + own };
}

function systemLines(plan: MountPlan): string {
  const { systemMounts, devices } = plan;
  const lines = [
    ...systemMounts.map((mount) => systemReadOnly(mount, systemMounts)),
    plan.ownNetwork && systemMounts.length > 0 ? interfaceLines() : "",
    protectingLines(plan),
    ...devices.map((device) => bind(device)),
    bind({ source: plan.deviceFolder, target: "/dev", readOnly: false }),
    // All containers share the underlying directory. Mounts below it keep their own mode.
    line("rimrock", "/dev", "none", "remount,bind,ro,nosuid,noexec"),
  ];
  return lines.join("");
}

/** These are new file systems, so no two containers may copy them from one mount. */
function privateDeviceLines({ sharedMemory }: MountPlan): string {
  const options = "newinstance,ptmxmode=0666,mode=620,nosuid,noexec";
  const terminals = line("rimrock-pts", "/dev/pts", "devpts", options);
  return terminals + (sharedMemory === undefined ? "" : sharedMemoryLine(sharedMemory.bytes));
}

export type ProtectedFiles = Pick<MountPlan, "fixedFolders" | "readOnlyFiles" | "ownFiles">;

export function protectingLines({ fixedFolders, readOnlyFiles, ownFiles }: ProtectedFiles): string {
  return [
    ...fixedFolders.map((path) => bind({ source: path, target: path, readOnly: false })),
    ...readOnlyFiles.map(readOnly),
    ...ownFiles.map(cover),
  ].join("");
}

/** sysfs shows the interfaces of the namespace that mounted it. The last line covers the first. */
function interfaceLines(): string {
  const stage = "/sys/devices/virtual/net";
  const shown = (target: string): string =>
    bind({ source: stage + target.slice("/sys".length), target, readOnly: true });
  const mounted = line("rimrock-sys", stage, "sysfs", "ro,nosuid,nodev,noexec");
  return mounted + shown("/sys/class/net") + shown(stage);
}

function ownLines(plan: MountPlan): string {
  const { hidden, temporaryFolder } = plan;
  const lines = [
    ...plan.volumes.map((volume) => bind(volume)),
    plan.readOnlyHost?.early ?? "",
    temporaryFolder === undefined
      ? ""
      : bind({ source: temporaryFolder, target: "/tmp", readOnly: false }),
    hidden === undefined ? "" : line("rimrock", hidden, "tmpfs", HIDING),
    ...plan.exposed.map((exposed) => bind(exposed, "X-mount.mkdir")),
    ...plan.volumesInTemporaryFolder.map((volume) => bind(volume, "X-mount.mkdir")),
    plan.readOnlyHost?.last ?? "",
  ];
  return lines.join("");
}

function processLines({ ownProcesses, guarded }: MountPlan): string {
  const own = ownProcesses ? line("rimrock-proc", "/proc", "proc", "nosuid,nodev,noexec") : "";
  return [own, ...guarded.map(readOnly)].join("");
}

function readOnly(path: string): string {
  return bind({ source: path, target: path, readOnly: true });
}

/** A directory appears empty. With nodev, a file cannot be opened at all. */
function cover({ path, isFolder }: OwnFile): string {
  return isFolder
    ? line("rimrock", path, "tmpfs", "ro,size=4k,mode=755")
    : line("/dev/null", path, "none", "bind,ro,nodev");
}

/** One page and a few inodes: just enough for the mount points of `exposed`. */
const HIDING = "size=4k,nr_inodes=256,mode=755,nosuid,nodev,X-mount.mkdir";

/** Includes submounts, except in a read-only bind, where they would stay writable. */
export function bind({ source, target, readOnly, covers = [], as }: Bind, option?: string): string {
  if (as !== undefined) return line(source, target, as.type, as.options);
  const options = [readOnly ? "bind,ro" : "rbind", ...(option === undefined ? [] : [option])];
  const path = source.startsWith("/") ? source : `./${source}`;
  return line(path, target, "none", options.join(",")) + covers.map(cover).join("");
}

/**
 * A mount with submounts is remounted in place to keep them, which means repeating its options.
 * Others get a read-only bind on top, because a cgroup file open for writing would block a remount.
 */
function systemReadOnly({ path, options }: HostMount, all: readonly HostMount[]): string {
  const kept = options.filter((option) => option !== "rw" && option !== "ro");
  const hasMore = all.some((other) => other.path.startsWith(`${path}/`));
  const how = hasMore ? ["remount", "bind", "ro"] : ["bind", "ro"];
  return line(hasMore ? "rimrock" : path, path, "none", [...how, ...kept].join(","));
}

function sharedMemoryLine(bytes: number | undefined): string {
  const size = bytes === undefined ? "" : `,size=${bytes}`;
  return line("rimrock-shm", "/dev/shm", "tmpfs", `mode=1777,nosuid,nodev${size}`);
}

export function line(source: string, target: string, type: string, options: string): string {
  return `${escaped(source)} ${escaped(respelled(target))} ${type} ${options} 0 0\n`;
}

/**
 * Spells a path unlike any existing mount. mount(8) skips a line that it finds already mounted,
 * which would leave a read-only target writable.
 */
function respelled(path: string): string {
  const slash = path.lastIndexOf("/");
  return `${path.slice(0, slash)}/.${path.slice(slash)}`;
}

/** fstab(5) writes a space as `\040`, and a leading `#` would start a comment. */
function escaped(path: string): string {
  return path.replace(
    /[\s\\#]/g,
    (character) => `\\${character.charCodeAt(0).toString(8).padStart(3, "0")}`,
  );
}
