/** Formats the help text from the commands' definitions. */

import { formatExactBytes } from "../../../worker/std/bytes.ts";
import { formatDuration } from "../../../worker/std/duration.ts";
import type { Command, Flag, Flags } from "./command.ts";
import { GLOBAL_FLAGS } from "./parse.ts";
import { alignColumns } from "./print.ts";

export function helpOfAll(commands: readonly Command[]): string {
  const rows = commands.map(({ name, summary }) => [`  ${name}`, summary]);
  return [
    "rimrock runs tasks on a cluster that speaks the Mesos v1 HTTP API.",
    "",
    "Usage: rimrock <command> [flags]",
    "",
    "Commands:",
    ...alignColumns(rows),
    "",
    "Flags of every command:",
    ...flagLines(GLOBAL_FLAGS),
    "",
    "More about one: rimrock <command> --help; the version: rimrock --version",
    "",
  ].join("\n");
}

export function helpOf(command: Command): string {
  const { name, summary, description, flags, operands, examples } = command;
  const hasOwnFlags = Object.keys(flags).length > 0;
  const usage = [`rimrock ${name}`, "[flags]"];
  if (operands.kind === "argv") usage.push("--", operands.placeholder);
  if (operands.kind === "words" || operands.kind === "targetArgv") usage.push(operands.placeholder);
  return [
    `${summary}.`,
    "",
    `Usage: ${usage.join(" ")}`,
    ...(description === undefined ? [] : ["", description.trim()]),
    ...(hasOwnFlags ? ["", "Flags:", ...flagLines(flags)] : []),
    "",
    "Flags of every command:",
    ...flagLines(GLOBAL_FLAGS),
    "",
    "Examples:",
    ...examples.map((example) => `  ${example}`),
    "",
  ].join("\n");
}

export function flagLines(flags: Flags): string[] {
  const rows = Object.entries(flags).map(([name, flag]) => {
    const short = flag.short === undefined ? "" : `-${flag.short}, `;
    return [`  ${short}--${name} ${flag.placeholder ?? ""}`.trimEnd(), helpText(flag)];
  });
  return alignColumns(rows);
}

function helpText(flag: Flag): string {
  if (flag.kind === "switch") return flag.help;
  if (flag.kind === "texts") return `${flag.help} (may be repeated)`;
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
