/** Checks whether services fit in place of their instances, and whether an update would stall. */

import { serviceClaimId } from "../../../protocol/claim-limits.ts";
import type { Amounts } from "../../../protocol/records/records.ts";
import type { Misfit } from "../../../protocol/services/answers.ts";
import {
  instancesOf,
  isResident,
  persistentVolumesOf,
  portsOf,
  type RunSpec,
  scalarsOf,
  sharedVolumesOf,
  withInstances,
} from "../../../protocol/services/run-spec.ts";
import { projectOf } from "../../../protocol/tasks/networks.ts";
import { mayUse, topRole } from "../../../resources/roles.ts";
import { SchedulerError } from "../../../sdk/error.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import type { Visit } from "../../built-in.ts";
import { needsFor, nextAuthor } from "../../core/tenants.ts";
import { FitCheck } from "../../fit/check.ts";
import { KnownSecrets } from "../../fit/secrets.ts";
import { keptOn, times } from "../../fit/survey.ts";
import { allowedMsOf } from "../core/deploying/allowed-time.ts";
import { homeOf, jointNeeds, type Member } from "../core/facts/home.ts";
import { reserves, staysInPlace } from "../core/rows/bounds.ts";
import { definitionOf, instancesOfService } from "../core/selectors.ts";
import type { ServicesKinds, State } from "../core/state.ts";
import { allSecretsOf } from "../model/backup.ts";
import { needsOf } from "../model/needs.ts";
import { leastInstancesOf } from "../model/pool.ts";
import { isInProject } from "../model/project.ts";
import { whenFullOf } from "../model/when-full.ts";
import {
  awaitsTimeLimits,
  type Demand,
  delayOf,
  forecast,
  type Preemption,
  type Room,
} from "./forecast.ts";
import { noRoomToGrow } from "./growth.ts";
import {
  launchedOf,
  outdatedOf,
  type Start,
  startOf,
  startsBeforeStopping,
  surgeOf,
  type Way,
  type Wish,
} from "./rollout.ts";
import {
  longNoticeText,
  outageText,
  preemptionText,
  roomAdvice,
  SURGE_TEXT,
  stallText,
} from "./room-advice.ts";
import { runtimeWarnings } from "./runtimes.ts";
import { seedingWarnings } from "./seeding.ts";

/** Agents looked at plus instances placed, in one request. */
const STEPS_MAX = 25_000;

/** What a service lacks if it preempts nothing. */
interface Lack {
  readonly wish: Wish;
  readonly start: Start | undefined;
  /** The rollout needs no more than `start`, but preempts for these instances if it may. */
  readonly surge?: Demand;
  /** Set if its instances do not fit even in place of the old ones. */
  readonly misfit: Misfit | undefined;
  /** For all of its new instances. */
  readonly demand: Demand | undefined;
  readonly isQuota: boolean;
}

type Draft = Fit & { readonly lacks: readonly Lack[] };

export interface Fit {
  /** By service id. */
  readonly misfits: ReadonlyMap<string, Misfit>;
  /** By service id. */
  readonly warnings?: ReadonlyMap<string, readonly string[]>;
  /** By service id, for the rollouts that make their own room. */
  readonly ways?: ReadonlyMap<string, Way>;
  /** A sentence, if not everything could be checked. */
  readonly unchecked?: string;
  readonly secrets?: KnownSecrets;
}

/** `named` are all definitions of the change, also those that need nothing new. */
export async function checkFit(
  visit: Visit<ServicesKinds>,
  all: readonly Wish[],
  named: readonly RunSpec[] = all.map(({ spec }) => spec),
): Promise<Fit> {
  const wishes = all
    .filter(({ spec }) => instancesOf(spec) > 0)
    .map((wish) => ({ ...wish, spec: withInstances(wish.spec, leastInstancesOf(wish.spec)) }));
  const [fit, secrets] = await Promise.all([
    checkAgents(visit, wishes),
    KnownSecrets.read(visit, named.flatMap(allSecretsOf)),
  ]);
  const misfits = new Map(fit.misfits);
  for (const { spec } of wishes) {
    const why = secrets.missing(allSecretsOf(spec));
    if (why !== undefined) misfits.set(spec.id, { impossible: true, why });
  }
  return { ...fit, misfits, secrets };
}

async function checkAgents(visit: Visit<ServicesKinds>, wishes: readonly Wish[]): Promise<Fit> {
  if (wishes.length === 0) return { misfits: new Map() };
  const wantsDetails = wishes.some(
    ({ spec }) =>
      hasFixedPort(spec) || persistentVolumesOf(spec).some(({ type }) => type !== "root"),
  );
  let reason = "there are too many agents";
  try {
    for (const agents of ["first", "all"] as const) {
      const check = await FitCheck.read(visit, agents, { wantsDetails });
      check.releaseSpareWork();
      const fit = checkInOrder(visit, check, wishes);
      // An instance with volumes can only use its own agent, which may not be among the first.
      const isPinned = wishes.some(({ spec, restarts }) => restarts && needsOwnAgent(spec));
      const isShort = fit.lacks.some(({ start, misfit }) => misfit ?? (start && !start.meetsHolds));
      const isSettled = !isShort && fit.misfits.size === 0 && !(isPinned && check.isPartial);
      if (!check.survey.isComplete && !isSettled) continue;
      if (!isShort && !fit.lacks.some(({ start, surge }) => start ?? surge)) return fit;
      const planned = await withForecast(visit, check, fit);
      // How an update makes room depends on the agents of all its old instances.
      if (check.survey.isComplete || !planned.ways?.size) return planned;
    }
  } catch (error) {
    if (!SchedulerError.is(error)) throw error;
    reason = error.message;
  }
  return { misfits: new Map(), unchecked: `Cluster capacity was not checked: ${reason}` };
}

function needsOwnAgent(spec: RunSpec): boolean {
  return isResident(spec) || sharedVolumesOf(spec).some(({ archive }) => archive);
}

/** The services of one change compete for what is free, in the order given. */
function checkInOrder(
  visit: Visit<ServicesKinds>,
  check: FitCheck,
  wishes: readonly Wish[],
): Draft {
  const state = visit.state();
  const misfits = new Map<string, Misfit>();
  const warnings = new Map<string, readonly string[]>();
  const lacks: Lack[] = [];
  const projects = new Map<string, RunSpec[]>();
  for (const { spec } of wishes.filter((it) => isInProject(it.spec)))
    if (!projects.get(projectOf(spec))?.push(spec)) projects.set(projectOf(spec), [spec]);
  let steps = 0;
  for (const wish of wishes) {
    const { spec } = wish;
    if (steps > STEPS_MAX)
      return {
        misfits,
        warnings,
        lacks,
        unchecked: `Cluster capacity was not checked for ${spec.id} and the services after it: the change is too large.`,
      };
    steps += check.survey.machines.length + instancesOf(spec);
    const author = nextAuthor(visit.caller, state.services.get(spec.id)?.author);
    const needs = needsFor(author, checkedNeeds(check, spec));
    if (check.fleetRoom.fleets.length > 0) check.fleetRoom.boundTo = boundAgents(state, spec);
    const ofSeeding = seedingWarnings(state, check, spec);
    warnings.set(spec.id, [...runtimeWarnings(check, spec, needs), ...ofSeeding]);
    const never =
      check.overQuota(needs, instancesOf(spec)) ??
      overCapacity(check, needs, spec) ??
      overOneAgent(check, { spec, author }, projects.get(projectOf(spec))) ??
      noRoomToGrow(state, check, spec);
    if (never === undefined) lacks.push(lackOf(state, check, wish, needs));
    else misfits.set(spec.id, { impossible: true, why: never });
  }
  return { misfits, warnings, lacks };
}

function lackOf(state: State, check: FitCheck, wish: Wish, checked: Needs): Lack {
  const { spec } = wish;
  const own = { frameworkId: state.session.frameworkId, id: serviceClaimId(spec.id) };
  if (state.targets.get(spec.id)?.kept) check.release((it) => keptOn(it, own));
  const [launched, replaces] = [launchedOf(state, spec.id).length, outdatedOf(state, wish)];
  const volumes = launched > 0 ? [] : checked.volumes;
  const needs = { ...checked, volumes, acceptedRoles: undefined };
  const start = startOf(state, check, wish, needs);
  // A migration has ended by the time that the next services need its room.
  if (wish.lenders && !staysInPlace(spec))
    return { wish, start, misfit: undefined, demand: undefined, isQuota: false };
  const surge = surgeOf(state, check, wish, needs);
  const added = instancesOf(spec) - launched;
  // An instance with a reservation needs no free room, and an update may free some.
  const isGrowing =
    added > 0 &&
    replaces.length === 0 &&
    !instancesOfService(state, spec.id).some((it) => it.reservation);
  const kept = isGrowing ? check.shortOfHeadroom(needs, added) : undefined;
  // Both run, as each keeps count for the services that follow.
  const room = takeRoom(state, check, wish, needs);
  const quota = takeQuota(state, check, wish) ?? (room ? undefined : kept);
  const [why, isQuota] = [room ?? quota, quota !== undefined];
  const plain = why === undefined ? undefined : { impossible: false, why };
  const misfit = plain && !isQuota ? withPreemption(state, check, spec, plain) : plain;
  const count = added + (misfit ? replaces.length : 0);
  const homeId = homeOf(state, spec)?.agentId;
  const demand = {
    needs,
    count,
    agents: homeId ? [homeId] : undefined,
    reclaims: added <= 0 && whenFullOf(spec) !== "wait",
    reserves: reserves(spec),
    replaces: misfit ? replaces : [],
    stopsFirst: !startsBeforeStopping(wish, launched),
  };
  const isClaimed = count > 0 && !(staysInPlace(spec) && replaces.length > 0);
  return { wish, start, surge, misfit, demand: isClaimed ? demand : undefined, isQuota };
}

async function withForecast(
  visit: Visit<ServicesKinds>,
  check: FitCheck,
  fit: Draft,
): Promise<Fit> {
  const demands = fit.lacks.flatMap(({ start, demand }) => [start?.demand ?? [], demand ?? []]);
  // The surges come last, because a large change gets no forecast for its last demands.
  const surges = fit.lacks.flatMap(({ surge }) => surge ?? []);
  const rooms = await forecast(visit, [...demands.flat(), ...surges]);
  const [misfits, ways] = [new Map(fit.misfits), new Map<string, Way>()];
  const warnings = new Map(fit.warnings);
  for (const lack of fit.lacks) {
    const [{ id }, allowedMs] = [lack.wish.spec, allowedMsOf(visit.state(), lack.wish.spec)];
    const start = passesHolds(rooms, lack.start) ? undefined : lack.start;
    const { way, demand } = start ?? {};
    const { noticeMs = Infinity, waitMs = 0 } = preemptionIn(rooms, demand) ?? {};
    // As in `hearPreemption`.
    const makesRoom = way && way.type !== "STALLS" && (waitMs > 0 || noticeMs > allowedMs / 2);
    if (makesRoom) ways.set(id, way);
    const misfit = misfitOf(
      check,
      { ...lack, start: makesRoom ? undefined : start },
      rooms,
      allowedMs,
    );
    if (misfit) misfits.set(id, misfit);
    const forSurge = rooms.get(lack.surge)?.preemption;
    const hasVictims = forSurge !== undefined && !awaitsTimeLimits(forSurge);
    if (!misfit?.preempts && hasVictims && forSurge.waitMs < (allowedMs || Infinity))
      warnings.set(id, [...(warnings.get(id) ?? []), SURGE_TEXT]);
  }
  return { ...fit, misfits, ways, warnings };
}

type Rooms = ReadonlyMap<Demand | undefined, Room>;

/** Undefined unless preemption makes room for all instances. */
function preemptionIn(rooms: Rooms, demand: Demand | undefined): Preemption | undefined {
  const room = rooms.get(demand);
  return room?.agents.length === demand?.count ? room?.preemption : undefined;
}

/** Whether the rollout gets the free room, although other work holds some of that. */
function passesHolds(rooms: Rooms, start: Start | undefined): boolean {
  if (!start?.meetsHolds) return false;
  const room = rooms.get(start.demand);
  return room === undefined || (room.agents.length === start.demand.count && !room.preemption);
}

function misfitOf(
  { survey }: FitCheck,
  lack: Lack,
  rooms: Rooms,
  allowedMs: number,
): Misfit | undefined {
  const { wish, start, misfit } = lack;
  const { spec } = wish;
  const demand = misfit ? lack.demand : start?.demand;
  if (demand === undefined || misfit?.preempts) return misfit;
  const preemption = preemptionIn(rooms, demand);
  if (preemption && delayOf(preemption) < (allowedMs || Infinity))
    return { impossible: false, preempts: true, why: preemptionText(preemption) };
  const advice = preemption
    ? longNoticeText(preemption)
    : roomAdvice(survey.roles, { role: spec.role, reclaims: demand.reclaims });
  if (misfit && lack.isQuota && !wish.lenders && start?.way.type === "STALLS")
    return { ...misfit, why: stallText(spec, misfit.why, allowedMs) };
  if (misfit)
    return wish.restarts && !lack.isQuota ? { ...misfit, why: `${misfit.why} ${advice}` } : misfit;
  const remedy = (start?.way.type === "STALLS" && start.way.remedy) || advice;
  const why = wish.lenders
    ? `There is no room for the task now. ${remedy}`
    : stallText(spec, remedy, allowedMs);
  return { impossible: false, why };
}

function boundAgents(state: State, spec: RunSpec): ReadonlySet<string | undefined> {
  const home = homeOf(state, spec);
  const own = instancesOfService(state, spec.id).map((it) => it.reservation && it.site?.agentId);
  return new Set(home?.isPinned ? [home.agentId, ...own] : own);
}

/** Adds that the service may take back a guarantee that its role has lent. */
function withPreemption(state: State, { quota }: FitCheck, spec: RunSpec, misfit: Misfit): Misfit {
  const count = instancesOf(spec);
  const covered = quota.withinLent(spec.role, amountsOf(spec, 1), count);
  if (covered === count) {
    const why =
      `Team '${topRole(spec.role)}' has lent part of its guarantee to preemptible teams. ` +
      "The service may preempt their tasks, and then starts after their notice.";
    return { impossible: false, preempts: true, why };
  }
  if (covered <= instancesOfService(state, spec.id).filter(({ launch }) => launch).length)
    return misfit;
  const part = `The service may preempt tasks, but its team's guarantee covers only ${covered} of its ${count} instances.`;
  return { ...misfit, why: `${misfit.why} ${part}` };
}

function checkedNeeds({ survey }: FitCheck, spec: RunSpec): Needs {
  const needs = needsOf(spec);
  if (!isResident(spec)) return needs;
  const volumes = needs.volumes?.filter(({ type }) => type === "root" || survey.hasDetails);
  // What its own instances have reserved looks like any reservation of the role.
  return { ...needs, volumes, acceptedRoles: undefined };
}

function overCapacity(check: FitCheck, needs: Needs, spec: RunSpec): string | undefined {
  const sentence = check.overCapacity(needs, instancesOf(spec), kindOf(spec));
  if (sentence === undefined || !/insufficient/i.test(sentence)) return sentence;
  const roles = check.survey.machines.flatMap(({ reserved }) => Object.keys(reserved));
  const other = roles.find((role) => !mayUse(spec.role, role));
  return other ? `${sentence} Resources reserved for team '${other}' are not counted.` : sentence;
}

function kindOf({ rimrock }: RunSpec): { readonly servesAgent: boolean } {
  return { servesAgent: rimrock.everyAgent };
}

/** Checked for the first service of each project. */
function overOneAgent(
  check: FitCheck,
  { spec, author }: Member,
  project: readonly RunSpec[] = [],
): string | undefined {
  if (project[0] !== spec) return undefined;
  const { machines } = check.survey;
  const spreads = machines.some((it) => it.networks?.some(({ tunnels }) => tunnels));
  // Machines that do not exist yet may have WireGuard.
  if (spreads || (machines.length === 0 && check.fleetRoom.fleets.length > 0)) return undefined;
  const others = project.slice(1).map((it) => ({ spec: it, author }));
  const why = check.overCapacity(jointNeeds({ spec, author }, others), 1);
  return why && `The services of its project must fit on one agent together. ${why}`;
}

function takeRoom(state: State, check: FitCheck, wish: Wish, needs: Needs): string | undefined {
  const { spec, restarts } = wish;
  const launched = launchedOf(state, spec.id);
  const isBeside = startsBeforeStopping(wish, launched.length);
  for (const instance of launched)
    check.allocate(instance.site?.agentId ?? "", amountsOf(definitionOf(state, instance).spec, -1));
  const { sites, sentence } = check.placeWithFleets(needs, instancesOf(spec), kindOf(spec));
  // Only the added instances use up idle reservations, since the others follow old ones.
  for (const [at, { agentId }] of sites.entries())
    check.allocate(agentId, amountsOf(spec, 1), at < launched.length ? undefined : spec.role);
  if (sentence === undefined) return undefined;
  const work = { needs, instances: instancesOf(spec), ...kindOf(spec) };
  const why = check.withFleets(work, check.withUnavailable(needs, sentence));
  const stopsFirst = restarts && !isBeside && sites.length < launched.length;
  const outage = { instances: launched.length - sites.length, allowedMs: allowedMsOf(state, spec) };
  return stopsFirst ? `${why} ${outageText(outage)}` : why;
}

function takeQuota(state: State, { quota }: FitCheck, { spec }: Wish): string | undefined {
  const holding = instancesOfService(state, spec.id).filter((it) => it.launch ?? it.reservation);
  for (const instance of holding) {
    const old = definitionOf(state, instance).spec;
    quota.take(old.role, amountsOf(old, -1));
  }
  const wanted = amountsOf(spec, instancesOf(spec));
  const shortage = quota.shortage(spec.role, wanted);
  quota.take(spec.role, wanted);
  return shortage;
}

export function amountsOf(spec: RunSpec, instances: number): Amounts {
  return times(scalarsOf(spec), instances);
}

export function hasFixedPort(spec: RunSpec): boolean {
  return portsOf(spec).some(({ hostPort }) => hostPort);
}
