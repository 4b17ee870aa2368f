/** The amounts and texts in records. */

import type { Amounts } from "../../protocol/records/records.ts";
import type * as mesos from "../../protocol/v1/mesos.ts";
import type { Quantities, Resources } from "../../resources/resource.ts";
import { shownQuantities } from "../../resources/spare.ts";
import { cutText } from "../../std/cut-text.ts";
import { Recent } from "../../std/recent.ts";

const TEXT_LENGTH = 1_000;

export function amountsOf(quantities: Quantities): Amounts {
  return Object.fromEntries(
    Object.entries(quantities).map(([name, thousandths]) => [name, thousandths / 1_000]),
  );
}

/** Equal resources are one object, and tasks and offers that follow each other have few. */
const recentAmounts = new Recent<Resources, Amounts>(16);

export function amountsIn(resources: Resources): Amounts {
  return recentAmounts.of(resources, () => amountsOf(shownQuantities(resources)));
}

/** Sums scalars that may not have passed validation. */
export function amountsAsked(resources: readonly mesos.Resource[]): Amounts {
  const sums = new Map<string, number>();
  for (const { name, scalar } of resources.slice(0, 100)) {
    const sum = (sums.get(name) ?? 0) + Math.round((scalar?.value ?? Number.NaN) * 1_000);
    if (Number.isFinite(sum)) sums.set(shortText(name), sum);
  }
  return amountsOf(Object.fromEntries(sums));
}

/** Events repeat names and messages, so their length is bounded. */
export function shortText(text: string): string {
  return cutText(text, TEXT_LENGTH);
}

const PAIRS_LENGTH = 8_000;

/** As many labels or attributes as fit. Of equal keys the last counts. */
export function shortPairs(
  pairs: readonly (readonly [string, string])[],
): Readonly<Record<string, string>> {
  const kept: [string, string][] = [];
  let length = 0;
  for (const pair of pairs) {
    const [key, value] = [shortText(pair[0]), shortText(pair[1])];
    length += key.length + value.length + 1;
    if (length > PAIRS_LENGTH) break;
    kept.push([key, value]);
  }
  return Object.fromEntries(kept);
}
