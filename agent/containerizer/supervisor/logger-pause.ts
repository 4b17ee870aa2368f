/** Pauses a container's logger, so that its log can be rotated without losing a line. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readlinkSync, type Stats, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { ignoreErrors, readIfReadable } from "../../system/files.ts";
import { LOGGER_NAME } from "./logger.ts";
import { ProcessTable } from "./process-table.ts";

/** Stops each PID that it reads. They continue when stdin closes, so also if the agent dies. */
const PAUSE_SCRIPT = `while read -r pid; do kill -s STOP "$pid" && stopped="$stopped $pid"; done
kill -s CONT $stopped`;

const PAUSE_TIMEOUT_MS = 2_000;
const STDOUT = 1;
const STDERR = 2;

/**
 * Runs `work` while no logger writes to the file; the command blocks once its pipe is full. A log
 * has no logger if Docker runs its task, or if an agent of an earlier release started it.
 *
 * `hasWriter` tells `work` that a process may still write: the logger did not stop in time, or the
 * task has redirected its own output to the file. Stopping that task would be visible to it.
 */
export async function withLoggerPaused(
  log: Stats,
  work: (pause: { readonly hasWriter: boolean }) => Promise<void>,
): Promise<void> {
  const table = new ProcessTable();
  const processes = await table.snapshot();
  const copier = processes.find(({ pid }) => isLogger(pid) && writesTo(pid, log));
  const isRedirected = processes.some(
    ({ pid, groupId }) =>
      groupId !== copier?.groupId &&
      [STDOUT, STDERR].some((it) => hasLogName(pid, it) && writesTo(pid, log, it)),
  );
  if (copier === undefined) return await work({ hasWriter: isRedirected });
  const pause = spawn("/bin/sh", ["-c", PAUSE_SCRIPT, "rimrock-pause"], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });
  await once(pause, "spawn");
  // If the shell is killed, the wait below times out.
  pause.stdin.on("error", () => {});
  const resumed = once(pause, "exit");
  try {
    const deadlineMs = performance.now() + PAUSE_TIMEOUT_MS;
    let isPaused = false;
    while (performance.now() < deadlineMs) {
      // The supervisor is in the same process group, and must keep running.
      const running = (await table.snapshot()).filter(
        ({ pid, groupId, state }) =>
          groupId === copier.groupId && state !== "T" && writesTo(pid, log),
      );
      isPaused = running.length === 0;
      if (isPaused) break;
      for (const { pid } of running) pause.stdin.write(`${pid}\n`);
      await sleep(1);
    }
    await work({ hasWriter: isRedirected || !isPaused });
  } finally {
    pause.stdin.destroy();
    await resumed;
  }
}

function isLogger(pid: number): boolean {
  return readIfReadable(`/proc/${pid}/cmdline`)?.endsWith(`\0${LOGGER_NAME}\0`) === true;
}

/** Rules out other programs' files without a `stat`, which would block on a hung network mount. */
function hasLogName(pid: number, descriptor: number): boolean {
  const path = ignoreErrors(() => readlinkSync(`/proc/${pid}/fd/${descriptor}`));
  return path !== undefined && /\/std(?:out|err)$/.test(path);
}

function writesTo(pid: number, { dev, ino }: Stats, descriptor: number = STDOUT): boolean {
  const file = ignoreErrors(() => statSync(`/proc/${pid}/fd/${descriptor}`));
  return file?.dev === dev && file.ino === ino;
}
