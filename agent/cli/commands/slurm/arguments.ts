/** Reads options as Slurm's commands do: from a command line, or from a script's #SBATCH lines. */

import { nearest } from "../../../../worker/std/nearest.ts";
import { fail } from "../../toolkit/command.ts";

export interface Syntax {
  /** Such as `job-name|J=`: a name, a letter, and `=` for a value or `?` for an optional one. */
  readonly options: string;
  /** Options in the same form that are rejected, each with what to do instead. */
  readonly rejected?: Readonly<Record<string, string>>;
  /** The first operand ends the options, because the rest belongs to a program. */
  readonly hasProgram?: boolean;
}

export interface Line {
  /** The last value of each option, by its long name, in the order of use. A switch has "". */
  readonly given: ReadonlyMap<string, string>;
  readonly operands: readonly string[];
  /** The comma-separated items of every use of an option. Undefined if it is absent. */
  items(name: string): readonly string[] | undefined;
}

interface Option {
  readonly name: string;
  readonly letter: string | undefined;
  readonly value: string;
  readonly advice: string | undefined;
}

/** Ends the command at an option that `syntax` lacks or rejects. */
export function parseLine(words: readonly string[], syntax: Syntax): Line {
  const options = optionsOf(syntax);
  const uses: [name: string, value: string][] = [];
  const operands: string[] = [];
  const rest = [...words];
  const use = ({ name, value, advice }: Option, attached: string | undefined): void => {
    if (advice !== undefined) fail(`--${name} is not supported; ${advice}`);
    if (value === "" && attached !== undefined) fail(`--${name} takes no value`);
    const text = attached ?? (value === "=" ? rest.shift() : "");
    uses.push([name, text ?? fail(`--${name} needs a value`)]);
  };
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const [, name, attached] = /^--([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (name !== undefined) use(longOption(name, options), attached);
    else if (word === "--") operands.push(...rest.splice(0));
    else if (!/^-./.test(word)) operands.push(word, ...(syntax.hasProgram ? rest.splice(0) : []));
    else {
      for (let at = 1; at < word.length; at++) {
        const option = options.find(({ letter }) => letter === word[at]);
        if (option === undefined) fail(`-${word[at]} is not supported; see --help`);
        use(option, (option.value && word.slice(at + 1)) || undefined);
        if (option.value) break;
      }
    }
  }
  const items = (wanted: string): readonly string[] | undefined => {
    const values = uses.filter(([name]) => name === wanted);
    return values.length === 0 ? undefined : values.flatMap(([, value]) => value.split(","));
  };
  const given = new Map<string, string>();
  for (const [name, value] of uses) {
    given.delete(name);
    given.set(name, value);
  }
  return { given, operands, items };
}

/** The release of Slurm whose behavior is compared. Programs choose their options by it. */
export const RELEASE = "22.05.8";
export const VERSION = `slurm ${RELEASE} (rimrock)`;

/** Reads --open-mode. */
export function appends({ given }: Line, byDefault = false): boolean {
  const mode = given.get("open-mode") ?? (byDefault ? "append" : "truncate");
  if (/^(?:append|truncate)$/.test(mode)) return mode === "append";
  return fail(`invalid --open-mode '${mode}'; use append or truncate`);
}

export function namesOf(options: string): readonly string[] {
  return optionsOf({ options }).map(({ name }) => name);
}

export function helpLines(tool: string, operands: string, { options }: Syntax): readonly string[] {
  const lines = optionsOf({ options }).map(({ name, letter, value }) => {
    const placeholder = value === "=" ? "=VALUE" : value && "[=VALUE]";
    return `  ${letter ? `-${letter},` : "   "} --${name}${placeholder}`;
  });
  const usage = `Usage: ${tool} [OPTION...] ${operands}`.trim();
  return [usage, "Rimrock supports these options of Slurm:", ...lines];
}

function optionsOf({ options, rejected = {} }: Syntax): readonly Option[] {
  const read = (forms: string, advice?: string): Option[] =>
    [...forms.matchAll(/([\w-]+)(?:\|(\w))?([=?]?)/g)].map(([, name = "", letter, value = ""]) => {
      return { name, letter, value, advice };
    });
  const all = [...read(options), ...Object.entries(rejected).flatMap((entry) => read(...entry))];
  // Commands share lists of options, and the first mention counts.
  return all.filter(({ name }, at) => all.findIndex((it) => it.name === name) === at);
}

/** As in getopt, an unambiguous beginning of a name is enough. */
function longOption(typed: string, options: readonly Option[]): Option {
  const exact = options.find(({ name }) => name === typed);
  const [first, second] = exact ? [exact] : options.filter(({ name }) => name.startsWith(typed));
  if (first && second) fail(`--${typed} is ambiguous: --${first.name} or --${second.name}`);
  const names = options.map(({ name }) => name);
  const near = first ? undefined : nearest(typed, names);
  const advice = near ? `did you mean --${near}?` : "see --help";
  return first ?? fail(`--${typed} is not supported; ${advice}`);
}

/** Removes what Windows editors add, which would break the `#!` line. Keeps all other bytes. */
export function withUnixLines(script: Buffer): Buffer {
  const text = script.toString("latin1").replace(/^\xef\xbb\xbf/, "");
  return Buffer.from(/^[^\n]*\r\n/.test(text) ? text.replaceAll("\r\n", "\n") : text, "latin1");
}

/** The words of the #SBATCH lines before the script's first command. */
export function directivesOf(script: string): readonly string[] {
  const words: string[] = [];
  for (const [index, line] of script.split("\n").entries()) {
    if (!/^\s*(?:#|$)/.test(line)) break;
    if (!line.startsWith("#SBATCH")) continue;
    const tokens = line.slice("#SBATCH".length).matchAll(/(?:"[^"]*"|'[^']*'|\\.|[^\s"'#])+|\S/g);
    for (const [token] of tokens) {
      if (token === "#") break;
      if (/^["']$/.test(token)) fail(`line ${index + 1} of the script has an unmatched ${token}`);
      words.push(token.replace(/"([^"]*)"|'([^']*)'|\\(.)/g, "$1$2$3"));
    }
  }
  return words;
}
