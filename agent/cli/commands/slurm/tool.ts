/** One of Slurm's commands. */

import type { CommandContext } from "../../toolkit/command.ts";
import type { Line, Syntax } from "./arguments.ts";

export interface Tool {
  /** What follows the name and the options in the help. */
  readonly operands: string;
  readonly syntax: Syntax;
  /** `words`: the command line that `line` was read from. Returns the exit code. */
  run(line: Line, context: CommandContext, words: readonly string[]): Promise<number>;
}

export function printLines({ terminal }: CommandContext, lines: readonly string[]): number {
  terminal.out(lines.map((line) => `${line}\n`).join(""));
  return 0;
}
