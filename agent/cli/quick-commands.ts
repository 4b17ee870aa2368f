/** Finds a line's commands without importing all others. */

import type { QuickWord } from "./quick-words.ts";
import type { Command } from "./toolkit/command.ts";
import { expandAliases } from "./toolkit/command-line/aliases.ts";
import { commandStart } from "./toolkit/command-line/parse.ts";

export type Loader = () => Promise<readonly Command[]>;

/** The build finds each word's module by its file name, which must be the word. */
export const QUICK_LOADERS: ReadonlyMap<string, Loader> = new Map(
  Object.entries<Loader>({
    agent: async () => (await import("./commands/agent/agent.ts")).agentCommands,
    exec: async () => [(await import("./commands/exec.ts")).exec],
    logs: async () => [(await import("./commands/logs.ts")).logs],
    run: async () => [(await import("./commands/run/run.ts")).run],
    runs: async () => (await import("./commands/runs.ts")).quickRunsCommands,
    task: async () => (await import("./commands/task/task.ts")).taskCommands,
  } satisfies Record<QuickWord, Loader>),
);

/** Undefined for mistakes and aliases, which need every command's name. */
export async function commandsFor(
  line: readonly string[],
  loaders: ReadonlyMap<string, Loader>,
): Promise<readonly Command[] | undefined> {
  const [noun = "", verb] = line.slice(commandStart(line));
  const own = (await loaders.get(noun)?.()) ?? [];
  const names = own.map(({ name }) => name);
  const isNamed = names.includes(noun) || names.includes(`${noun} ${verb}`);
  return isNamed && expandAliases(line, names) === line ? own : undefined;
}
