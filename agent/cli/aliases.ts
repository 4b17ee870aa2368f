/**
 * What the hands of somebody write who knows docker, kubectl or nomad, as the commands here have
 * it: "ps", "agents", "get tasks", "describe task web", "list agents". Pure.
 *
 * Only what is no command is looked at, and it becomes a command or stays as it is. Nothing that
 * cannot be undone goes by another name than its own, but for the order of its words.
 */
import { commandStart } from "./parse.ts";

/** Nouns as others call them, and several of them. */
const NOUNS: Readonly<Record<string, string>> = {
  agents: "agent",
  slave: "agent",
  slaves: "agent",
  node: "agent",
  nodes: "agent",
  tasks: "task",
  alloc: "task",
  allocs: "task",
  pod: "task",
  pods: "task",
  frameworks: "framework",
  roles: "role",
  quotas: "quota",
  weights: "weight",
  policies: "policy",
};

const VERBS: Readonly<Record<string, readonly string[]>> = {
  ls: ["list"],
  ps: ["list"],
  get: ["list", "show"],
  // Of one thing, or of all.
  status: ["list", "show"],
  describe: ["show"],
  inspect: ["show"],
  info: ["show"],
};

/** Commands of one word that others have, and some of ours without their noun. */
const WHOLE: Readonly<Record<string, string>> = {
  ps: "task list",
  ls: "task list",
  kill: "task kill",
  drain: "agent drain",
  teardown: "framework teardown",
  show: "task show",
  policy: "policy show",
};

/** The command line with the name of a command in front, where its first words mean one. */
export function expandAliases(
  line: readonly string[],
  names: readonly string[],
): readonly string[] {
  const start = commandStart(line);
  const words = line.slice(start);
  const length = words.findIndex((word) => word.startsWith("-"));
  const plain = length < 0 ? words : words.slice(0, length);
  const meant = expandWords(plain, names);
  return meant === undefined
    ? line
    : [...line.slice(0, start), ...meant, ...words.slice(plain.length)];
}

function expandWords(
  words: readonly string[],
  names: readonly string[],
): readonly string[] | undefined {
  const [first = "", second = "", ...rest] = words;
  const isKnown = (name: string): boolean => names.includes(name);
  // "task list web" asks for one of them.
  if (second === "list" && rest.length > 0 && isKnown(`${noun(first)} show`)) {
    return [noun(first), "show", ...rest];
  }
  if (isKnown(first) || isKnown(`${first} ${second}`)) return undefined;
  const orders = [
    [noun(first), second],
    [noun(second), first],
  ] as const;
  for (const [thing, verb] of second === "" ? [] : orders) {
    const meant = lookUp(VERBS, verb) ?? [verb];
    // One that is named is shown, all others are listed.
    for (const name of rest.length > 0 ? meant.toReversed() : meant) {
      if (isKnown(`${thing} ${name}`)) return [thing, name, ...rest];
      // "task logs web" is a command of one word here.
      if (thing === "task" && isKnown(name)) return [name, ...rest];
    }
  }
  if (second === "" && noun(first) !== first && isKnown(`${noun(first)} list`)) {
    return [noun(first), "list"];
  }
  // "tasks web"
  if (noun(first) !== first && second !== "" && isKnown(`${noun(first)} show`)) {
    return [noun(first), "show", second, ...rest];
  }
  const whole = lookUp(WHOLE, first);
  return whole === undefined ? undefined : [...whole.split(" "), ...words.slice(1)];
}

/** What others call the end of a thing, which here has a name for each. */
const REMOVE_VERBS = ["delete", "rm", "remove", "stop", "cancel", "terminate", "destroy", "purge"];

const REMOVE_COMMANDS: Readonly<Record<string, string>> = {
  task: "task kill",
  agent: "agent drain",
  framework: "framework teardown",
  quota: "quota remove",
};

/**
 * The command that ends what the words would end, or the only one with this verb: it is named, and
 * not carried out.
 */
export function suggestCommand(
  words: readonly string[],
  names: readonly string[],
): string | undefined {
  const ending = suggestRemoval(words);
  const [verb = ""] = words;
  const isNoun = names.some((name) => name.startsWith(`${verb} `));
  if (ending !== undefined || verb === "" || isNoun) return ending;
  const [only, ...others] = names.filter((name) => name.endsWith(` ${verb}`));
  return others.length === 0 ? only : undefined;
}

function suggestRemoval([first = "", second = ""]: readonly string[]): string | undefined {
  const [verb, word] = REMOVE_VERBS.includes(first) ? [first, second] : [second, first];
  if (!REMOVE_VERBS.includes(verb)) return undefined;
  // "stop web"
  return lookUp(REMOVE_COMMANDS, noun(word)) ?? (verb === first ? REMOVE_COMMANDS.task : undefined);
}

function noun(word: string): string {
  return lookUp(NOUNS, word) ?? word;
}

function lookUp<T>(table: Readonly<Record<string, T>>, word: string): T | undefined {
  return Object.hasOwn(table, word) ? table[word] : undefined;
}
