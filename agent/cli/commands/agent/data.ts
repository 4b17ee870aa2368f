/** Prints the data that is lost with an agent. */

import { listAgentLosses } from "../../../../worker/sdk/agent-operations/data.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { CommandContext } from "../../toolkit/command.ts";
import { warn } from "../../toolkit/terminal/print.ts";

/** A master can remove an agent while the services framework is unavailable. */
export async function warnOfData(context: CommandContext, agent: string): Promise<void> {
  try {
    for (const loss of await listAgentLosses(context.operator, agent))
      warn(context, `this gives up ${loss}`);
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    if (error.status !== 404)
      warn(context, `could not check the agent's volumes: ${error.message}`);
  }
}
