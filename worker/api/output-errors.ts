/** Why the last output of a task cannot be kept or read. */
import { withStatus } from "./answer.ts";

export const outputErrors = {
  ...withStatus(400, {
    UPLOAD_INVALID: (problem: string) => `These uploads cannot be signed: ${problem}.`,
  }),
  ...withStatus(404, {
    NO_BUCKET: () => "This cluster keeps no output of tasks: RIMROCK_OUTPUT_BUCKET is not set.",
    OUTPUT_NOT_KEPT: () =>
      "The bucket has no output of this task. It arrives shortly after a task's end. Take " +
      "'agent', 'framework', 'task' and 'container' from the ids in the task's record.",
  }),
  ...withStatus(502, {
    BUCKET_FAILED: (why: string) =>
      `The bucket for the output of tasks ${why}. Check RIMROCK_OUTPUT_BUCKET and RIMROCK_OUTPUT_KEY.`,
  }),
};
