/**
 * The agent's folder: where everything lies in it, and the lock that keeps a second agent out.
 *
 *   meta/           checkpoints (checkpoint.ts), how containers ended (the containerizer), what has
 *                   left the checkpoint (history.ts), the API's last port (api/port.ts)
 *   api-token       what the API asks for (api/access.ts)
 *   resolvers/      the containers' resolv.conf (dns/container-files.ts)
 *   slaves/         sandboxes, in Mesos' layout (sandbox.ts)
 *   volumes/        persistent volumes (volumes.ts)
 *
 * The lock is a socket name of the kernel's, not a file: it goes with the process however that
 * ends, and cannot be stale. (Abstract Unix sockets: unix(7), Linux only. They are per network
 * namespace.) The name takes all 108 bytes there are: Node 20 fills shorter ones up with NULs,
 * later versions do not, and the kernel takes the two for different names.
 */
import {
  accessSync,
  chmodSync,
  constants,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createServer, type Server } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { CONTAINER_MARK } from "../../containerizer/supervisor/process-table.ts";
import { errnoOf, makeDirectory, WRITABLE_POLL_MS } from "../../system/files.ts";
import { releaseStartReserve } from "./reserve-space.ts";

export interface WorkDirectory {
  /** Absolute. */
  readonly path: string;
  readonly metaDirectory: string;
  readonly runtimeDirectory: string;
  release(): void;
}

type WorkDirectoryError =
  | { readonly code: "UNUSABLE"; readonly path: string; readonly errno: string }
  /** `pid`: from the other agent's pid file, if it wrote one. */
  | { readonly code: "IN_USE"; readonly path: string; readonly pid: string | undefined }
  /** A process other than an agent, such as a task, holds the lock's name. */
  | { readonly code: "NAME_TAKEN"; readonly path: string; readonly holder: string };

/** The size of `sun_path` in unix(7), including the leading NUL of an abstract name. */
const NAME_BYTES = 108;

/**
 * Ends the pid file. Releases that would not adopt a running gateway write one line break, which
 * makes the gateway free its addresses for them, however they were installed.
 */
export const ADOPTS_GATEWAY = "\n\n";

/** Makes the folders and takes the lock. */
export async function takeWorkDirectory(
  path: string,
): Promise<Result<WorkDirectory, WorkDirectoryError>> {
  const metaDirectory = join(path, "meta");
  const runtimeDirectory = join(metaDirectory, "runtime");
  const pidFile = join(metaDirectory, "pid");
  try {
    // Tasks that run as other users have to reach their sandboxes; `meta` is the agent's own.
    makeDirectory(join(path, "slaves"), 0o755);
    makeDirectory(join(path, "volumes"), 0o755);
    makeDirectory(runtimeDirectory, 0o700);
    chmodSync(metaDirectory, 0o700);
    const { dev, ino } = statSync(metaDirectory);
    const name = `rimrock-agent-${dev}-${ino}`;
    const release = await takeLock(name);
    if (release === undefined) {
      const pid = readPid(pidFile);
      const holder = holderOf(name);
      // An agent that has just taken the lock has not written its pid yet.
      const isAgent = holder === undefined || holder === pid || isLikeThisProcess(holder);
      if (isAgent) return err({ code: "IN_USE", path, pid: holder ?? pid });
      return err({ code: "NAME_TAKEN", path, holder });
    }
    releaseStartReserve(metaDirectory);
    writeFileSync(pidFile, `${process.pid}${ADOPTS_GATEWAY}`);
    return ok({ path, metaDirectory, runtimeDirectory, release });
  } catch (cause) {
    return err({ code: "UNUSABLE", path, errno: errnoOf(cause) });
  }
}

/** Whether the file system of `path` is mounted read-only, as after errors of its disk. */
export function isReadOnly(path: string): boolean {
  try {
    accessSync(path, constants.W_OK);
    return false;
  } catch (cause) {
    return errnoOf(cause) === "EROFS";
  }
}

/** Only a directory that has been in use is worth waiting for. Any other is a wrong option. */
export async function untilWritable(path: string, log: (line: string) => void): Promise<void> {
  const metaDirectory = join(path, "meta");
  if (!isReadOnly(metaDirectory)) return;
  log(`the file system of ${path} is read-only (EROFS); the agent starts once it is writable`);
  while (isReadOnly(metaDirectory)) await sleep(WRITABLE_POLL_MS);
}

const CHOOSE_ANOTHER = "choose another directory with --work-dir";

export function describeWorkDirectoryError(error: WorkDirectoryError): string {
  switch (error.code) {
    case "UNUSABLE":
      return `cannot use the work directory ${error.path}: ${error.errno}; ${CHOOSE_ANOTHER}`;
    case "IN_USE": {
      const who =
        error.pid === undefined ? "another agent" : `another agent (process ${error.pid})`;
      return `${who} is using the work directory ${error.path}; stop it, or ${CHOOSE_ANOTHER}`;
    }
    case "NAME_TAKEN":
      return (
        `process ${error.holder}, which is not an agent, holds the lock for the work directory ${error.path}; ` +
        "identify that process and stop it"
      );
  }
}

/** Returns a function that releases the lock, or undefined if another process holds it. */
async function takeLock(name: string): Promise<(() => void) | undefined> {
  const lock = await holdName(`\0${name}`.padEnd(NAME_BYTES, "\0"));
  if (lock === undefined) return undefined;
  // Also hold the unpadded name, which agents that leave the padding to Node use.
  const bare = await holdName(`\0${name}`);
  // If the name is in use but not listed, Node has padded it to the name that we hold.
  if (bare === undefined && socketInode(name, "BARE") !== undefined) {
    lock.close();
    return undefined;
  }
  return () => {
    lock.close();
    bare?.close();
  };
}

/** Holds the name until the server closes. Undefined: another process holds it. */
function holdName(name: string): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", (cause) => {
      if (errnoOf(cause) === "EADDRINUSE") resolve(undefined);
      else reject(cause);
    });
    server.listen(name, () => resolve(server.unref()));
  });
}

/** The process that holds the lock; undefined: it cannot be found. */
function holderOf(name: string): string | undefined {
  const inode = socketInode(name, "ANY");
  if (inode === undefined) return undefined;
  const link = `socket:[${inode}]`;
  return readdirSync("/proc").find((pid) => /^\d+$/.test(pid) && hasOpen(pid, link));
}

/** The inode of this abstract socket. ANY also matches trailing NULs, which show as `@`. */
function socketInode(name: string, form: "BARE" | "ANY"): string | undefined {
  const line = readFileSync("/proc/net/unix", "latin1")
    .split("\n")
    .find((each) => (form === "BARE" ? each : each.replace(/@+$/, "")).endsWith(` @${name}`));
  return line?.trim().split(/\s+/)[6];
}

function hasOpen(pid: string, link: string): boolean {
  try {
    const folder = `/proc/${pid}/fd`;
    return readdirSync(folder).some((name) => readlinkSync(join(folder, name)) === link);
  } catch {
    // The process has ended, has closed a descriptor, or belongs to another user.
    return false;
  }
}

/** Whether it runs the same program outside a container. Tasks may run Node too, but inside one. */
function isLikeThisProcess(pid: string): boolean {
  try {
    const isIn = (kind: string): string => readlinkSync(`/proc/${pid}/ns/${kind}`);
    const own = (kind: string): string => readlinkSync(`/proc/self/ns/${kind}`);
    const isSameProgram = readlinkSync(`/proc/${pid}/exe`) === readlinkSync("/proc/self/exe");
    const environment = readFileSync(`/proc/${pid}/environ`, "latin1");
    return (
      isSameProgram && isIn("mnt") === own("mnt") && !environment.includes(`${CONTAINER_MARK}=`)
    );
  } catch {
    return false;
  }
}

function readPid(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8").trim() || undefined;
  } catch {
    return undefined;
  }
}
