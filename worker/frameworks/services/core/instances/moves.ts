/** Moves instances off agents that are near maintenance, within the bounds of an update. */

import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { wasLastSeenBusy } from "../autoscaling/pool-readings.ts";
import { tiedServices } from "../facts/home.ts";
import type { Fleet } from "../lifecycle/fleet.ts";
import { stopInstance } from "../lifecycle/instances.ts";
import { rollingBounds, staysInPlace } from "../rows/bounds.ts";
import { isDone } from "../rows/instance-facts.ts";
import type { InstanceRow } from "../rows.ts";
import { instancesOfService, isInformed } from "../selectors.ts";
import type { Turn } from "../turn.ts";
import { canSpareOne } from "./preemption.ts";
import { addInstances, retireSurplus, scale, shrink } from "./scale.ts";

/** A move never stops a service's only instance before its successor runs. */
export function canMove(spec: RunSpec, count: number): boolean {
  return !staysInPlace(spec) && rollingBounds(spec, { count }).maxCapacity > 1;
}

/** Takes the place of `scale` while some instances are displaced. Busy ones stay until idle. */
export function move(turn: Turn, fleet: Fleet): void {
  const { target, definition, active, leaving, displaced } = fleet;
  const { count } = target;
  const { maxCapacity } = rollingBounds(definition.spec, { count });
  if (maxCapacity <= count) {
    moveWithoutSpare(turn, fleet);
    return;
  }
  const staying = active.filter((it) => !displaced.has(it));
  const room = Math.max(count, maxCapacity - leaving.length) - active.length;
  addInstances(turn, fleet, Math.min(count - staying.length, room));
  shrink(turn, fleet, staying);
  const free = [...displaced].filter((it) => !wasLastSeenBusy(it));
  const busy = [...displaced].filter(wasLastSeenBusy);
  const kept = count - [...staying, ...busy].filter(isDoneOrExited).length;
  retireSurplus(turn, fleet, free, Math.max(0, kept));
}

/** One at a time stops, and then starts elsewhere. */
function moveWithoutSpare(turn: Turn, fleet: Fleet): void {
  const { target, definition, active, displaced } = fleet;
  scale(turn, fleet);
  // The rest of its project has moved, cannot reach it, and may need it to become healthy.
  const hasMoved =
    fleet.home &&
    tiedServices(turn.state, definition.spec)
      .flatMap(({ id }) => instancesOfService(turn.state, id))
      .some((it) => it.launch && it.site?.agentId === fleet.home?.agentId);
  for (const it of [...displaced].filter(
    ({ site }) => hasMoved || fleet.cutOff.has(site?.agentId ?? ""),
  ))
    if (!turn.dirty.has(target.id) && it.launch && !it.launch.stop && !it.lostSinceMs)
      stopInstance(turn, it);
  if (fleet.home) return;
  if (active.length !== target.count || !canMove(definition.spec, target.count)) return;
  const first = [...displaced].find((it) => !wasLastSeenBusy(it));
  const isSafe = isInformed(turn.state) && active.every(isDoneOrExited);
  if (first && isSafe && canSpareOne(turn.state, target.id)) stopInstance(turn, first);
}

function isDoneOrExited(instance: InstanceRow): boolean {
  return isDone(instance) || instance.exit !== undefined;
}
