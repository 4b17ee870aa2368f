/** Why a secret cannot be set or removed. No sentence quotes a value. */
import { withStatus } from "./answer.ts";

export const secretErrors = {
  ...withStatus(400, { SECRET_INVALID: ({ problem }: { problem: string }) => problem }),
  ...withStatus(404, {
    SECRET_NOT_FOUND: () =>
      "There is no secret with this name. Run `rimrock secret list` to see the names.",
  }),
  ...withStatus(409, {
    TOO_MANY_SECRETS: ({ most, megabytes }: { most: number; megabytes: number }) =>
      `A cluster can store at most ${most} secrets, and ${megabytes} MB in total. Remove ` +
      "some secrets first.",
  }),
};
