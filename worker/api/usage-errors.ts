/** Why usage or a series cannot be read. */
import { USAGE_GROUPS_MAX } from "../protocol/records/usage.ts";
import { withStatus } from "./answer.ts";

export const usageErrors = {
  ...withStatus(400, {
    TOO_MANY_GROUPS: () =>
      `The usage report would have more than ${USAGE_GROUPS_MAX} groups. Shorten the time ` +
      "range, add a filter, or group by fewer fields.",
    RANGE_REVERSED: () => "'since' is later than 'until'. An age like 7d counts back from now.",
    TASK_NOT_NAMED: () => "Specify the IDs of the task and its framework: ?framework=ID&task=ID.",
  }),
  ...withStatus(404, {
    NO_SAMPLES: () =>
      "No usage samples are stored for this task: it is unknown, or exited too long ago. " +
      "/history/tasks has the totals of finished tasks.",
  }),
};
