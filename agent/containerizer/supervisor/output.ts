/** The files in a sandbox that a command's output goes to. */
import {
  chownSync,
  closeSync,
  constants,
  fchownSync,
  fstatSync,
  lstatSync,
  openSync,
  renameSync,
  writeSync,
} from "node:fs";
import { isAbsolute, join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { errnoOf, ignoreErrors } from "../../system/files.ts";
import type { Account } from "../../system/types.ts";
import type { LaunchError, StandardStreams } from "../containerizer.ts";

const { O_APPEND, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_WRONLY } = constants;

/** Used as an errno, since the system has none for this case. */
export const NOT_ABSOLUTE = "not an absolute path";

export type SandboxOutput = Omit<StandardStreams, "stdin">;

/** Opens `stdout` and `stderr` for appending, and gives them and the sandbox to `account`. */
export function openOutput(
  sandboxDirectory: string,
  account: Account | undefined,
): Result<SandboxOutput, LaunchError> {
  const opened: number[] = [];
  let path = sandboxDirectory;
  try {
    if (!isAbsolute(path)) return err({ code: "SANDBOX_UNUSABLE", path, errno: NOT_ABSOLUTE });
    if (account !== undefined) chownSync(path, account.userId, account.groupId);
    for (const name of ["stdout", "stderr"]) {
      path = join(sandboxDirectory, name);
      // O_NOFOLLOW: an agent that runs as root would write wherever a symlink points.
      // O_NONBLOCK: a FIFO that the task left before its restart would block the agent.
      const file = openSync(path, O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_NONBLOCK, 0o644);
      opened.push(file);
      // A restarted task must not get to own, or write to, a device or someone else's file.
      const stat = fstatSync(file);
      if (!stat.isFile() || stat.nlink > 1) throw new Error("it is a hard link or a special file");
      if (account !== undefined) fchownSync(file, account.userId, account.groupId);
    }
    const [stdout = -1, stderr = -1] = opened;
    return ok({ stdout, stderr });
  } catch (cause) {
    for (const file of opened) closeSync(file);
    return err({ code: "SANDBOX_UNUSABLE", path, errno: errnoOf(cause) });
  }
}

/** Moves a spare's open output files into a sandbox. Fails on a taken name or another device. */
export function placeOutput(
  sandboxDirectory: string,
  files: { readonly stdout: string; readonly stderr: string },
  account: Account | undefined,
): boolean {
  try {
    if (account !== undefined) chownSync(sandboxDirectory, account.userId, account.groupId);
    for (const name of ["stdout", "stderr"] as const) {
      const path = join(sandboxDirectory, name);
      if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) return false;
      if (account !== undefined) chownSync(files[name], account.userId, account.groupId);
      // rename does not follow a symlink that has appeared since the check.
      renameSync(files[name], path);
    }
    return true;
  } catch {
    // The caller falls back to `openOutput`, which reports the cause.
    return false;
  }
}

/** Appends a line to a task's stderr before the command starts. `account`: the new owner. */
export function tellTask(sandboxDirectory: string, line: string, account?: Account): void {
  // The launch reports an unwritable sandbox.
  const output = openOutput(sandboxDirectory, account);
  if (!output.ok) return;
  // If the disk is full, the task's status still carries the message.
  ignoreErrors(() => writeSync(output.value.stderr, `${line}\n`));
  closeSync(output.value.stdout);
  closeSync(output.value.stderr);
}
