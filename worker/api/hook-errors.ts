/** Why a call about webhooks is refused. No sentence quotes a URL. */
import { withStatus } from "./answer.ts";

export const hookErrors = {
  ...withStatus(400, { HOOK_INVALID: ({ problem }: { problem: string }) => problem }),
  ...withStatus(404, {
    HOOK_NOT_FOUND: () =>
      "There is no webhook with this name. Run `rimrock hook list` to see the names.",
  }),
  ...withStatus(409, {
    HOOK_EXISTS: ({ name }: { name: string }) =>
      `The webhook '${name}' already exists. Remove it first, or choose another name.`,
    TOO_MANY_HOOKS: ({ most }: { most: number }) =>
      `The cluster has reached its limit of ${most} webhooks. Remove one with \`rimrock hook ` +
      "remove`.",
  }),
};
