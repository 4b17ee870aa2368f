/** Makes the planner's offers, and sends those of a turn together. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import type { Resources } from "../../resources/resource.ts";
import { defined } from "../../std/assert.ts";
import { least } from "../../std/least.ts";
import { isWantedByEvictor } from "../allocator/evictors.ts";
import { ANSWER_MS, CONTEST_ANSWER_MS } from "../offer/backoff.ts";
import { makeOffer } from "../offer/offer.ts";
import { markWanted, offerToSend } from "../offer/offer-message.ts";
import { portionsOf } from "../state/outflow.ts";
import type { AgentRow, Client, OfferRow } from "../state/rows.ts";
import { sendEvent, type Turn } from "../state/turn.ts";

/** What an offer costs, in the allocator's steps. */
const OFFER_WORK = 200;

export class Outbox {
  readonly #turn: Turn;
  readonly #offers = new Map<string, mesos.Offer[]>();

  constructor(turn: Turn) {
    this.#turn = turn;
  }

  offer(
    { frameworkId, role }: Client,
    agent: AgentRow,
    resources: Resources,
    terms: Pick<OfferRow, "delivery" | "untilMs" | "contest" | "loan">,
  ): OfferRow {
    const { state, nowMs } = this.#turn;
    const framework = defined(state.tables.framework.get(frameworkId), "a client has a framework");
    const isBackfill = terms.untilMs !== undefined && terms.delivery === undefined;
    const isWanted =
      (terms.contest || isBackfill) &&
      isWantedByEvictor(this.#turn, { framework, role, agent, resources, isBackfill });
    const made = makeOffer(this.#turn, framework, role, agent, resources, terms.loan);
    const timeoutAtMs = least([
      made.timeoutAtMs,
      terms.untilMs,
      terms.contest && nowMs + CONTEST_ANSWER_MS,
      terms.delivery && nowMs + ANSWER_MS,
    ]);
    const offer = state.tables.offer.put({ ...made, ...terms, timeoutAtMs });
    const offers = this.#offers.get(frameworkId) ?? [];
    const message = offerToSend(state, offer, framework, agent);
    offers.push(isWanted ? markWanted(message) : message);
    this.#offers.set(frameworkId, offers);
    state.claims.work -= OFFER_WORK;
    return offer;
  }

  /** Call it before anything can rescind the offers. */
  send(): void {
    for (const [id, all] of this.#offers) {
      const framework = defined(this.#turn.state.tables.framework.get(id), "it is still there");
      for (const offers of portionsOf(all))
        sendEvent(this.#turn, framework, { type: "OFFERS", offers: { offers } });
    }
    this.#offers.clear();
  }
}
