/** The table of followers. Each turn reaches them in this order. */
import { EventStreams } from "./event-streams.ts";
import type { Follower, FollowerContext } from "./follower.ts";

export function createFollowers(context: FollowerContext) {
  return {
    streams: new EventStreams(context),
  } satisfies Record<string, Follower>;
}

export type Followers = ReturnType<typeof createFollowers>;
