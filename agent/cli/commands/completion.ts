/** Shell completion. The scripts only call back, so they never fall behind the command table. */

import { spellingsOf } from "../../options/arguments.ts";
import {
  type Command,
  type CommandContext,
  defineCommand,
  type Flag,
  type Flags,
  failUsage,
} from "../toolkit/command.ts";
import { expandAliases, SYNONYMS } from "../toolkit/command-line/aliases.ts";
import { commandStart, GLOBAL_FLAGS, parseCommandLine } from "../toolkit/command-line/parse.ts";
import { chooseTarget, connect } from "../toolkit/connection/target.ts";
import { kinds } from "./top/view.ts";

const ASK = "rimrock completion --candidates --";

const scripts = new Map([
  [
    "bash",
    `_rimrock() {
  local word words
  read -ra words <<<"\${COMP_LINE:0:COMP_POINT}"
  [[ \${COMP_LINE:COMP_POINT-1:1} == " " ]] && words+=("")
  COMPREPLY=()
  while IFS= read -r word; do COMPREPLY+=("$word"); done < <(${ASK} "\${words[@]:1}" 2>/dev/null)
}
complete -o default -F _rimrock rimrock`,
  ],
  [
    "zsh",
    `_rimrock() {
  local -a found
  found=(\${(f)"$(${ASK} "\${(@)words[2,CURRENT]}" 2>/dev/null)"})
  if (( $#found )); then compadd -a found; else _files; fi
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }
compdef _rimrock rimrock`,
  ],
  [
    "fish",
    `function __rimrock
  set -l current (commandline -ct)
  set -l found (${ASK} (commandline -opc)[2..] "$current" 2>/dev/null)
  if set -q found[1]; printf '%s\\n' $found; else; __fish_complete_path "$current"; end
end
complete -c rimrock -f -a '(__rimrock)'`,
  ],
]);

export const completion = defineCommand({
  name: "completion",
  summary: "Print the completion script for bash, zsh or fish",
  description: `The script completes commands, flags, and the names of services, jobs, tasks and agents.
To enable it, add one line to your shell's startup file:

  ~/.bashrc                    source <(rimrock completion bash)
  ~/.zshrc                     source <(rimrock completion zsh)
  ~/.config/fish/config.fish   rimrock completion fish | source`,
  flags: {
    candidates: {
      kind: "switch",
      help: "print the completions of the last argument (used by the scripts)",
    },
  },
  operands: { kind: "words", placeholder: "SHELL" },
  examples: ["rimrock completion bash"],
  isLocal: true,
  run: async ({ candidates }, context) => {
    const { words } = context.operands;
    const typed = words.at(-1) ?? "";
    // A shell inserts a candidate into the line, and users choose the names of their tasks.
    const fits = (word: string): boolean => word.startsWith(typed) && /^[\w@%+,./-]+$/.test(word);
    const lines = candidates
      ? new Set((await candidatesAfter(words.slice(0, -1), typed, context)).filter(fits))
      : [scripts.get(words.join(" ")) ?? failUsage("specify one shell: bash, zsh or fish")];
    for (const line of lines) context.terminal.out(`${line}\n`);
    return 0;
  },
});

async function candidatesAfter(
  line: readonly string[],
  typed: string,
  context: CommandContext,
): Promise<readonly string[]> {
  if (line.includes("--")) return [];
  const names = context.commands.map(({ name }) => name);
  const textOf = (words: readonly string[]): string =>
    words
      .slice(commandStart(words))
      .map((word) => `${word} `)
      .join("");
  const begun = textOf(line).replace(/^help /, "");
  const further = names.filter((name) => name.startsWith(begun));
  const isPartial = further.length > 0 && !names.includes(textOf(line).trim());
  const meant = isPartial ? "" : textOf(expandAliases(line, names));
  const command = context.commands.findLast(({ name }) => meant.startsWith(`${name} `));
  const flags: Flags = { ...command?.flags, ...GLOBAL_FLAGS };
  const [name = "", flag] =
    Object.entries(flags).find(([long, it]) =>
      [...longFlags([long, it]), `--${long}`, `-${it.short}`].includes(line.at(-1) ?? ""),
    ) ?? [];
  if (flag?.kind === "text" && flag.choices) return flag.choices;
  if (flag?.placeholder === "FORMAT") return ["wide", "json", "name"];
  if (flag?.placeholder) return await namesOf(name, { line, typed }, context);
  if (typed.startsWith("-")) return Object.entries(flags).flatMap(longFlags);
  const nextWords = further.flatMap((whole) => whole.slice(begun.length).split(" ", 1));
  if (command === undefined) {
    // A synonym is offered only once it cannot be the start of a shown verb.
    if (nextWords.some((word) => word.startsWith(typed))) return nextWords;
    return Object.keys(SYNONYMS).filter((word) => nextWords.includes(SYNONYMS[word] ?? ""));
  }
  if (command.name === "top") return kinds;
  if (command.name === "describe" || command.name === "why") {
    const ask = (noun: string) => namesOf(noun, { line, typed }, context).catch(() => []);
    const found = await Promise.all(["service", "job", "run", "agent"].map(ask));
    return [...nextWords, ...found.flat()];
  }
  const state = OF_LIVE_ONES.includes(command.name) ? "live" : undefined;
  return await namesOf(nounOf(command), { line, typed, state }, context);
}

function longFlags([name, flag]: readonly [string, Flag]): readonly string[] {
  return spellingsOf(name, flag).map((spelling) => `--${spelling}`);
}

const OF_LIVE_ONES = ["exec", "task kill", "runs kill", "runs hold", "runs release"];

function nounOf({ operands }: Command): string {
  return operands.kind === "none"
    ? ""
    : (/[A-Z]+/.exec(operands.placeholder)?.[0].toLowerCase() ?? "");
}

/** The shell blocks meanwhile. */
const PATIENCE_MS = 3_000;

/** Asks the cluster that the line itself names. */
async function namesOf(
  noun: string,
  { line, typed, state }: { line: readonly string[]; typed: string; state?: "live" },
  { commands, environment, openTransport }: CommandContext,
): Promise<readonly string[]> {
  if (noun === "shell") return [...scripts.keys()];
  if (noun === "zone" && line.includes("job"))
    return ["UTC", ...Intl.supportedValuesOf("timeZone")];
  const isGlobal = (word = ""): boolean =>
    /^--(?:master|context|cluster|token-file|header|ca)(?:=|$)/.test(word);
  const globals = line.filter(
    (word, at) => isGlobal(word) || (isGlobal(line[at - 1]) && !line[at - 1]?.includes("=")),
  );
  const parsed = parseCommandLine([...globals, "version"], commands, environment);
  if (!parsed.ok || parsed.value.kind !== "RUN") return [];
  const { records, runs, services, jobs, fleets } = connect(
    chooseTarget({ ...parsed.value, environment }).target,
    openTransport,
  ).operator;
  const [asked, options] = [
    { text: typed, limit: 200 },
    { signal: AbortSignal.timeout(PATIENCE_MS) },
  ];
  if (noun === "task")
    return (
      await records.search("tasks", { ...asked, state: state && [state] }, options)
    ).tasks.map(({ id }) => id);
  if (noun === "run")
    return (await runs.list({ state, limit: asked.limit, ...options })).runs.map(({ id }) => id);
  if (noun === "service") {
    const found = await services.list({ ...asked, ...options });
    return found.services.map(({ id }) => (typed.startsWith("/") ? id : id.slice(1)));
  }
  if (noun === "job" || noun === "after")
    return (await jobs.list({ ...asked, ...options })).jobs.map(({ name }) => name);
  if (noun === "agent" || noun === "machine")
    return (await records.search("agents", asked, options)).agents.map(({ hostname }) => hostname);
  if (noun === "fleet") return (await fleets.list(options)).fleets.map(({ spec }) => spec.name);
  if (noun !== "framework" && noun !== "role") return [];
  const { frameworks } = await records.search("frameworks", asked, options);
  return frameworks.flatMap(({ name, roles }) => (noun === "role" ? roles : name));
}
