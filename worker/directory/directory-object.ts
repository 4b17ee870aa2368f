/** The deployment's one directory object, which stores the listing as a single value. */

import { DurableObject } from "cloudflare:workers";
import type { Checked } from "../api/request.ts";
import type { DirectoryPort, Served } from "../ports.ts";
import { changeListing, firstListing, type Listing, type ListingChange } from "./listing.ts";

export class DirectoryObject extends DurableObject implements Served<DirectoryPort> {
  listing(): Listing {
    return this.ctx.storage.kv.get<Listing>("listing") ?? firstListing;
  }

  change(change: ListingChange): Checked<Listing> {
    const changed = changeListing(this.listing(), change);
    if (changed.ok) this.ctx.storage.kv.put("listing", changed.value);
    return changed;
  }
}
