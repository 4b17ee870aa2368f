/** Runs `rimrock` commands in this process, against the cluster of a test. */

import { fileURLToPath } from "node:url";
import type { ClockOptions } from "../../worker/sdk/clock.ts";
import type { Transport } from "../../worker/sdk/transport.ts";
import { shellLine } from "../../worker/std/shell-words.ts";

/** A file or directory, as a path or a `file:` URL, or what such a file would contain. */
export type Definitions = string | URL | object;

/**
 * What follows `rimrock` on a command line: one text with a shell's quotes, or a list of words, in
 * which a `file:` URL stands for its path.
 */
export type CommandLine = string | readonly (string | URL)[];

/** The options of `cli`. */
export interface CliOptions {
  /** The command's standard input, such as the value for `secret set`. Default: empty. */
  readonly input?: string | undefined;
}

/** The cluster that a command runs against. */
export interface CommandTarget {
  readonly connection: ClockOptions & { readonly master: string; readonly transport: Transport };
  /** Lets virtual time pass until the command has ended. Omit it in real time. */
  wait?<T>(promise: Promise<T>, line: string): Promise<T>;
  /** Lets the cluster finish what is due now. Omit it in real time. */
  readonly settle?: () => Promise<void>;
}

/** Runs `rimrock apply`. */
export async function applyDefinitions(target: CommandTarget, source: Definitions): Promise<void> {
  if (typeof source === "string" || source instanceof URL) {
    const isUrl = source instanceof URL || source.startsWith("file:");
    await runCommand(target, ["apply", `--file=${isUrl ? fileURLToPath(source) : source}`]);
    return;
  }
  const { jsonOf } = await import("../publish/definitions.ts");
  await runCommand(target, ["apply", "--file=-"], { input: jsonOf(source, "apply") });
}

/** Resolves with the standard output. Rejects with the output if the exit code is not 0. */
export async function runCommand(
  { connection, wait = (promise) => promise, settle }: CommandTarget,
  line: CommandLine,
  { input = "" }: CliOptions = {},
): Promise<string> {
  const { master, transport, ...timing } = connection;
  const words = typeof line === "string" ? splitWords(line) : line.map(wordOf);
  const argv = words[0] === "rimrock" ? words.slice(1) : words;
  const shown = shellLine(["rimrock", ...argv]);
  // Tests of frameworks run no commands, and need not load them.
  const { runInProcess } = await import("./command-line.ts");
  // Only the first import takes real time, in which the cluster goes on. Every run must be alike.
  await settle?.();
  let onRequest = (): void => {};
  const firstRequest = new Promise<void>((resolve) => {
    onRequest = resolve;
  });
  const watched: Transport = {
    send: (request, signal) => {
      onRequest();
      return transport.send(request, signal);
    },
  };
  const ended = runInProcess(argv, { master, transport: watched, timing, input });
  // Commands read their files first. Virtual time must not depend on how long the disk takes.
  await Promise.race([firstRequest, ended]);
  const { exitCode, stdout, stderr } = await wait(ended, shown);
  if (exitCode === 0) return stdout;
  const message = `${shown} exited with code ${exitCode}:\n${stdout}${stderr}`.trimEnd();
  throw Object.assign(new Error(message), { exitCode });
}

function wordOf(word: string | URL): string {
  return word instanceof URL ? fileURLToPath(word) : String(word);
}

/** Understands a shell's quotes and backslashes, but expands nothing. */
function splitWords(line: string): readonly string[] {
  const piece = /'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|([^\s'"\\])/gs;
  const word = new RegExp(`(?:${piece.source})+`, "gs");
  if (line.replace(word, "").trim() !== "")
    throw new TypeError(`the command has an unclosed quote or ends with a backslash: ${line}`);
  const unquote = (_: string, single?: string, double?: string, escaped?: string, plain = "") =>
    single ?? double?.replace(/\\(["\\$`])/g, "$1") ?? escaped ?? plain;
  return (line.match(word) ?? []).map((text) => text.replace(piece, unquote));
}
