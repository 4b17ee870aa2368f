/** Predicts what a safe drain does to each service. `maintenance.ts` carries it out. */

import type { DrainedService, DrainPlan } from "../../../protocol/services/answers.ts";
import { instancesOf, isResident, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { needsFor } from "../../core/tenants.ts";
import { FitCheck } from "../../fit/fit.ts";
import { parametersOf, required } from "../../route.ts";
import { wasLastSeenBusy } from "../core/autoscaling/pool-readings.ts";
import { homeText } from "../core/facts/home.ts";
import { keepAdvice } from "../core/facts/restore-advice.ts";
import { canMove } from "../core/instances/moves.ts";
import { type Replicas, replicasOf } from "../core/lifecycle/replicas.ts";
import { forbidsOverlap, staysInPlace } from "../core/rows/bounds.ts";
import { isServing } from "../core/rows/instance-facts.ts";
import type { InstanceRow } from "../core/rows.ts";
import { agentOf, findService, rowsOf } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import { amountsOf, hasFixedPort } from "../fit/fit.ts";
import { ROOM_ADVICE } from "../fit/room-advice.ts";
import { needsOf } from "../model/needs.ts";
import { type Asking, texts } from "./asking.ts";

interface Planning {
  readonly state: State;
  readonly nowMs: number;
  /** The services compete for what is free, in the order of their ids. */
  readonly check: FitCheck;
  readonly drained: ReadonlySet<string | undefined>;
}

interface Split {
  readonly here: readonly InstanceRow[];
  readonly elsewhere: readonly InstanceRow[];
}

export async function drainPlan(asking: Asking<"GET /services/drain-plan">): Promise<DrainPlan> {
  const { env: visit } = asking;
  const drained = new Set(required(parametersOf(asking, { agent: texts }).agent, "agent"));
  const check = await FitCheck.read(visit, "all");
  check.release(({ yielding }) => yielding);
  const [state, nowMs] = [visit.state(), visit.nowMs()];
  const instanceIds = [...drained].flatMap((id) => [...state.index.instancesOfAgent.get(id)]);
  const ids = new Set(rowsOf(state.instances, instanceIds).map(({ serviceId }) => serviceId));
  const services = [...ids]
    .filter((id) => findService(state, visit.caller, id))
    .sort()
    .flatMap((id) => planOf({ state, nowMs, check, drained }, replicasOf(state, id, nowMs)) ?? []);
  return { services };
}

function planOf(planning: Planning, replicas: Replicas): DrainedService | undefined {
  const { target, definition, active } = replicas;
  const { spec } = definition;
  const launched = active.filter(({ launch }) => launch);
  const here = launched.filter(({ site }) => planning.drained.has(site?.agentId));
  const elsewhere = launched.filter(({ site }) => !planning.drained.has(site?.agentId));
  if (here.length === 0) return undefined;
  const subject = { id: target.id, instances: here.length };
  if (spec.rimrock.step) {
    const message = "The drain waits for this step until its deadline.";
    return { ...subject, action: "stop", disrupted: false, message };
  }
  const advice = new Set(
    here.flatMap((it) => keepAdvice(planning.state, it, planning.nowMs) ?? []),
  );
  const advised = (message: string): string => [message, ...advice].join(" ");
  if (replicas.home?.isPinned) {
    const message = `${homeText(planning.state, spec)}They are stopped until the agent is reactivated.`;
    return { ...subject, action: "stop", disrupted: true, message: advised(message) };
  }
  const { keep = 0 } = spec.rimrock;
  const isMoved = canMove(spec, target.count);
  // A moved instance is replaced before the next one stops.
  const left = isMoved ? target.count - 1 : elsewhere.filter(isServing).length;
  if (keep > left && (!isMoved || forbidsOverlap(spec, target.count))) {
    const message =
      `Stopping an instance would leave fewer than ${formatCount(keep, "healthy instance")} ` +
      "(the field 'rimrock.keep'), so the drain waits until its deadline.";
    const action = staysInPlace(spec) ? "stop" : "restart";
    const lack = action === "restart" && takeRoom(planning, spec, { here, elsewhere });
    const said = advised(lack ? `${message} ${lack}` : message);
    return {
      ...subject,
      action,
      disrupted: true,
      ...(lack && { is_stranded: true }),
      message: said,
    };
  }
  if (staysInPlace(spec)) {
    const { disrupted, message } = pinned(spec, { here, elsewhere });
    return { ...subject, action: "stop", disrupted, message: advised(message) };
  }
  const shortage = takeRoom(planning, spec, { here, elsewhere });
  const busy = here.filter(wasLastSeenBusy).length;
  const wait =
    busy > 0
      ? ` The drain waits for ${formatCount(busy, "busy instance")} until its deadline.`
      : "";
  if (!isMoved) {
    const message = `The service must not run two instances at once, so it is down until it has restarted on another agent.${shortage ? ` ${shortage}` : ""}`;
    const stranded = shortage !== undefined && { is_stranded: true };
    return { ...subject, action: "restart", disrupted: true, ...stranded, message: message + wait };
  }
  const isStopFirst = forbidsOverlap(spec, target.count);
  const how = isStopFirst
    ? "Instances move one at a time: each stops, then starts on another agent."
    : "Replacements start on other agents before these instances stop.";
  const message = shortage
    ? `${shortage} Instances that have not moved are stopped at the drain deadline.`
    : `${replicas.isUpdating ? "The service moves after its current update has finished. " : ""}${how}`;
  const disrupted = shortage !== undefined || target.rollout?.isPaused === true;
  return { ...subject, action: "move", disrupted, message: message + wait };
}

function pinned(
  spec: RunSpec,
  { elsewhere }: Split,
): Pick<DrainedService, "disrupted" | "message"> {
  if (spec.rimrock.everyAgent)
    return {
      disrupted: false,
      message:
        "The service runs on every agent. Its instance here stops after the other services have moved.",
    };
  const cause = isResident(spec)
    ? "by its volume"
    : "as a numbered member of its service (the field 'rimrock.set')";
  const left = formatNumber(elsewhere.filter(isServing).length);
  const wait =
    instancesOf(spec) > 1
      ? " Before the drain deadline, the instance stops only if enough other instances are ready."
      : "";
  const message =
    `The instance is pinned to this agent ${cause}, so it is stopped until the agent is reactivated. ` +
    `Ready instances on other agents: ${left}.${wait}`;
  return { disrupted: true, message };
}

/** A message, if the other agents cannot take all of the instances. */
function takeRoom(
  { state, check, drained }: Planning,
  spec: RunSpec,
  { here, elsewhere }: Split,
): string | undefined {
  const portTaken = hasFixedPort(spec) ? elsewhere.map(({ site }) => site?.agentId) : [];
  const peers = elsewhere.flatMap((it) => agentOf(state, it) ?? []);
  const excluded = new Set([...drained, ...portTaken]);
  const author = state.services.get(spec.id)?.author;
  const needs = author ? needsFor(author, needsOf(spec)) : needsOf(spec);
  const { sites } = check.placeWithFleets(needs, here.length, { excluded, peers });
  for (const { agentId } of sites) check.allocate(agentId, amountsOf(spec, 1));
  if (sites.length < here.length)
    return `The other agents have capacity for ${formatNumber(sites.length)} of ${formatCount(here.length, "instance")}. ${ROOM_ADVICE}`;
  const needsExtra = !forbidsOverlap(spec, here.length + elsewhere.length);
  return needsExtra ? check.quota.shortage(spec.role, amountsOf(spec, 1)) : undefined;
}
