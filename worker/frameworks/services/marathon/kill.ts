/** Kills instances. Apps and pods share this. */

import type { InstanceRow } from "../core/rows.ts";
import { commandFailure, failure } from "./answers.ts";
import { type Exchange, flag } from "./exchange.ts";
import { type InstanceSnapshot, instanceSnapshotOf } from "./shapes/snapshot.ts";

export const KILLS_AT_ONCE = 10_000;
const WIPE_WAIT_MS = 30_000;

/** `answer` gets the instances as they were before. With `wipe`, it waits until they are dead. */
export async function kill(
  exchange: Exchange,
  instances: readonly InstanceRow[],
  answer: (killed: readonly InstanceSnapshot[]) => Response,
): Promise<Response> {
  const { visit, state } = exchange;
  const wipe = flag(exchange, "wipe") ?? false;
  const before = instances.map((instance) => instanceSnapshotOf(state, instance));
  const reply = visit.command({ type: "KILL", instanceIds: instances.map(({ id }) => id), wipe });
  if (!reply.ok) return commandFailure(reply.error);
  if (wipe && !(await endInTime(exchange, instances)))
    return failure(
      503,
      "The tasks have not exited yet. They will be wiped (their persistent volumes deleted) as soon as they exit.",
    );
  return answer(before);
}

/** Looks again whenever a stream delivers: after each step with news, and at each sign of life. */
async function endInTime({ visit }: Exchange, instances: readonly InstanceRow[]): Promise<boolean> {
  const isAlive = ({ id, incarnation }: InstanceRow) => {
    const now = visit.state().instances.get(id);
    return (
      now?.launch !== undefined && now.incarnation === incarnation && now.lostSinceMs === undefined
    );
  };
  const deadlineMs = visit.nowMs() + WIPE_WAIT_MS;
  const news = visit.stream("\n", () => "\n").body?.getReader();
  while (news && instances.some(isAlive) && visit.nowMs() < deadlineMs) {
    if ((await news.read()).done) break;
  }
  await news?.cancel();
  return !instances.some(isAlive);
}
