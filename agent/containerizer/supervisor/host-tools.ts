import { constants } from "node:fs";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { canAccess } from "../host/files.ts";
import { succeeds } from "../host/programs.ts";

export interface HostTools {
  readonly sh: string;
  /**
   * The shell that supervises: `sh`, or bash where nothing else can undo that `sh` has commands
   * ignore SIGINT and SIGQUIT (`script.ts`).
   */
  readonly leader: string;
  /** Neither can: commands begin with both ignored. */
  readonly ignoresInterrupts: boolean;
  readonly shellKind: "BASH" | "OTHER";
  readonly setsid: string;
  readonly env: string;
  /**
   * What makes env(1) undo the ignored SIGINT and SIGQUIT; empty where it is not needed or unable.
   */
  readonly envSignalOptions: readonly string[];
  /** Needed to change the user. */
  readonly setpriv: string | undefined;
  /** Needed to give a command a terminal. */
  readonly script: string | undefined;
  readonly stty: string | undefined;
  /** Needed for an argv[0] that is not the file's name. */
  readonly bash: string | undefined;
}

const DIRECTORIES = ["/usr/bin", "/bin", "/usr/sbin", "/sbin", "/usr/local/bin"];

/** Looks once; `why` names what to install. `shell`, `env`: others than the machine's own. */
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
    succeeds(env, ["--default-signal=INT,QUIT", setsid, "--version"]),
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
    envSignalOptions: resets && !isBash ? ["--default-signal=INT,QUIT"] : [],
    setpriv: findProgram("setpriv"),
    script: findProgram("script"),
    stty: findProgram("stty"),
    bash,
  });
}

/** Where a program of this name is, undefined = nowhere that tasks would look. */
export function findProgram(name: string): string | undefined {
  const paths = DIRECTORIES.map((directory) => `${directory}/${name}`);
  return paths.find((path) => canAccess(path, constants.X_OK));
}

/** One word, whatever is in the text. A NUL byte has no place in it. */
export function quoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}

/** The words of one simple command. */
export function quotedAll(words: readonly string[]): string {
  return words.map(quoted).join(" ");
}
