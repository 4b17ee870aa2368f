/** An edge's copy of the directory, so that a request costs no call to the directory object. */

import type { Checked } from "../api/request.ts";
import type { DirectoryPort, Listing, ListingChange } from "../ports/ports.ts";
import { firstListing } from "./listing.ts";

/** After this time one request refreshes the copy, while the others still use it. */
const REFRESH_MS = 15_000;
/** No request uses an older copy, so a change takes effect everywhere within this time. */
export const DIRECTORY_STALE_MS = 30_000;
/** A name that the copy lacks may be new. Strangers cause at most one call in this time. */
const MISS_REFRESH_MS = 1_000;

export class DirectoryCache {
  readonly #port: DirectoryPort;
  #listing = firstListing;
  #fetchedMs = Number.NEGATIVE_INFINITY;
  #askedMs = Number.NEGATIVE_INFINITY;

  constructor(port: DirectoryPort) {
    this.#port = port;
  }

  get version(): number {
    return this.#listing.version;
  }

  async find<T>(look: (listing: Listing) => T | undefined): Promise<T | undefined> {
    const nowMs = Date.now();
    const found = look(this.#listing);
    const isDue = nowMs - this.#askedMs >= (found === undefined ? MISS_REFRESH_MS : REFRESH_MS);
    return isDue || nowMs - this.#fetchedMs >= DIRECTORY_STALE_MS
      ? look(await this.fresh())
      : found;
  }

  async fresh(): Promise<Listing> {
    this.#askedMs = Date.now();
    this.#keep(await this.#port.listing());
    return this.#listing;
  }

  async change(change: ListingChange): Promise<Checked<Listing>> {
    const changed = await this.#port.change(change);
    if (changed.ok) this.#keep(changed.value);
    return changed;
  }

  /** Answers may overtake each other. */
  #keep(listing: Listing): void {
    if (listing.version >= this.#listing.version) this.#listing = listing;
    this.#fetchedMs = Date.now();
  }
}
