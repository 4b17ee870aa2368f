import { type CommandContext, failUsage, oneOperand } from "../../toolkit/command.ts";

export const jobOperand = { kind: "words", placeholder: "JOB" } as const;
export const jobOperands = { kind: "words", placeholder: "JOB..." } as const;
export const runOperands = { kind: "words", placeholder: "JOB [DUE]" } as const;

const USAGE = "name one job; rimrock job list shows them";

export function jobIn(context: CommandContext): string {
  return oneOperand(context, USAGE) || failUsage(USAGE);
}

export function runIn({ operands }: CommandContext): { name: string; due: string | undefined } {
  const [name, due, extra] = operands.words;
  if (!name) failUsage(USAGE);
  if (due === "" || extra !== undefined)
    failUsage(`name at most one due time; rimrock job history ${name} shows them`);
  return { name, due };
}

export function wordsBeforeDashes({
  operands: { words, argv = [] },
}: CommandContext): readonly string[] {
  return words.slice(0, words.length - argv.length);
}
