import { type CommandContext, failUsage, oneOperand } from "../../toolkit/command.ts";

export const jobOperand = { kind: "words", placeholder: "JOB" } as const;
export const jobOperands = { kind: "words", placeholder: "JOB..." } as const;
export const runOperands = { kind: "words", placeholder: "JOB [TIME]" } as const;

const USAGE = "specify one job; see: rimrock job list";

export function jobIn(context: CommandContext): string {
  return oneOperand(context, USAGE) || failUsage(USAGE);
}

export function runIn({ operands }: CommandContext): { name: string; due: string | undefined } {
  const [name, due, extra] = operands.words;
  if (!name) failUsage(USAGE);
  if (due === "" || extra !== undefined)
    failUsage(`specify at most one scheduled time; see: rimrock job history ${name}`);
  return { name, due };
}

export function wordsBeforeDashes({
  operands: { words, argv = [] },
}: CommandContext): readonly string[] {
  return words.slice(0, words.length - argv.length);
}
