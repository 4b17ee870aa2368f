/** Asks the master where instances would start if they preempted what they may. */

import { SchedulerError } from "../../../sdk/error.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import { claimOf } from "../../core/pending.ts";
import type { FitContext } from "../../fit/check.ts";
import type { InstanceRow } from "../core/rows.ts";

/** What one simulation takes. Further demands get no forecast. */
const DEMANDS_MAX = 100;

export interface Demand {
  readonly needs: Needs;
  readonly count: number;
  /** As in `Pending`. */
  readonly reclaims: boolean;
  readonly reserves?: boolean;
  readonly agents?: readonly string[];
  readonly avoided?: readonly string[];
  /** One of these stops after each new instance has started, or with `stopsFirst`, before. */
  readonly replaces?: readonly InstanceRow[];
  readonly stopsFirst?: boolean;
  /** The service's present claim, if this demand takes its place. */
  readonly claimId?: string;
  /** The agents whose drain it follows. */
  readonly drained?: readonly string[];
  /** It leaves its room to the demands that follow. */
  readonly isBrief?: boolean;
}

export interface Room {
  /** An agent's id for each instance that would start. */
  readonly agents: readonly string[];
  /** Undefined if the room is free. */
  readonly preemption: Preemption | undefined;
  /** Further instances may win room that is held for other work. */
  readonly isContested: boolean;
}

export interface Preemption {
  /** The longest notice of the victims. */
  readonly noticeMs: number;
  /** The longest that the policy's options for reclaiming delay the notice. */
  readonly waitMs: number;
  /** It has no victims of its own. */
  readonly isShared: boolean;
}

/** No task is preempted, because time limits free the room within the policy's delay. */
export function awaitsTimeLimits({ isShared, noticeMs }: Preemption): boolean {
  return isShared && noticeMs === 0;
}

/** Until the last victim has ended. */
export function delayOf({ waitMs, noticeMs }: Preemption): number {
  return waitMs + noticeMs;
}

/**
 * The demands compete by priority, and then in order. Empty if nothing is preemptible or held, or
 * if the call fails.
 */
export async function forecast(
  context: FitContext,
  demands: readonly Demand[],
): Promise<ReadonlyMap<Demand | undefined, Room>> {
  const asked = demands.slice(0, DEMANDS_MAX).flatMap((demand) => {
    const { avoided = [], replaces = [], drained, claimId = "plan", ...rest } = demand;
    const pending = { ...rest, id: "plan", name: "plan", author: {}, sinceMs: 0 };
    const claim = claimOf(pending, avoided, context.state().session);
    if (claim === undefined) return [];
    const service = {
      claim: { ...claim, id: claimId, count: demand.count },
      replaces: replaces.flatMap(({ launch }) => launch?.tasks[0]?.id ?? []),
      stops_first: demand.stopsFirst,
      is_temporary: demand.isBrief,
      drained,
    };
    return { demand, service };
  });
  const rooms = new Map<Demand | undefined, Room>();
  if (asked.length === 0) return rooms;
  try {
    const question = { services: asked.map(({ service }) => service) };
    const { services = [] } = await context.operator.allocation.whatIf(question);
    for (const [at, room] of services.entries()) {
      const { agents = [], victim_count, notice_seconds, wait_seconds = 0 } = room;
      const [noticeMs, waitMs] = [notice_seconds * 1_000, wait_seconds * 1_000];
      const isFree = victim_count === 0 && noticeMs + waitMs === 0;
      const preemption = isFree ? undefined : { noticeMs, waitMs, isShared: victim_count === 0 };
      rooms.set(asked[at]?.demand, { agents, preemption, isContested: room.is_contested === true });
    }
  } catch (error) {
    // An older master rejects the question, and so does a very large cluster.
    if (!SchedulerError.is(error)) throw error;
  }
  return rooms;
}
