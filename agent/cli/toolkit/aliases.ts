/**
 * Maps docker, kubectl and nomad habits ("ps", "get tasks", "describe task web") to our commands.
 *
 * Real command names are never rewritten. Irreversible commands have no aliases, except that their
 * words may come in either order.
 */
import { commandStart } from "./parse.ts";

/** Plurals, and other tools' names for our nouns. */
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
  services: "service",
  svc: "service",
  app: "service",
  apps: "service",
  volumes: "volume",
  pv: "volume",
  pvc: "volume",
  jobs: "job",
  cronjob: "job",
  cronjobs: "job",
  roles: "role",
  secrets: "secret",
  hooks: "hook",
  webhook: "hook",
  webhooks: "hook",
  quotas: "quota",
  weights: "weight",
  policies: "policy",
  tokens: "token",
  clusters: "cluster",
  contexts: "context",
  issuers: "issuer",
};

const VERBS: Readonly<Record<string, readonly string[]>> = {
  ls: ["list"],
  ps: ["list"],
  get: ["list", "show"],
  // Applies to one item or to all.
  status: ["list", "show"],
  describe: ["show"],
  inspect: ["show"],
  info: ["show"],
};

/** Other tools' one-word commands, and some of ours without their noun. */
const WHOLE: Readonly<Record<string, string>> = {
  ps: "task list",
  ls: "task list",
  kill: "task kill",
  drain: "agent drain",
  teardown: "framework teardown",
  show: "task show",
  policy: "policy show",
};

/** Replaces a leading alias with the command's name. */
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
  // "task list web" means "task show web".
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
    // With a name it means "show", without one "list".
    for (const name of rest.length > 0 ? meant.toReversed() : meant) {
      if (isKnown(`${thing} ${name}`)) return [thing, name, ...rest];
      // "task logs web" means "logs web".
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

/** Other tools' verbs for removal. We have a different verb for each noun. */
const REMOVE_VERBS = ["delete", "rm", "remove", "stop", "cancel", "terminate", "destroy", "purge"];

const REMOVE_COMMANDS: Readonly<Record<string, string>> = {
  task: "task kill",
  runs: "runs kill",
  agent: "agent drain",
  service: "service delete",
  volume: "volume delete",
  job: "job delete",
  secret: "secret remove",
  hook: "hook remove",
  framework: "framework teardown",
  quota: "quota remove",
  token: "token revoke",
  issuer: "issuer remove",
  context: "logout",
};

/** Whoever only wants to stop something must not be sent to a command that deletes it. */
const STOP_COMMANDS: Readonly<Record<string, string>> = {
  job: "job kill",
  volume: "service stop",
};

/** The command that the user probably meant. It is only suggested, never run. */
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
  const harmless =
    verb === "stop" || verb === "cancel" ? lookUp(STOP_COMMANDS, noun(word)) : undefined;
  if (harmless !== undefined) return harmless;
  // "stop web"
  return lookUp(REMOVE_COMMANDS, noun(word)) ?? (verb === first ? REMOVE_COMMANDS.task : undefined);
}

function noun(word: string): string {
  return lookUp(NOUNS, word) ?? word;
}

function lookUp<T>(table: Readonly<Record<string, T>>, word: string): T | undefined {
  return Object.hasOwn(table, word) ? table[word] : undefined;
}
