/** Why usage or a series cannot be read. */
import { USAGE_GROUPS_MAX } from "../protocol/records/usage.ts";
import { withStatus } from "./answer.ts";

export const usageErrors = {
  ...withStatus(400, {
    TOO_MANY_GROUPS: () =>
      `The answer needs more than ${USAGE_GROUPS_MAX} groups. Shorten the range, add a filter, or group by less.`,
    RANGE_REVERSED: () => "'since' is later than 'until'. An age like 7d counts back from now.",
    TASK_NOT_NAMED: () => "Give the ids of the task and its framework: ?framework=ID&task=ID.",
  }),
  ...withStatus(404, {
    NO_SAMPLES: () =>
      "No samples of this task are kept: it is unknown, or ended long ago. " +
      "/history/tasks has the totals of finished tasks.",
  }),
};
