/** Spare CPUs are revocable CPUs. Unless the agent declares them, they are not in its total. */
import { addQuantities, quantitiesOf, quantityOf } from "./quantities.ts";
import type { Quantities, Resource, Resources } from "./resource.ts";

/** Their name in sums, as in Mesos' documents. Added to `cpus`, they would exceed the total. */
export const SPARE_NAME = "cpus_revocable";

export function spareCpus(thousandths: number): Resource {
  return { name: "cpus", reservations: [], revocable: true, kind: "SCALAR", thousandths };
}

export function hasSpare(resources: Resources): boolean {
  return resources.some(isSpare);
}

/** In thousandths. */
export function spareIn(resources: Resources): number {
  let sum = 0;
  for (const it of resources) if (isSpare(it) && it.kind === "SCALAR") sum += it.thousandths;
  return sum;
}

export function withoutSpare(resources: Resources): Resources {
  return hasSpare(resources) ? resources.filter((it) => !isSpare(it)) : resources;
}

/** The part of `held` that has to fit into the agent's total. */
export function drawnFrom(total: Resources, held: Resources): Resources {
  return hasSpare(total) ? held : withoutSpare(held);
}

export function shownName(resource: Resource): string {
  return isSpare(resource) ? SPARE_NAME : resource.name;
}

/** Like `quantitiesOf`, but with spare CPUs apart. */
export function shownQuantities(resources: Resources): Quantities {
  const spare = spareIn(resources);
  if (spare === 0) return quantitiesOf(resources);
  return { ...quantitiesOf(withoutSpare(resources)), [SPARE_NAME]: spare };
}

/** The reverse, for shares: the allocation policy counts spare CPUs as CPUs. */
export function spareAsCpus(shown: Quantities): Quantities {
  const { [SPARE_NAME]: _, ...rest } = shown;
  const spare = quantityOf(shown, SPARE_NAME);
  return spare === 0 ? shown : addQuantities(rest, { cpus: spare });
}

function isSpare({ name, revocable }: Resource): boolean {
  return revocable === true && name === "cpus";
}
