/**
 * Installs and lifts offer filters. The brakes of decision 6 are filters too: one with `blocksAll`
 * withholds an agent for a second, and an empty one only remembers the last answer for a second.
 */
import type { FrameworkId } from "../../protocol/ids.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import { contains, isEmpty, NO_RESOURCES } from "../../resources/algebra.ts";
import type { Resources } from "../../resources/resource.ts";
import { holderOf } from "../facts/task.ts";
import { DEFAULT_REFUSE_MS, MAX_REFUSE_MS, MIN_REFUSE_MS } from "../state/constants.ts";
import type { Filter, FilterTerms } from "../state/filters.ts";
import type { FrameworkRow, OfferRow } from "../state/rows.ts";
import type { Turn } from "../state/turn.ts";
import { noteAnswer, rescindOffer } from "./offer.ts";

/** Longer filters end on a full second, so that successive calls can share them. */
const EXACT_REFUSE_MS = 10_000;

interface Refusal {
  readonly refused: Resources;
  readonly cause: FilterTerms["cause"];
  readonly durationMs: number;
}

/** The duration that `refuse_seconds` asks for (semantics.md#filters), but at least one second. */
export function refuseMs(filters: mesos.Filters | undefined): number {
  const seconds = filters?.refuse_seconds;
  if (seconds === undefined || Number.isNaN(seconds) || seconds < 0) return DEFAULT_REFUSE_MS;
  return Math.min(MAX_REFUSE_MS, Math.max(MIN_REFUSE_MS, seconds * 1_000));
}

/**
 * Filters part of an offer that has ended, and drops the filters that this makes redundant. Two
 * declines within a second block the agent, which bounds a framework that declines everything.
 */
export function addFilter(turn: Turn, offer: OfferRow, refusal: Refusal): void {
  // Kept resources were offered for one claim only, so the framework's other work may want them.
  if (isEmpty(refusal.refused) || offer.delivery?.isKept) return;
  const { filters, allocation, shared } = turn.state;
  const [{ cause, durationMs }, { untilMs }] = [refusal, offer];
  const agent = allocation.slotOf(offer.agentId);
  const refused = shared.resources(refusal.refused);
  const askedMs = turn.nowMs + durationMs;
  const expiresAtMs = durationMs > EXACT_REFUSE_MS ? Math.ceil(askedMs / 1_000) * 1_000 : askedMs;
  if (cause === "DECLINED" && hasRecentDecline(turn, filters.of(offer, agent))) {
    filters.add(offer, agent, brake(turn, { cause, blocksAll: true }));
  }
  // Deadlines keep changing, so only the last refusal of a backfill offer is kept.
  const isRedundant = ({ terms, refused: older }: Filter): boolean =>
    untilMs
      ? terms.untilMs !== undefined
      : !terms.blocksAll && terms.expiresAtMs <= expiresAtMs && contains(refused, older);
  filters.remove(offer, agent, isRedundant);
  const terms = { cause, createdMs: turn.nowMs, expiresAtMs, blocksAll: false, untilMs };
  filters.add(offer, agent, { terms, refused });
}

/**
 * An ACCEPT that names an invalid offer loses the valid ones without a filter, as in Mesos. Two
 * within a second block the agent: we have no allocation interval that would slow the loop down.
 */
export function brakeInvalidAccept(turn: Turn, offer: OfferRow): void {
  const { filters, allocation } = turn.state;
  const agent = allocation.slotOf(offer.agentId);
  const cause = "INVALID_ACCEPT";
  const blocksAll = filters
    .of(offer, agent)
    .some(({ terms }) => terms.cause === cause && terms.expiresAtMs > turn.nowMs);
  filters.add(offer, agent, brake(turn, { cause, blocksAll }));
}

/** Without the filter, a hung framework with the lowest share would get the offer straight back. */
export function offerTimedOut(turn: Turn, offer: OfferRow): void {
  rescindOffer(turn, offer);
  noteAnswer(turn, offer, "DECLINED");
  const { resources: refused } = offer;
  addFilter(turn, offer, { refused, durationMs: MIN_REFUSE_MS, cause: "TIMED_OUT" });
}

/** Lifts filters at the framework's request. Brakes stay, or REVIVE would be a way round them. */
export function liftFilters(turn: Turn, frameworkId: FrameworkId, roles: readonly string[]): void {
  const { filters } = turn.state;
  const isLifted = ({ refused }: Filter): boolean => !isEmpty(refused);
  for (const role of roles) {
    const client = { frameworkId, role };
    for (const agent of filters.agentsOf(client)) {
      if (hasRecentDecline(turn, filters.of(client, agent).filter(isLifted))) {
        filters.add(client, agent, brake(turn, { cause: "DECLINED", blocksAll: false }));
      }
      filters.remove(client, agent, isLifted);
    }
  }
}

/**
 * A client whose task has ended is not withheld that agent. Otherwise a role with short tasks would
 * lose each of them to other roles, whenever it has just declined the leftovers there.
 */
export function liftBrakesOfEndedTasks({ state }: Turn): void {
  const { changes, filters, tables, allocation } = state;
  for (const { table, before, after } of changes) {
    const ended = table === "task" && !holderOf(table, after) && holderOf(table, before);
    if (!ended || !tables.agent.has(ended.agentId)) continue;
    filters.remove(ended, allocation.slotOf(ended.agentId), ({ terms }) => terms.blocksAll);
  }
}

/** Drops the framework's filters for these roles, brakes included. */
export function dropFilters(turn: Turn, frameworkId: FrameworkId, roles: readonly string[]): void {
  const { filters } = turn.state;
  for (const role of roles) {
    const client = { frameworkId, role };
    for (const agent of filters.agentsOf(client)) filters.remove(client, agent, () => true);
  }
}

/** Starts afresh: a new scheduler may not know what its predecessor declined. */
export function dropAllFilters(turn: Turn, { id, roles }: FrameworkRow): void {
  dropFilters(turn, id, roles);
  dropInverseFilters(turn, id);
}

export function dropInverseFilters(turn: Turn, frameworkId: FrameworkId): void {
  for (const answer of turn.state.index.inverseAnswersOfFramework(frameworkId)) {
    if (answer.askAgainMs === undefined) continue;
    turn.state.tables.inverseAnswer.put({ ...answer, askAgainMs: undefined });
  }
}

function brake({ nowMs }: Turn, kind: Pick<FilterTerms, "cause" | "blocksAll">): Filter {
  const terms = { ...kind, createdMs: nowMs, expiresAtMs: nowMs + MIN_REFUSE_MS };
  return { terms, refused: NO_RESOURCES };
}

function hasRecentDecline({ nowMs }: Turn, filters: readonly Filter[]): boolean {
  const sinceMs = nowMs - MIN_REFUSE_MS;
  return filters.some(({ terms }) => terms.cause === "DECLINED" && terms.createdMs > sinceMs);
}
