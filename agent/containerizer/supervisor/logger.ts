/**
 * The logger: a small shell beside the supervisor that copies a command's output from two pipes to
 * its log files. Like the supervisor, it outlives the agent. It exits when the last writer has.
 *
 * A command must not hold the files itself: `> /dev/stdout` opens its output again, which truncates
 * a file. Node's pipes are sockets, which cannot be opened that way, so the shell makes them.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, fchmodSync, openSync, type Stats, statSync } from "node:fs";
import { Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { assert } from "../../../worker/std/assert.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { LaunchError } from "../containerizer.ts";
import { errnoOf, ignoreErrors, readIfReadable } from "../host/files.ts";
import { isAlive } from "./ends.ts";
import { type HostTools, SYSTEM_PATH } from "./host-tools.ts";
import type { SandboxOutput } from "./output.ts";
import { bootId, ProcessTable } from "./process-table.ts";
import type { ProcessIdentity } from "./records.ts";

const NAME = "rimrock-logger";

/**
 * Each reader reports its PID, and waits until the agent has opened its pipe (descriptor 4) and
 * closed the socket (3). cat(1) fails on a full disk; it starts again, so that the command gets no
 * SIGPIPE.
 */
const SCRIPT = `copy() {
  exec 4<&0
  read -r self rest </proc/self/stat
  echo "$1 $self" >&3
  read -r rest <&3
  exec 3<&- 4<&-
  until cat; do sleep 0.1; done
}
: | copy stdout 2>/dev/null &
: | copy stderr >&2 2>/dev/null &
exec 3<&-
wait`;

/** Argument: a process group. It continues when stdin closes, so also if the agent dies. */
const PAUSE_SCRIPT = `kill -s STOP -- "-$1" || exit
read -r rest
kill -s CONT -- "-$1"`;

/** A process that has escaped its container may hold a pipe for ever. */
const DRAIN_TIMEOUT_MS = 2_000;
const PAUSE_TIMEOUT_MS = 2_000;

export interface Logger {
  /** The text of `<id>.logger`: the boot id and the logger's /proc/<pid>/stat. */
  readonly record: string;
  /** The write ends. The caller closes them. */
  readonly pipes: SandboxOutput;
}

/** `files`: open for appending. The caller closes them. */
export async function startLogger(
  files: SandboxOutput,
  tools: HostTools,
): Promise<Result<Logger, LaunchError>> {
  const opened: number[] = [];
  let control: unknown;
  try {
    const child = spawn(tools.sh, ["-c", SCRIPT, NAME], {
      cwd: "/",
      detached: true,
      env: { PATH: SYSTEM_PATH, LC_ALL: "C" },
      stdio: ["ignore", files.stdout, files.stderr, "pipe"],
    });
    child.unref();
    await once(child, "spawn");
    control = child.stdio[3];
    assert(control instanceof Socket, "node:child_process makes its pipes of sockets");
    const readers = await readersOf(control);
    // The shell exits only if it cannot fork.
    if (readers === undefined)
      return err({ code: "SPAWN_FAILED", path: tools.sh, errno: "EAGAIN" });
    for (const pid of readers) {
      const pipe = openSync(`/proc/${pid}/fd/4`, constants.O_WRONLY);
      opened.push(pipe);
      // The command may become any user. Only who can inspect a holder can reach a pipe.
      fchmodSync(pipe, 0o666);
    }
    const [stdout = -1, stderr = -1] = opened;
    const record = `${bootId()} ${readIfReadable(`/proc/${child.pid}/stat`)}`;
    return ok({ record, pipes: { stdout, stderr } });
  } catch (cause) {
    for (const pipe of opened) closeSync(pipe);
    return err({ code: "SPAWN_FAILED", path: tools.sh, errno: errnoOf(cause) });
  } finally {
    if (control instanceof Socket) control.destroy();
  }
}

/** The PIDs of the readers of stdout and stderr; undefined if the logger exits first. */
function readersOf(control: Socket): Promise<readonly string[] | undefined> {
  return new Promise((resolve) => {
    let text = "";
    control.on("data", (data) => {
      text += String(data);
      const stdout = /^stdout (\d+)\n/m.exec(text)?.[1];
      const stderr = /^stderr (\d+)\n/m.exec(text)?.[1];
      if (stdout !== undefined && stderr !== undefined) resolve([stdout, stderr]);
    });
    control.on("error", () => resolve(undefined));
    control.on("close", () => resolve(undefined));
  });
}

/** For a container whose processes are gone: resolves when their output is in the files. */
export async function loggerDrained(logger: ProcessIdentity | undefined): Promise<void> {
  const deadlineMs = performance.now() + DRAIN_TIMEOUT_MS;
  for (let pauseMs = 1; performance.now() < deadlineMs; pauseMs = Math.min(2 * pauseMs, 50)) {
    if (logger === undefined || !isAlive(logger)) return;
    await sleep(pauseMs);
  }
}

/**
 * Runs `work` while no logger writes to the file; the command blocks once its pipe is full. A log
 * has no logger if Docker runs its task, or if an agent of an earlier release started it.
 */
export async function withLoggerPaused(log: Stats, work: () => Promise<void>): Promise<void> {
  const table = new ProcessTable();
  const leaders = (await table.snapshot()).filter(({ pid, groupId }) => pid === groupId);
  const logger = leaders.find(({ pid }) => isLoggerOf(pid, log));
  if (logger === undefined) return await work();
  const pause = spawn("/bin/sh", ["-c", PAUSE_SCRIPT, "rimrock-pause", String(logger.pid)], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });
  await once(pause, "spawn");
  const resumed = once(pause, "exit");
  try {
    const deadlineMs = performance.now() + PAUSE_TIMEOUT_MS;
    while (performance.now() < deadlineMs) {
      const members = (await table.snapshot()).filter(({ groupId }) => groupId === logger.pid);
      if (members.every(({ state }) => state === "T" || state === "Z")) break;
      await sleep(1);
    }
    await work();
  } finally {
    pause.stdin.destroy();
    await resumed;
  }
}

function isLoggerOf(pid: number, { dev, ino }: Stats): boolean {
  if (!readIfReadable(`/proc/${pid}/cmdline`)?.endsWith(`\0${NAME}\0`)) return false;
  return [1, 2].some((descriptor) => {
    const file = ignoreErrors(() => statSync(`/proc/${pid}/fd/${descriptor}`));
    return file?.dev === dev && file.ino === ino;
  });
}
