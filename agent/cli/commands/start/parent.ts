/** Notices that the program which started this one has ended, however it ended. */

import { readFileSync } from "node:fs";
import { readProcess } from "../../../containerizer/supervisor/process-table.ts";
import {
  askPs,
  identifyProcess,
  isAlive,
  type ProcessIdentity,
} from "../../../dev/supervised-process.ts";
import { errnoOf, ignoreErrors } from "../../../system/files.ts";

const WATCH_MS = 200;

/** Calls `listener` when the npm that started this process has ended, except by a hangup. */
export function watchNpm(listener: () => void): void {
  // npm does not survive SIGHUP under `nohup`. Without `nohup`, the signal stops this process too.
  let hasHungUp = false;
  process.once("SIGHUP", () => {
    hasHungUp = true;
  });
  // Node runs timers before it delivers pending signals.
  watchParent(() => setImmediate(() => hasHungUp || listener()));
}

/** Calls `listener`, possibly more than once, when the direct parent has ended. */
function watchParent(listener: () => void): void {
  const parent = process.ppid;
  setInterval(() => {
    if (process.ppid !== parent) listener();
  }, WATCH_MS).unref();
}

/** Also watches a program that started this one through npx, and Node's channel to a parent. */
export function watchCaller(listener: () => void): void {
  watchParent(listener);
  const callers = npmAndItsCaller().flatMap((pid) => identifyProcess(pid) ?? []);
  setInterval(() => {
    // The channel also closes when only a worker thread of the parent ends.
    if (process.connected === false || !callers.every(isRunning)) listener();
  }, WATCH_MS).unref();
}

/** Without /proc, `isAlive` starts a process, which is too slow to do several times a second. */
function isRunning(caller: ProcessIdentity): boolean {
  if (process.platform === "linux") return isAlive(caller);
  try {
    return process.kill(caller.pid, 0);
  } catch (error) {
    return errnoOf(error) === "EPERM";
  }
}

/** npm runs a command through `sh -c`, which some shells replace with the command. */
function npmAndItsCaller(): number[] {
  const isShell = /^\S*sh -c /.test(commandOf(process.ppid));
  const npm = isShell ? parentOf(process.ppid) : process.ppid;
  return commandOf(npm).startsWith("npm ") ? [npm, parentOf(npm)] : [];
}

function commandOf(pid: number): string {
  if (process.platform !== "linux") return askPs(pid, "args");
  const words = ignoreErrors(() => readFileSync(`/proc/${pid}/cmdline`, "utf8")) ?? "";
  return words.replaceAll("\0", " ");
}

function parentOf(pid: number): number {
  if (process.platform !== "linux") return Number(askPs(pid, "ppid"));
  return ignoreErrors(() => readProcess(pid))?.parentPid ?? 0;
}
