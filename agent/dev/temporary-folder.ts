/**
 * The data folder of a temporary cluster, and its removal with everything that still runs from it.
 *
 * The supervisor removes it when it stops, and the local proxy when the supervisor was killed. If
 * both were killed, the next temporary cluster does: the folder's name identifies its supervisor.
 */
import { createHash, randomBytes } from "node:crypto";
import {
  chmodSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  rmSync,
} from "node:fs";
import { hostname, tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { ProcessTable } from "../containerizer/supervisor/process-table.ts";
import { errnoOf, ignoreErrors } from "../system/files.ts";
import { BARE_ENVIRONMENT, captureProgram, removeTree } from "../system/programs.ts";
import { endLeftovers } from "./data-folder.ts";
import { removeFromDocker } from "./machines/inventory.ts";
import { identifyProcess, isAlive, killNow, untilEnded } from "./supervised-process.ts";

const NAME = /^rimrock-tmp-(\w{8})-(\d+)-(\d+)-\w{8}$/;
const KILLED_WAIT_MS = 5_000;
/** A task may fork between the search and the kill. */
const KILL_ROUNDS = 10;

/** Returns a new path for this process's cluster, without creating it. */
export function temporaryFolderPath(): string {
  const self = identifyProcess(process.pid);
  if (self === undefined) throw new Error("a local cluster needs /proc on Linux, and ps elsewhere");
  const parent = ignoreErrors(() => realpathSync(tmpdir())) ?? resolve(tmpdir());
  const owner = `${pidScope()}-${self.pid}-${self.startTicks}`;
  return join(parent, `rimrock-tmp-${owner}-${randomBytes(4).toString("hex")}`);
}

/** Containers and machines may share the directory, but cannot see each other's processes. */
function pidScope(): string {
  const namespace = ignoreErrors(() => readlinkSync("/proc/self/ns/pid"));
  return createHash("sha256").update(`${hostname()} ${namespace}`).digest("hex").slice(0, 8);
}

export function createTemporaryFolder(folder: string): void {
  try {
    mkdirSync(folder, { mode: 0o700 });
    // Tasks that run as other users have to reach their sandboxes.
    chmodSync(folder, 0o711);
  } catch (error) {
    const hint = "set TMPDIR to a writable directory";
    throw new Error(`cannot write to ${dirname(folder)} (${errnoOf(error)}): ${hint}`);
  }
}

/** Removes this user's temporary folders in `parent` whose supervisors have ended. */
export async function removeAbandonedFolders(
  parent: string,
  report: (line: string) => void,
): Promise<void> {
  const ownScope = pidScope();
  for (const name of ignoreErrors(() => readdirSync(parent)) ?? []) {
    const [, scope, pid, ticks] = NAME.exec(name) ?? [];
    if (scope !== ownScope || isAlive({ pid: Number(pid), startTicks: Number(ticks) })) continue;
    const folder = join(parent, name);
    const stats = ignoreErrors(() => lstatSync(folder));
    if (stats?.isDirectory() && stats.uid === process.geteuid?.())
      await removeTemporaryFolder(folder, report);
  }
}

export async function removeTemporaryFolder(
  folder: string,
  report: (line: string) => void,
): Promise<void> {
  await endLeftovers(folder);
  await removeFromDocker(folder, report);
  // Without Linux, all tasks ran in Docker.
  if (process.platform !== "linux") return rmSync(folder, { recursive: true, force: true });
  await killTasks(folder);
  if ((await removeTree(folder)).ok) return;
  // Tasks may leave read-only directories, as Go's module cache does.
  const options = { env: BARE_ENVIRONMENT, stdio: "ignore" } as const;
  await captureProgram("chmod", ["-R", "u+rwX", "--", folder], options);
  const removed = await removeTree(folder);
  if (!removed.ok) report(`cannot remove ${folder}: ${removed.error}`);
}

/** An agent that was killed, or ran out of time, leaves its tasks to a start that never comes. */
async function killTasks(folder: string): Promise<void> {
  const signs = ["MESOS_SANDBOX", "MESOS_DIRECTORY"].map((name) => `\0${name}=${folder}/`);
  const isTask = (pid: number): boolean => {
    const environment = `\0${ignoreErrors(() => readFileSync(`/proc/${pid}/environ`, "utf8"))}`;
    return signs.some((sign) => environment.includes(sign));
  };
  for (let round = 0; round < KILL_ROUNDS; round++) {
    const all = await new ProcessTable().snapshot();
    const marked = new Set(all.map(({ pid }) => pid).filter(isTask));
    // A task leads a session, which also holds those of its children that cleared their variables.
    const tasks = all.filter(
      ({ pid, sessionId, state }) => state !== "Z" && (marked.has(pid) || marked.has(sessionId)),
    );
    if (tasks.length === 0) return;
    for (const task of tasks) killNow(task);
    await untilEnded(tasks, KILLED_WAIT_MS);
  }
}

const LOG_LINES = 10;

/** The last lines of each log, for an error that outlives the folder. */
export function logTails(folder: string): string[] {
  const logs = join(folder, "logs");
  return (ignoreErrors(() => readdirSync(logs)) ?? []).flatMap((name) => {
    const text = ignoreErrors(() => readFileSync(join(logs, name), "utf8").trim()) ?? "";
    const lines = text === "" ? [] : text.split("\n").slice(-LOG_LINES);
    return lines.map((line) => `${name}: ${line}`);
  });
}
