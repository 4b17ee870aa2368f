/** Loads only the commands that a line needs: parsing all of them takes longer than most run. */
import type { Command } from "./toolkit/command.ts";

/** Scripts wait for `rimrock service`. Mistakes and aliases need every command's name. */
export async function loadCommands([noun, verb]: readonly string[]): Promise<readonly Command[]> {
  if (noun === "service") {
    const { serviceCommands } = await import("./commands/service/index.ts");
    if (serviceCommands.some(({ name }) => name === `service ${verb}`)) return serviceCommands;
  }
  return (await import("./commands/index.ts")).commands;
}
