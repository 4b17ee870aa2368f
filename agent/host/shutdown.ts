/** How an agent process ends: signals, exit codes, and `rimrock-agent --shutdown`. */

import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { unreachable } from "../../worker/std/assert.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { untilNetworksReleased } from "../containerizer/network/networked-containerizer.ts";
import { TICKS_PER_SECOND } from "../containerizer/supervisor/process-table.ts";
import { errnoOf } from "../system/files.ts";
import { stopSignals } from "../system/hang-up.ts";
import { REMOVED_BY_MASTER, RESTART_WANTED } from "./exit-codes.ts";
import { gatewayFolder, stopGateway } from "./gateway-record.ts";
import type { AgentHost, LeaveReason } from "./host.ts";
import type { Log } from "./log.ts";
import { DISMISSED, sendToGuard } from "./on-trial.ts";
import { describeWorkDirectoryError, takeWorkDirectory } from "./stored/work-directory.ts";

/** The kernel reports its boot time in whole seconds. */
const CLOCK_SLACK_SECONDS = 2;
const POLL_MS = 100;
const PROGRESS_MS = 5_000;
/** The master has usually ended with the parent, so the agent does not wait long for it. */
const PARENT_ENDED_DEADLINE_MS = 1_000;
/** Killing all tasks takes milliseconds, unless the machine stalls. They must not be left over. */
const KILL_DEADLINE_MS = 10_000;
/** Covers the tasks' grace periods and a few retries of their last updates. */
const REPORTED_DEADLINE_MS = 120_000;

/**
 * SIGUSR1 also ends the tasks. The other signals leave them for the next agent process, except with
 * --die-with-parent: Ctrl-C also ends the parent, so no later agent would recover them.
 */
export function handleSignals(
  host: AgentHost,
  { dieWithParent, runtimeDirectory }: { dieWithParent: boolean; runtimeDirectory: string },
  log: Log,
): void {
  let ending = false;
  const endWithParent = (): void => {
    if (ending) return;
    ending = true;
    host.submit({ type: "SHUTDOWN", reason: "PARENT_ENDED" });
    setTimeout(async () => {
      for (let ms = 0; !host.isLeaving && ms < KILL_DEADLINE_MS; ms += POLL_MS)
        await sleep(POLL_MS);
      await untilNetworksReleased(runtimeDirectory);
      exit({ type: "PARENT_ENDED" }, log);
    }, PARENT_ENDED_DEADLINE_MS);
  };
  const leave = (): void => host.submit({ type: "SHUTDOWN", reason: "SIGNAL" });
  for (const signal of stopSignals()) {
    process.once(signal, dieWithParent ? endWithParent : leave);
  }
  process.once("SIGUSR1", () => {
    sendToGuard(DISMISSED);
    log(
      "shutting down: stopping all tasks, then exiting once the master has received their final status",
    );
    host.submit({ type: "SHUTDOWN", reason: "ASKED" });
    setTimeout(() => {
      log(
        "timed out reporting final task statuses to the master; the agent will report them when it next starts with this work directory",
      );
      host.leave({ type: "ASKED" });
    }, REPORTED_DEADLINE_MS);
  });
  // Work that was cut short cannot go on. The next process waits for the disk, and recovers.
  process.on("uncaughtExceptionMonitor", (cause) => {
    if (errnoOf(cause) !== "EROFS") return;
    log(`${cause.message}; the agent is exiting, and its tasks keep running`);
    process.exit(1);
  });
  // The log's reader may have exited, which must not crash the agent.
  process.stderr.on("error", () => {});
  if (!dieWithParent) return;
  for (const event of ["end", "close"]) process.stdin.once(event, endWithParent);
  process.stdin.on("error", () => {});
  process.stdin.resume();
}

export function exit(reason: LeaveReason, log: Log): never {
  switch (reason.type) {
    case "SIGNAL":
      log(
        "the agent is exiting; its tasks keep running, and the agent will recover them when it next starts with this work directory",
      );
      return process.exit(0);
    case "ASKED":
      log("shutdown complete: the agent and its tasks have stopped");
      return process.exit(0);
    case "PARENT_ENDED":
      log("the parent process exited, so the agent and its tasks are stopping");
      return process.exit(0);
    case "MASTER_SHUTDOWN": {
      const why = reason.message === "" ? "" : ` (${reason.message})`;
      log(`the master removed this agent${why}; its tasks were killed`);
      sendToGuard(DISMISSED);
      return process.exit(REMOVED_BY_MASTER);
    }
    case "UPGRADE":
      log("the agent is restarting to upgrade; its tasks keep running");
      return process.exit(RESTART_WANTED);
    case "CHECKPOINT_FAILED":
      return process.exit(1);
    default:
      return unreachable(reason);
  }
}

/** Waits for the agent to exit, passing progress messages to `say`. The error is a sentence. */
export async function shutDownRunning(
  path: string,
  say: (line: string) => void,
): Promise<Result<void, string>> {
  const nobody = `no agent is running with the work directory ${path}; specify the agent's directory with --work-dir`;
  if (!existsSync(join(path, "meta"))) return err(nobody);
  const taken = await takeWorkDirectory(path);
  if (taken.ok) {
    if (await stopGateway(gatewayFolder(path), "SIGTERM")) say("stopped the gateway process");
    taken.value.release();
    return err(nobody);
  }
  if (taken.error.code !== "IN_USE") return err(describeWorkDirectoryError(taken.error));
  const pid = Number(taken.error.pid);
  if (!isAgent(pid, join(path, "meta", "pid"))) {
    return err(`cannot find the process of the agent that uses ${path}; stop it manually`);
  }
  try {
    process.kill(pid, "SIGUSR1");
  } catch (cause) {
    return err(`cannot signal the agent that uses ${path} (process ${pid}): ${errnoOf(cause)}`);
  }
  say(`the agent (process ${pid}) is stopping its tasks`);
  let lastProgressMs = performance.now();
  while (isAgent(pid, join(path, "meta", "pid"))) {
    await sleep(POLL_MS);
    if (performance.now() - lastProgressMs < PROGRESS_MS) continue;
    lastProgressMs = performance.now();
    say(
      `the agent (process ${pid}) is still waiting for its tasks to exit, or for the master to receive their final status`,
    );
  }
  return ok(undefined);
}

/** Whether this process can have written `pidFile`. If the pid was reused, it started later. */
function isAgent(pid: number, pidFile: string): boolean {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
    const [state, ...fields] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    const bootSeconds = Number(/^btime (\d+)$/m.exec(readFileSync("/proc/stat", "latin1"))?.[1]);
    const startedSeconds = bootSeconds + Number(fields[18]) / TICKS_PER_SECOND;
    const wroteSeconds = statSync(pidFile).mtimeMs / 1_000;
    return state !== "Z" && startedSeconds <= wroteSeconds + CLOCK_SLACK_SECONDS;
  } catch {
    return false;
  }
}
