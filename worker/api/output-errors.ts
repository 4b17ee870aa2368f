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

/** `what` names a run, or one of its instances or attempts. */
export const logErrors = {
  ...withStatus(404, {
    LOG_NOT_FOUND: (what: string) => `There is no ${what}. See: rimrock runs show RUN`,
  }),
  ...withStatus(409, {
    LOG_NOT_STARTED: (what: string) =>
      `There is no log yet, because ${what} has not started. Try again later.`,
  }),
  ...withStatus(410, {
    LOG_GONE: (what: string, why: string) => `The log of ${what} is not available: ${why}.`,
  }),
  ...withStatus(501, {
    LOG_AGENT_TOO_OLD: (host: string) =>
      `The agent on ${host} is too old to serve this log. Upgrade it, or use: rimrock runs logs`,
  }),
  ...withStatus(503, {
    LOG_UNREACHABLE: (what: string, host: string) =>
      `The log of ${what} is on the machine ${host}, which does not respond, and no storage ` +
      "bucket has a copy. Try again after it reconnects.",
    LOG_MACHINE_OFF: (what: string, host: string) =>
      `The log of ${what} is on the machine ${host}, which its fleet has switched off, and no ` +
      "storage bucket has a copy. Try again when the machine is on.",
  }),
};
