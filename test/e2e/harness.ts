/**
 * Real processes for tests: a local cluster, agents, commands. Nothing outlives its test: every
 * process has this run's marker in its environment and its folder under one temporary folder, and
 * `endEverything` (after each test) kills every process that matches either, and its descendants.
 */
import { type ChildProcess, type StdioOptions, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import type { ProcessList } from "../../agent/dev/data-folder.ts";
import { keepClusterLogs, keepLog } from "../support/evidence.ts";
import { findProcesses, killProcesses, type RunningProcess } from "../support/processes.ts";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const MARK = `RIMROCK_TEST=${randomUUID()}`;
const [MARK_NAME = "", MARK_VALUE = ""] = MARK.split("=");
/** Keeps commands away from the logins of the user who runs the tests. */
const XDG_CONFIG_HOME = join(tmpdir(), `rimrock-test-${MARK_VALUE}`);
const folders: string[] = [];
const logCopiers: (() => void)[] = [];
const cleanups: (() => Promise<unknown>)[] = [];

export interface TestProcess {
  readonly child: ChildProcess;
  readonly pid: number;
  /** Lines of stdout and of stderr so far. */
  readonly out: readonly string[];
  readonly err: readonly string[];
  /** Resolves with the exit code, or the signal's name. */
  readonly ended: Promise<number | NodeJS.Signals>;
}

/** Starts `command` in a process group of its own. */
export function startProcess(
  command: string,
  args: readonly string[],
  options: { cwd?: string; env?: Readonly<Record<string, string>>; stdio?: StdioOptions } = {},
): TestProcess {
  const child = spawn(command, args, {
    cwd: options.cwd ?? ROOT,
    detached: true,
    stdio: options.stdio ?? ["ignore", "pipe", "pipe"],
    env: {
      ...process.env,
      XDG_CONFIG_HOME,
      DATABASE_URL: "",
      ...options.env,
      [MARK_NAME]: MARK_VALUE,
    },
  });
  const out: string[] = [];
  const err: string[] = [];
  if (child.stdout) createInterface({ input: child.stdout }).on("line", (line) => out.push(line));
  if (child.stderr) createInterface({ input: child.stderr }).on("line", (line) => err.push(line));
  // After `close` every line has been read.
  const ended = once(child, "close").then(([code, signal]) => signal ?? code);
  if (child.pid === undefined) throw new Error(`${command} cannot be started`);
  keepLog([command, ...args].join(" ").slice(0, 500), () => [...out, ...err].join("\n"));
  return { child, pid: child.pid, out, err, ended };
}

export const textOf = ({ out, err }: TestProcess): string => [...out, ...err].join("\n");

/** Waits for the process to end, and throws with its output unless the exit code is 0. */
export async function succeed(started: TestProcess): Promise<TestProcess> {
  const end = await started.ended;
  if (end !== 0) throw new Error(`ended with ${end}:\n${textOf(started)}`);
  return started;
}

/** Waits until the output matches. Throws with the output if the process ends first. */
export function says(
  started: TestProcess,
  pattern: RegExp,
  { withinMs = 120_000 } = {},
): Promise<RegExpExecArray> {
  return until(() => pattern.exec(textOf(started)) ?? undefined, {
    what: () => `it says ${pattern}:\n${textOf(started)}`,
    withinMs,
    unless: () => started.child.exitCode !== null,
  });
}

export function rimrock(
  args: readonly string[],
  options: { cwd?: string; env?: Readonly<Record<string, string>>; root?: string } = {},
): TestProcess {
  const launcher = join(options.root ?? ROOT, "agent/bin/rimrock.mjs");
  return startProcess(process.execPath, [launcher, ...args], options);
}

export interface TestCluster extends TestProcess {
  readonly url: string;
  readonly dataDir: string;
  /** The running processes, according to the cluster's own records. */
  processes(): ProcessList;
  /**
   * For "supervisor", "control-plane", "front-door", "agent-1", ...; undefined during a restart.
   */
  pidOf(name: string): number | undefined;
}

export interface ClusterSettings {
  /** Another checkout to run. */
  readonly root?: string;
  readonly agents?: number;
  readonly dataDir?: string;
  readonly port?: number;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** `rimrock start`; resolves when its agents have joined. */
export async function startCluster(settings: ClusterSettings = {}): Promise<TestCluster> {
  const { agents = 1, dataDir = newFolder(), port = 0, args = [], env, root } = settings;
  logCopiers.push(keepClusterLogs(dataDir));
  const started = rimrock(
    ["start", ...["--data", dataDir, "--port", String(port), "--agents", String(agents)], ...args],
    { env, root },
  );
  const text = (): string => [...started.out, ...started.err].join("\n");
  const url = await until(() => /runs at (http:\S+),/.exec(text())?.[1], {
    what: () => `the cluster is up; it says:\n${text()}`,
    unless: () => started.child.exitCode !== null,
  });
  await until(() => started.out.some((line) => line.includes("Ctrl-C")), {
    what: () => `the agents have joined; it says:\n${text()}\n${logsOf(dataDir)}`,
    unless: () => started.child.exitCode !== null,
  });
  // Written by the supervisor, in this shape, whole or not at all.
  const processes = (): ProcessList =>
    JSON.parse(readFileSync(join(dataDir, "processes.json"), "utf8")) as ProcessList;
  const pidOf = (name: string): number | undefined =>
    name === "supervisor"
      ? processes().supervisor.pid
      : processes().children.find((child) => child.name === name)?.pid;
  return { ...started, url, dataDir, processes, pidOf };
}

/**
 * `rimrock-agent`, as started by hand: it and its tasks outlive whatever it talks to. The tasks are
 * plain processes unless `args` ask for more.
 */
export function startAgent(
  master: string,
  workDir: string,
  args: readonly string[] = [],
  env: Readonly<Record<string, string>> = {},
): TestProcess {
  const line = [join(ROOT, "agent/bin/rimrock-agent.mjs")];
  line.push("--master", master, "--work-dir", workDir, "--containerizer", "process", ...args);
  return startProcess(process.execPath, line, { env });
}

/**
 * Kills with SIGKILL the named process of the cluster; resolves when another has taken its place.
 */
export async function killAndAwaitRestart(cluster: TestCluster, name: string): Promise<number> {
  const before = await until(() => cluster.pidOf(name), { what: () => `${name} runs` });
  process.kill(before, "SIGKILL");
  const startMs = performance.now();
  await until(
    () => {
      const now = cluster.pidOf(name);
      return now !== undefined && now !== before;
    },
    { what: () => `${name} has been started again` },
  );
  return performance.now() - startMs;
}

/** A new folder that is removed after the test. */
export function newFolder(parent = tmpdir()): string {
  const folder = mkdtempSync(join(parent, "rimrock-test-"));
  folders.push(folder);
  return folder;
}

export function logsOf(dataDir: string): string {
  const logs = join(dataDir, "logs");
  try {
    return readdirSync(logs)
      .map((name) => `--- ${name}\n${readFileSync(join(logs, name), "utf8").slice(-4_000)}`)
      .join("\n");
  } catch {
    return "(no logs)";
  }
}

export async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = server.address();
  server.close();
  if (address === null || typeof address === "string") throw new Error("no TCP address");
  return address.port;
}

/**
 * The first value that is neither false nor undefined. Throws after `withinMs`, or at once when
 * `unless` holds.
 */
export async function until<T>(
  look: () => T | undefined | false | Promise<T | undefined | false>,
  {
    what,
    withinMs = 45_000,
    unless = () => false,
  }: { what: () => string; withinMs?: number; unless?: () => boolean },
): Promise<T> {
  const deadlineMs = performance.now() + withinMs;
  for (;;) {
    const value = await look();
    if (value !== undefined && value !== false) return value;
    if (unless() || performance.now() > deadlineMs) throw new Error(`never came true: ${what()}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

/** All running processes that a test started, directly or indirectly, tasks included. */
export function runningProcesses(within: readonly string[] = folders): readonly RunningProcess[] {
  return findProcesses([MARK, ...within]);
}

/** Makes the next `endEverything` run `cleanup`, once the processes have ended. */
export function atEnd(cleanup: () => Promise<unknown>): void {
  cleanups.push(cleanup);
}

/** Ends all that tests started and removes their folders. For `afterEach`. */
export async function endEverything(): Promise<void> {
  const end = (): boolean => killProcesses([MARK, ...folders]) === 0;
  await until(end, { what: () => `all have ended: ${JSON.stringify(runningProcesses())}` });
  for (const copyLogs of logCopiers.splice(0)) copyLogs();
  for (const folder of [...folders.splice(0), XDG_CONFIG_HOME])
    rmSync(folder, { recursive: true, force: true });
  await Promise.all(cleanups.splice(0).map((cleanup) => cleanup()));
}
