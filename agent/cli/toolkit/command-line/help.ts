/** Formats the help text from the commands' definitions. */

import { formatExactBytes } from "../../../../worker/std/bytes.ts";
import { formatDuration } from "../../../../worker/std/duration.ts";
import { spellingsOf } from "../../../options/arguments.ts";
import type { Command, Flag, Flags } from "../command.ts";
import {
  FIRST_COMMANDS,
  firstWord,
  groupCommands,
  MESOS_GROUP,
  NOUN_MEANINGS,
} from "./help-groups.ts";
import { GLOBAL_FLAGS } from "./parse.ts";

const COLUMNS = 100;

/** One screen: the first commands to try, and every noun but Mesos' own. */
export function overview(commands: readonly Command[]): string {
  const shown = groupCommands(commands).filter(({ title }) => title !== MESOS_GROUP);
  const groups = shown.map((group): Row => {
    const nouns = new Set(group.commands.map(({ name }) => firstWord(name)));
    return [group.title, [...nouns].join(", ")];
  });
  return paragraphs(
    ["rimrock runs services, scheduled jobs and one-off commands on a cluster of your machines."],
    ["Usage: rimrock COMMAND [flags]"],
    ["Get started:", ...tableLines(FIRST_COMMANDS)],
    ["Commands, by purpose:", ...tableLines(groups)],
    [
      'Run "rimrock help COMMAND" for subcommands, flags and examples, as in "rimrock help service".',
      'Run "rimrock help --all" to list every subcommand, those for Mesos, and the global flags.',
    ],
  );
}

export function helpOfAll(commands: readonly Command[]): string {
  return paragraphs(
    ["Usage: rimrock COMMAND [flags]"],
    ...groupCommands(commands).map((group) => [`${group.title}:`, ...commandLines(group.commands)]),
    ["Global flags:", ...flagLines(GLOBAL_FLAGS)],
    ['Run "rimrock COMMAND --help" for the flags and examples of a command.'],
  );
}

/** The help for "", a noun or a command's name. Undefined for any other text. */
export function helpAbout(topic: string, commands: readonly Command[]): string | undefined {
  if (topic === "") return overview(commands);
  const command = commands.find(({ name }) => name === topic);
  const subcommands = commands.filter(({ name }) => name.startsWith(`${topic} `));
  if (command !== undefined) return helpOf(command, subcommands);
  if (subcommands.length === 0) return undefined;
  return paragraphs(
    [NOUN_MEANINGS[topic] ?? []].flat(),
    [`Usage: rimrock ${topic} COMMAND [flags]`],
    ["Commands:", ...commandLines(subcommands)],
    [`Run "rimrock ${topic} COMMAND --help" for the flags and examples of a command.`],
  );
}

export function helpOf(command: Command, subcommands: readonly Command[] = []): string {
  const { name, summary, description, flags, operands, examples } = command;
  const usage = [`rimrock ${name}`, "[flags]"];
  if (operands.kind === "argv") usage.push("--", operands.placeholder);
  if (operands.kind === "words" || operands.kind === "targetArgv") usage.push(operands.placeholder);
  return paragraphs(
    [`${summary}.`],
    [`Usage: ${usage.join(" ")}`],
    description === undefined ? [] : [description.trim()],
    subcommands.length > 0 ? ["Subcommands:", ...commandLines(subcommands)] : [],
    Object.keys(flags).length > 0 ? ["Flags:", ...flagLines(flags)] : [],
    ["Global flags:", ...flagLines(GLOBAL_FLAGS)],
    ["Examples:", ...examples.map((example) => `  ${example}`)],
  );
}

export function flagLines(flags: Flags): string[] {
  return tableLines(
    Object.entries(flags).map(([name, flag]) => {
      const short = flag.short === undefined ? "" : `-${flag.short}, `;
      const long = spellingsOf(name, flag).map((spelling) => `--${spelling}`);
      return [`${short}${long.join(", ")} ${flag.placeholder ?? ""}`.trimEnd(), helpText(flag)];
    }),
  );
}

function commandLines(commands: readonly Command[]): string[] {
  return tableLines(commands.map(({ name, summary }) => [name, summary]));
}

function paragraphs(...all: readonly (readonly string[])[]): string {
  const texts = all.filter((lines) => lines.length > 0).map((lines) => lines.join("\n"));
  return `${texts.join("\n\n")}\n`;
}

type Row = readonly [term: string, text: string];

/** Two indented columns. The second wraps at the edge of the screen. */
function tableLines(rows: readonly Row[]): string[] {
  const margin = Math.max(0, ...rows.map(([term]) => term.length)) + 4;
  const line = new RegExp(`\\S.{0,${COLUMNS - margin - 1}}(?= |$)|\\S+`, "g");
  return rows.flatMap(([term, text]) =>
    (text.match(line) ?? [""]).map((part, at) => `  ${at > 0 ? "" : term}`.padEnd(margin) + part),
  );
}

function helpText(flag: Flag): string {
  if (flag.kind === "switch") return flag.help;
  if (flag.kind === "texts") return `${flag.help} (repeatable)`;
  const choices =
    flag.kind === "text" && flag.choices !== undefined ? `: ${flag.choices.join(" or ")}` : "";
  const fallback = flag.fallback === undefined ? "" : ` (default ${fallbackText(flag)})`;
  return `${flag.help}${choices}${fallback}`;
}

/** A flag's default, as a user would type it. */
function fallbackText({ kind, fallback }: Exclude<Flag, { kind: "switch" | "texts" }>): string {
  if (typeof fallback !== "number") return String(fallback);
  if (kind === "duration") return formatDuration(fallback);
  return kind === "size" ? formatExactBytes(fallback * 1024 ** 2) : String(fallback);
}
