/**
 * Collects options from the command line, the environment and a file. Each value keeps its source,
 * so that an error can use the name that the user wrote.
 */

import { isObject } from "../../worker/protocol/wire/descriptor.ts";
import { defined } from "../../worker/std/assert.ts";
import { repeatedKey } from "../../worker/std/repeated-key.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";
import { type ArgumentError, splitArguments } from "./arguments.ts";
import {
  type AgentOption,
  agentOptions,
  COMMAND_LINE_ONLY,
  type OptionName,
  type OptionValue,
  variableOf,
} from "./table.ts";
import { parseJsonFile, unreadableLine } from "./text-files.ts";
import type { ReadFile } from "./values.ts";

export interface OptionSources {
  /** Without node and the script. */
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly readFile: ReadFile;
}

/** An option's text, and how the user named it: "--port", "RIMROCK_AGENT_PORT", "port in FILE". */
interface Setting {
  readonly value: string;
  readonly label: string;
}
type Given = ReadonlyMap<string, Setting>;
type Read = Result<Given, readonly string[]>;

const specs: Readonly<Record<string, AgentOption>> = agentOptions;

/** Parses options on demand and collects their errors, so that all are reported together. */
export class GivenOptions {
  readonly mistakes: string[] = [];
  /** The subcommand, such as "check". */
  readonly command: string | undefined;
  /** The files that options were read from. */
  readonly files: readonly string[];
  readonly #given: Given;
  readonly #readFile: ReadFile;

  constructor(command: string | undefined, given: Given, readFile: ReadFile, files: string[]) {
    this.files = files;
    this.command = command;
    this.#given = given;
    this.#readFile = readFile;
  }

  text(name: OptionName): string | undefined {
    return this.#given.get(name)?.value;
  }

  has(name: OptionName): boolean {
    return this.text(name) === "true";
  }

  label(name: OptionName): string {
    return this.#given.get(name)?.label ?? `--${name}`;
  }

  /** Parses the option. An invalid value is recorded as a mistake and replaced by the default. */
  value<N extends OptionName>(name: N, text = this.text(name)) {
    const { parse, fallback }: AgentOption = agentOptions[name];
    const read = (text: string | undefined): unknown => {
      if (text === undefined) return undefined;
      const parsed = defined(parse, `${name} has a parser`)(text, this.#readFile);
      return parsed.ok ? parsed.value : this.refuse(name, parsed.error);
    };
    // The type is derived from the same table entry as the parser.
    return (read(text) ?? read(fallback)) as OptionValue<(typeof agentOptions)[N]>;
  }

  /** Records a mistake. `problem` completes a sentence that starts with the option's name. */
  refuse(name: OptionName, problem: string): undefined {
    this.mistakes.push(`${this.label(name)}${problem.startsWith(":") ? "" : " "}${problem}`);
  }
}

/** The errors are sentences, one per mistake. */
export function readOptions(sources: OptionSources): Result<GivenOptions, readonly string[]> {
  const line = readLine(sources.args);
  if (!line.ok) return err([`${line.error}; see --help`]);
  const { command, given } = line.value;
  const environment = readEnvironment(sources.env);
  const path = given.get("config")?.value ?? environment.get("config")?.value;
  const file: Read = path ? readConfigFile(path, sources) : ok(new Map());
  if (!file.ok) return file;
  // The CLI reads this variable too, so any setting of the agent's own overrides it.
  const ca = sources.env.RIMROCK_CA?.trim();
  const shared: Given = new Map(ca ? [["ca", { value: ca, label: "RIMROCK_CA" }]] : []);
  const written = [...new Map([...shared, ...file.value, ...environment, ...given])];
  const errors = written
    .filter(([name, { value }]) => isSwitch(name) && value !== "true" && value !== "false")
    .map(([, { value, label }]) => `${label} must be true or false, not '${value}'`);
  const all = new Map<string, Setting>();
  const files = path ? [path.replace(/^file:\/\//, "")] : [];
  for (const [name, { value, label }] of written) {
    const content = contentOf(name, value, sources.readFile);
    if (!content.ok) {
      errors.push(`${label} ${value}: ${content.error}`);
      continue;
    }
    if (content.value !== value && !specs[name]?.isPath) files.push(value.slice("file://".length));
    const repeated = /^\s*[[{]/.test(content.value) ? repeatedKey(content.value) : undefined;
    if (repeated === undefined) all.set(name, { value: content.value, label });
    else errors.push(`${label}: ${repeated}`);
  }
  if (errors.length > 0) return err(errors);
  return ok(new GivenOptions(command, all, sources.readFile, files));
}

/** As in Mesos, `file:///PATH` stands for the file's content. */
function contentOf(name: string, value: string, readFile: ReadFile): Result<string, string> {
  const path = /^file:\/\/(\/.*)$/s.exec(value)?.[1];
  if (path === undefined) return ok(value);
  if (specs[name]?.isPath) return ok(path);
  const content = readFile(path);
  if (!content.ok) return content;
  const unreadable = unreadableLine(content.value);
  return unreadable === undefined ? ok(content.value.trim()) : err(unreadable);
}

function readLine(args: readonly string[]): Result<{ command?: string; given: Given }, string> {
  const plain = args.filter((word) => mesosSwitch(word) === undefined).map(withDashes);
  const split = splitArguments(plain, specs, /^-./s);
  if (!split.ok) return err(describeArgumentError(split.error));
  const [command, stray] = [...split.value.words, ...(split.value.argv ?? [])];
  if (stray !== undefined) return err(`unexpected argument '${stray}'`);
  const given = new Map<string, Setting>();
  for (const [name, values] of split.value.given) {
    const value = specs[name]?.isRepeated ? values.join("\n") : (values.at(-1) ?? "");
    given.set(name, { value, label: `--${name}` });
  }
  for (const found of args.flatMap((word) => mesosSwitch(word) ?? [])) given.set(found.name, found);
  return ok({ command, given });
}

function describeArgumentError(error: ArgumentError): string {
  if (error.code === "UNKNOWN") {
    const hint = error.near === undefined ? "" : `; did you mean --${error.near}?`;
    return `unknown option '${error.typed}'${hint}`;
  }
  const option = `--${error.name}`;
  return {
    NO_VALUE: `${option} requires a value`,
    VALUE_IS_OPTION: `the value of ${option} starts with a dash; write ${option}=VALUE`,
    SWITCH_WITH_VALUE: `${option} is a boolean flag: its value must be true or false`,
  }[error.code];
}

/**
 * Parses Mesos' other forms of a switch: `--json=false`, `--no-json`, and `--switch-user` for a
 * name that starts with "no-". Undefined for any other word.
 */
function mesosSwitch(word: string): (Setting & { readonly name: string }) | undefined {
  const [, label, written, value] = /^(--([a-z_-]+))(?:=(true|false))?$/.exec(word) ?? [];
  if (label === undefined || written === undefined) return undefined;
  const name = written.replaceAll("_", "-");
  if (isSwitch(name)) return value === undefined ? undefined : { name, value, label };
  const opposite = name.startsWith("no-") ? name.slice("no-".length) : `no-${name}`;
  if (!isSwitch(opposite)) return undefined;
  return { name: opposite, value: value === "false" ? "true" : "false", label };
}

function isSwitch(name: string): boolean {
  return Object.hasOwn(specs, name) && specs[name]?.placeholder === undefined;
}

/** Mesos writes `--work_dir=DIR`. Only known option names are rewritten. */
function withDashes(word: string): string {
  const [, name, value = ""] = /^--([a-z_-]+)(=.*)?$/s.exec(word) ?? [];
  const dashed = name?.replaceAll("_", "-");
  if (dashed === undefined || !Object.hasOwn(agentOptions, dashed)) return word;
  return `--${dashed}${value}`;
}

/** An empty variable counts as none. */
function readEnvironment(env: OptionSources["env"]): Given {
  const given = new Map<string, Setting>();
  for (const name of Object.keys(agentOptions)) {
    const label = variableOf(name);
    // Files of variables that were written on Windows leave a carriage return in them.
    const value = env[label]?.trim();
    if (COMMAND_LINE_ONLY.has(name) || value === undefined || value === "") continue;
    given.set(name, { value, label });
  }
  return given;
}

function readConfigFile(path: string, { readFile }: OptionSources): Read {
  const text = readFile(path);
  if (!text.ok) return err([`--config ${path}: ${text.error}`]);
  const parsed = parseObject(text.value);
  if (!parsed.ok) return err([`--config ${path}: ${parsed.error}`]);
  const given = new Map<string, Setting>();
  const errors: string[] = [];
  for (const [written, value] of Object.entries(parsed.value)) {
    const dashed = written.replaceAll("_", "-");
    const name = Object.hasOwn(agentOptions, dashed) ? dashed : written;
    if (!Object.hasOwn(agentOptions, name) || COMMAND_LINE_ONLY.has(name) || name === "config") {
      errors.push(`${path}: unknown option '${name}'; see --help`);
    } else if (value === null) {
      // null means unset.
    } else if (typeof value === "object") {
      // Resources and others have a JSON form of their own.
      given.set(name, { value: JSON.stringify(value), label: `${name} in ${path}` });
    } else if (typeof value === "boolean" && !isSwitch(name)) {
      errors.push(`${name} in ${path} is ${value}, but must be a string; put it in quotes`);
    } else {
      given.set(name, { value: String(value).trim(), label: `${name} in ${path}` });
    }
  }
  return errors.length > 0 ? err(errors) : ok(given);
}

function parseObject(text: string): Result<Readonly<Record<string, unknown>>, string> {
  const unreadable = unreadableLine(text);
  if (unreadable !== undefined) return err(unreadable);
  const parsed = parseJsonFile(text);
  if (!parsed.ok) return parsed;
  if (isObject(parsed.value)) return ok(parsed.value);
  return err('expected a JSON object like {"master": "https://HOST"}');
}
