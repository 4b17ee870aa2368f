/**
 * Parses a command line into a command, flag values and operands. Knows no command by name.
 *
 *     rimrock [global flags] <command> [flags, global or its own] [words] [-- argv]
 *
 * A flag's value follows it or stands after "=". Everything after `--` is left as it is.
 */

import { BYTES_FORM, parseBytes } from "../../../../worker/std/bytes.ts";
import { DURATION_FORM, formatDuration, parseDurationMs } from "../../../../worker/std/duration.ts";
import { nearest } from "../../../../worker/std/nearest.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import {
  type ArgumentError,
  type Arguments,
  spellingsOf,
  splitArguments,
} from "../../../options/arguments.ts";
import type {
  AnyFlagValues,
  Command,
  CommandContext,
  Environment,
  Flag,
  Flags,
  FlagValue,
  GlobalValues,
  OperandValues,
} from "../command.ts";
import { adviceFor } from "./guesses.ts";

export const DEFAULT_MASTER = "http://127.0.0.1:5050";

export const GLOBAL_FLAGS = {
  master: {
    kind: "text",
    placeholder: "URL",
    help: `the cluster's URL (default: RIMROCK_MASTER, then the current context, then ${DEFAULT_MASTER})`,
  },
  context: {
    kind: "text",
    placeholder: "NAME",
    help: "use this saved login (or set RIMROCK_CONTEXT)",
  },
  cluster: {
    kind: "text",
    placeholder: "NAME",
    help: "use another cluster of the same Rimrock installation",
  },
  "token-file": {
    kind: "text",
    placeholder: "FILE",
    help: "read the access token from this file (or set RIMROCK_TOKEN, or RIMROCK_PRINCIPAL and RIMROCK_PASSWORD)",
  },
  header: {
    kind: "texts",
    placeholder: "@FILE",
    help: "send the HTTP headers in this file, one 'Name: value' per line, in addition to RIMROCK_HEADERS",
  },
  ca: {
    kind: "text",
    placeholder: "FILE",
    help: "also trust the CA certificates in this PEM file (or set RIMROCK_CA)",
  },
  json: { kind: "switch", help: "print JSON instead of text" },
  help: { kind: "switch", short: "h", help: "show help" },
} as const satisfies Flags;

/** These count only without a command, which may have a `-v` of its own. */
const VERSION_WORDS: readonly string[] = ["--version", "-v", "-V"];

export type CommandLine =
  | { readonly kind: "VERSION" }
  /** `topic`: a command's name, a noun (`rimrock agent --help`), or "" for the overview. */
  | { readonly kind: "HELP"; readonly topic: string }
  | {
      readonly kind: "RUN";
      readonly command: Command;
      readonly values: AnyFlagValues;
      readonly operands: OperandValues;
      readonly json: boolean;
      readonly master: CommandContext["master"];
      readonly globals: GlobalValues;
    };

/** A sentence for the user: what is wrong, and the nearest thing that would be right. */
export interface UsageError {
  readonly message: string;
  readonly command: Command | undefined;
}

export function parseCommandLine(
  argv: readonly string[],
  commands: readonly Command[],
  environment: Environment,
): Result<CommandLine, UsageError> {
  const dashes = argv.indexOf("--");
  const own = dashes < 0 ? argv : argv.slice(0, dashes);
  const noun = nounAsked(own, commands);
  if (noun !== undefined) return ok({ kind: "HELP", topic: noun });
  const found = findCommand(own, commands);
  if (!found.ok) return found;
  const { command, rest } = found.value;
  if (command === undefined && rest.some((word) => VERSION_WORDS.includes(word))) {
    return ok({ kind: "VERSION" });
  }
  const flags: Flags = { ...command?.flags, ...GLOBAL_FLAGS };
  const split = splitArguments(command?.respell ? rest.map(command.respell) : rest, flags, /^--/);
  if (!split.ok)
    return err({ message: describeArgumentError(split.error, flags, command?.name), command });
  const { given, words } = split.value;
  if (given.has("help") || command === undefined)
    return ok({ kind: "HELP", topic: command?.name ?? "" });
  const values = valuesOf(flags, given);
  if (!values.ok) return err({ message: values.error, command });
  const afterDashes = dashes >= 0;
  const operands = operandsOf(command, words, afterDashes ? argv.slice(dashes + 1) : undefined);
  if (!operands.ok) return err({ message: operands.error, command });
  const master = masterOf(given.get("master")?.[0], environment);
  if (!master.ok) return err({ message: master.error, command });
  return ok({
    kind: "RUN",
    command,
    values: values.value,
    operands: { ...operands.value, afterDashes },
    json: given.has("json"),
    master: master.value,
    globals: {
      context: given.get("context")?.[0],
      cluster: given.get("cluster")?.[0],
      tokenFile: given.get("token-file")?.[0],
      headers: given.get("header") ?? [],
      ca: given.get("ca")?.[0] ?? (environment.RIMROCK_CA || undefined),
    },
  });
}

/** For a line such as `agent --help`. */
function nounAsked(line: readonly string[], commands: readonly Command[]): string | undefined {
  const words = line.filter((word) => word !== "--help" && word !== "-h");
  const [word] = words;
  if (words.length !== 1 || words.length === line.length) return undefined;
  return commands.some(({ name }) => name.startsWith(`${word} `)) ? word : undefined;
}

/** Finds the command after the global flags. `rest` is the line without its name. */
function findCommand(
  line: readonly string[],
  commands: readonly Command[],
): Result<{ command: Command | undefined; rest: readonly string[] }, UsageError> {
  const start = commandStart(line);
  const words = line.slice(start);
  const [first] = words;
  if (first === undefined) return ok({ command: undefined, rest: line });
  const isNamed = ({ name }: Command): boolean =>
    name.split(" ").every((word, at) => word === words[at]);
  const [command] = commands.filter(isNamed).sort((a, b) => b.name.length - a.name.length);
  if (command !== undefined) {
    const length = command.name.split(" ").length;
    return ok({ command, rest: [...line.slice(0, start), ...words.slice(length)] });
  }
  const typed = words.filter((word) => !word.startsWith("-")).slice(0, 2);
  return err({ message: unknownCommand(typed, commands), command: undefined });
}

export function unknownCommand(typed: readonly string[], commands: readonly Command[]): string {
  const names = commands.map(({ name }) => name);
  const [first = "", second] = typed;
  const verbs = names.flatMap((name) =>
    name.startsWith(`${first} `) ? name.slice(first.length + 1) : [],
  );
  if (verbs.length > 0) {
    if (second === undefined) return `"${first}" needs a subcommand: ${verbs.join(", ")}`;
    const near = nearest(second, verbs);
    const hint = near ? `Did you mean "${first} ${near}"?` : `Subcommands: ${verbs.join(", ")}`;
    return `unknown command "${first} ${second}". ${hint}`;
  }
  const firstWords = names.map((name) => name.split(" ")[0] ?? name);
  const near = nearest(typed.join(" "), names) ?? nearest(first, firstWords);
  return `unknown command "${first}".${near === undefined ? "" : ` Did you mean "${near}"?`}`;
}

export function describeArgumentError(error: ArgumentError, flags: Flags, command = ""): string {
  if (error.code === "UNKNOWN") {
    const { typed, near } = error;
    if (typed === "--token" || typed === "--password") {
      return (
        `${typed} is not supported, because other users of this machine can read command lines. ` +
        'Use "rimrock login", --token-file or RIMROCK_TOKEN.'
      );
    }
    const advice = adviceFor(`${command} ${typed}`);
    if (advice !== undefined) return `unknown flag ${typed}. ${advice}`;
    if (command !== "" && spellingsOf("plan").includes(typed.slice(2)))
      return `"rimrock ${command}" does not support ${typed}. Nothing was changed.`;
    return `unknown flag ${typed}. ${near === undefined ? "See --help." : `Did you mean --${near}?`}`;
  }
  const { code, name } = error;
  if (code === "SWITCH_WITH_VALUE") return `--${name} takes no value`;
  const [shown] = spellingsOf(name, flags[name]);
  return `--${shown} needs a value: --${shown} ${flags[name]?.placeholder}`;
}

export function valuesOf(flags: Flags, given: Arguments["given"]): Result<AnyFlagValues, string> {
  const values: Record<string, FlagValue> = {};
  for (const [name, flag] of Object.entries(flags)) {
    const value = flagValue(flag, given.get(name));
    if (!value.ok) return err(`--${spellingsOf(name, flag)[0]} ${value.error}`);
    values[name] = value.value;
  }
  return ok(values);
}

/** Checks the operands against the kind that the command takes. */
function operandsOf(
  command: Command,
  words: readonly string[],
  argv: readonly string[] | undefined,
): Result<Omit<OperandValues, "afterDashes">, string> {
  const [extra] = words;
  const { operands, name } = command;
  switch (operands.kind) {
    case "none":
      if (extra !== undefined)
        return err(`unexpected argument "${extra}": "rimrock ${name}" takes no arguments`);
      return argv === undefined
        ? ok({ words: [] })
        : err(`"rimrock ${name}" takes no arguments after --`);
    case "words":
      return ok({ words: [...words, ...(argv ?? [])], ...(argv && { argv }) });
    case "targetArgv":
      return targetOf(command, words, argv);
    case "argv":
      if (argv === undefined && words.length > 1) {
        return err(`put -- before the command: rimrock ${name} [flags] -- ${words.join(" ")}`);
      }
      if (argv !== undefined && extra !== undefined) {
        return err(
          `unexpected argument "${extra}" before --. Put flags first, then -- and the command.`,
        );
      }
      if (words.length === 0 && (argv === undefined || argv.length === 0)) {
        return err(
          `missing the command to run. Usage: rimrock ${name} [flags] -- ${operands.placeholder}`,
        );
      }
      return ok({ words: argv ?? words });
  }
}

function targetOf(
  { name, operands }: Command,
  words: readonly string[],
  argv: readonly string[] | undefined,
): Result<Omit<OperandValues, "afterDashes">, string> {
  const [target, extra] = words;
  const usage = operands.kind === "none" ? "" : `rimrock ${name} [flags] ${operands.placeholder}`;
  if (target === undefined) return err(`missing an argument. Usage: ${usage}`);
  if (argv === undefined && extra !== undefined) {
    const rest = words.slice(1).join(" ");
    return err(`put -- before the command: rimrock ${name} [flags] ${target} -- ${rest}`);
  }
  if (extra !== undefined) return err(`unexpected argument "${extra}" before --. Usage: ${usage}`);
  if (argv === undefined || argv.length === 0)
    return err(`missing the command to run. Usage: ${usage}`);
  return ok({ words, argv });
}

function masterOf(
  flag: string | undefined,
  environment: Environment,
): Result<CommandContext["master"], string> {
  const variable = environment.RIMROCK_MASTER;
  const text = flag ?? (variable || DEFAULT_MASTER);
  const source = flag !== undefined ? "flag" : variable ? "environment" : "default";
  const url = /^https?:\/\//.test(text) ? text : `http://${text}`;
  if (URL.canParse(url)) return ok({ url, source });
  const name = source === "flag" ? "--master" : "RIMROCK_MASTER";
  return err(`${name} must be a URL such as ${DEFAULT_MASTER}, not "${text}"`);
}

type FlagOf<K extends Flag["kind"]> = Extract<Flag, { readonly kind: K }>;

/** `texts`: every value given; undefined if the flag is absent. */
function flagValue(flag: Flag, texts: readonly string[] | undefined): Result<FlagValue, string> {
  if (flag.kind === "switch") return ok(texts !== undefined);
  if (flag.kind === "texts") return ok(texts ?? []);
  const [text, second] = texts ?? [];
  if (second !== undefined) return err("may be given only once");
  if (text === undefined) return ok(flag.fallback);
  switch (flag.kind) {
    case "text":
      return chosenText(flag, text);
    case "duration":
      return durationValue(flag, text);
    case "size":
      return sizeValue(flag, text);
    default:
      return numberValue(flag, text);
  }
}

function chosenText(flag: FlagOf<"text">, text: string): Result<string, string> {
  if (flag.choices === undefined || flag.choices.includes(text)) return ok(text);
  const near = nearest(text, flag.choices);
  const hint = near === undefined ? "" : ` (did you mean "${near}"?)`;
  return err(`must be one of ${flag.choices.join(", ")}, not "${text}"${hint}`);
}

function numberValue(flag: FlagOf<"number" | "integer">, text: string): Result<number, string> {
  const number = text.trim() === "" ? Number.NaN : Number(text);
  const isNumber = flag.kind === "integer" ? Number.isSafeInteger(number) : Number.isFinite(number);
  const maximum = flag.maximum ?? Number.POSITIVE_INFINITY;
  if (isNumber && number >= flag.minimum && number <= maximum) return ok(number);
  const kind = flag.kind === "integer" ? "a whole number" : "a number";
  const upper = flag.maximum === undefined ? "" : ` and at most ${flag.maximum}`;
  return err(`must be ${kind} of at least ${flag.minimum}${upper}, not "${text}"`);
}

/** In ms. */
function durationValue(
  { minimum, maximum = Number.POSITIVE_INFINITY }: FlagOf<"duration">,
  text: string,
): Result<number, string> {
  const parsed = parseDurationMs(text, { bareUnit: "secs" });
  if (!parsed.ok) return err(`must be a number of seconds, or ${DURATION_FORM}, not "${text}"`);
  if (parsed.value >= minimum && parsed.value <= maximum) return parsed;
  const upper = Number.isFinite(maximum) ? ` and at most ${formatDuration(maximum)}` : "";
  return err(`must be a duration of at least ${formatDuration(minimum)}${upper}, not "${text}"`);
}

/** In MB. */
function sizeValue({ minimum }: FlagOf<"size">, text: string): Result<number, string> {
  const parsed = parseBytes(text, { bareUnit: "MB" });
  if (!parsed.ok) return err(`must be a number of MB, or ${BYTES_FORM}, not "${text}"`);
  const megabytes = parsed.value / 1024 ** 2;
  if (megabytes >= minimum) return ok(megabytes);
  return err(`must be at least ${minimum}MB, not "${text}"`);
}

/** Index of the first word after the leading global flags. */
export function commandStart(line: readonly string[]): number {
  const flags: Flags = GLOBAL_FLAGS;
  let start = 0;
  while (line[start]?.startsWith("-")) {
    start += flags[line[start]?.slice(2) ?? ""]?.placeholder === undefined ? 1 : 2;
  }
  return start;
}

/** Parses every text, and stops at the first error. */
export function parseEach<T>(
  texts: readonly string[],
  read: (text: string) => Result<T, string>,
): Result<T[], string> {
  const values: T[] = [];
  for (const text of texts) {
    const value = read(text);
    if (!value.ok) return value;
    values.push(value.value);
  }
  return ok(values);
}
