/** Why a built image or a large file cannot be stored or read. */
import { roleDeniedText } from "../protocol/known-messages.ts";
import { withStatus } from "./answer.ts";

export const blobErrors = {
  ...withStatus(400, {
    BLOB_INVALID: (problem: string) => `The upload is not valid: ${problem}.`,
  }),
  ...withStatus(403, {
    BLOB_ROLE_DENIED: roleDeniedText,
  }),
  ...withStatus(404, {
    NO_BLOB_STORE: () =>
      "This cluster has no storage for images and large files. Add it with: npm run deploy -- --images",
    BLOB_NOT_FOUND: (what: string, role: string, advice = "Apply the definition's file again.") =>
      `The cluster does not store ${what} for the team '${role}'. ${advice}`,
  }),
  ...withStatus(413, {
    UPLOAD_LIMIT_REACHED: (role: string, limit: string) =>
      `The team '${role}' has reached its limit of ${limit} for images and large files. ` +
      "Delete the services, jobs and runs that you no longer need, whose uploads then expire " +
      "after a day, or ask an operator to raise RIMROCK_UPLOAD_LIMIT.",
  }),
  ...withStatus(503, {
    BLOB_STORE_FAILED: (why: string) => `The storage for images failed (${why}). Try again.`,
  }),
};
