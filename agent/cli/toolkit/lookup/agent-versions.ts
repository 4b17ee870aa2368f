/** The agents' versions of Rimrock, which Mesos' calls do not report. */
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import type { AnyFlagValues } from "../command.ts";
import { searchAll } from "../list/search.ts";

/** By agent ID. Empty for Mesos, and for a control plane of 0.1.0, which rejects the field. */
export async function agentVersions(
  operator: Operator,
  search?: AnyFlagValues,
): Promise<ReadonlyMap<string, string | undefined>> {
  const agents = await searchAll(operator, "agents", {
    state: ["live", "away"],
    sort: "id",
    ...search,
    fields: ["id", "rimrock_version"],
  }).catch((error: unknown) => {
    if (SchedulerError.is(error)) return [];
    throw error;
  });
  return new Map(agents.map(({ id, rimrock_version }) => [id, rimrock_version]));
}
