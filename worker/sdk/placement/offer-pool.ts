/**
 * One batch of offers, from its arrival to the calls that answer all of it. Offers of one agent to
 * one role are used together.
 */

import { type Ability, lackOf } from "../../protocol/agents/abilities.ts";
import { OPERATIONS_PER_CALL } from "../../protocol/limits.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type * as scheduler from "../../protocol/v1/scheduler.ts";
import { defined } from "../../std/assert.ts";
import { prng } from "../../std/prng.ts";
import { maintenanceConflict } from "./maintenance.ts";
import { type Circumstances, type Lot, type Placement, Placer, type Wish } from "./placer.ts";
import { keyOf, releaseOperations, unreserved } from "./reservations.ts";
import { type Site, siteOf } from "./site.ts";

/** An instance takes up to three operations. */
const INSTANCES_PER_CALL = Math.floor(OPERATIONS_PER_CALL / 3);

export interface Answer<Author> {
  readonly call: scheduler.Call;
  /** For an ACCEPT, an entry for each operation. */
  readonly authors?: readonly Author[];
}

/** An instance's reserved resources and volumes that are in the current offers. */
export interface Holding {
  /** The instance's reservation key, from `Claim.reservation`. */
  readonly key: string;
  readonly site: Site;
  readonly role: string;
  readonly volumeIds: readonly string[];
}

interface OpenLot<Author> extends Lot {
  readonly operations: mesos.OfferOperation[];
  readonly authors: Author[];
}

/**
 * Places instances on a batch of offers, and builds the ACCEPT and DECLINE calls for the batch.
 * Offers for the same agent and role are combined.
 *
 * `Author` is any value that you want to attach to each operation; `answers` returns it.
 */
export class OfferPool<Author = void> {
  /** By role, then by agent id. */
  readonly #lots = new Map<string, Map<string, OpenLot<Author>>>();
  readonly #circumstances: Circumstances;

  /** Creates a pool for the offers of one OFFERS event. */
  constructor(offers: readonly mesos.Offer[], circumstances: Circumstances) {
    this.#circumstances = circumstances;
    // Shuffled, or the first agent would get the first instance of every service.
    for (const offer of prng(circumstances.random() * 2 ** 32).shuffle([...offers])) {
      const role = offer.allocation_info?.role ?? "*";
      const lots = this.#lots.get(role) ?? new Map<string, OpenLot<Author>>();
      const lot: OpenLot<Author> = lots.get(offer.agent_id.value) ?? {
        site: siteOf(offer),
        unavailability: offer.unavailability,
        offerIds: [],
        resources: [],
        placed: 0,
        room: INSTANCES_PER_CALL,
        limits: offer.rimrock,
        fleet: offer.rimrock_terms?.fleet,
        operations: [],
        authors: [],
      };
      lot.offerIds.push(offer.id);
      lot.isWantedByOthers ||= offer.rimrock_terms?.wanted_by_others;
      lot.resources = [...lot.resources, ...(offer.resources ?? [])];
      this.#lots.set(role, lots.set(offer.agent_id.value, lot));
    }
  }

  /** Returns the roles that have offers in this batch. */
  roles(): readonly string[] {
    return [...this.#lots.keys()];
  }

  /**
   * Returns the agents offered to a role. With `abilities`, only those that have these features.
   */
  sites(role: string, abilities?: readonly Ability[]): readonly Site[] {
    return [...(this.#lots.get(role)?.values() ?? [])]
      .filter(({ limits }) => lackOf(limits, abilities) === undefined)
      .map(({ site }) => site);
  }

  /** Returns a `Placer` that chooses agents from this batch for one service's instances. */
  placer(wish: Wish): Placer {
    return new Placer(this.#lots.get(wish.needs.role) ?? new Map(), wish, this.#circumstances);
  }

  /** Adds a LAUNCH or LAUNCH_GROUP operation, after the reservations and volumes that it needs. */
  launch(placement: Placement, operation: mesos.OfferOperation, author: Author): void {
    addOperations(this.#lotOf(placement), [...placement.preparations, operation], author);
  }

  /** Reserves a placement's resources and creates its volumes, to launch on a later offer. */
  prepare(placement: Placement, author: Author): void {
    addOperations(this.#lotOf(placement), placement.preparations, author);
  }

  /** Returns the instances whose reservations or volumes are in these offers and not yet used. */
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

  /** Returns a holding's volumes that no placement has used. */
  volumesOf(holding: Holding): readonly mesos.Resource[] {
    return this.#lotOf(holding).resources.filter(({ disk }) =>
      holding.volumeIds.includes(disk?.persistence?.id ?? ""),
    );
  }

  /** Returns what a holding has reserved apart from its volumes, such as CPU and memory. */
  reservedBesideVolumes(holding: Holding): readonly mesos.Resource[] {
    return this.#lotOf(holding).resources.filter(
      (it) => !it.disk?.persistence && keyOf(it, this.#circumstances.principal) === holding.key,
    );
  }

  /**
   * Releases all that a holding has reserved except its volumes. Placements on this batch can use
   * those resources, before any other framework is offered them.
   */
  unreserve(holding: Holding, author: Author): void {
    const lot = this.#lotOf(holding);
    if (lot.room <= 1) return;
    lot.room--;
    const freed = this.reservedBesideVolumes(holding);
    addOperations(lot, releaseOperations(freed), author);
    lot.resources = lot.resources.map((it) => (freed.includes(it) ? unreserved(it) : it));
  }

  /**
   * Deletes an instance's volumes with their data, and releases its reservations. Returns false if
   * the ACCEPT call has no room for more operations; the holding is then offered again later.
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

  /**
   * Returns the ACCEPT and DECLINE calls to send. Unused resources are declined for
   * `refuseSeconds`, or for less time if they may be needed sooner.
   */
  answers(refuseSeconds: number): readonly Answer<Author>[] {
    const answers: Answer<Author>[] = [];
    const declined = new Map<number, mesos.OfferID[]>();
    for (const lot of [...this.#lots.values()].flatMap((lots) => [...lots.values()])) {
      const { offerIds: offer_ids, operations, authors } = lot;
      this.#circumstances.leftovers?.record({ ...lot, atMs: this.#circumstances.nowMs });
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

function longestRefusalMs(
  { room, unavailability, wantedAtMs = Infinity }: Lot,
  nowMs: number,
): number {
  const opensMs = maintenanceConflict(unavailability, { nowMs })?.untilMs ?? Infinity;
  return room <= 0 ? 0 : Math.min(opensMs, wantedAtMs) - nowMs;
}

function addOperations<Author>(
  lot: OpenLot<Author>,
  operations: readonly mesos.OfferOperation[],
  author: Author,
): void {
  lot.operations.push(...operations);
  lot.authors.push(...operations.map(() => author));
}
