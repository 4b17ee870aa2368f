/** Why a call about fleets is refused. */
import { withStatus } from "./answer.ts";

export const fleetErrors = {
  ...withStatus(400, {
    FLEET_INVALID: ({ problem }: { problem: string }) => problem,
    FLEET_NEEDS_BUCKET: ({ name }: { name: string }) =>
      `Fleet ${name} would lose the output of its tasks, because the cluster has no bucket. Set ` +
      "up a bucket for task output, or add 'discardOutput: true' to the fleet.",
  }),
  ...withStatus(404, {
    FLEET_NOT_FOUND: () =>
      "There is no fleet with this name. Run `rimrock fleet list` to see the names.",
  }),
};
