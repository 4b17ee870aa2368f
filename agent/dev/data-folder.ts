/**
 * The folder that holds a local cluster:
 *
 *   control-plane/    the control plane's state
 *   agents/<n>/       an agent's work directory
 *   logs/<name>.log   what each process prints
 *   root-secret       signs tokens, unless the environment has a root secret
 *   admin-token       the administrator's token
 *   closed            exists once a start has required credentials
 *   docker.json       with --docker, instead of agents/<n>/: what the cluster has in Docker
 *   processes.json    who runs now: the supervisor and its children
 *
 * 1. One supervisor at a time. The lock is an abstract socket named after the folder's inode, which
 *    is free the moment its holder ends. Without Linux, processes.json serves as the lock.
 * 2. A supervisor that was killed leaves children that are still ending; nothing starts before they
 *    have.
 */
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createServer, type Server } from "node:net";
import { join, resolve } from "node:path";
import { shellQuoted } from "../../worker/std/shell-words.ts";
import { errnoOf, ignoreErrors, makeDirectory } from "../system/files.ts";
import { readRecord } from "./machines/record.ts";
import {
  identifyProcess,
  isAlive,
  killNow,
  type ProcessIdentity,
  untilEnded,
} from "./supervised-process.ts";

/** What processes.json holds. */
export interface ProcessList {
  readonly supervisor: ProcessIdentity;
  readonly children: readonly (ProcessIdentity & { readonly name: string })[];
}

export interface DataFolder {
  readonly controlPlane: string;
  agent(number: number): string;
  /** Throws if the folder has agents of the other kind, whose volumes would be missing. */
  checkAgentKind(kind: "PROCESSES" | "MACHINES"): void;
  /** As the user would write it. */
  logFile(name: string): string;
  /** Records the children for the next start. Never fails. */
  writeProcesses(children: ProcessList["children"]): void;
  release(): void;
}

/** Longer than a killed supervisor's children take to end by themselves. */
const LEFTOVERS_END_MS = 3_000;
const LOG_BYTES = 10 * 1024 * 1024;

/** Creates the folder if needed and locks it, or throws. `given`: the path as typed. */
export async function openDataFolder(given: string): Promise<DataFolder> {
  const path = resolve(given);
  const processFile = join(path, "processes.json");
  if (given === "") throw new Error("--data is empty: specify a directory, or omit --data");
  createFolders(given);
  const lock = await takeLock(given, processFile);
  const writeProcesses = (children: ProcessList["children"]): void => {
    const supervisor = identifyProcess(process.pid);
    if (supervisor === undefined) return;
    const list: ProcessList = { supervisor, children };
    writeFileSync(`${processFile}.new`, JSON.stringify(list));
    renameSync(`${processFile}.new`, processFile);
  };
  // On a full disk the old list stays. Only a start after a crash reads it.
  const noteProcesses = (children: ProcessList["children"]): void => {
    try {
      writeProcesses(children);
    } catch (error) {
      process.stderr.write(`cannot write ${processFile} (${errnoOf(error)})\n`);
    }
  };
  // The lock of other systems must be there during the wait.
  if (lock === undefined) writeProcesses(readProcesses(processFile)?.children ?? []);
  await endLeftovers(path);
  writeProcesses([]);
  return {
    controlPlane: join(path, "control-plane"),
    agent: (number) => {
      const agent = join(path, "agents", String(number));
      makeDirectory(agent);
      return agent;
    },
    checkAgentKind: (kind) => checkAgentKind(given, kind),
    logFile: (name) => join(given, "logs", `${name}.log`),
    writeProcesses: noteProcesses,
    release: () => {
      noteProcesses([]);
      lock?.close();
    },
  };
}

function createFolders(folder: string): void {
  try {
    for (const name of ["control-plane", "agents", "logs"]) makeDirectory(join(folder, name));
    closeSync(openSync(join(folder, "processes.json"), "a"));
    rotateLargeLogs(join(folder, "logs"));
  } catch (error) {
    throw unusable(folder, error);
  }
}

/** Keeps one older file per log. */
function rotateLargeLogs(logs: string): void {
  for (const name of readdirSync(logs)) {
    const path = join(logs, name);
    if (name.endsWith(".log") && statSync(path).size > LOG_BYTES) renameSync(path, `${path}.old`);
  }
}

function checkAgentKind(folder: string, kind: "PROCESSES" | "MACHINES"): void {
  const beside = (suffix: string): string => `--data ${shellQuoted(join(folder, ".") + suffix)}`;
  if (kind === "PROCESSES" && readRecord(folder)?.machines)
    throw new Error(
      `the cluster in ${folder} was started with --docker: add --docker, ` +
        `or start a separate cluster with ${beside("-plain")}`,
    );
  if (kind === "MACHINES" && readdirSync(join(folder, "agents")).length > 0)
    throw new Error(
      `the cluster in ${folder} was started without --docker: start a separate cluster with ` +
        `--docker ${beside("-docker")}, or first delete that one with "rm -r ${shellQuoted(folder)}"`,
    );
}

async function takeLock(folder: string, processFile: string): Promise<Server | undefined> {
  const inUse = (pid: number | undefined): Error => {
    const owner = pid === undefined ? "another process" : `process ${pid}`;
    const hint = "stop it, or choose another directory with --data";
    return new Error(
      `a cluster is already running with the data directory ${folder} (${owner}): ${hint}`,
    );
  };
  if (process.platform !== "linux") {
    const supervisor = readProcesses(processFile)?.supervisor;
    if (supervisor !== undefined && isAlive(supervisor)) throw inUse(supervisor.pid);
    return undefined;
  }
  const { dev, ino } = statSync(folder);
  const lock = createServer((socket) => socket.destroy());
  return await new Promise((resolve, reject) => {
    lock.once("error", (error) => {
      if (errnoOf(error) !== "EADDRINUSE") return reject(unusable(folder, error));
      reject(inUse(readProcesses(processFile)?.supervisor.pid));
    });
    lock.listen(`\0rimrock-${dev}-${ino}`, () => resolve(lock.unref()));
  });
}

/** Waits for the children of the folder's last supervisor, and kills those that do not end. */
export async function endLeftovers(folder: string): Promise<void> {
  const children = readProcesses(join(folder, "processes.json"))?.children ?? [];
  const leftovers = children.filter((child) => child.pid !== process.pid && isAlive(child));
  if (await untilEnded(leftovers, LEFTOVERS_END_MS)) return;
  for (const leftover of leftovers) killNow(leftover);
  await untilEnded(leftovers, LEFTOVERS_END_MS);
}

function readProcesses(processFile: string): ProcessList | undefined {
  try {
    // Written by `writeProcesses` only, whole or not at all.
    return JSON.parse(readFileSync(processFile, "utf8")) as ProcessList;
  } catch {
    // The file is still empty.
    return undefined;
  }
}

function unusable(folder: string, cause: unknown): Error {
  const isOfRoot = ignoreErrors(() => statSync(join(folder, "processes.json")))?.uid === 0;
  const hint =
    errnoOf(cause) === "EACCES" && isOfRoot
      ? "a start with sudo has left root's files there. Use sudo again, delete that cluster " +
        `with "sudo rm -r ${shellQuoted(folder)}", or choose another directory with --data`
      : "choose another directory with --data";
  return new Error(`cannot write to ${folder} (${errnoOf(cause)}): ${hint}`);
}
