/** Shows why a task of a service failed. */

import type { Deployment } from "../../../../worker/protocol/services/answers.ts";
import { lastOutput, type OutputLine } from "../../../../worker/sdk/service-failure.ts";
import type { CommandContext } from "../../toolkit/command.ts";
import { printable } from "../../toolkit/terminal/print.ts";

/** For `--wait`, while it follows the deployment. */
export async function printFailure(
  context: CommandContext,
  { service, task_id, state, message, hostname }: NonNullable<Deployment["last_failure"]>,
  signal: AbortSignal,
): Promise<void> {
  const say = (line: string): void => context.terminal.err(`  ${printable(line)}\n`);
  say(`${service}: a task failed on ${hostname}: ${message || state}`);
  if (state === "TASK_FINISHED")
    say("It will be restarted. To run it only once, set step: true in rimrock or x-rimrock.");
  const output = await lastOutput(context.operator, task_id, { signal });
  if (output.state === "READ") for (const line of output.lines) say(`  ${quotedLine(line)}`);
  else say(`Could not read the task's logs. Try: rimrock logs ${task_id}`);
}

/** Stack traces are indented with tabs, which `printable` would show as question marks. */
export function quotedLine({ text }: OutputLine): string {
  return `| ${text.replaceAll("\t", "    ")}`;
}
