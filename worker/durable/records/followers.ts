/** The table of followers. Each turn reaches them in this order. */

import { Archive } from "./archive/archive.ts";
import { EventStreams } from "./event-streams.ts";
import type { Follower, FollowerContext } from "./follower.ts";
import { HistoryOutbox } from "./history/outbox.ts";
import { HookDeliveries } from "./hook-deliveries.ts";
import { TaskCache } from "./lists/task-cache.ts";

export function createFollowers(context: FollowerContext) {
  const { history } = context.ports;
  return {
    archive: new Archive(context),
    taskCache: new TaskCache(),
    streams: new EventStreams(context),
    hooks: new HookDeliveries(context),
    ...(history && { history: new HistoryOutbox(context, history) }),
  } satisfies Record<string, Follower>;
}

export type Followers = ReturnType<typeof createFollowers>;
