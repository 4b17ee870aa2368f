import { statSync } from "node:fs";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import type { TerminalSize } from "../containerizer.ts";
import { ignoreErrors, readIfReadable } from "../host/files.ts";
import { succeeds } from "../host/programs.ts";
import { type HostTools, quoted, quotedAll } from "./host-tools.ts";

/** In the words of the shell that sets a terminal's first size and then becomes the command. */
const SIZING = ": rimrock sizes this terminal";

/** The argv that runs `argv` at a terminal. The error is a sentence without its full stop. */
export function atTerminal(
  argv: readonly string[],
  { rows, columns }: TerminalSize,
  options: { readonly tools: HostTools; readonly shellVariable: string | undefined },
): Result<readonly string[], string> {
  const { tools, shellVariable } = options;
  const { script, stty, env, sh } = tools;
  if (script === undefined) {
    return err("a terminal needs the program script; install util-linux (on Debian: bsdutils)");
  }
  if (stty === undefined) return err("a terminal needs the program stty; install coreutils");
  // script(1) runs its text by $SHELL, which is the container's to choose and may be anything.
  const shell = shellVariable === undefined ? "unset SHELL" : `SHELL=${quoted(shellVariable)}`;
  const size = `${quoted(stty)} echo rows ${rows} cols ${columns}`;
  const text = `${SIZING}; ${shell}; ${size}; exec ${quotedAll(argv)}`;
  return ok([env, `SHELL=${sh}`, script, "-qefc", text, "/dev/null"]);
}

/**
 * A file by which the terminal of these processes can be opened, whatever their mount namespace;
 * undefined: none of them has one at its input, output or errors, or it is still to get its first
 * size.
 */
export function terminalOf(pids: readonly number[]): string | undefined {
  // The oldest first: a program in the container may open terminals of its own.
  for (const pid of pids.toSorted((a, b) => a - b)) {
    for (const descriptor of [0, 1, 2]) {
      const path = `/proc/${pid}/fd/${descriptor}`;
      if (isTerminal(path)) return isSizing(pid) ? undefined : path;
    }
  }
  return undefined;
}

/**
 * Major numbers of pseudo-terminals, from the first on (Linux' devices.txt). Where its root was
 * changed a process has its terminal from a mount that is gone, under no name.
 */
const [TERMINAL_MAJOR, TERMINAL_MAJORS] = [136, 8];

function isTerminal(path: string): boolean {
  const major = ((ignoreErrors(() => statSync(path).rdev) ?? 0) >> 8) & 0xfff;
  return major >= TERMINAL_MAJOR && major < TERMINAL_MAJOR + TERMINAL_MAJORS;
}

/** Also true if the process has ended, and its terminal with it. */
function isSizing(pid: number): boolean {
  return readIfReadable(`/proc/${pid}/cmdline`)?.includes(SIZING) ?? true;
}

/** False: the terminal has gone, or it was none. */
export async function setTerminalSize(
  terminal: string,
  { rows, columns }: TerminalSize,
  tools: HostTools,
): Promise<boolean> {
  const argv = ["-F", terminal, "rows", String(rows), "cols", String(columns)];
  return tools.stty !== undefined && (await succeeds(tools.stty, argv));
}
