/** Sums of scalars by name, ignoring metadata; for shares, quota and minimums. */

import { assert } from "../std/assert.ts";
import type { Quantities, Resource, Resources } from "./resource.ts";

/** Thousandths, or 0 if absent. Safe for any name, including "constructor". */
export function quantityOf(quantities: Quantities, name: string): number {
  return Object.hasOwn(quantities, name) ? (quantities[name] ?? 0) : 0;
}

/** The scalars among the resources, summed by name. Ranges and sets do not count. */
export function quantitiesOf(resources: Resources): Quantities {
  const sums: Record<string, number> = {};
  for (const resource of resources) {
    if (resource.kind !== "SCALAR") continue;
    sums[resource.name] = quantityOf(sums, resource.name) + resource.thousandths;
  }
  return sums;
}

export function addQuantities(a: Quantities, b: Quantities): Quantities {
  const sums = { ...a };
  for (const [name, thousandths] of Object.entries(b)) {
    sums[name] = quantityOf(sums, name) + thousandths;
  }
  return sums;
}

/** Kinds that reach 0 are left out. Asserts `containsQuantities(a, b)`: the caller has checked. */
export function subtractQuantities(a: Quantities, b: Quantities): Quantities {
  const rest = { ...a };
  for (const [name, thousandths] of Object.entries(b)) {
    const left = quantityOf(rest, name) - thousandths;
    assert(left >= 0, `quantities contain the ${name} that is subtracted from them`);
    if (left === 0) delete rest[name];
    else rest[name] = left;
  }
  return rest;
}

/** Whether `a` has at least as much as `b` of every kind. */
export function containsQuantities(a: Quantities, b: Quantities): boolean {
  return Object.entries(b).every(([name, thousandths]) => quantityOf(a, name) >= thousandths);
}

/** Rounds to whole thousandths. */
export function scaleQuantities(quantities: Quantities, factor: number): Quantities {
  const entries = Object.entries(quantities);
  return Object.fromEntries(entries.map(([name, amount]) => [name, Math.round(amount * factor)]));
}

export function isEmptyQuantities(quantities: Quantities): boolean {
  return Object.values(quantities).every((thousandths) => thousandths === 0);
}

/** Whether the resource counts against its holder's quota. */
export function isMetered(resource: Resource): boolean {
  return resource.kind === "SCALAR" && resource.reservations.length === 0 && !resource.revocable;
}

/** The quantities that count against the holder's quota. */
export function meteredIn(resources: Resources): Quantities {
  return quantitiesOf(resources.filter(isMetered));
}
