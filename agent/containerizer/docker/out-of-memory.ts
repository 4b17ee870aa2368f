/**
 * Finds out whether a container that has ended was killed at its memory limit. Docker learns of the
 * kill and of the exit separately. On a busy machine it may report the kill after the exit, or
 * never, and in both cases leaves `OOMKilled` false.
 */
import { closeSync, constants, openSync, readSync } from "node:fs";
import { basename } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { errnoOf, ignoreErrors } from "../../system/files.ts";
import type { DockerContainer } from "./docker-launch.ts";
import { EXIT_CODE_KILLED, type Inspected } from "./inspected.ts";

/** A late event comes about 100 ms after the exit. */
const LATE_EVENT_MS = 1_000;
const POLL_MS = 50;
/** The kernel refuses a read that is shorter than the record. */
const RECORD_BYTES_MAX = 8_192;

export async function ranOutOfMemory(
  container: DockerContainer,
  found: Inspected,
): Promise<boolean> {
  if (found.isOutOfMemory || container.isOutOfMemory) return true;
  if (container.isDestroyed || found.memoryLimitBytes <= 0) return false;
  if (found.exitCode !== EXIT_CODE_KILLED) {
    // A shell can exit with any code after its child was killed. Ordinary exits must not wait for
    // an event, and a kill in a cgroup that the container created does not count.
    return isInKernelLog((cgroup) => basename(cgroup).includes(found.dockerId));
  }
  if (isInKernelLog((cgroup) => cgroup.includes(found.dockerId))) return true;
  for (let waitedMs = 0; waitedMs < LATE_EVENT_MS; waitedMs += POLL_MS) {
    await sleep(POLL_MS);
    if (container.isOutOfMemory) return true;
  }
  return false;
}

/**
 * The kernel names the cgroup whose limit caused a kill, and Docker puts the id into that name.
 * It logs only ten kills in five seconds, and most distributions let only root read the log.
 */
function isInKernelLog(matches: (cgroup: string) => boolean): boolean {
  const log = ignoreErrors(() => openSync("/dev/kmsg", constants.O_RDONLY | constants.O_NONBLOCK));
  if (log === undefined) return false;
  try {
    for (const record of recordsOf(log)) {
      if (matches(/oom_memcg=([^,]*)/.exec(record)?.[1] ?? "")) return true;
    }
    return false;
  } finally {
    closeSync(log);
  }
}

function* recordsOf(log: number): Generator<string> {
  const buffer = Buffer.alloc(RECORD_BYTES_MAX);
  for (;;) {
    try {
      const length = readSync(log, buffer);
      if (length === 0) return;
      yield buffer.toString("latin1", 0, length);
    } catch (cause) {
      // EPIPE: the next record was overwritten, and reading goes on. EAGAIN: there are no more.
      if (errnoOf(cause) !== "EPIPE") return;
    }
  }
}
