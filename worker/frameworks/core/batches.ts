/**
 * Sorts arriving offers into the batches that may be used together. The offers that deliver one
 * claim can arrive in several events, so the first of them wait here for the rest. They wait in
 * memory: if it is lost, the master takes them back and delivers the claim again later.
 */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { least } from "../../std/least.ts";

/** The rest of a delivery follows at once, unless it was rescinded. */
const COLLECT_MS = 5_000;

export interface Batch {
  readonly offers: readonly mesos.Offer[];
  /** Set for backfill: whatever launches on these offers must end by then. */
  readonly untilMs?: number;
  /** By claim id, the offers that were held for it. */
  readonly deliveries: ReadonlyMap<string, readonly mesos.Offer[]>;
  /** It has only what was kept for one claim, which no other work may use. */
  readonly isKept?: true;
}

export class Batches {
  /** By claim id. */
  readonly #partial = new Map<string, { offers: mesos.Offer[]; dueMs: number }>();

  /** Kept resources and backfill come first, which leaves the rest to work that cannot use them. */
  sort(arrived: readonly mesos.Offer[], nowMs: number): readonly Batch[] {
    const offers: mesos.Offer[] = [];
    const backfill = new Map<number, mesos.Offer[]>();
    const deliveries = new Map<string, readonly mesos.Offer[]>();
    const kept = new Map<string, readonly mesos.Offer[]>();
    const passing: Batch[] = [];
    for (const offer of arrived) {
      const terms = offer.rimrock_terms ?? {};
      const { claim_id: id, claim_offers: count = 1, until_seconds } = terms;
      if (until_seconds !== undefined && id === undefined) {
        const same = backfill.get(until_seconds) ?? [];
        backfill.set(until_seconds, same);
        same.push(offer);
      } else if (id === undefined) offers.push(offer);
      else if (terms.kept) kept.set(id, [...(kept.get(id) ?? []), offer]);
      else {
        const partial = this.#partial.get(id) ?? { offers: [], dueMs: nowMs + COLLECT_MS };
        this.#partial.set(id, partial);
        if (partial.offers.push(offer) < count) continue;
        this.#partial.delete(id);
        if (until_seconds === undefined)
          deliveries.set(id, [...(deliveries.get(id) ?? []), ...partial.offers]);
        else passing.push({ ...batchOf(id, partial.offers), untilMs: until_seconds * 1_000 });
      }
    }
    // A delivery on several agents may be a gang's. If it were merged with an ordinary offer, which
    // can be rescinded before the launch, the gang would lose a member.
    const joint = [...deliveries.values()]
      .flat()
      .filter((it) => (it.rimrock_terms?.claim_offers ?? 1) > 1);
    const agents = new Set(joint.map(({ agent_id }) => agent_id.value));
    const beside = offers.filter(({ agent_id }) => agents.has(agent_id.value));
    const others = offers.filter(({ agent_id }) => !agents.has(agent_id.value));
    const usual = { offers: others.concat(...deliveries.values()), deliveries };
    const rest = beside.length > 0 ? [{ offers: beside, deliveries: new Map() }] : [];
    const timed = [...backfill]
      .sort(([a], [b]) => a - b)
      .map(([seconds, same]) => ({
        offers: same,
        untilMs: seconds * 1_000,
        deliveries: new Map(),
      }));
    const own = Array.from(kept, ([id, same]): Batch => ({ ...batchOf(id, same), isKept: true }));
    const middle =
      deliveries.size > 0 ? [usual, ...passing, ...timed] : [...passing, ...timed, usual];
    return [...own, ...middle, ...rest];
  }

  /** The rest of its delivery is of no use either. */
  rescind(offerId: string): void {
    for (const partial of this.#partial.values()) {
      const offers = partial.offers.filter(({ id }) => id.value !== offerId);
      if (offers.length < partial.offers.length) Object.assign(partial, { offers, dueMs: 0 });
    }
  }

  /** Removes and returns the offers of the deliveries that will not become complete. */
  takeOverdue(nowMs: number): readonly mesos.Offer[] {
    const overdue = [...this.#partial].filter(([, { dueMs }]) => dueMs <= nowMs);
    for (const [id] of overdue) this.#partial.delete(id);
    return overdue.flatMap(([, { offers }]) => offers);
  }

  nextDueMs(): number | undefined {
    return least(Array.from(this.#partial.values(), ({ dueMs }) => dueMs));
  }

  /** Offers end with their subscription. */
  clear(): void {
    this.#partial.clear();
  }
}

function batchOf(claimId: string, offers: readonly mesos.Offer[]): Batch {
  return { offers, deliveries: new Map([[claimId, offers]]) };
}

/** The other offers. Their deliveries are complete without the removed ones. */
export function withoutOffers(
  offers: readonly mesos.Offer[],
  removed: readonly mesos.Offer[],
): readonly mesos.Offer[] {
  const isRemoved = new Set(removed);
  return offers.flatMap((offer) => {
    if (isRemoved.has(offer)) return [];
    const terms = offer.rimrock_terms;
    if (terms?.claim_offers === undefined) return offer;
    const lost = removed.filter((it) => it.rimrock_terms?.claim_id === terms.claim_id).length;
    return { ...offer, rimrock_terms: { ...terms, claim_offers: terms.claim_offers - lost } };
  });
}
