/** Loads only the commands that a line needs: loading all of them takes longer than most run. */
import { commandsFor, type Loader, QUICK_LOADERS } from "./quick-commands.ts";
import type { Command } from "./toolkit/command.ts";

/**
 * Every command with a given first word, for the words that scripts use most. A command that runs
 * others through `context.commands`, as `describe` and `top` do, cannot be listed here.
 */
export const LOADERS: ReadonlyMap<string, Loader> = new Map<string, Loader>([
  ...QUICK_LOADERS,
  [
    "agent",
    async () => [
      ...(await import("./commands/agent/agent.ts")).agentCommands,
      ...(await import("./commands/agent/removal.ts")).removalCommands,
    ],
  ],
  ["apply", async () => [(await import("./commands/apply.ts")).apply]],
  ["events", async () => [(await import("./commands/events.ts")).events]],
  ["files", async () => (await import("./commands/files/files.ts")).filesCommands],
  ["framework", async () => (await import("./commands/framework.ts")).frameworkCommands],
  ["job", async () => (await import("./commands/job/index.ts")).jobCommands],
  ["runs", async () => (await import("./commands/runs/index.ts")).runsCommands],
  ["secret", async () => (await import("./commands/secret.ts")).secretCommands],
  ["service", async () => (await import("./commands/service/index.ts")).serviceCommands],
  ["slurm", async () => (await import("./commands/slurm/slurm.ts")).slurmCommands],
  ["status", async () => [(await import("./commands/status.ts")).status]],
  ["volume", async () => (await import("./commands/volume.ts")).volumeCommands],
]);

export async function loadCommands(line: readonly string[]): Promise<readonly Command[]> {
  return (await commandsFor(line, LOADERS)) ?? (await import("./commands/index.ts")).commands;
}
