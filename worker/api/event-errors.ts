/** Why a stream of events cannot begin or go on. */
import { withStatus } from "./answer.ts";

const readAnew = (oldest: string): string =>
  "Read the state anew from /tasks/search, /agents/search and /frameworks/search, and resume " +
  `after the number in their header Rimrock-Event. The oldest cursor that works is ${oldest}.`;

export const eventErrors = {
  ...withStatus(410, {
    EVENTS_MISSED: (after: number, oldest: string) =>
      `There is a gap: event ${after + 1} is no longer kept. ${readAnew(oldest)}`,
    OTHER_LIFE: (oldest: string) =>
      "There is a gap: this cursor is from another cluster, or from before an import or a " +
      `restore. ${readAnew(oldest)}`,
  }),
  ...withStatus(
    429,
    { TOO_MANY_STREAMS: () => "Too many event streams are open. Close one, or try again later." },
    { "Retry-After": "10" },
  ),
};
