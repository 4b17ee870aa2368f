/** Facts about an offer operation. */
import type * as mesos from "../../protocol/v1/mesos.ts";

/** All resources that the operation names. */
export function resourcesNamed({
  reserve,
  unreserve,
  create,
  destroy,
  grow_volume,
  shrink_volume,
}: mesos.OfferOperation): readonly mesos.Resource[] {
  return [
    reserve?.source,
    reserve?.resources,
    unreserve?.resources,
    create?.volumes,
    destroy?.volumes,
    grow_volume?.volume,
    shrink_volume?.volume,
  ].flatMap((part) => part ?? []);
}
