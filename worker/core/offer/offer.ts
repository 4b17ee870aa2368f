/**
 * The life of an offer: made by the allocator, ended by its framework, its agent, its time, or a
 * failover.
 */

import type { AgentId, FrameworkId, OfferId } from "../../protocol/ids.ts";
import type { Resources } from "../../resources/resource.ts";
import { countFor } from "../state/counters.ts";
import type { AgentRow, FrameworkRow, OfferRow } from "../state/rows.ts";
import { clusterId, newSeq, takeNumber } from "../state/state.ts";
import { sendEvent, type Turn } from "../state/turn.ts";
import { countAnswer, noteContestAnswer } from "./backoff.ts";

/**
 * What is left of accepted offers while their operations are carried out, with their common agent
 * and role. A shared volume appears once, and stays in the pool when a task uses it.
 */
export interface Pool {
  readonly agent: AgentRow;
  readonly role: string;
  readonly resources: Resources;
}

export function makeOffer(
  turn: Turn,
  framework: FrameworkRow,
  role: string,
  agent: AgentRow,
  resources: Resources,
  loan?: OfferRow["loan"],
): OfferRow {
  const { state, nowMs } = turn;
  const timeoutMs = state.settings.offerTimeoutMs;
  countFor(turn, framework.id, "offers", "sent");
  return state.tables.offer.put({
    seq: newSeq(state),
    // `join` makes a flat string; concatenation would keep the parts in memory.
    id: [clusterId(state), "-O", takeNumber(state, "offer")].join("") as OfferId,
    frameworkId: framework.id,
    role,
    agentId: agent.id,
    resources: state.shared.resources(resources),
    createdMs: nowMs,
    timeoutAtMs: timeoutMs === undefined ? undefined : nowMs + timeoutMs,
    ...(loan && { loan }),
  });
}

/** Whether the planner of claims has nothing to do with the offer. */
export function isOrdinary({ delivery, untilMs, contest }: OfferRow): boolean {
  return delivery === undefined && untilMs === undefined && contest === undefined;
}

/** Whether it lends held room to any work that ends in time, and may be rescinded. */
export function isLoan({ delivery, untilMs }: OfferRow): boolean {
  return untilMs !== undefined && delivery === undefined;
}

/** Takes back an offer that became void for a reason other than its framework's own call. */
export function rescindOffer(turn: Turn, offer: OfferRow): void {
  turn.state.tables.offer.delete(offer.id);
  const framework = turn.state.tables.framework.get(offer.frameworkId);
  if (framework === undefined) return;
  sendEvent(turn, framework, { type: "RESCIND", rescind: { offer_id: { value: offer.id } } });
}

/** Tells the planner how its offer has ended. Without an answer it counts as rescinded. */
export function noteAnswer(turn: Turn, offer: OfferRow, answer: "USED" | "DECLINED"): void {
  if (offer.contest) noteContestAnswer(turn, offer, answer);
  if (offer.delivery === undefined) return;
  const { claims } = turn.state;
  countAnswer(turn, offer, answer);
  if (!claims.isNew) claims.answers.set(offer.id, answer);
}

export function rescindOffersOfAgent(turn: Turn, agentId: AgentId): void {
  for (const offer of turn.state.index.offersOfAgent(agentId)) rescindOffer(turn, offer);
}

/** Ends a framework's offers without RESCIND, because its stream is gone. */
export function withdrawOffers(turn: Turn, frameworkId: FrameworkId): void {
  for (const offer of turn.state.index.offersOfFramework(frameworkId)) {
    turn.state.tables.offer.delete(offer.id);
  }
}
