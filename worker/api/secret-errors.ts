/** Why a secret cannot be set or removed. No sentence quotes a value. */
import { withStatus } from "./answer.ts";

export const secretErrors = {
  ...withStatus(400, { SECRET_INVALID: ({ problem }: { problem: string }) => problem }),
  ...withStatus(404, {
    SECRET_NOT_FOUND: () =>
      "There is no secret of this name. `rimrock secret list` shows the names.",
  }),
  ...withStatus(409, {
    TOO_MANY_SECRETS: ({ most, megabytes }: { most: number; megabytes: number }) =>
      `A cluster holds at most ${most} secrets, with ${megabytes} MB in all. Remove some.`,
  }),
};
