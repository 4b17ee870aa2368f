/** Fits an instance's volumes and reservations to its needs, without touching its data. */

import type * as mesos from "../../protocol/v1/mesos.ts";
import { isSameJson } from "../../std/plain-json.ts";
import { formatAmount } from "../../std/readable.ts";
import { err, ok, type Result } from "../../std/result.ts";
import { toThousandths } from "../resources.ts";
import type { VolumeNeeds } from "./needs.ts";
import type { Misfit } from "./reasons.ts";
import { type Holder, labelOf, reservedFor, reservedRoleOf } from "./reservations.ts";
import type { Stock } from "./stock.ts";

export interface Resizing {
  /** The disk that the growing volumes need, to be reserved. */
  readonly additions: readonly mesos.Resource[];
  /** A GROW_VOLUME or SHRINK_VOLUME for each volume of another size. */
  readonly operations: readonly mesos.OfferOperation[];
}

/** Takes from `stock` what the existing volumes grow by. A mount disk keeps its size. */
export function takeResizing(
  stock: Stock,
  disks: readonly (readonly [VolumeNeeds, mesos.Resource])[],
  holder: Holder,
): Result<Resizing, Misfit> {
  const additions: mesos.Resource[] = [];
  const operations: mesos.OfferOperation[] = [];
  for (const [{ type, sizeMb, containerPath }, volume] of disks) {
    if (volume.disk?.persistence === undefined || type === "mount") continue;
    const growth = Math.round(sizeMb * 1_000) - toThousandths(volume);
    const scalar = { value: Math.abs(growth) / 1_000 };
    if (growth < 0)
      operations.push({ type: "SHRINK_VOLUME", shrink_volume: { volume, subtract: scalar } });
    if (growth <= 0) continue;
    let missing = growth;
    for (const disk of stock.rest().filter((it) => canExtend(reservedFor(it, holder), volume))) {
      const thousandths = Math.min(missing, toThousandths(disk));
      if (thousandths > 0) additions.push(stock.cut(disk, thousandths));
      missing -= thousandths;
    }
    if (missing > 0) {
      const phrase = `short of disk space to grow volume '${containerPath}' (needs ${formatAmount("disk", scalar.value)} more)`;
      return err({ reason: "InsufficientDisk", phrase });
    }
    const { source } = volume.disk;
    const addition = { ...volume, scalar, disk: source && { source } };
    operations.push({ type: "GROW_VOLUME", grow_volume: { volume, addition } });
  }
  return ok({ additions, operations });
}

/** GROW_VOLUME takes only disk with the source and the reservation of the volume. */
function canExtend(disk: mesos.Resource, volume: mesos.Resource): boolean {
  const kindOf = (it: mesos.Resource) => [
    it.name,
    it.disk?.source,
    reservedRoleOf(it),
    it.reservations?.length,
    labelOf(it),
  ];
  return disk.disk?.persistence === undefined && isSameJson(kindOf(disk), kindOf(volume));
}
