/** The entry of each common first word's small script, which loads in a third of the time. */

import { runProcess } from "./process.ts";
import { commandsFor, QUICK_LOADERS } from "./quick-commands.ts";

/** Returns if the line needs the script with all commands. */
export async function main(): Promise<void> {
  const commands = await commandsFor(process.argv.slice(2), QUICK_LOADERS);
  if (commands !== undefined) await runProcess(commands);
}
