/**
 * Gets a cgroup v2 subtree from systemd, which owns the rest of the tree (CGROUP_DELEGATION.md).
 *
 * The subtree is a scope beside the agent's service. The service's own cgroup would not do: while
 * its children have controllers it can take no process, so systemd could not restart the agent.
 * A scope ends with its last process. A holder, `cat` on a pipe, keeps it while this process runs.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { fileError, makeDirectory, readIfReadable, tryFile } from "../../system/files.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit, exitOf } from "../../system/programs.ts";
import type { FileError } from "../../system/types.ts";
import { describeLaunchError } from "../containerizer.ts";
import { writeCgroupFile } from "./cgroup-file.ts";
import { weightOf } from "./controllers/cpu.ts";
import { detectHierarchy, directoryOf, type Hierarchy } from "./hierarchy.ts";

export interface Scope {
  /** Like "rimrock-tasks.scope". */
  readonly unit: string;
  /** Thousandths of CPUs, which become the weight against the machine's other programs. */
  readonly cpus?: number;
  /** Default: chosen by the agent's own slice. */
  readonly slice?: string;
  readonly log?: (line: string) => void;
}

/** In the work directory. Names the parent cgroup that systemd last delegated. */
export const CGROUP_ROOT_FILE = "meta/cgroup-root";
const OWN_SLICE = "rimrock.slice";
/** The previous agent's scope may be ending, or another agent may be creating it. */
const TRIES = 5;
const PAUSE_MS = 200;
const RETRY_MS = 10_000;

/**
 * Returns the parent cgroup for containers, or undefined if systemd does not manage a v2 tree here.
 * The error is a clause.
 */
export async function delegatedRoot(scope: Scope): Promise<Result<string | undefined, string>> {
  if (process.geteuid?.() !== 0) return ok(undefined);
  const hierarchy = detectHierarchy();
  if (!hierarchy.ok || !isSystemdTree(hierarchy.value)) return ok(undefined);
  for (let tries = 1; ; tries++) {
    const [file, ...argv] = (await cgroupOf(scope)) ? (["cat"] as const) : createCommand(scope);
    const holder = spawn(file, argv, { cwd: "/", env: BARE_ENVIRONMENT, detached: true });
    const held = await hold(scope, holder, directoryOf(hierarchy.value, "cpu", ""));
    if (held.ok) {
      for (const pipe of holder.stdio) if (pipe instanceof Socket) pipe.unref();
      holder
        .once("exit", () => void holdAgain({ ...scope, slice: held.value.split("/").at(-2) }))
        .unref();
      await setWeight(scope, held.value);
      return ok(`${held.value}/tasks`);
    }
    holder.stdin?.destroy();
    if (tries === TRIES) return err(`systemd did not delegate ${scope.unit}: ${held.error}`);
    await sleep(PAUSE_MS * tries);
  }
}

export function isSystemdTree({ version }: Hierarchy): boolean {
  return version === 2 && existsSync("/run/systemd/system");
}

/** 0 if it is unknown. */
export async function systemdVersion(): Promise<number> {
  return Number(/^systemd (\d+)/.exec((await systemctl("--version")).stdout)?.[1] ?? 0);
}

/** systemd would undo a `cpu.idle` that it has not set itself. The error is a clause. */
export async function makeIdle(slice: string): Promise<Result<void, string>> {
  const exit = await systemctl("set-property", "--runtime", slice, "CPUWeight=idle");
  if (exit.code === 0) return ok(undefined);
  return err(`cannot set the CPU weight of ${slice}: ${describeExit("systemctl", exit)}`);
}

/** An operator has stopped the scope, and its tasks may take a while to exit. */
async function holdAgain(scope: Scope): Promise<void> {
  do await sleep(PAUSE_MS, undefined, { ref: false });
  while ((await systemctl("is-active", scope.unit)).stdout.trim() === "deactivating");
  const held = await delegatedRoot(scope);
  if (held.ok) return;
  scope.log?.(`tasks cannot start, because ${held.error}; retrying`);
  setTimeout(() => void holdAgain(scope), RETRY_MS).unref();
}

/**
 * Fails while the scope above `directory` is stopped. A container would be killed with the old
 * scope, or its cgroup would keep systemd from creating the new one.
 */
export function checkHeld(directory: string): Result<void, FileError> {
  const isLost =
    directory.endsWith(".scope/tasks") &&
    !readIfReadable(join(directory, "../holder/cgroup.procs"));
  if (!isLost) return ok(undefined);
  return err(fileError("create the cgroup", directory, new Error("systemd has stopped the scope")));
}

function createCommand({ unit, slice: given }: Scope): readonly [string, ...string[]] {
  const own = readIfReadable("/proc/self/cgroup") ?? "";
  const [, slice = "system.slice", service] =
    /^0::(?:\/([^/]+\.slice))+\/([^/]+\.service)$/m.exec(own) ?? [];
  // Units stop in reverse order: the agent, its tasks, and then the network and the mounts.
  const properties = [
    "Delegate=yes",
    "TasksMax=infinity",
    "After=network.target network-online.target local-fs.target remote-fs.target",
    ...(service === undefined ? [] : [`Before=${service}`]),
  ];
  return [
    "systemd-run",
    ...["--scope", "--quiet", "--collect", `--unit=${unit}`, "--description=Rimrock tasks"],
    // Tasks follow the agent into a slice that the operator has chosen for it.
    `--slice=${given ?? (slice === "system.slice" ? OWN_SLICE : slice)}`,
    ...properties.map((property) => `--property=${property}`),
    "cat",
  ];
}

/** Moves the holder into a child of the scope, and returns the scope's cgroup. */
async function hold(
  scope: Scope,
  holder: ChildProcess,
  tree: string,
): Promise<Result<string, string>> {
  holder.stdin?.on("error", () => {}).write("\n");
  const echoed = new Promise<void>((resolve) => holder.stdout?.once("data", () => resolve()));
  const exit = await Promise.race([echoed, exitOf(holder)]);
  if (exit) return err(describeExit(holder.spawnfile, exit));
  const cgroup = await cgroupOf(scope);
  if (cgroup === undefined) return err("the scope is not active");
  const leaf = join(tree, cgroup, "holder");
  const made = tryFile("create the cgroup", leaf, () => makeDirectory(leaf));
  const moved = made.ok ? writeCgroupFile(leaf, "cgroup.procs", String(holder.pid)) : made;
  if (!moved.ok) return err(describeLaunchError(moved.error));
  return (await cgroupOf(scope)) === cgroup ? ok(cgroup) : err("the scope has ended");
}

/** Relative to the tree's root. Undefined unless the scope is active. */
async function cgroupOf({ unit }: Scope): Promise<string | undefined> {
  const { stdout } = await systemctl("show", "--property=ActiveState,ControlGroup", unit);
  if (!/^ActiveState=active$/m.test(stdout)) return undefined;
  return /^ControlGroup=\/(.+)$/m.exec(stdout)?.[1];
}

async function setWeight({ unit, cpus, log }: Scope, cgroup: string): Promise<void> {
  if (cpus === undefined) return;
  const top = cgroup.startsWith(`${OWN_SLICE}/`) ? OWN_SLICE : unit;
  const exit = await systemctl("set-property", "--runtime", top, `CPUWeight=${weightOf(cpus)}`);
  if (exit.code !== 0)
    log?.(`cannot set the CPU weight of ${top}: ${describeExit("systemctl", exit)}`);
}

function systemctl(...argv: readonly string[]): ReturnType<typeof captureProgram> {
  return captureProgram("systemctl", argv, { env: BARE_ENVIRONMENT, timeout: 30_000 });
}
