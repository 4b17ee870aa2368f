/** Why history cannot be read from the database. */
import { withStatus } from "./answer.ts";

export const historyErrors = {
  ...withStatus(400, {
    NO_DATABASE: () =>
      "This deployment has no history database. Set DATABASE_URL, or leave out source=database.",
  }),
  ...withStatus(
    503,
    {
      HISTORY_UNAVAILABLE: (reason: string) =>
        `${reason} With source=object (--source object), the master answers from the recent history that it keeps itself.`,
    },
    { "Retry-After": "10" },
  ),
};
