/** The agents' versions of Rimrock, which Mesos' calls do not report. */
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { searchAll } from "../list/search.ts";

/** By agent ID. Fails for Mesos, and for a control plane of 0.1.0, which rejects the field. */
export async function agentVersions(
  operator: Operator,
): Promise<Result<ReadonlyMap<string, string | undefined>, SchedulerError>> {
  try {
    const agents = await searchAll(operator, "agents", {
      state: ["live", "away"],
      sort: "id",
      fields: ["id", "rimrock_version"],
    });
    return ok(new Map(agents.map(({ id, rimrock_version }) => [id, rimrock_version])));
  } catch (error) {
    if (SchedulerError.is(error)) return err(error);
    throw error;
  }
}
