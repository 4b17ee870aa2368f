/** Takes an instance's share with spare CPUs instead of ordinary ones, for all of its parts. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { ok } from "../../std/result.ts";
import { takeShare } from "./share.ts";

/** `takeShare` skips revocable resources, so the two kinds of CPUs trade places for the call. */
export const takeSpareShare: typeof takeShare = (resources, needs, taking) => {
  const taken = takeShare(resources.map(asOtherKind), needs, taking);
  if (!taken.ok) return taken;
  const { share, rest } = taken.value;
  const parts = share.parts.map((it) => ({ ...it, resources: it.resources.map(asOtherKind) }));
  return ok({ share: { ...share, parts, isSpare: true }, rest: rest.map(asOtherKind) });
};

function asOtherKind(resource: mesos.Resource): mesos.Resource {
  if (resource.name !== "cpus") return resource;
  const { revocable, ...ordinary } = resource;
  return revocable ? ordinary : { ...ordinary, revocable: {} };
}
