/** Lists a cluster's fleets, for commands that also work without them. */

import type { ListedFleet } from "../../../../worker/protocol/fleets/fleets.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";

/** Empty for Mesos and earlier releases, and for a caller who may not see fleets. */
export async function knownFleets(operator: Operator): Promise<readonly ListedFleet[]> {
  try {
    return (await operator.fleets.list()).fleets;
  } catch (error) {
    if (SchedulerError.is(error, "NOT_FOUND") || SchedulerError.is(error, "FORBIDDEN")) return [];
    throw error;
  }
}

/** For choosing a hint, which is not worth failing a command for. */
export async function hasFleets(operator: Operator): Promise<boolean> {
  return (await knownFleets(operator).catch(() => [])).length > 0;
}
