/**
 * The program that runs inside the members of a gang with a launcher. It is bundled on its own,
 * because containers cannot see the agent's program (`host/launch/gang-launcher.ts`).
 *
 *   main.mjs NODE SANDBOX member PROGRAM ARGV...
 *   main.mjs NODE SANDBOX rsh HOST COMMAND...
 *
 * NODE is the argv that starts Node, as JSON.
 */
import { readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { LAUNCHER_PATH, type LauncherPlan } from "../../worker/protocol/agents/launcher.ts";
import { err, type Result } from "../../worker/std/result.ts";
import { EXIT_NOT_RUN } from "./listener.ts";
import { runMember } from "./member.ts";
import { runRemotely } from "./rsh.ts";

// Like ssh, this ends when nobody reads its output any more.
process.stdout.on("error", () => process.exit(EXIT_NOT_RUN));
process.stderr.on("error", () => process.exit(EXIT_NOT_RUN));

const result = await main().catch(({ message }: Error) => err(message));
if (!result.ok) process.stderr.write(`rimrock: ${result.error}\n`);
for (const output of [process.stdout, process.stderr])
  await new Promise((resolve) => output.write("", resolve));
process.exit(result.ok ? result.value : EXIT_NOT_RUN);

async function main(): Promise<Result<number, string>> {
  const [, self = "", node = "", given = "", mode, ...words] = process.argv;
  const sandbox = realpathSync(given);
  // Written by the runs framework.
  const plan: LauncherPlan = JSON.parse(readFileSync(join(sandbox, LAUNCHER_PATH), "utf8"));
  if (mode === "rsh") return await runRemotely(plan, sandbox, words);
  const rsh = [...JSON.parse(node), self, node, sandbox, "rsh"];
  return await runMember({ plan, sandbox, rsh, command: words });
}
