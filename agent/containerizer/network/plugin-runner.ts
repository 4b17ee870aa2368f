/**
 * Runs the programs that change one namespace's networks. Source: the CNI specification, section 2.
 *
 * 1. A program runs to its end even if the agent dies: it has its own session, and files instead
 *    of pipes. A plugin that is cut off may leave things that its DEL does not find.
 * 2. timeout(1) ends it, with its children, whether or not an agent runs.
 * 3. timeout(1) holds the namespace's lock, so the next agent waits for it before a DEL.
 */
import { closeSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { BARE_ENVIRONMENT, captureProgram, describeExit } from "../../system/programs.ts";
import { parseJson, text } from "../docker/json.ts";

/** A daemon that a plugin starts must not inherit the lock. */
const WITHOUT_LOCK = 'exec "$@" 3<&-';
/** Characters of a plugin's message that are kept. */
const MESSAGE_MAX = 1_000;

export interface ProgramInput {
  readonly input?: string;
  readonly environment?: Readonly<Record<string, string>>;
}

/** Returns the program's output. The error is a clause that has the program's own message. */
export type RunProgram = (
  argv: readonly [string, ...string[]],
  input?: ProgramInput,
) => Promise<Result<string, string>>;

/** Calls `use` once no program of an earlier agent process runs. Throws file system errors. */
export async function withPrograms<T>(
  { folder, timeoutMs }: { readonly folder: string; readonly timeoutMs: number },
  use: (run: RunProgram) => Promise<T>,
): Promise<T> {
  const lock = openSync(join(folder, "lock"), "a", 0o600);
  try {
    // The lock belongs to the open file, so it stays after flock(1) has exited.
    const locked = await captureProgram("flock", ["3"], {
      env: BARE_ENVIRONMENT,
      stdio: ["ignore", "ignore", "pipe", lock],
    });
    if (locked.code !== 0) throw new Error(describeExit("flock", locked));
    return await use((argv, input = {}) => runLocked({ folder, timeoutMs, lock }, argv, input));
  } finally {
    closeSync(lock);
  }
}

async function runLocked(
  { folder, timeoutMs, lock }: { folder: string; timeoutMs: number; lock: number },
  argv: readonly [string, ...string[]],
  { input = "", environment }: ProgramInput,
): Promise<Result<string, string>> {
  const at = (name: string): string => join(folder, name);
  // A daemon may still write to the last program's files.
  for (const name of ["stdout", "stderr"]) rmSync(at(name), { force: true });
  writeFileSync(at("stdin"), input, { mode: 0o600 });
  const files: number[] = [];
  try {
    files.push(openSync(at("stdin"), "r"));
    for (const name of ["stdout", "stderr"]) files.push(openSync(at(name), "w", 0o600));
    const seconds = timeoutMs / 1_000;
    const limited = ["-s", "KILL", String(seconds), "sh", "-c", WITHOUT_LOCK, "sh", ...argv];
    const startMs = performance.now();
    const exit = await captureProgram("timeout", limited, {
      cwd: "/",
      detached: true,
      env: { ...BARE_ENVIRONMENT, ...environment },
      stdio: [...files, lock],
    });
    const stdout = readFileSync(at("stdout"), "utf8");
    if (exit.code === 0) return ok(stdout);
    const name = basename(argv[0]);
    const said = (errorIn(stdout) ?? (readFileSync(at("stderr"), "utf8") || stdout)).trim();
    const message = said.replace(/\s+/g, " ").slice(-MESSAGE_MAX);
    if (performance.now() - startMs >= timeoutMs)
      return err(`${name} did not finish within ${seconds} s${message && `: ${message}`}`);
    return err(message === "" ? describeExit(name, exit) : `${name} failed: ${message}`);
  } finally {
    for (const file of files) closeSync(file);
  }
}

/** A plugin reports an error as JSON on its standard output. */
function errorIn(stdout: string): string | undefined {
  const { msg, details } = parseJson(stdout) ?? {};
  return [text(msg), text(details)].filter(Boolean).join("; ") || undefined;
}
