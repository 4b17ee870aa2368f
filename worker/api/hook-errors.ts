/** Why a call about webhooks is refused. No sentence quotes a URL. */
import { withStatus } from "./answer.ts";

export const hookErrors = {
  ...withStatus(400, { HOOK_INVALID: ({ problem }: { problem: string }) => problem }),
  ...withStatus(404, {
    HOOK_NOT_FOUND: () => "There is no hook of this name. `rimrock hook list` shows the names.",
  }),
  ...withStatus(409, {
    HOOK_EXISTS: ({ name }: { name: string }) =>
      `The hook '${name}' exists. Remove it first, or choose another name.`,
    TOO_MANY_HOOKS: ({ most }: { most: number }) =>
      `A cluster has at most ${most} hooks. Remove one.`,
  }),
};
