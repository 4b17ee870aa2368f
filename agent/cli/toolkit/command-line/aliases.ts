/**
 * Maps docker, kubectl and nomad habits ("ps", "get tasks", "describe task web") to our commands.
 *
 * Real command names are never rewritten. Irreversible commands have no aliases, except for
 * `SYNONYMS` and `OWN_VERBS`, and that their words may come in either order.
 */
import { adviceFor } from "./guesses.ts";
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
  fleets: "fleet",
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
  teams: "team",
  project: "group",
  machine: "agent",
  machines: "agent",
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

/** Each noun that has one of these verbs accepts the other word too. The help shows the value. */
export const SYNONYMS: Readonly<Record<string, string>> = { add: "create", remove: "delete" };

/** What `create` and `delete` mean for the nouns whose commands have other names. */
const OWN_VERBS: Readonly<Record<string, string>> = {
  "service create": "service deploy",
  "runs create": "runs submit",
  "runs delete": "runs kill",
  "task delete": "task kill",
  "secret create": "secret set --new",
  "agent create": "token create --kind join",
  "agent delete": "agent retire",
  "team create": "team set",
  "maintenance create": "maintenance schedule",
  "maintenance delete": "maintenance cancel",
  "framework delete": "framework teardown",
  "token delete": "token revoke",
  "context create": "login",
  "context delete": "logout",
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
  history: ["history", "versions"],
  strays: ["orphans"],
  cordon: ["deactivate"],
  uncordon: ["reactivate"],
  dispatch: ["run"],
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
  inspect: "describe",
  cordon: "agent deactivate",
  uncordon: "agent reactivate",
};

/** These commands accept the name of a service or a run as well as that of a task. */
const WITHOUT_NOUN = ["service exec", "runs exec", "service port-forward", "task port-forward"];

/** The nouns of objects that have names. */
const NAMED = ["service", "job", "runs", "task", "agent", "framework", "volume", "team"];

/** Without `--`, "run list" means "runs list", not a program called "list". */
const RUNS_VERBS = ["list", "show", "wait", "submit", "logs", "queue", "retry"];

/** Replaces a leading alias with the command's name. */
export function expandAliases(
  line: readonly string[],
  names: readonly string[],
): readonly string[] {
  const start = commandStart(line);
  const words = line.slice(start);
  if (words.length === 2 && /^(--help|-h)$/.test(words[1] ?? "")) {
    const asked = noun(words[0] ?? "");
    if (names.some((name) => name.startsWith(`${asked} `))) return [asked, "--help"];
  }
  const afterFlags = (at: number): number => at + commandStart(words.slice(at));
  const verbAt = afterFlags(1);
  const verb = words[verbAt] ?? "";
  const serviceAt = words.findIndex((word) => /^--(?:$|service(?:=|$))/.test(word));
  if (words[0] === "run" && words[serviceAt]?.startsWith("--service")) {
    const named = words[serviceAt].split("=").slice(1);
    return [...line.slice(0, start), "service", ...words.toSpliced(serviceAt, 1, ...named)];
  }
  if (words[0] === "run" && RUNS_VERBS.includes(verb) && !words.includes("--")) {
    const others = words.slice(1).toSpliced(verbAt - 1, 1);
    return expandAliases([...line.slice(0, start), "runs", verb, ...others], names);
  }
  // "describe service web" is "service show web", but "describe app" names something called "app".
  const kind = noun(words[1] ?? "");
  if (words[0] === "describe" && names.includes(`${kind} show`)) {
    if (!NAMED.includes(kind) || afterFlags(2) < words.length)
      return [...line.slice(0, start), kind, "show", ...words.slice(2)];
  }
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
  if (WITHOUT_NOUN.includes(`${noun(first)} ${second}`)) return [second, ...rest];
  if (second === "why" && NAMED.includes(noun(first))) return ["why", noun(first), ...rest];
  const orders = [
    [noun(first), second],
    [noun(second), first],
  ] as const;
  for (const [thing, verb] of second === "" ? [] : orders) {
    const meant = lookUp(VERBS, verb) ?? [shownVerb(verb)];
    // With a name it means "show", without one "list".
    for (const name of rest.length > 0 ? meant.toReversed() : meant) {
      if (isKnown(`${thing} ${name}`)) return [thing, name, ...rest];
      // "task logs web" means "logs web".
      if (thing === "task" && isKnown(name)) return [name, ...rest];
      const own = lookUp(OWN_VERBS, `${thing} ${name}`);
      if (own !== undefined) return [...own.split(" "), ...rest];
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

/** Other tools' verbs may mean stopping or deleting, so they only get a suggestion. */
const REMOVE_VERBS = ["delete", "rm", "remove", "stop", "cancel", "terminate", "destroy", "purge"];

const REMOVE_COMMANDS: Readonly<Record<string, string>> = {
  task: "task kill",
  runs: "runs kill",
  agent: "agent drain",
  service: "service delete",
  group: "service delete",
  volume: "volume delete",
  job: "job delete",
  secret: "secret delete",
  hook: "hook delete",
  framework: "framework teardown",
  quota: "quota delete",
  token: "token revoke",
  issuer: "issuer delete",
  context: "logout",
};

/** A user who wants to stop something must not be sent to a command that deletes it. */
const STOP_COMMANDS: Readonly<Record<string, string>> = {
  job: "job kill",
  volume: "service stop",
};

/** The error for a line that names no command, if it shows what the user wants. */
export function adviseOn(line: readonly string[], names: readonly string[]): string | undefined {
  const words = line.slice(commandStart(line));
  const [first = "", second = ""] = words;
  const pair =
    adviceFor(`${noun(first)} ${shownVerb(second)}`) ??
    adviceFor(`${noun(second)} ${shownVerb(first)}`);
  const advice = pair ?? adviceFor(shownVerb(first));
  const isNoun = names.some((name) => name.startsWith(`${noun(first)} `));
  const typed = pair || isNoun ? `${first} ${second}` : first;
  if (advice !== undefined) return `unknown command "${typed}". ${advice}`;
  const meant = suggestCommand(words, names);
  return meant && `unknown command "${typed}". Did you mean "${meant}"?`;
}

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

/** Our noun for a plural or for another tool's word. */
export function noun(word: string): string {
  return lookUp(NOUNS, word) ?? word;
}

function shownVerb(word: string): string {
  return lookUp(SYNONYMS, word) ?? word;
}

function lookUp<T>(table: Readonly<Record<string, T>>, word: string): T | undefined {
  return Object.hasOwn(table, word) ? table[word] : undefined;
}
