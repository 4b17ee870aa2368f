/**
 * One batch of offers, from its arrival to the calls that answer all of it. Offers of one agent to
 * one role are used together.
 */

import { type Ability, lackOf } from "../../protocol/abilities.ts";
import { OPERATIONS_PER_CALL } from "../../protocol/limits.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { defined } from "../../std/assert.ts";
import { prng } from "../../std/prng.ts";
import { closureOf } from "./maintenance.ts";
import { type Circumstances, type Lot, type Placement, Placer, type Wish } from "./placer.ts";
import { keyOf, releaseOperations } from "./reservations.ts";
import { type Site, siteOf } from "./site.ts";

/** An instance takes up to three operations. */
const INSTANCES_PER_CALL = Math.floor(OPERATIONS_PER_CALL / 3);

export interface Answer<Author> {
  readonly call: scheduler.Call;
  /** For an ACCEPT, an entry for each operation. */
  readonly authors?: readonly Author[];
}

/** What an instance has reserved, as far as it is on offer. */
export interface Holding {
  readonly key: string;
  readonly site: Site;
  readonly role: string;
  readonly volumeIds: readonly string[];
}

interface OpenLot<Author> extends Lot {
  readonly operations: mesos.OfferOperation[];
  readonly authors: Author[];
}

/** `Author` is whatever the scheduler wants to know about each operation of an answer. */
export class OfferPool<Author = void> {
  /** By role, then by agent id. */
  readonly #lots = new Map<string, Map<string, OpenLot<Author>>>();
  readonly #circumstances: Circumstances;

  constructor(offers: readonly mesos.Offer[], circumstances: Circumstances) {
    this.#circumstances = circumstances;
    // Shuffled, or the first agent would get the first instance of every service.
    for (const offer of prng(circumstances.random() * 2 ** 32).shuffle([...offers])) {
      const role = offer.allocation_info?.role ?? "*";
      const lots = this.#lots.get(role) ?? new Map<string, OpenLot<Author>>();
      const lot = lots.get(offer.agent_id.value) ?? {
        site: siteOf(offer),
        unavailableUntilMs: unavailableUntilMs(offer, circumstances.nowMs),
        offerIds: [],
        resources: [],
        placed: 0,
        room: INSTANCES_PER_CALL,
        limits: offer.rimrock,
        operations: [],
        authors: [],
      };
      lot.offerIds.push(offer.id);
      lot.resources = [...lot.resources, ...(offer.resources ?? [])];
      this.#lots.set(role, lots.set(offer.agent_id.value, lot));
    }
  }

  roles(): readonly string[] {
    return [...this.#lots.keys()];
  }

  /** With `abilities`, only the agents that have them. */
  sites(role: string, abilities?: readonly Ability[]): readonly Site[] {
    return [...(this.#lots.get(role)?.values() ?? [])]
      .filter(({ limits }) => lackOf(limits, abilities) === undefined)
      .map(({ site }) => site);
  }

  placer(wish: Wish): Placer {
    return new Placer(this.#lots.get(wish.needs.role) ?? new Map(), wish, this.#circumstances);
  }

  /** Adds the placement's preparations, and the LAUNCH or LAUNCH_GROUP that uses it. */
  launch(placement: Placement, operation: mesos.OfferOperation, author: Author): void {
    addOperations(this.#lotOf(placement), [...placement.preparations, operation], author);
  }

  /** Reserves the placement and creates its volumes, for a launch on a later offer. */
  prepare(placement: Placement, author: Author): void {
    addOperations(this.#lotOf(placement), placement.preparations, author);
  }

  /** The instances whose reservations or volumes are on offer and unused. */
  holdings(): readonly Holding[] {
    return [...this.#lots].flatMap(([role, lots]) =>
      [...lots.values()].flatMap(({ site, resources }) => {
        const held = new Map<string, readonly string[]>();
        for (const resource of resources) {
          const key = keyOf(resource, this.#circumstances.principal);
          if (key === undefined) continue;
          held.set(key, (held.get(key) ?? []).concat(resource.disk?.persistence?.id ?? []));
        }
        return Array.from(held, ([key, volumeIds]) => ({ key, site, role, volumeIds }));
      }),
    );
  }

  /** The holding's volumes, as far as no placement has taken them. */
  volumesOf(holding: Holding): readonly mesos.Resource[] {
    return this.#lotOf(holding).resources.filter(({ disk }) =>
      holding.volumeIds.includes(disk?.persistence?.id ?? ""),
    );
  }

  /**
   * Destroys an instance's volumes with their data, and gives up its reservations. Returns false
   * if the answer is full; the holding is then offered again.
   */
  release(holding: Holding, author: Author): boolean {
    const lot = this.#lotOf(holding);
    if (lot.room <= 0) return false;
    lot.room--;
    const isHeld = (it: mesos.Resource) => keyOf(it, this.#circumstances.principal) === holding.key;
    addOperations(lot, releaseOperations(lot.resources.filter(isHeld)), author);
    lot.resources = lot.resources.filter((it) => !isHeld(it));
    return true;
  }

  /** What is left is refused for `refuseSeconds`, unless it may be of use sooner. */
  answers(refuseSeconds: number): readonly Answer<Author>[] {
    const answers: Answer<Author>[] = [];
    const declined = new Map<number, mesos.OfferID[]>();
    for (const lot of [...this.#lots.values()].flatMap((lots) => [...lots.values()])) {
      const { offerIds: offer_ids, operations, authors } = lot;
      const leftMs = longestRefusalMs(lot, this.#circumstances.nowMs);
      const refuse_seconds = Math.min(refuseSeconds, Math.ceil(leftMs / 1_000));
      if (operations.length > 0) {
        const accept = { offer_ids, operations, filters: { refuse_seconds } };
        answers.push({ call: { type: "ACCEPT", accept }, authors });
      } else {
        const ids = declined.get(refuse_seconds) ?? [];
        declined.set(refuse_seconds, ids);
        ids.push(...offer_ids);
      }
    }
    for (const [refuse_seconds, offer_ids] of declined) {
      answers.push({
        call: { type: "DECLINE", decline: { offer_ids, filters: { refuse_seconds } } },
      });
    }
    return answers;
  }

  #lotOf({ site, role }: Pick<Holding, "site" | "role">): OpenLot<Author> {
    return defined(this.#lots.get(role)?.get(site.agentId), "the agent is in this pool");
  }
}

function longestRefusalMs({ room, unavailableUntilMs, wantedAtMs }: Lot, nowMs: number): number {
  return room <= 0 ? 0 : (unavailableUntilMs ?? wantedAtMs ?? Infinity) - nowMs;
}

function addOperations<Author>(
  lot: OpenLot<Author>,
  operations: readonly mesos.OfferOperation[],
  author: Author,
): void {
  lot.operations.push(...operations);
  lot.authors.push(...operations.map(() => author));
}

function unavailableUntilMs({ unavailability }: mesos.Offer, nowMs: number): number | undefined {
  if (unavailability === undefined) return undefined;
  const { fromMs, untilMs = Infinity } = closureOf(unavailability);
  return fromMs <= nowMs && nowMs < untilMs ? untilMs : undefined;
}
