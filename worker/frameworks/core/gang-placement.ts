/**
 * How far apart a gang's members may start. Offers show only what is free, so only the master knows
 * whether a region could take the gang (`core/claim/locality.ts`).
 */

import { patienceEndMs } from "../../sdk/placement/failures.ts";
import type { Placement, Placer } from "../../sdk/placement/placer.ts";
import { siteOf } from "../../sdk/placement/site.ts";
import type { Pending } from "./pending.ts";
import type { Session } from "./session.ts";

/** Empty if the gang cannot start on this batch. */
export function placeGang(
  { batch, homeRegion }: Session,
  placer: Placer,
  { pending, count }: { readonly pending: Pending; readonly count: number },
): readonly Placement[] {
  if (pending.needs.placement === "spread" || count === 1) return placer.all(count) ?? [];
  // A delivery with a deadline may be meant for a shorter gang than the claim's own.
  const isPassing =
    batch.untilMs !== undefined && batch.deliveries.size > 0 && batch.offers.length <= count;
  const delivered = batch.deliveries.get(pending.id) ?? (isPassing ? batch.offers : []);
  const regions = new Set(delivered.map((offer) => siteOf(offer).region ?? homeRegion));
  if (regions.size > 1) return placer.close(count, "CLUSTER") ?? [];
  // Ordinary offers may come in several batches, and the first ones may lack part of a free zone.
  const isOrdinary = delivered.length === 0 && batch.untilMs === undefined;
  const isEarly = isOrdinary && batch.nowMs < patienceEndMs(pending);
  return placer.close(count, isEarly ? "ZONE" : "REGION") ?? [];
}
