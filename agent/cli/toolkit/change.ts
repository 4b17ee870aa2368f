/** Shared by the commands that change the cluster: resolve names, confirm, and report. */

import type * as master from "../../../worker/protocol/v1/master.ts";
import type { Operator } from "../../../worker/sdk/operator.ts";
import type { CommandContext, Flags } from "./command.ts";
import { fail, someOperands } from "./command.ts";
import type { Named } from "./lookup/names.ts";
import { printable } from "./terminal/print.ts";

interface NamedChange {
  /** The kind of thing that the operands name, such as "agent". */
  readonly noun: string;
  readonly call: (id: string) => master.Call;
  /** Resolves a name to an id. Without it, the operands are ids. */
  readonly resolve?: (operator: Operator, name: string) => Promise<Named>;
  /** The confirmation prompt, if the change needs one. */
  readonly question?: (labels: readonly string[]) => string;
  /** Prints the consequences for one ID, before the prompt and also without it. */
  readonly warnOf?: (id: string) => Promise<void>;
  /** Skips the prompt. */
  readonly yes?: boolean;
  /** Printed after each label: "is deactivated". */
  readonly done: string;
}

/**
 * Resolves all operands, then makes one call for each, in order. A refusal ends the command;
 * earlier changes stay and have been reported.
 */
export async function changeEach(context: CommandContext, change: NamedChange): Promise<number> {
  const { noun, call, resolve, question, yes, done } = change;
  const { operator, terminal, json } = context;
  const labels = new Map<string, string>();
  for (const name of someOperands(context, noun)) {
    const { id, label } = (await resolve?.(operator, name)) ?? {
      id: name,
      label: `${noun} ${name}`,
    };
    labels.set(id, printable(label));
  }
  for (const id of labels.keys()) await change.warnOf?.(id);
  if (question !== undefined && !yes) await confirmOrFail(context, question([...labels.values()]));
  for (const [id, label] of labels) {
    await operator.change(call(id));
    if (!json) terminal.out(`${label} ${done}\n`);
  }
  if (json) terminal.out(`${JSON.stringify([...labels.keys()])}\n`);
  return 0;
}

/** Reports a completed change as a sentence, or as one line of JSON. */
export function printDone(context: CommandContext, sentence: string, value: unknown): number {
  context.terminal.out(`${context.json ? JSON.stringify(value) : sentence}\n`);
  return 0;
}

/** For every command that asks for confirmation. */
export const yesFlag = {
  yes: { kind: "switch", short: "y", help: "skip the confirmation prompt" },
} as const satisfies Flags;

/** Asks for confirmation at a terminal, and ends the command on a no. Scripts are not asked. */
export async function confirmOrFail(context: CommandContext, question: string): Promise<void> {
  if (!canAsk(context)) return;
  const answer = await ask(context, `${printable(question)} [y/N] `);
  if (!/^\s*y(es)?\s*$/i.test(answer ?? "")) fail("canceled; nothing was changed");
}

/** Undefined: the input has ended. */
export async function ask(
  { terminal, keyboard }: CommandContext,
  prompt: string,
): Promise<string | undefined> {
  terminal.err(prompt);
  const answer = await firstLine(keyboard.bytes());
  if (answer === undefined) terminal.err("\n");
  return answer;
}

/** Without a window, a script is reading the output, even if a user started it. */
export function canAsk({ keyboard }: CommandContext): boolean {
  return keyboard.isTerminal && keyboard.size() !== undefined;
}

/** Undefined: the input ended before the line did. */
async function firstLine(bytes: AsyncIterable<Uint8Array>): Promise<string | undefined> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const piece of bytes) {
    text += decoder.decode(piece, { stream: true });
    const end = text.search(/[\r\n]/);
    if (end >= 0) return text.slice(0, end);
  }
  return undefined;
}
