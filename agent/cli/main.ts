/** The entry of the script with all commands. */
import { loadCommands } from "./load-commands.ts";
import { runProcess } from "./process.ts";

export async function main(): Promise<never> {
  return await runProcess(await loadCommands(process.argv.slice(2)));
}
