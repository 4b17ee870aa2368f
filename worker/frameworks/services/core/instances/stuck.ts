/** Instances that need an operator, because their machine is lost or its network is broken. */

import { instanceName } from "../../../../protocol/services/instance-name.ts";
import { instanceAdvice } from "../facts/restore-advice.ts";
import { putInstance } from "../lifecycle/instances.ts";
import type { Replicas } from "../lifecycle/replicas.ts";
import { hasVolumes } from "../rows/instance-facts.ts";
import type { Definition, InstanceRow } from "../rows.ts";
import { agentOperand, definitionOf, targetOf } from "../selectors.ts";
import { announce, type Turn } from "../turn.ts";
import { whyNoVolumes } from "../volumes/scheduling.ts";
import { expungeMsOf, routineUntilMs } from "./tend.ts";

/** Once for each loss. */
export function announceStuck(turn: Turn, replicas: Replicas): void {
  for (const instance of replicas.unsettled) {
    if (instance.lostSinceMs === instance.announcedLossMs) continue;
    const text = whyStuck(turn, replicas, instance);
    if (text === undefined) continue;
    alert(turn, replicas.definition, text);
    putInstance(turn, { ...instance, announcedLossMs: instance.lostSinceMs });
  }
}

/** Its agent has already tried to repair the network. */
export function announceCutOff(turn: Turn, instance: InstanceRow, why: string): void {
  const name = `${instanceLabel(instance)} on ${instance.site?.hostname}`;
  const text = `${name} is not serving: ${why}`;
  alert(turn, definitionOf(turn.state, instance), text);
}

function alert(turn: Turn, definition: Definition, text: string): void {
  turn.state.targets.put({ ...targetOf(turn.state, definition.id), isAlerting: true });
  announce(turn, definition, "service.stuck", text);
}

/** Ends with the command that frees the instance. Undefined unless it is stuck. */
export function whyStuck(
  { state, nowMs }: Pick<Turn, "state" | "nowMs">,
  replicas: Replicas,
  instance: InstanceRow,
): string | undefined {
  const { lostSinceMs, isDrained, launch, goal, site, serviceId } = instance;
  if (lostSinceMs === undefined || isDrained) return undefined;
  if (nowMs < routineUntilMs(state, instance)) return undefined;
  const name = instanceLabel(instance);
  const advice = instanceAdvice(state, replicas.definition.spec, instance, nowMs);
  const loss = advice ? " with empty volumes" : "";
  // After a crash, its agent may have started a stand-in.
  const hasCrashed = state.targets.get(serviceId)?.lastFailure?.instanceId === instance.id;
  const mayRun = launch !== undefined || (hasCrashed && goal === "RUNNING");
  const ifDown = `${advice ? `${advice} ` : ""}If the machine is permanently down${mayRun ? " and powered off" : ""}`;
  // `agent gone` alone may leave an instance waiting for its volumes.
  const isPinned = goal === "RUNNING" && hasVolumes(instance);
  if (replicas.keepsUnreachable && launch !== undefined && !isPinned) {
    return (
      `${name} may still be running on ${site?.hostname}, which is unreachable. ` +
      `${ifDown}, ${advice ? "give it up without its data" : "run"}: rimrock agent gone ${agentOperand(state, site?.agentId ?? "")}`
    );
  }
  if (goal !== "RUNNING") return undefined;
  // Its replacement cannot start without the shared volumes.
  if (expungeMsOf(replicas, instance) < Infinity)
    return whyNoVolumes(state, replicas.definition.spec, instance, nowMs);
  const data = hasVolumes(instance) ? " and has the instance's volumes" : "";
  return (
    `${name} is assigned to agent ${site?.hostname}, which is unreachable${data}. ` +
    `The instance ${mayRun ? "may still be running" : "starts when the agent returns"}. ` +
    `${ifDown}, ${advice ? "you can " : ""}start it elsewhere${loss}: ` +
    `rimrock service kill ${serviceId} ${instanceName(instance)} --replace`
  );
}

export function instanceLabel(instance: InstanceRow): string {
  return `${instance.member === undefined ? "Instance" : "Member"} ${instanceName(instance)}`;
}
