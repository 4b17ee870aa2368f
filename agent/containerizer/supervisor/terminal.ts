/**
 * Node cannot allocate a terminal, so script(1) does. It runs inside the container, between the
 * container's streams and the command.
 *
 * 1. The first size is set before the command starts, later ones from outside (`resize`).
 * 2. stty turns echo on. From util-linux 2.35, script(1) turns it off if its input is not a
 *    terminal, and older versions lack the option that prevents this.
 * 3. script(1) reports death by a signal as exit status 128 + signal.
 */
import { statSync } from "node:fs";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { shellQuoted } from "../../../worker/std/shell-words.ts";
import { ignoreErrors, readIfReadable } from "../../system/files.ts";
import { succeeds } from "../../system/programs.ts";
import type { TerminalSize } from "../containerizer.ts";
import { type HostTools, quotedAll } from "./host-tools.ts";

/** Marks the command line of the shell that sets the first size. */
const SIZING = ": rimrock sizes this terminal";

/** Wraps `argv` to run it at a terminal. The error is a clause. */
export function atTerminal(
  argv: readonly string[],
  { rows, columns }: TerminalSize,
  options: { readonly tools: HostTools; readonly shellVariable: string | undefined },
): Result<readonly string[], string> {
  const { tools, shellVariable } = options;
  const { script, stty, env, sh } = tools;
  if (script === undefined) {
    return err(
      "a terminal needs the program script; install util-linux (on Debian: bsdutils; on Fedora: util-linux-script)",
    );
  }
  if (stty === undefined) return err("a terminal needs the program stty; install coreutils");
  // script(1) runs its command with $SHELL, which the container may set to anything.
  const shell = shellVariable === undefined ? "unset SHELL" : `SHELL=${shellQuoted(shellVariable)}`;
  const size = `${shellQuoted(stty)} echo rows ${rows} cols ${columns}`;
  const text = `${SIZING}; ${shell}; ${size}; exec ${quotedAll(argv)}`;
  return ok([env, `SHELL=${sh}`, script, "-qefc", text, "/dev/null"]);
}

/**
 * A path that opens these processes' terminal from any mount namespace. Undefined if none of their
 * standard streams is a terminal, or if the first size of a new one may not be set yet.
 */
export function terminalOf(
  pids: readonly number[],
  { isNew }: { readonly isNew: boolean },
): string | undefined {
  // The oldest first: a program in the container may open terminals of its own.
  for (const pid of pids.toSorted((a, b) => a - b)) {
    for (const descriptor of [0, 1, 2]) {
      const path = `/proc/${pid}/fd/${descriptor}`;
      if (isTerminal(path)) return isNew && isSizing(pid) ? undefined : path;
    }
  }
  return undefined;
}

/**
 * The major numbers of pseudo-terminals (Linux's devices.txt). Names cannot identify one: after a
 * root change, its mount is gone.
 */
const [TERMINAL_MAJOR, TERMINAL_MAJORS] = [136, 8];

function isTerminal(path: string): boolean {
  const major = ((ignoreErrors(() => statSync(path).rdev) ?? 0) >> 8) & 0xfff;
  return major >= TERMINAL_MAJOR && major < TERMINAL_MAJOR + TERMINAL_MAJORS;
}

/** Also true without a command line: the process has ended, or is in the middle of an exec. */
function isSizing(pid: number): boolean {
  const commandLine = readIfReadable(`/proc/${pid}/cmdline`);
  return !commandLine || commandLine.includes(SIZING);
}

/** False if the path is not, or no longer, a terminal. */
export async function setTerminalSize(
  terminal: string,
  { rows, columns }: TerminalSize,
  tools: HostTools,
): Promise<boolean> {
  const argv = ["-F", terminal, "rows", String(rows), "cols", String(columns)];
  return tools.stty !== undefined && (await succeeds(tools.stty, argv));
}
