/** The agents' versions of Rimrock and their fleets, which Mesos' calls do not report. */
import type { ListedAgent } from "../../../../worker/protocol/records/lists.ts";
import { SchedulerError } from "../../../../worker/sdk/error.ts";
import type { Operator } from "../../../../worker/sdk/operator.ts";
import { err, ok, type Result } from "../../../../worker/std/result.ts";
import { searchAll } from "../list/search.ts";

type Extras = Pick<ListedAgent, "rimrock_version" | "fleet">;

/** By agent ID. Fails for Mesos, and for a control plane of 0.1.0, which rejects the field. */
export async function agentVersions(
  operator: Operator,
): Promise<Result<ReadonlyMap<string, Extras>, SchedulerError>> {
  try {
    const agents: readonly (Extras & { readonly id: string })[] = await searchAll(
      operator,
      "agents",
      {
        state: ["live", "away"],
        sort: "id",
        // The fleet comes with the state.
        fields: ["id", "rimrock_version", "state"],
      },
    );
    return ok(
      new Map(agents.map(({ id, rimrock_version, fleet }) => [id, { rimrock_version, fleet }])),
    );
  } catch (error) {
    if (SchedulerError.is(error)) return err(error);
    throw error;
  }
}
