/** Finds the host programs needed to start a container, and probes their features. */

import { constants } from "node:fs";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { shellQuoted } from "../../../worker/std/shell-words.ts";
import { canAccess } from "../../system/files.ts";
import { succeeds } from "../../system/programs.ts";
import { originalOpenFiles } from "./open-files.ts";

export interface HostTools {
  readonly sh: string;
  /** The supervising shell: `sh`, or bash if only that restores SIGINT and SIGQUIT. */
  readonly leader: string;
  /** Neither can restore them, so commands start with both ignored (see `script.ts`). */
  readonly ignoresInterrupts: boolean;
  readonly shellKind: "BASH" | "OTHER";
  readonly setsid: string;
  readonly env: string;
  /** Options that make env(1) restore SIGINT and SIGQUIT; empty if unneeded or unsupported. */
  readonly envSignalOptions: readonly string[];
  /** Needed to change the user. */
  readonly setpriv: string | undefined;
  /** Both are needed for a template of mounts. */
  readonly unshare: string | undefined;
  readonly nsenter: string | undefined;
  /** Needed to give a command a terminal. */
  readonly script: string | undefined;
  readonly stty: string | undefined;
  /** Needed for an argv[0] that is not the file's name. */
  readonly bash: string | undefined;
  /** The soft limit on open files that the agent was started with, if Node has raised it. */
  readonly openFiles?: number;
}

const DIRECTORIES = ["/usr/bin", "/bin", "/usr/sbin", "/sbin", "/usr/local/bin"];
export const SYSTEM_PATH = DIRECTORIES.join(":");

/** `why` names the package to install. `shell` and `env` override the host's. */
export async function findHostTools(
  shell = "/bin/sh",
  env = findProgram("env"),
): Promise<Result<HostTools, { readonly why: string }>> {
  const setsid = findProgram("setsid");
  if (setsid === undefined)
    return err({ why: "The program setsid is missing; install util-linux" });
  if (env === undefined) return err({ why: "The program env is missing; install coreutils" });
  const [isBash, resets] = await Promise.all([
    succeeds(shell, ["-c", 'test -n "$BASH_VERSION"']),
    restoresSignals(env),
  ]);
  const bash = findProgram("bash");
  const isOwn = isBash || resets;
  return ok({
    sh: shell,
    leader: isOwn ? shell : (bash ?? shell),
    ignoresInterrupts: !isOwn && bash === undefined,
    shellKind: isBash ? "BASH" : "OTHER",
    setsid,
    env,
    envSignalOptions: resets && !isBash ? [RESTORE_SIGNALS] : [],
    setpriv: findProgram("setpriv"),
    unshare: findProgram("unshare"),
    nsenter: findProgram("nsenter"),
    script: findProgram("script"),
    stty: findProgram("stty"),
    bash,
    openFiles: originalOpenFiles(),
  });
}

export const RESTORE_SIGNALS = "--default-signal=INT,QUIT";

export function restoresSignals(env: string): Promise<boolean> {
  return succeeds(env, [RESTORE_SIGNALS, "/bin/sh", "-c", ":"]);
}

/** The program's path, if it is in a standard directory. */
export function findProgram(name: string): string | undefined {
  const paths = DIRECTORIES.map((directory) => `${directory}/${name}`);
  return paths.find((path) => canAccess(path, constants.X_OK));
}

export function quotedAll(words: readonly string[]): string {
  return words.map(shellQuoted).join(" ");
}
