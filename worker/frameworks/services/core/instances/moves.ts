/** Moves instances off agents that are near maintenance, within the bounds of an update. */

import type { RunSpec } from "../../../../protocol/services/run-spec.ts";
import { wasLastSeenBusy } from "../autoscaling/pool-readings.ts";
import { tiedServices } from "../facts/home.ts";
import { stopInstance } from "../lifecycle/instances.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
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
export function move(turn: Turn, replicas: Replicas): void {
  const { target, definition, active, leaving, displaced } = replicas;
  const { count } = target;
  const { maxCapacity } = rollingBounds(definition.spec, { count });
  if (maxCapacity <= count) {
    moveWithoutSpare(turn, replicas);
    return;
  }
  const staying = active.filter((it) => !displaced.has(it));
  const room = Math.max(count, maxCapacity - leaving.length) - active.length;
  addInstances(turn, replicas, Math.min(count - staying.length, room));
  shrink(turn, replicas, staying);
  const free = [...displaced].filter((it) => !wasLastSeenBusy(it));
  const busy = [...displaced].filter(wasLastSeenBusy);
  // A successor frees its predecessor, even while a scale-up waits for room.
  const kept = (target.hadCount ?? count) - [...staying, ...busy].filter(isDoneOrExited).length;
  retireSurplus(turn, replicas, free, Math.max(0, kept));
}

/** One at a time stops, and then starts elsewhere. */
function moveWithoutSpare(turn: Turn, replicas: Replicas): void {
  const { target, definition, active, displaced } = replicas;
  scale(turn, replicas);
  // The rest of its project has moved, cannot reach it, and may need it to become healthy.
  const hasMoved =
    replicas.home &&
    tiedServices(turn.state, definition.spec)
      .flatMap(({ id }) => instancesOfService(turn.state, id))
      .some((it) => it.launch && it.site?.agentId === replicas.home?.agentId);
  for (const it of [...displaced].filter(
    ({ site }) => hasMoved || replicas.cutOff.has(site?.agentId ?? ""),
  ))
    if (!turn.dirty.has(target.id) && it.launch && !it.launch.stop && !it.lostSinceMs)
      stopInstance(turn, it);
  if (replicas.home) return;
  if (active.length !== target.count || !canMove(definition.spec, target.count)) return;
  const first = [...displaced].find((it) => !wasLastSeenBusy(it));
  const isSafe = isInformed(turn.state) && active.every(isDoneOrExited);
  if (first && isSafe && canSpareOne(turn.state, target.id)) stopInstance(turn, first);
}

function isDoneOrExited(instance: InstanceRow): boolean {
  return isDone(instance) || instance.exit !== undefined;
}
