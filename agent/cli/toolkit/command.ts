/**
 * A `rimrock` command: one function, plus the data that drives routing, parsing and help.
 *
 * `defineCommand` makes a command, and `commands/index.ts` lists them all. A command writes through
 * its context only, so that a test can run it without a process, and it returns an exit code:
 * 0 done, 1 failed (one line on stderr says what to do), 2 wrong usage.
 */

import type { Operator } from "../../../worker/sdk/operator.ts";
import type { Transport } from "../../../worker/sdk/transport.ts";
import type { Result } from "../../../worker/std/result.ts";
import type { OptionSpec } from "../../options/arguments.ts";
import type { Output } from "./list/output.ts";

/** One `--flag`. `fallback` is its default, which the help shows. */
export type Flag =
  | (OptionSpec & { readonly kind: "switch"; readonly placeholder?: never })
  /** May be repeated; the values keep their order. */
  | ValueFlag<"texts">
  | (ValueFlag<"text"> & { readonly choices?: readonly string[]; readonly fallback?: string })
  | NumberFlag<"number" | "integer">
  /** "90s", "1h30m" or Mesos' forms, in ms. A bare number is seconds. */
  | NumberFlag<"duration">
  /** "512M", "1.5GB" or a bare number, in MB. */
  | Omit<NumberFlag<"size">, "maximum">;

interface ValueFlag<Kind> extends OptionSpec {
  readonly kind: Kind;
  readonly placeholder: string;
}

interface NumberFlag<Kind> extends ValueFlag<Kind> {
  readonly minimum: number;
  readonly maximum?: number;
  readonly fallback?: number;
}

export type Flags = { readonly [name: string]: Flag };

/** The values a command gets: optional only where neither the flag nor a fallback gives one. */
export type FlagValues<F extends Flags> = {
  readonly [K in keyof F]: F[K] extends { kind: "switch" }
    ? boolean
    : F[K] extends { kind: "texts" }
      ? readonly string[]
      : F[K] extends { kind: "text" }
        ? F[K] extends { fallback: string }
          ? string
          : string | undefined
        : F[K] extends { fallback: number }
          ? number
          : number | undefined;
};

export type AnyFlagValues = { readonly [name: string]: FlagValue };
export type FlagValue = boolean | string | number | readonly string[] | undefined;

/** What may follow the flags. */
export type Operands =
  | { readonly kind: "none" }
  /** One or more words, passed unchanged to a program. Flags end at `--`. */
  | { readonly kind: "argv"; readonly placeholder: string }
  /** One word, then `--` and what to run on it. */
  | { readonly kind: "targetArgv"; readonly placeholder: string }
  /** Any number of plain words, such as the name of another command. */
  | { readonly kind: "words"; readonly placeholder: string };

/** The words after the flags, and whether `--` preceded them. */
export interface OperandValues {
  readonly words: readonly string[];
  /** The words after `--`, for commands that take others too. Plain `words` include them. */
  readonly argv?: readonly string[];
  readonly afterDashes: boolean;
}

/**
 * Where a command writes. Nothing is coloured unless `colour` is true. Control characters in a
 * string are escaped (`safe-terminal.ts`); bytes are written as they are.
 */
export interface Terminal {
  readonly colour: boolean;
  /** Writes to stdout; no line end is added. */
  out(text: string | Uint8Array): void;
  /** Writes to stderr; no line end is added. */
  err(text: string | Uint8Array): void;
}

/** A command's standard input and terminal window. */
export interface Keyboard {
  /** False: it is a file or a pipe. */
  readonly isTerminal: boolean;
  /** It is a pipe, or a file with content. Finding that out consumes nothing. */
  readonly isRedirected?: boolean;
  /** Undefined if the output is not a terminal. */
  size(): WindowSize | undefined;
  /** Returns a function that removes the listener. */
  onResize(listener: () => void): () => void;
  /** Reads to the end of the input. Call it only once. */
  bytes(): AsyncIterable<Uint8Array>;
  /** Enters raw mode, where even Ctrl-C is input. Returns a function that leaves it. */
  raw(): () => void;
}

export interface WindowSize {
  readonly rows: number;
  readonly columns: number;
}

export type Environment = Readonly<Record<string, string | undefined>>;

/** The global flags that, besides --master, choose the cluster and the credentials. */
export interface GlobalValues {
  readonly context?: string;
  readonly cluster?: string;
  readonly tokenFile?: string;
  readonly headers: readonly string[];
  /** Path of a file with certificates. */
  readonly ca?: string;
}

export interface CommandContext {
  readonly terminal: Terminal;
  readonly environment: Environment;
  /** The cluster to talk to, and where its URL came from. */
  readonly master: {
    readonly url: string;
    readonly source: "flag" | "environment" | "context" | "default";
  };
  /** Set if the credentials come from a stored context. */
  readonly contextName?: string;
  readonly globals: GlobalValues;
  readonly json: boolean;
  /** The `-o` of a list. */
  readonly output?: Output;
  /** Set by `describe`: a list prints only the item with this name. */
  readonly onlyNamed?: string;
  readonly operands: OperandValues;
  /** Adds the credentials and headers to requests for the master's origin. */
  readonly transport: Transport;
  /** A transport without them. `caFile`: more certificates to trust. Throws a sentence. */
  openTransport(caFile: string | undefined): Transport;
  readonly operator: Operator;
  readonly keyboard: Keyboard;
  /** All commands, for the help. */
  readonly commands: readonly Command[];
  /** Calls `listener` on Ctrl-C or SIGTERM instead of exiting. Returns its remover. */
  onInterrupt(listener: () => void): () => void;
  /**
   * Calls `listener` instead of exiting when the output's reader closes the pipe (`| head`), so
   * that the command can stop what it started.
   */
  onReaderGone(listener: () => void): void;
}

export interface CommandDefinition<F extends Flags> {
  /** As typed, such as "agent list". */
  readonly name: string;
  /** One line of the list of commands, without a full stop. */
  readonly summary: string;
  /** The body of the help: plain paragraphs of at most 90 columns. */
  readonly description?: string;
  readonly flags?: F;
  readonly operands?: Operands;
  readonly examples: readonly string[];
  /** It does not call the chosen cluster, so it gets no context's address and no credentials. */
  readonly isLocal?: true;
  /** Rewrites each word of the command line, to accept another program's spelling of a flag. */
  respell?(word: string): string;
  /** Returns the exit code. A thrown error is printed as one line and exits with 1. */
  run(values: FlagValues<F>, context: CommandContext): Promise<number>;
}

/** A command with its flag types erased, as the table stores it. */
export interface Command extends Omit<CommandDefinition<Flags>, "run"> {
  readonly flags: Flags;
  readonly operands: Operands;
  run(values: AnyFlagValues, context: CommandContext): Promise<number>;
}

export function defineCommand<const F extends Flags>(definition: CommandDefinition<F>): Command {
  return {
    flags: {},
    operands: { kind: "none" },
    ...definition,
    // The parser builds `values` from this same `flags` table, so the types match.
    run: (values, context) => definition.run(values as FlagValues<F>, context),
  };
}

export const EXIT_FAILED = 1;
export const EXIT_USAGE = 2;

/** Ends a command early. `runCli` prints the message and exits with the code. */
export class CommandExit extends Error {
  readonly exitCode: number;

  constructor(message: string, exitCode: number) {
    super(message);
    this.exitCode = exitCode;
  }
}

export function fail(message: string): never {
  throw new CommandExit(message, EXIT_FAILED);
}

export function failUsage(message: string): never {
  throw new CommandExit(message, EXIT_USAGE);
}

/** For the commands that start a cluster on this computer. */
export function requireLinux(): void {
  if (process.platform !== "linux")
    fail(
      'this local cluster needs Linux; use "rimrock start --docker" or a virtual machine, or an existing cluster with "rimrock login URL"',
    );
}

/** Unwraps a result, or ends the command with its error. */
export function orFail<T>(result: Result<T, string>, exit = fail): T {
  return result.ok ? result.value : exit(result.error);
}

/** Returns the only operand, or ends the command with `usage`. */
export function oneOperand({ operands }: CommandContext, usage: string): string {
  const [word, extra] = operands.words;
  return word === undefined || extra !== undefined ? failUsage(usage) : word;
}

/** Returns the operands, or ends the command if there are none. */
export function someOperands({ operands }: CommandContext, noun: string): readonly string[] {
  return operands.words.length > 0
    ? operands.words
    : failUsage(`missing an argument: specify at least one ${noun}`);
}
