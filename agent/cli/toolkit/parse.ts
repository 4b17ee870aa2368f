/**
 * Parses a command line into a command, flag values and operands. Knows no command by name.
 *
 *     rimrock [global flags] <command> [flags, global or its own] [words] [-- argv]
 *
 * A flag's value follows it or stands after "=". Everything after `--` is left as it is.
 */

import { BYTES_FORM, parseBytes } from "../../../worker/std/bytes.ts";
import { DURATION_FORM, formatDuration, parseDurationMs } from "../../../worker/std/duration.ts";
import { nearest } from "../../../worker/std/nearest.ts";
import { err, ok, type Result } from "../../../worker/std/result.ts";
import { type ArgumentError, type Arguments, splitArguments } from "../../options/arguments.ts";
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
} from "./command.ts";

export const DEFAULT_MASTER = "http://127.0.0.1:5050";

export const GLOBAL_FLAGS = {
  master: {
    kind: "text",
    placeholder: "URL",
    help: `the cluster's master (or set RIMROCK_MASTER; else the current context, or ${DEFAULT_MASTER})`,
  },
  context: { kind: "text", placeholder: "NAME", help: "a stored login (or set RIMROCK_CONTEXT)" },
  cluster: { kind: "text", placeholder: "NAME", help: "another cluster of the same deployment" },
  "token-file": {
    kind: "text",
    placeholder: "FILE",
    help: "holds the token (or set RIMROCK_TOKEN, or RIMROCK_PRINCIPAL and RIMROCK_PASSWORD)",
  },
  header: {
    kind: "texts",
    placeholder: "@FILE",
    help: "lines of 'Name: value' to send, besides those of RIMROCK_HEADERS",
  },
  ca: {
    kind: "text",
    placeholder: "FILE",
    help: "PEM certificates to trust besides the public ones (or set RIMROCK_CA)",
  },
  json: { kind: "switch", help: "print JSON instead of text for people" },
  help: { kind: "switch", short: "h", help: "show help, also for one command" },
} as const satisfies Flags;

/** These count only without a command, which may have a `-v` of its own. */
const VERSION_WORDS: readonly string[] = ["--version", "-v", "-V"];

export type CommandLine =
  | { readonly kind: "VERSION" }
  /** `shown`: the one command asked about, or several (`rimrock agent --help`), or all. */
  | { readonly kind: "HELP"; readonly shown: Command | readonly Command[] }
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
  const group = groupAsked(own, commands);
  if (group.length > 0) return ok({ kind: "HELP", shown: group });
  const found = findCommand(own, commands);
  if (!found.ok) return found;
  const { command, rest } = found.value;
  if (command === undefined && rest.some((word) => VERSION_WORDS.includes(word))) {
    return ok({ kind: "VERSION" });
  }
  const flags: Flags = { ...command?.flags, ...GLOBAL_FLAGS };
  const split = splitArguments(command?.respell ? rest.map(command.respell) : rest, flags, /^--/);
  if (!split.ok) return err({ message: describeArgumentError(split.error, flags), command });
  const { given, words } = split.value;
  if (given.has("help") || command === undefined)
    return ok({ kind: "HELP", shown: command ?? commands });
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

/** For a line such as `agent --help`: the commands of that group. */
function groupAsked(line: readonly string[], commands: readonly Command[]): readonly Command[] {
  const words = line.filter((word) => word !== "--help" && word !== "-h");
  const [word] = words;
  if (words.length !== 1 || words.length === line.length) return [];
  if (commands.some(({ name }) => name === word)) return [];
  return commands.filter(({ name }) => name.startsWith(`${word} `));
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

function unknownCommand(typed: readonly string[], commands: readonly Command[]): string {
  const names = commands.map(({ name }) => name);
  const [first = ""] = typed;
  const begins = names.filter((name) => name.startsWith(`${first} `));
  if (begins.length > 0) {
    const second = typed[1];
    const unknown = second === undefined ? "" : `, not "${second}"`;
    return `"${first}" must be followed by one of: ${begins.join(", ")}${unknown}`;
  }
  const firstWords = names.map((name) => name.split(" ")[0] ?? name);
  const near = nearest(typed.join(" "), names) ?? nearest(first, firstWords);
  const meant = names.find((name) => name === near || name.startsWith(`${near} `));
  const hint = meant === undefined ? "see: rimrock help" : `did you mean "${meant}"?`;
  return `there is no command "${first}": ${hint}`;
}

export function describeArgumentError(error: ArgumentError, flags: Flags): string {
  if (error.code === "UNKNOWN") {
    if (error.typed === "--token" || error.typed === "--password") {
      return "other users can read a command line: use rimrock login, --token-file or RIMROCK_TOKEN";
    }
    const hint = error.near === undefined ? "see --help" : `did you mean --${error.near}?`;
    return `there is no flag ${error.typed}: ${hint}`;
  }
  const { code, name } = error;
  if (code === "SWITCH_WITH_VALUE") return `--${name} takes no value`;
  return `--${name} needs a value: --${name} ${flags[name]?.placeholder}`;
}

export function valuesOf(flags: Flags, given: Arguments["given"]): Result<AnyFlagValues, string> {
  const values: Record<string, FlagValue> = {};
  for (const [name, flag] of Object.entries(flags)) {
    const value = flagValue(flag, given.get(name));
    if (!value.ok) return err(`--${name} ${value.error}`);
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
      if (extra !== undefined) return err(`"rimrock ${name}" takes no "${extra}"`);
      return argv === undefined
        ? ok({ words: [] })
        : err(`"rimrock ${name}" takes nothing after --`);
    case "words":
      return ok({ words: [...words, ...(argv ?? [])], ...(argv && { argv }) });
    case "targetArgv":
      return targetOf(command, words, argv);
    case "argv":
      if (argv === undefined && words.length > 1) {
        return err(`put -- before the command: rimrock ${name} [flags] -- ${words.join(" ")}`);
      }
      if (argv !== undefined && extra !== undefined) {
        return err(`"${extra}" stands before --: flags come first, then -- and the command`);
      }
      if (words.length === 0 && (argv === undefined || argv.length === 0)) {
        return err(`which command should run? rimrock ${name} [flags] -- ${operands.placeholder}`);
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
  if (target === undefined) return err(`on what? ${usage}`);
  if (argv === undefined && extra !== undefined) {
    const rest = words.slice(1).join(" ");
    return err(`put -- before the command: rimrock ${name} [flags] ${target} -- ${rest}`);
  }
  if (extra !== undefined) return err(`"${extra}" is one too many before --: ${usage}`);
  if (argv === undefined || argv.length === 0) return err(`which command should run? ${usage}`);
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
  return err(`${name} is not a URL: "${text}" (one looks like ${DEFAULT_MASTER})`);
}

type FlagOf<K extends Flag["kind"]> = Extract<Flag, { readonly kind: K }>;

/** `texts`: every value given; undefined if the flag is absent. */
function flagValue(flag: Flag, texts: readonly string[] | undefined): Result<FlagValue, string> {
  if (flag.kind === "switch") return ok(texts !== undefined);
  if (flag.kind === "texts") return ok(texts ?? []);
  const [text, second] = texts ?? [];
  if (second !== undefined) return err("is given twice");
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
  return err(`is one of ${flag.choices.join(", ")}, not "${text}"${hint}`);
}

function numberValue(flag: FlagOf<"number" | "integer">, text: string): Result<number, string> {
  const number = text.trim() === "" ? Number.NaN : Number(text);
  const isNumber = flag.kind === "integer" ? Number.isSafeInteger(number) : Number.isFinite(number);
  const maximum = flag.maximum ?? Number.POSITIVE_INFINITY;
  if (isNumber && number >= flag.minimum && number <= maximum) return ok(number);
  const kind = flag.kind === "integer" ? "a whole number" : "a number";
  const upper = flag.maximum === undefined ? "" : ` and at most ${flag.maximum}`;
  return err(`is ${kind} of at least ${flag.minimum}${upper}, not "${text}"`);
}

/** In ms. */
function durationValue(
  { minimum, maximum = Number.POSITIVE_INFINITY }: FlagOf<"duration">,
  text: string,
): Result<number, string> {
  const parsed = parseDurationMs(text, { bareUnit: "secs" });
  if (!parsed.ok) return err(`is a number of seconds, or ${DURATION_FORM}, not "${text}"`);
  if (parsed.value >= minimum && parsed.value <= maximum) return parsed;
  const upper = Number.isFinite(maximum) ? ` and at most ${formatDuration(maximum)}` : "";
  return err(`is a time of at least ${formatDuration(minimum)}${upper}, not "${text}"`);
}

/** In MB. */
function sizeValue({ minimum }: FlagOf<"size">, text: string): Result<number, string> {
  const parsed = parseBytes(text, { bareUnit: "MB" });
  if (!parsed.ok) return err(`is a number of MB, or ${BYTES_FORM}, not "${text}"`);
  const megabytes = parsed.value / 1024 ** 2;
  if (megabytes >= minimum) return ok(megabytes);
  return err(`is at least ${minimum}MB, not "${text}"`);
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
