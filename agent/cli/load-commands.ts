/** Loads only the commands that a line needs: loading all of them takes longer than most run. */
import { expandAliases } from "./toolkit/aliases.ts";
import type { Command } from "./toolkit/command.ts";
import { commandStart } from "./toolkit/parse.ts";

type Loader = () => Promise<readonly Command[]>;

/**
 * Every command with a given first word, for the words that scripts use most. A command that runs
 * others through `context.commands`, as `describe` and `top` do, cannot be listed here.
 */
export const LOADERS: ReadonlyMap<string, Loader> = new Map<string, Loader>([
  ["agent", async () => (await import("./commands/agent/agent.ts")).agentCommands],
  ["apply", async () => [(await import("./commands/apply.ts")).apply]],
  ["events", async () => [(await import("./commands/events.ts")).events]],
  ["exec", async () => [(await import("./commands/exec.ts")).exec]],
  ["files", async () => (await import("./commands/files/files.ts")).filesCommands],
  ["framework", async () => (await import("./commands/framework.ts")).frameworkCommands],
  ["job", async () => (await import("./commands/job/index.ts")).jobCommands],
  ["logs", async () => [(await import("./commands/logs.ts")).logs]],
  ["run", async () => [(await import("./commands/run/run.ts")).run]],
  ["runs", async () => (await import("./commands/runs.ts")).runsCommands],
  ["secret", async () => (await import("./commands/secret.ts")).secretCommands],
  ["service", async () => (await import("./commands/service/index.ts")).serviceCommands],
  ["status", async () => [(await import("./commands/status.ts")).status]],
  ["task", async () => (await import("./commands/task/task.ts")).taskCommands],
  ["volume", async () => (await import("./commands/volume.ts")).volumeCommands],
]);

/** Mistakes and aliases need every command's name. */
export async function loadCommands(line: readonly string[]): Promise<readonly Command[]> {
  const [noun = "", verb] = line.slice(commandStart(line));
  const own = (await LOADERS.get(noun)?.()) ?? [];
  const names = own.map(({ name }) => name);
  const isNamed = names.includes(noun) || names.includes(`${noun} ${verb}`);
  if (isNamed && expandAliases(line, names) === line) return own;
  return (await import("./commands/index.ts")).commands;
}
