/** The directory's stored values: the listing, and below each cluster's id its life and relays. */

import type { Checked } from "../api/request.ts";
import { deleteValues, type StoreLife, type Values } from "../ports/backup.ts";
import type { DirectoryPort, Listing, ListingChange } from "../ports/ports.ts";
import type { RelayId } from "../protocol/ids.ts";
import type { Served } from "../runtime/runtime.ts";
import { defined } from "../std/assert.ts";
import { changeListing, firstListing } from "./listing.ts";

export class Directory implements Served<DirectoryPort> {
  readonly #values: Values;

  constructor(values: Values) {
    this.#values = values;
  }

  listing(): Listing {
    return this.#values.get<Listing>("listing") ?? firstListing;
  }

  change(change: ListingChange): Checked<Listing> {
    const changed = changeListing(this.listing(), change);
    if (!changed.ok) return changed;
    if (change.type === "FORGET_CLUSTER") deleteValues(this.#values, `${change.id}/`);
    this.#values.put("listing", changed.value);
    return changed;
  }

  lifeOf(clusterId: string): StoreLife | "DELETED" | undefined {
    return this.#isListed(clusterId) ? this.#values.get(`${clusterId}/life`) : "DELETED";
  }

  setLife(clusterId: string, life: StoreLife): void {
    if (life.carried === undefined) deleteValues(this.#values, `${clusterId}/carried/`);
    this.#put(clusterId, "life", life);
  }

  carry(clusterId: string, part: number, text: string): void {
    this.#put(clusterId, `carried/${part}`, text);
  }

  carried(clusterId: string, part: number): string {
    return defined(
      this.#values.get<string>(`${clusterId}/carried/${part}`),
      "a life has its parts",
    );
  }

  addRelay(clusterId: string, relayId: RelayId): boolean {
    return this.#put(clusterId, `relays/${relayId}`, relayId);
  }

  relaysOf(clusterId: string): readonly RelayId[] {
    return Array.from(
      this.#values.list<RelayId>({ prefix: `${clusterId}/relays/` }),
      ([, id]) => id,
    );
  }

  removeRelay(clusterId: string, relayId: RelayId): void {
    this.#values.delete(`${clusterId}/relays/${relayId}`);
  }

  /** Stores nothing for a deleted cluster, and then returns false. */
  #put(clusterId: string, key: string, value: unknown): boolean {
    const isListed = this.#isListed(clusterId);
    if (isListed) this.#values.put(`${clusterId}/${key}`, value);
    return isListed;
  }

  #isListed(clusterId: string): boolean {
    return this.listing().clusters.some(({ id }) => id === clusterId);
  }
}
