/** Pauses a container's logger, so that its log can be rotated without losing a line. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { type Stats, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { ignoreErrors, readIfReadable } from "../host/files.ts";
import { LOGGER_NAME } from "./logger.ts";
import { ProcessTable } from "./process-table.ts";

/** Argument: a process group. It continues when stdin closes, so also if the agent dies. */
const PAUSE_SCRIPT = `kill -s STOP -- "-$1" || exit
read -r rest
kill -s CONT -- "-$1"`;

const PAUSE_TIMEOUT_MS = 2_000;

/**
 * Runs `work` while no logger writes to the file; the command blocks once its pipe is full. A log
 * has no logger if Docker runs its task, or if an agent of an earlier release started it.
 */
export async function withLoggerPaused(log: Stats, work: () => Promise<void>): Promise<void> {
  const table = new ProcessTable();
  const copiers = (await table.snapshot()).filter((it) => it.parentPid === it.groupId);
  const logger = copiers.find(({ pid }) => isLoggerOf(pid, log));
  if (logger === undefined) return await work();
  const pause = spawn("/bin/sh", ["-c", PAUSE_SCRIPT, "rimrock-pause", String(logger.groupId)], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });
  await once(pause, "spawn");
  const resumed = once(pause, "exit");
  try {
    const deadlineMs = performance.now() + PAUSE_TIMEOUT_MS;
    while (performance.now() < deadlineMs) {
      const members = (await table.snapshot()).filter(({ groupId }) => groupId === logger.groupId);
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
  if (!readIfReadable(`/proc/${pid}/cmdline`)?.endsWith(`\0${LOGGER_NAME}\0`)) return false;
  const file = ignoreErrors(() => statSync(`/proc/${pid}/fd/1`));
  return file?.dev === dev && file.ino === ino;
}
