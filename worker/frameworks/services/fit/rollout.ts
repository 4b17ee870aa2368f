/**
 * Predicts how a rollout gets its first room, in the engine's order (`core/instances/stalls.ts`):
 * it preempts by priority or guarantee, borrows CPUs, stops instances first, or reclaims.
 */

import { instancesOf, type RunSpec, scalarsOf } from "../../../protocol/services/run-spec.ts";
import type { Needs } from "../../../sdk/placement/needs.ts";
import { type FitCheck, withoutCpus } from "../../fit/check.ts";
import { type Machine, times } from "../../fit/survey.ts";
import { homeOf } from "../core/facts/home.ts";
import { rollingBounds, staysInPlace } from "../core/rows/bounds.ts";
import { isServing } from "../core/rows/instance-facts.ts";
import type { InstanceRow } from "../core/rows.ts";
import { definitionOf, instancesOfService } from "../core/selectors.ts";
import type { State } from "../core/state.ts";
import {
  fitsRoomOf,
  freesEnough,
  mayBorrowOnce,
  quarterOf,
  stopFirstCount,
  stopsInTime,
  whenFullOf,
} from "../model/when-full.ts";
import type { Demand } from "./forecast.ts";
import { AGENT_ADVICE } from "./room-advice.ts";

export interface Wish {
  readonly spec: RunSpec;
  /** Its running instances are to be replaced, unless they have this `revision`. */
  readonly restarts: boolean;
  readonly revision?: InstanceRow["revision"];
  readonly isRollBack?: boolean;
  /** Set for a migration or a one-off task: the services whose CPUs it may borrow. */
  readonly lenders?: readonly string[];
}

/** What a rollout that lacks room does if it preempts nothing. */
export type Way =
  | { readonly type: "BORROWS" }
  | { readonly type: "STOPS_FIRST"; readonly count: number; readonly kept: number }
  /** It goes on in the room of the instances that it scales down by. */
  | { readonly type: "SHRINKS" }
  /** `remedy` is set if preempting other teams would not help. */
  | { readonly type: "STALLS"; readonly remedy: string | undefined };

export interface Start {
  readonly way: Way;
  readonly demand: Demand;
  /** Enough is free, so `way` applies only if the master leaves that room to other work's holds. */
  readonly meetsHolds: boolean;
}

export function launchedOf(state: State, id: string): readonly InstanceRow[] {
  return instancesOfService(state, id).filter(({ launch }) => launch);
}

export function outdatedOf(state: State, wish: Wish): readonly InstanceRow[] {
  return launchedOf(state, wish.spec.id).filter(
    ({ revision }) => wish.restarts && revision !== wish.revision,
  );
}

export function startsBeforeStopping({ spec, isRollBack }: Wish, running: number): boolean {
  const count = countOf(spec, running);
  const { minHealthy, maxCapacity } = rollingBounds(spec, { count, isRollBack });
  return running > 0 && maxCapacity > count && minHealthy >= running;
}

/** A pool keeps its size during an update. */
function countOf(spec: RunSpec, running: number): number {
  return Math.max(instancesOf(spec), Math.min(running, spec.rimrock.pool?.max ?? 0));
}

/** Undefined if the rollout has the room that it needs beside the running instances. */
export function startOf(
  state: State,
  check: FitCheck,
  wish: Wish,
  needs: Needs,
): Start | undefined {
  const { spec, lenders } = wish;
  const [launched, old] = [launchedOf(state, spec.id), outdatedOf(state, wish)];
  const all = countOf(spec, launched.length);
  const surplus = Math.max(0, old.length - all);
  const isBeside = old.length > 0 && startsBeforeStopping(wish, launched.length - surplus);
  if (staysInPlace(spec) || !(isBeside || lenders)) return undefined;
  const canaries = wish.isRollBack ? 0 : Math.min(spec.rimrock.canaries, all);
  const makesRoom = lenders ? mayBorrowOnce(spec) : !canaries && whenFullOf(spec) !== "wait";
  const before = state.services.get(spec.id)?.spec;
  if (makesRoom && surplus > 0 && before && freesEnough(spec, before, all)) return undefined;
  const mayStop =
    makesRoom &&
    !lenders &&
    whenFullOf(spec) === "stop-first" &&
    old.every((it) => fitsRoomOf(spec, definitionOf(state, it).spec));
  // Instances that it lacks already, or scales down by, count as stopped.
  const spare = stopFirstCount(spec, all) - Math.abs(all - launched.length);
  const stops = mayStop ? (old.some(isServing) ? spare : old.length) : 0;
  // With room for fewer than a quarter, an update still stops instances to keep its pace.
  const count = canaries || (stops > 0 ? Math.max(1, quarterOf(all) - surplus) : 1);
  const excluded = excludedOf(state, check, spec, needs);
  const quota = check.quota.shortage(spec.role, times(scalarsOf(spec), count));
  const kept = quota ?? check.shortOfHeadroom(needs, count);
  const free = kept ? undefined : check.placeWithFleets(needs, count, { excluded });
  const fits = free !== undefined && !free.sentence;
  if (fits && !check.meetsHolds(free.sites)) return undefined;
  const lending = lenders?.flatMap((id) => launchedOf(state, id)) ?? old;
  const loans =
    makesRoom && !quota && stopsInTime(spec) ? loansOf(state, spec, lending) : new Map();
  const suits = (it: Machine): boolean => !excluded.has(it.id) && check.matches(it, needs);
  // An old instance whose agent has no memory to spare cannot lend, and so blocks the update.
  const borrows =
    check.fitsWithLoans(needs, count, { excluded, loans }) &&
    !check.shortOfHeadroom(withoutCpus(needs), count) &&
    (lenders !== undefined || check.fitsEachLoan(needs, loans));
  const way: Way = borrows
    ? { type: "BORROWS" }
    : stops > 0
      ? { type: "STOPS_FIRST", count: stops, kept: launched.length - surplus - stops }
      : surplus > 0 && !canaries
        ? { type: "SHRINKS" }
        : {
            type: "STALLS",
            remedy: kept ?? (check.survey.machines.some(suits) ? undefined : AGENT_ADVICE),
          };
  const reclaims = way.type === "STALLS" && (makesRoom || canaries > 0 || lenders !== undefined);
  const agents = homeAgentsOf(state, spec);
  return {
    way,
    demand: { needs, count, reclaims, agents, isBrief: canaries === 0 },
    meetsHolds: fits,
  };
}

/** All new instances that a rollout starts at once, if they may not fit beside the old ones. */
export function surgeOf(
  state: State,
  check: FitCheck,
  wish: Wish,
  needs: Needs,
): Demand | undefined {
  const { spec, isRollBack } = wish;
  const launched = launchedOf(state, spec.id).length;
  const all = countOf(spec, launched);
  const { maxCapacity } = rollingBounds(spec, { count: all, isRollBack });
  const count = Math.min(all, maxCapacity - launched);
  if (count <= 1 || launched > all || outdatedOf(state, wish).length === 0) return undefined;
  const excluded = excludedOf(state, check, spec, needs);
  const { sites, sentence } = check.placeWithFleets(needs, count, { excluded });
  const lack =
    check.quota.shortage(spec.role, times(scalarsOf(spec), count)) ??
    check.shortOfHeadroom(needs, count) ??
    sentence;
  const agents = homeAgentsOf(state, spec);
  return lack || check.meetsHolds(sites)
    ? { needs, count, agents, reclaims: false, isBrief: true }
    : undefined;
}

function homeAgentsOf(state: State, spec: RunSpec): readonly string[] | undefined {
  const id = homeOf(state, spec)?.agentId;
  return id ? [id] : undefined;
}

/** The agents on which no new instance can start beside the old ones. */
function excludedOf(
  state: State,
  { survey }: FitCheck,
  spec: RunSpec,
  needs: Needs,
): ReadonlySet<string | undefined> {
  const home = homeAgentsOf(state, spec);
  const isFixed = needs.parts.some(({ ports }) => ports?.some(Boolean));
  return new Set([
    ...(isFixed ? launchedOf(state, spec.id).map(({ site }) => site?.agentId) : []),
    ...(home ? survey.machines.map(({ id }) => id).filter((id) => !home.includes(id)) : []),
  ]);
}

/** By agent, the CPUs of each instance that can lend them. */
function loansOf(state: State, { role }: RunSpec, instances: readonly InstanceRow[]) {
  const loans = new Map<string, readonly number[]>();
  for (const instance of instances) {
    const [{ spec }, id] = [definitionOf(state, instance), instance.site?.agentId ?? ""];
    if (spec.role === role && !instance.reservation && !spec.rimrock.step && stopsInTime(spec))
      loans.set(id, [...(loans.get(id) ?? []), scalarsOf(spec).cpus ?? 0]);
  }
  return loans;
}
