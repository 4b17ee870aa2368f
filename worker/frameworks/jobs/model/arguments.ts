/** Appends a run's arguments to a job's command, so that no shell reads them as code. */

import type { Job } from "../../../protocol/jobs/job.ts";
import { shellQuoted } from "../../../std/shell-words.ts";

type Command = Pick<Job, "cmd" | "args">;

/** With the quoted arguments, a line stays below WORD_BYTES. */
const LINE_LENGTH = 16_000;
/** Escapes, quotes, expansions and comments: inside them, operators mean nothing. */
const OPAQUE =
  /\\.|'[^']*'|"(?:\\.|[^"\\])*"|`[^`]*`|\$\([^()]*\)|\$\{[^{}]*\}|\$[\w@*#?$!-]\w*|(?<![^\s;&|])#[^\n]*/gs;
/** Assignments, options, bare expansions, and words that take a command after them. */
const NOT_A_PROGRAM =
  /^(\w+=.*|-.*|\$*|[!{}]|fi|done|esac|\.|source|exec|command|(.*\/)?(env|time|nohup|sudo|xargs|(ba|da|z)?sh))$/;

/** False where the first argument would become the program, or be lost: after `a;` or `a # b`. */
export function takesArguments({ cmd, args, chronos }: Job): boolean {
  if (chronos?.executor) return false;
  if (cmd === undefined) return hasProgram(args);
  if (cmd.length > LINE_LENGTH) return false;
  const line = cmd.trimEnd().replace(OPAQUE, outline);
  if (/<<|[\\'"`]/.test(line)) return false;
  const commands = line.replace(/(\b\d)?[<>]{1,2}[&|]?[ \t]*[^\s;&|()<>]+/g, " ").split(/[;&|\n(]/);
  const last = commands.at(-1) ?? "";
  return !/(^|\s)(#|(eval|trap)(\s|$))|[<>)]/.test(last) && hasProgram(last.split(/\s+/));
}

export function withArguments(job: Job, words: readonly string[] = []): Command {
  const { cmd, args } = job;
  if (words.length === 0) return { cmd, args };
  if (!takesArguments(job)) {
    // The job was changed while the run waited. Without its arguments, it might do harm.
    return { cmd: "echo 'The job no longer takes arguments.' >&2; exit 2", args: [] };
  }
  if (cmd === undefined) return { args: [...args, ...words] };
  return { cmd: `set -- ${words.map(shellQuoted).join(" ")}; ${cmd.trimEnd()} "$@"`, args };
}

/** Keeps only the kind of a match of OPAQUE, or the plain word that it quotes. */
function outline(part: string): string {
  if (part === "\\\n") return "";
  if (part.startsWith("#")) return "#";
  if (/^[$`]|^"\$\{?[@*\d]/.test(part)) return "$";
  return /^["'\\]([\w./-]+)["']?$/.exec(part)?.[1] ?? "_";
}

function hasProgram(words: readonly string[]): boolean {
  return words.some((word) => !NOT_A_PROGRAM.test(word));
}
