/** Splits a command line into options and plain words, for both `rimrock` and `rimrock-agent`. */
import { nearest } from "../../worker/std/nearest.ts";
import { err, ok, type Result } from "../../worker/std/result.ts";

export interface OptionSpec {
  readonly help: string;
  /** Names the value in the help. An option without a placeholder is a switch. */
  readonly placeholder?: string;
  /** One-letter alias. Switches can be combined: `-it`. */
  readonly short?: string;
}

export interface Arguments {
  /** Each option's values in the order given; "true" for a switch. */
  readonly given: ReadonlyMap<string, readonly string[]>;
  readonly words: readonly string[];
  /** Everything after `--`, untouched; undefined without a `--`. */
  readonly argv: readonly string[] | undefined;
}

export type ArgumentError =
  | { readonly code: "UNKNOWN"; readonly typed: string; readonly near: string | undefined }
  | { readonly code: "NO_VALUE" | "VALUE_IS_OPTION" | "SWITCH_WITH_VALUE"; readonly name: string };

/** Other names that an option of this name has, in every command. */
const SYNONYMS: ReadonlyMap<string, readonly string[]> = new Map([
  ["plan", ["dry-run"]],
  ["dry-run", ["plan"]],
  ["check", ["dry-run", "plan"]],
  ["zone", ["timezone"]],
  ["schedule", ["cron"]],
]);

/** By name and placeholder, the plain word for an option that was released with Mesos' word. */
const RENAMED: ReadonlyMap<string, string> = new Map([
  ["role TEAM", "team"],
  ["group PROJECT", "project"],
  ["principal USER", "user"],
]);

/** The spellings that the help shows. An option's own name is accepted in any case. */
export function spellingsOf(name: string, spec?: OptionSpec): readonly string[] {
  return [RENAMED.get(`${name} ${spec?.placeholder}`) ?? name, ...(SYNONYMS.get(name) ?? [])];
}

/** A value follows "=", or is the next word unless that word matches `notAValue`. */
export function splitArguments(
  args: readonly string[],
  specs: Readonly<Record<string, OptionSpec>>,
  notAValue: RegExp,
): Result<Arguments, ArgumentError> {
  const names = Object.keys(specs);
  const isSwitch = (name: string) => specs[name]?.placeholder === undefined;
  const shown = (name: string) => spellingsOf(name, specs[name]);
  const byLetter = (letter: string) => names.find((name) => specs[name]?.short === letter);
  const given = new Map<string, string[]>();
  const add = (name: string, value: string) => given.set(name, [...(given.get(name) ?? []), value]);
  const words: string[] = [];
  const rest = [...args];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    if (word === "--") return ok({ given, words, argv: rest });
    if (!word.startsWith("-") || word === "-") {
      words.push(word);
      continue;
    }
    const combined = [...word.slice(1)].flatMap((letter) => byLetter(letter) ?? []);
    if (combined.length === word.length - 1 && combined.every(isSwitch)) {
      for (const name of combined) add(name, "true");
      continue;
    }
    const [typed = "", inline] = word.split(/=(.*)/s);
    const name =
      byLetter(typed.slice(1)) ??
      names.find((name) => [name, ...shown(name)].some((spelling) => typed === `--${spelling}`));
    if (name === undefined) {
      const near = nearest(typed.replace(/^-+/, ""), names.flatMap(shown));
      return err({ code: "UNKNOWN", typed, near });
    }
    if (isSwitch(name) && inline !== undefined)
      return err({ code: "SWITCH_WITH_VALUE", name: typed.length > 2 ? typed.slice(2) : name });
    const value = isSwitch(name) ? "true" : (inline ?? rest.shift());
    if (value === undefined) return err({ code: "NO_VALUE", name });
    if (inline === undefined && notAValue.test(value))
      return err({ code: "VALUE_IS_OPTION", name });
    add(name, value);
  }
  return ok({ given, words, argv: undefined });
}
