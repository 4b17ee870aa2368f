/** Predicts what a safe drain does to each service. `maintenance.ts` carries it out. */

import { serviceClaimId } from "../../../protocol/claim-limits.ts";
import type { Amounts } from "../../../protocol/records/records.ts";
import type { DrainedService, DrainPlan } from "../../../protocol/services/answers.ts";
import { instancesOf, isResident, type RunSpec } from "../../../protocol/services/run-spec.ts";
import { topRole } from "../../../resources/roles.ts";
import { totalScalars } from "../../../sdk/placement/needs.ts";
import type { Site } from "../../../sdk/placement/site.ts";
import { formatCount, formatNumber } from "../../../std/readable.ts";
import { needsFor } from "../../core/tenants.ts";
import { FitCheck } from "../../fit/check.ts";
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
import { type Demand, delayOf, forecast, type Preemption, type Room } from "../fit/forecast.ts";
import { AGENT_ADVICE, preemptionText, roomAdvice } from "../fit/room-advice.ts";
import { needsOf } from "../model/needs.ts";
import { type Asking, texts } from "./asking.ts";

interface Planning {
  readonly state: State;
  readonly nowMs: number;
  /** The services compete for what is free, the team with the smallest share first. */
  readonly check: FitCheck;
  readonly drained: ReadonlySet<string | undefined>;
  /** By service id. */
  readonly moves: Map<string, Move>;
}

interface Move {
  /** Where its instances would start on free room. */
  readonly agentIds: readonly string[];
  readonly demand: Demand;
  readonly peers: readonly Site[];
  /** How many of the instances the other agents can take. */
  readonly placed: number;
  /** Other work holds room where they would start, so the master's queue decides. */
  readonly meetsHolds: boolean;
  /** A message, if its role has no quota for a replacement. */
  readonly quota: string | undefined;
  /** That message is about others' guarantees, so the services compete for what those leave. */
  readonly lacksHeadroom: boolean;
  readonly preemption?: Preemption;
  /** Another service of the drain may get its room, or its team's fair share, first. */
  readonly hasRival?: boolean;
  /** The master has found room only on agents that together break a constraint. */
  readonly mayLoseToHolds?: boolean;
  /** As in `Room`. */
  readonly isContested?: boolean;
}

interface Split {
  readonly here: readonly InstanceRow[];
  readonly elsewhere: readonly InstanceRow[];
}

export async function drainPlan(asking: Asking<"GET /services/drain-plan">): Promise<DrainPlan> {
  const { env: visit } = asking;
  const drained = new Set(required(parametersOf(asking, { agent: texts }).agent, "agent"));
  const check = await FitCheck.read(visit, "all");
  check.releaseSpareWork();
  const moves = new Map<string, Move>();
  const plan = (): DrainPlan => {
    const [state, nowMs] = [visit.state(), visit.nowMs()];
    const planning = { state, nowMs, check, drained, moves };
    const instanceIds = [...drained].flatMap((id) => [...state.index.instancesOfAgent.get(id)]);
    const ids = new Set(rowsOf(state.instances, instanceIds).map(({ serviceId }) => serviceId));
    const services = [...ids]
      .filter((id) => findService(state, visit.caller, id))
      .sort()
      .map((id) => replicasOf(state, id, nowMs))
      .sort((a, b) => shareOf(check, a) - shareOf(check, b))
      .flatMap((it) => planOf(planning, it) ?? [])
      .sort((a, b) => (a.id < b.id ? -1 : 1));
    return { services: services.map((it) => withForecast(it, moves.get(it.id))) };
  };
  plan();
  for (const [id, move] of crowdedOut(check, moves)) moves.set(id, { ...move, hasRival: true });
  if (![...moves.values()].some((it) => isShort(it) || it.meetsHolds)) return plan();
  // Those that fit take their room before any notice has passed.
  const ordered = [...moves].sort(([, a], [, b]) => Number(isShort(a)) - Number(isShort(b)));
  const demands = new Map(
    ordered.map(([id, it]) => [
      id,
      { ...withSpread(check, it), drained: [...drained], claimId: serviceClaimId(id) },
    ]),
  );
  const rooms = await forecast(visit, [...demands.values()]);
  const lackingFree = lackingIn(check, moves);
  for (const [id, move] of moves) {
    const room = rooms.get(demands.get(id));
    // The forecast's last room may be cut short if others are missing.
    if (room && (isShort(move) || (move.meetsHolds && rooms.size === moves.size)))
      moves.set(id, { ...withRoom(check, move, room), isContested: room.isContested });
  }
  const lacking = lackingIn(check, moves);
  const preempting = [...moves].flatMap(([id, it]) => (it.preemption ? id : []));
  const wantFree = [...lacking, ...lackingFree, ...preempting];
  for (const [id, move] of moves) {
    const rivals = move.preemption?.isShared === false ? lacking : wantFree;
    moves.set(id, { ...move, hasRival: move.hasRival || rivals.some((other) => other !== id) });
  }
  return plan();
}

/** The services that would lack room if smaller instances got offers first, and spread out. */
function crowdedOut(check: FitCheck, moves: ReadonlyMap<string, Move>): readonly [string, Move][] {
  const fitting = [...moves].filter(([, it]) => !isShort(it));
  if (fitting.length < 2) return [];
  const sizeOf = ({ demand }: Move): Amounts => Object.fromEntries(totalScalars(demand.needs));
  for (const [, it] of fitting)
    for (const agentId of it.agentIds) check.giveBack(agentId, sizeOf(it));
  const bySize = (kind: string, a: Move, b: Move) =>
    (sizeOf(a)[kind] ?? 0) - (sizeOf(b)[kind] ?? 0);
  fitting.sort(([, a], [, b]) => bySize("cpus", a, b) || bySize("mem", a, b));
  const lacking: [string, Move][] = [];
  const taken: Site[] = [];
  for (const [id, move] of fitting) {
    const { needs, count, avoided } = move.demand;
    // Offers come in any order, so it may avoid the others' agents as it avoids its own.
    const peers = needs.constraints?.length ? move.peers : [...move.peers, ...taken];
    const { sites } = check.placeWithFleets(needs, count, { excluded: new Set(avoided), peers });
    taken.push(...sites);
    for (const { agentId } of sites) check.allocate(agentId, sizeOf(move));
    if (sites.length < count) lacking.push([id, move]);
  }
  return lacking;
}

function shareOf({ survey }: FitCheck, { definition }: Replicas): number {
  const team = topRole(definition.spec.role);
  return survey.roles.find(({ name }) => name === team)?.rimrock.share ?? 0;
}

/** The services within their limits that could place more if the other agents were empty. */
function lackingIn(check: FitCheck, moves: ReadonlyMap<string, Move>): readonly string[] {
  const lacks = (it: Move) => (it.quota ? it.lacksHeadroom : countOnEmpty(check, it) > it.placed);
  return [...moves].flatMap(([id, it]) => (lacks(it) ? id : []));
}

/** How many of the instances the other agents would take if nothing else ran there. */
function countOnEmpty(check: FitCheck, { demand, peers }: Move): number {
  const { needs, count: instances, avoided } = demand;
  const others = check.survey.machines.filter(
    (it) => it.state === "ACTIVE" && !avoided?.includes(it.id),
  );
  return check.countOnEmpty(others, { needs, instances, peers });
}

function isShort({ demand, placed, quota }: Move): boolean {
  return placed < demand.count || quota !== undefined;
}

/** The master does not know the constraints that count other instances, such as `rack:UNIQUE`. */
function withSpread(check: FitCheck, { demand, peers }: Move): Demand {
  const { needs, avoided = [] } = demand;
  const crowded = (needs.constraints?.length ? check.survey.machines : []).filter(
    (it) => check.matches(it, needs) && !check.countOnEmpty([it], { needs, instances: 1, peers }),
  );
  return { ...demand, avoided: [...avoided, ...crowded.map(({ id }) => id)] };
}

function withRoom(check: FitCheck, move: Move, { agents, preemption }: Room): Move {
  const { demand, peers } = move;
  const machines = check.survey.machines.filter(({ id }) => agents.includes(id));
  const wish = { needs: demand.needs, instances: agents.length, peers };
  const placed = check.countOnEmpty(machines, wish);
  // The master ignores constraints such as `rack:UNIQUE`, so the service may find other agents.
  if (!isShort(move) && agents.length === demand.count)
    return { ...move, preemption, mayLoseToHolds: placed < demand.count };
  if (placed > 0) return { ...move, placed, preemption, quota: undefined };
  return isShort(move) ? move : { ...move, placed };
}

function withForecast(service: DrainedService, move: Move | undefined): DrainedService {
  const { preemption, hasRival, mayLoseToHolds } = move ?? {};
  const before = preemption ? `${preemptionText(preemption)} ` : "";
  const doubt = hasRival
    ? "others of this drain need room too"
    : mayLoseToHolds && "waiting work holds some of it";
  const ifShort = move?.isContested
    ? " The service may yet win room that is held for waiting work."
    : "";
  const ifFitting = doubt ? ` The service may not get that room, because ${doubt}.` : "";
  const after = move && isShort(move) ? ifShort : ifFitting;
  return {
    ...service,
    message: before + service.message + after,
    ...(preemption && { notice_seconds: delayOf(preemption) / 1_000 }),
  };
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
function takeRoom(planning: Planning, spec: RunSpec, split: Split): string | undefined {
  const move = planning.moves.get(spec.id) ?? moveOf(planning, spec, split);
  planning.moves.set(spec.id, move);
  const { placed, demand, quota } = move;
  if (placed >= demand.count) return quota;
  const { check } = planning;
  const advice =
    countOnEmpty(check, move) < demand.count
      ? AGENT_ADVICE
      : roomAdvice(check.survey.roles, { role: spec.role, reclaims: true });
  return `The other agents have capacity for ${formatNumber(placed)} of ${formatCount(demand.count, "instance")}. ${advice}${quota ? ` ${quota}` : ""}`;
}

function moveOf(
  { state, check, drained }: Planning,
  spec: RunSpec,
  { here, elsewhere }: Split,
): Move {
  const portTaken = hasFixedPort(spec) ? elsewhere.map(({ site }) => site?.agentId) : [];
  const peers = elsewhere.flatMap((it) => agentOf(state, it) ?? []);
  const excluded = new Set([...drained, ...portTaken]);
  const author = state.services.get(spec.id)?.author;
  const needs = author ? needsFor(author, needsOf(spec)) : needsOf(spec);
  const { sites } = check.placeWithFleets(needs, here.length, { excluded, peers });
  const stopsFirst = forbidsOverlap(spec, here.length + elsewhere.length);
  const atLimit = stopsFirst ? undefined : check.quota.shortage(spec.role, amountsOf(spec, 1));
  const quota =
    atLimit ?? check.shortOfHeadroom(needs, sites.length, { growth: stopsFirst ? 0 : 1, drained });
  // Without quota, its instances leave that room to the services that follow.
  for (const { agentId } of quota ? [] : sites)
    check.allocate(agentId, amountsOf(spec, 1), spec.role);
  // All services move at once, so the others start while its first replacement runs beside it.
  if (!quota && !stopsFirst && sites.length > 0)
    check.quota.useGuarantee(spec.role, amountsOf(spec, 1));
  const avoided = [...excluded].flatMap((id) => id ?? []);
  const demand = { needs, count: here.length, reclaims: true, avoided, replaces: here, stopsFirst };
  const agentIds = sites.map(({ agentId }) => agentId);
  return {
    demand,
    peers,
    agentIds,
    placed: sites.length,
    meetsHolds: check.meetsHolds(sites),
    quota,
    lacksHeadroom: quota !== atLimit,
  };
}
