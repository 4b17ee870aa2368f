/**
 * The directory that becomes a container's /dev: symlinks and empty files, created once per set of
 * devices. Each container mounts the devices onto the files in its own namespace.
 */
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ok, type Result } from "../../../../worker/std/result.ts";
import { makeDirectory, tryFile } from "../../../system/files.ts";
import type { FileError } from "../../../system/types.ts";
import type { Bind } from "./mount-table.ts";

/** Every container has these, as in Mesos. Terminals come from /dev/pts. */
const BASE = ["null", "zero", "full", "random", "urandom", "tty"] as const;

const LINKS = {
  fd: "/proc/self/fd",
  stdin: "/proc/self/fd/0",
  stdout: "/proc/self/fd/1",
  stderr: "/proc/self/fd/2",
  ptmx: "pts/ptmx",
} as const;

export interface DeviceFolder {
  readonly path: string;
  readonly devices: readonly Bind[];
}

export interface DeviceFile {
  /** In the container's /dev. */
  readonly name: string;
  /** On the host. */
  readonly path: string;
  readonly isReadOnly?: true;
  /** For the device cgroup, like "rw". */
  readonly access?: string;
}

/** `more`: devices in addition to `BASE`. `own`: where to make one that is not shared. */
export function deviceFolder(
  runtimeDirectory: string,
  more: readonly DeviceFile[],
  own?: string,
): Result<DeviceFolder, FileError> {
  const base: readonly DeviceFile[] = BASE.map((name) => ({ name, path: `/dev/${name}` }));
  const files = [...base, ...more];
  const folder = ["dev", ...more.map(({ name }) => name)].join("+");
  const isPlain = folder.length < 200 && !folder.includes("/");
  const short = isPlain ? folder : createHash("sha256").update(folder).digest("hex");
  const path = own ?? join(`${runtimeDirectory}.devices`, short);
  const devices = files.map(({ name, path: source, isReadOnly }) => ({
    source,
    target: join(path, name),
    readOnly: isReadOnly === true,
  }));
  if (existsSync(path)) return ok({ path, devices });
  const fresh = `${path}.${process.pid}`;
  return tryFile("make", path, () => {
    rmSync(fresh, { recursive: true, force: true });
    makeDirectory(fresh, 0o755);
    for (const folder of ["pts", "shm"]) mkdirSync(join(fresh, folder));
    for (const { name } of files) {
      makeDirectory(dirname(join(fresh, name)), 0o755);
      writeFileSync(join(fresh, name), "");
    }
    for (const [name, target] of Object.entries(LINKS)) symlinkSync(target, join(fresh, name));
    // Publish it atomically, in case the agent dies halfway.
    renameSync(fresh, path);
    return { path, devices };
  });
}
