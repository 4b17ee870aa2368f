/** Why a stream of events cannot begin or go on. */
import { withStatus } from "./answer.ts";

const readAnew = (oldest: string): string =>
  "Reload the current state from /tasks/search, /agents/search and /frameworks/search, then " +
  "resume after the event number in their Rimrock-Event header. The oldest valid cursor is " +
  `${oldest}.`;

export const eventErrors = {
  ...withStatus(410, {
    EVENTS_MISSED: (after: number, oldest: string) =>
      `Events were missed: event ${after + 1} is no longer stored. ${readAnew(oldest)}`,
    OTHER_LIFE: (oldest: string) =>
      "Events were missed: this cursor is from another cluster, or from before an import or " +
      `a restore. ${readAnew(oldest)}`,
  }),
  ...withStatus(
    429,
    { TOO_MANY_STREAMS: () => "Too many event streams are open. Close one, or try again later." },
    { "Retry-After": "10" },
  ),
};
