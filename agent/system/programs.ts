/** Runs the host's programs. */

import { type ChildProcess, type SpawnOptions, spawn } from "node:child_process";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { errnoOf } from "./files.ts";
import type { Account } from "./types.ts";

export const SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/** The C locale keeps messages in English, which callers match on. */
export const BARE_ENVIRONMENT = { PATH: SYSTEM_PATH, LC_ALL: "C" };
/** Characters kept from the end of each stream. */
const STDOUT_KEPT = 4 * 1_048_576;
const STDERR_KEPT = 1_000;

interface Exit {
  /** Null if a signal ended the program, or `error` is set. */
  readonly code: number | null;
  readonly signal?: string | null;
  /** The program could not be started, or was aborted. */
  readonly error?: Error;
  readonly stderr: string;
}

/** Runs a program to its end and collects the streams that are pipes. Never rejects. */
export async function captureProgram(
  file: string,
  argv: readonly string[],
  options: SpawnOptions & { readonly input?: string; readonly stdoutKept?: number },
): Promise<Exit & { readonly stdout: string }> {
  const { stdoutKept = STDOUT_KEPT } = options;
  let stdout = "";
  try {
    const child = spawn(file, argv, options);
    child.stdout?.setEncoding("utf8").on("data", (text: string) => {
      stdout = (stdout + text).slice(-stdoutKept);
    });
    // If the program does not read its input, its exit status shows that.
    child.stdin?.on("error", () => {}).end(options.input);
    return { ...(await exitOf(child)), stdout };
  } catch (cause) {
    const error = cause instanceof Error ? cause : new Error(String(cause));
    return { code: null, error, stdout, stderr: "" };
  }
}

/** Whether the program exits with status 0 in an empty environment. */
export async function succeeds(file: string, argv: readonly string[]): Promise<boolean> {
  return (await captureProgram(file, argv, { stdio: "ignore", env: {} })).code === 0;
}

/**
 * Removes a task's directory, except what is on other file systems. The error is a clause.
 *
 * Node's `rm` works by path, so a task could swap a directory for a symlink between the check and
 * the descent. rm(1) works by descriptor.
 */
export async function removeTree(...paths: readonly string[]): Promise<Result<void, string>> {
  // Without a path, find(1) would start in the current directory.
  if (paths.length === 0) return ok(undefined);
  const removed = await runRm(paths);
  if (removed.ok || process.geteuid?.() === 0) return removed;
  // Only root can empty a read-only directory, such as those of Go's module cache. Files keep their
  // modes, because they may have hard links elsewhere. The second attempt reports what is left.
  const locked = [...paths, "-xdev", "-type", "d", "!", "-perm", "-700"];
  await captureProgram("find", [...locked, "-exec", "chmod", "u+rwx", "{}", ";"], {
    env: BARE_ENVIRONMENT,
    stdio: "ignore",
  });
  return runRm(paths);
}

async function runRm(paths: readonly string[]): Promise<Result<void, string>> {
  const argv = ["-rf", "--one-file-system", "--", ...paths];
  const { code, error, stderr } = await captureProgram("rm", argv, {
    env: { PATH: "/usr/bin:/bin", LC_ALL: "C" },
    stdio: ["ignore", "ignore", "pipe"],
  });
  if (code === 0) return ok(undefined);
  return err(error?.message ?? stderr.trim().split("\n").at(-1) ?? `rm exited with code ${code}`);
}

export interface ProgramOptions {
  readonly directory: string;
  /** Default: the agent's. */
  readonly account?: Account;
  /** Aborting sends SIGTERM. */
  readonly signal?: AbortSignal;
  /** A descriptor or a stream. Default: empty input. */
  readonly stdin?: number | Readable;
  /** An exit status that is only a warning, unless stderr matches `unless`. */
  readonly warning?: { readonly status: number; readonly unless?: RegExp };
  /** Replaces `BARE_ENVIRONMENT`. */
  readonly environment?: NodeJS.ProcessEnv;
}

/** If `consume` fails, the program is ended and that error is returned. The error is a clause. */
export async function runProgram(
  [file, ...argv]: readonly [string, ...string[]],
  { directory, account, signal, stdin, environment, warning }: ProgramOptions,
  consume?: (stdout: Readable) => Promise<Result<void, string>>,
): Promise<Result<void, string>> {
  const isStream = typeof stdin === "object";
  const child = spawn(file, argv, {
    cwd: directory,
    env: environment ?? BARE_ENVIRONMENT,
    stdio: [isStream ? "pipe" : (stdin ?? "ignore"), consume ? "pipe" : "ignore", "pipe"],
    signal,
    uid: account?.userId,
    gid: account?.groupId,
  });
  const exited = exitOf(child);
  const stop = (): boolean => child.pid !== undefined && child.kill("SIGTERM");
  // The stream or the program reports why a pipeline failed.
  const fed = isStream && child.stdin ? pipeline(stdin, child.stdin).catch(stop) : undefined;
  const consumed = child.pid && child.stdout ? await consume?.(child.stdout) : undefined;
  // With its output unread, the program would block forever.
  if (consumed?.ok === false) stop();
  const [exit] = await Promise.all([exited, fed]);
  if (consumed?.ok === false) return consumed;
  const isWarning = exit.code === warning?.status && warning.unless?.test(exit.stderr) !== true;
  return exit.code === 0 || isWarning ? ok(undefined) : err(describeExit(file, exit));
}

export function exitOf(child: ChildProcess): Promise<Exit> {
  let stderr = "";
  child.stderr?.setEncoding("utf8").on("data", (text: string) => {
    stderr = (stderr + text).slice(-STDERR_KEPT);
  });
  return new Promise((resolve) => {
    child.on("error", (error) => resolve({ code: null, error, stderr }));
    child.once("close", (code, signal) => resolve({ code, signal, stderr }));
  });
}

/** tar's closing lines, which follow the line with the cause. */
const TAR_TRAILER =
  /^tar: (Child returned|Error is not recoverable|Exiting with failure|Error exit delayed|Skipping to next)/;

export function describeExit(file: string, { code, signal, error, stderr }: Exit): string {
  if (error !== undefined) {
    const errno = errnoOf(error);
    if (errno === "ABORT_ERR") return `${file} was canceled`;
    return errno === "ENOENT" ? `${file} is not installed on this agent` : `${file}: ${errno}`;
  }
  const how = signal ? `was killed by ${signal}` : `exited with status ${code}`;
  const lines = stderr.trim().split("\n");
  const cause = lines.findLast((line) => !TAR_TRAILER.test(line)) ?? lines.at(-1) ?? "";
  return `${file} ${how}${cause === "" ? "" : ` (${cause})`}`;
}
