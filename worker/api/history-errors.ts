/** Why history cannot be read from the database. */
import { withStatus } from "./answer.ts";

export const historyErrors = {
  ...withStatus(400, {
    NO_DATABASE: () =>
      "This deployment has no history database. Set DATABASE_URL, or omit source=database.",
  }),
  ...withStatus(
    503,
    {
      HISTORY_UNAVAILABLE: (reason: string) =>
        `${reason} To query only the recent history stored in the master, use source=object ` +
        "(--source object).",
    },
    { "Retry-After": "10" },
  ),
};
