/** Sums of resources over time. They are whole numbers, so what is taken back cancels exactly. */

import type { Amounts } from "../../../protocol/records/records.ts";
import type { Resources } from "../../../resources/resource.ts";
import { shownQuantities } from "../../../resources/spare.ts";

/** By column, which is `measure:resource`. The colon keeps it apart from an object's own names. */
export type Tally = Record<string, number>;

/** Thousandths by column. */
export type Rates = readonly (readonly [column: string, thousandths: number])[];

export function addRates(tally: Tally, rates: Rates, factor: number): void {
  for (const [column, value] of rates) tally[column] = (tally[column] ?? 0) + value * factor;
}

export function ratesOf(measure: string, amounts: Amounts): Rates {
  return Object.entries(amounts).map(([name, value]) => [
    `${measure}:${name}`,
    Math.round(value * 1_000),
  ]);
}

let latest: { readonly amounts: Amounts; readonly rates: Rates } | undefined;

/** Successive events mostly share their amounts, and V8 must intern each new column name. */
export function allocatedRatesOf(amounts: Amounts): Rates {
  if (latest?.amounts !== amounts) latest = { amounts, rates: ratesOf("allocated", amounts) };
  return latest.rates;
}

/** Equal resources are mostly one object, so the function remembers its results. */
export function resourceRates(measure: string): (resources: Resources) => Rates {
  const known = new WeakMap<Resources, Rates>();
  return (resources) => {
    let rates = known.get(resources);
    if (rates === undefined) {
      rates = Object.entries(shownQuantities(resources)).map(([name, value]) => [
        `${measure}:${name}`,
        value,
      ]);
      known.set(resources, rates);
    }
    return rates;
  };
}

export const allocatedRates = resourceRates("allocated");
export const offeredRates = resourceRates("offered");

export function resourceIn(column: string): string {
  return column.slice(column.indexOf(":") + 1);
}
