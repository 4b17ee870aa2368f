/** The services with instances left to launch, and what became of the offers that they saw. */

import type { Identity } from "../../../../api/identity.ts";
import {
  type FunnelStep,
  funnelOf,
  REJECTION_REASONS,
  Rejections,
  type Verdict,
} from "../../../../sdk/placement/reasons.ts";
import { isWaiting } from "../rows/instance-facts.ts";
import type { ServiceRow, TargetRow } from "../rows.ts";
import { definitionAt, instancesOfService, listServices } from "../selectors.ts";
import type { State } from "../state.ts";
import { followsFleets } from "./every-agent.ts";

export interface QueueEntry {
  readonly service: ServiceRow;
  readonly count: number;
  readonly sinceMs: number;
  /** When its backoff ends or ended. Infinite in a crash loop, 0 without a backoff. */
  readonly delayedUntilMs: number;
}

export function listQueue(state: State, caller: Identity): readonly QueueEntry[] {
  return listServices(state, caller).flatMap((service) => queueEntryOf(state, service) ?? []);
}

export function queueEntryOf(state: State, service: ServiceRow): QueueEntry | undefined {
  const target = state.targets.get(service.id);
  if (target?.queuedMs === undefined) return undefined;
  const wanted = instancesOfService(state, service.id).filter(({ goal }) => goal === "RUNNING");
  // A large service gets its rows in portions.
  const count = wanted.filter(isWaiting).length + Math.max(0, target.count - wanted.length);
  return { service, count, sinceMs: target.queuedMs, delayedUntilMs: delayedUntilMs(target) };
}

export function delayedUntilMs({ backoff }: TargetRow): number {
  if (backoff === undefined) return 0;
  return backoff.isCrashLoop ? Infinity : backoff.failedMs + backoff.delayMs;
}

/** How many instances should run. With `everyAgent`, that depends on the agents. */
export function wantedCount(state: State, target: TargetRow): number {
  const { id, version, count } = target;
  const { spec } = definitionAt(state, id, version);
  if (count === 0 || !spec.rimrock.everyAgent) return count;
  const present = instancesOfService(state, id).filter(
    ({ goal, lostSinceMs }) => goal === "RUNNING" && lostSinceMs === undefined,
  );
  return Math.max(followsFleets(state, target, spec) ? 0 : 1, present.length);
}

export interface OfferStatistics {
  readonly processed: number;
  readonly unused: number;
  readonly lastUsedMs: number | undefined;
  readonly lastUnusedMs: number | undefined;
  /** Each agent's latest verdict. */
  readonly latest: readonly Verdict[];
  readonly latestFunnel: readonly FunnelStep[];
  readonly totalFunnel: readonly FunnelStep[];
  /** Undefined if no offer was rejected; then only the master knows why none comes. */
  readonly sentence: string | undefined;
}

/** Reads one cold row. */
export function offerStatisticsOf(state: State, serviceId: string): OfferStatistics {
  const { totals = {}, latest = [] } = state.cold.offers.get(serviceId) ?? {};
  const rejections = new Rejections();
  for (const { agentId, ...verdict } of latest) {
    const site = state.agents.get(agentId);
    if (site !== undefined && !site.isLost) rejections.record({ ...verdict, site });
  }
  const used = totals.USED ?? 0;
  const declined = REJECTION_REASONS.map((reason) => [reason, totals[reason] ?? 0] as const);
  const unused = declined.reduce((sum, [, count]) => sum + count, 0);
  return {
    processed: used + unused,
    unused,
    lastUsedMs: rejections.lastUsedMs,
    lastUnusedMs: rejections.lastUnusedMs,
    latest: rejections.latest(),
    latestFunnel: rejections.funnel("LATEST"),
    totalFunnel: funnelOf(new Map([...declined, [undefined, used]])),
    sentence: rejections.sentence(),
  };
}
