/**
 * Keeps a gang's plan in one region, and prefers one zone. The region is a rule: a gang waits for
 * it, unless no region could take the gang. The zone is a preference, worth only a short wait.
 */

import { groupsOf } from "../../std/groups.ts";
import { agentDomain } from "../facts/agent.ts";
import { holdsResources } from "../facts/task.ts";
import type { Opening } from "../state/claim-agenda.ts";
import type { ClaimRow } from "../state/claim-rows.ts";
import type { MasterState } from "../state/state.ts";
import type { Turn } from "../state/turn.ts";
import { endMsOf, NEVER, UNKNOWN } from "./blockers.ts";
import { bestOf, countOf, type Fitter, LAST_RESORT, UNKNOWN_SCORE, without } from "./openings.ts";

/** Long enough for tasks that end together to free a zone. */
export const ZONE_WAIT_MS = 30_000;
/** What sizing an agent and reading each of its tasks costs, in the allocator's steps. */
const AGENT_WORK = 6;
const TASK_WORK = 15;

type Level = "REGION" | "ZONE";
type OnAgent = { readonly agentId: string };

export function isLocal({ together, spread, count }: ClaimRow): boolean {
  return together === true && !spread && count > 1;
}

/** Agents without a fault domain form one zone of the master's region. */
export function domainOf({ tables, settings }: MasterState, agentId: string, level: Level): string {
  const agent = tables.agent.get(agentId);
  const own = agent && agentDomain(agent)?.fault_domain;
  const region = (own ?? settings.domain?.fault_domain)?.region.name ?? "";
  return level === "REGION" ? region : `${region}\0${own?.zone.name ?? ""}`;
}

export function byDomain<T extends OnAgent>(
  state: MasterState,
  items: readonly T[],
  level: Level,
): T[][] {
  return groupsOf(items, ({ agentId }) => domainOf(state, agentId, level));
}

export function spans(state: MasterState, items: readonly OnAgent[], level: Level): boolean {
  return byDomain(state, items, level).length > 1;
}

/** Whether a region could take the gang once all tasks that end have ended, and no claim holds. */
export function fitsOneRegion({ state, nowMs }: Turn, fitter: Fitter, needed: number): boolean {
  state.claims.work -= AGENT_WORK * state.tables.agent.size;
  const sized = state.tables.agent
    .rows()
    .filter((agent) => fitter.mayHold(agent, nowMs))
    .map((agent) => ({ agent, agentId: agent.id, count: fitter.capacityOf(agent) }));
  return byDomain(state, sized, "REGION").some((region) => {
    if (countOf(region) < needed) return false;
    let found = 0;
    return region.some(({ agent }) => {
      const tasks = state.index.tasksOfAgent(agent.id);
      state.claims.work -= TASK_WORK * tasks.length;
      const room = tasks
        .filter((task) => holdsResources(task) && endMsOf(state, task) === NEVER)
        .reduce((rest, { resources }) => without(rest, resources), fitter.usableOf(agent));
      found += fitter.instancesIn(room);
      return found >= needed;
    });
  });
}

/** Drops the openings that no plan would use. */
export function shortlist(
  state: MasterState,
  claim: ClaimRow,
  { openings, needed }: { readonly openings: readonly Opening[]; readonly needed: number },
): Opening[] {
  const groups = isLocal(claim) ? byDomain(state, openings, "ZONE") : [openings];
  return groups.flatMap((group) => bestOf(group, needed));
}

export interface Selection {
  /** For fewer instances than needed if there is no plan. */
  readonly best: readonly Opening[];
  /** The zone or region that `best` keeps to, although a wider plan would be sooner. */
  readonly awaits?: Level;
}

/** Chooses a plan's openings. `isMove`: they are the claim's holds, and room that is free now. */
export function select(
  turn: Turn,
  fitter: Fitter,
  wish: {
    readonly openings: readonly Opening[];
    readonly needed: number;
    readonly isMove: boolean;
  },
): Selection {
  const { state } = turn;
  const { openings, needed, isMove } = wish;
  const anywhere = bestOf(openings, needed);
  if (!isLocal(fitter.claim) || countOf(anywhere) < needed || !spans(state, anywhere, "ZONE"))
    return { best: anywhere };
  const bestIn = (level: Level): readonly Opening[] =>
    byDomain(state, openings, level)
      .map((group) => bestOf(group, needed))
      .reduce((a, b) =>
        (countOf(b) - countOf(a) || lag(a, b) || scoreOf(a) - scoreOf(b)) > 0 ? b : a,
      );
  const [region, zone] = [bestIn("REGION"), bestIn("ZONE")];
  const holds = state.index.holdsOfClaim(fitter.key);
  if (countOf(region) < needed) {
    // `survey` ends a plan that spans regions once that is no longer necessary.
    const maySpan = spans(state, holds, "REGION") || !fitsOneRegion(turn, fitter, needed);
    return maySpan ? { best: anywhere } : { best: region, awaits: "REGION" };
  }
  if (countOf(zone) < needed) return { best: region };
  if (lag(zone, region) <= 0) return { best: zone };
  const isWorthWaiting = isMove
    ? !spans(state, holds, "ZONE")
    : startOf(region) > 0 && startOf(zone) <= startOf(region) + ZONE_WAIT_MS;
  const mayWait = isWorthWaiting && !state.tables.plan.get(fitter.key)?.hasAwaitedZone;
  return mayWait ? { best: zone, awaits: "ZONE" } : { best: region };
}

function scoreOf(plan: readonly Opening[]): number {
  return plan.at(-1)?.score ?? 0;
}

/** A time, or `UNKNOWN_SCORE` plus the penalty for room that may never be of use. */
function startOf(plan: readonly Opening[]): number {
  const beyond = scoreOf(plan) - UNKNOWN_SCORE;
  if (beyond < -1) return plan.at(-1)?.readyMs ?? 0;
  return UNKNOWN_SCORE + (beyond > LAST_RESORT / 2 ? LAST_RESORT : 0);
}

/** Positive if `a` starts after `b`. Without time limits, fewer blocked instances mean sooner. */
function lag(a: readonly Opening[], b: readonly Opening[]): number {
  const blocked = (plan: readonly Opening[]): number =>
    countOf(plan.filter(({ readyMs }) => readyMs === UNKNOWN));
  return startOf(a) - startOf(b) || blocked(a) - blocked(b);
}
