/** Why the last output of a task cannot be kept or read. */
import { withStatus } from "./answer.ts";

export const outputErrors = {
  ...withStatus(400, {
    UPLOAD_INVALID: (problem: string) =>
      `Cannot create upload URLs for the task output: ${problem}.`,
  }),
  ...withStatus(404, {
    NO_BUCKET: () =>
      "This cluster does not store task output, because RIMROCK_OUTPUT_BUCKET is not set.",
    OUTPUT_NOT_KEPT: () =>
      "No stored output was found for this task. Output is uploaded shortly after a task " +
      "exits. Check that 'agent', 'framework', 'task' and 'container' match the IDs in the " +
      "task's record.",
  }),
  ...withStatus(502, {
    BUCKET_FAILED: (why: string) =>
      `The storage bucket for task output ${why}. Check RIMROCK_OUTPUT_BUCKET and ` +
      "RIMROCK_OUTPUT_KEY.",
  }),
};
