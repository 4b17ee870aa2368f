/**
 * A claim's host ports, where 0 stands for any. The planner counts them like amounts: `ports` is
 * their number, and each fixed port is a kind of its own, of which an agent has one.
 */

import {
  containsRanges,
  normalizeRanges,
  type Range,
  subtractRanges,
} from "../../resources/ranges.ts";
import type { Quantities, Resource, Resources } from "../../resources/resource.ts";

export function isPorts(it: Resource): it is Resource & { readonly kind: "RANGES" } {
  return it.kind === "RANGES" && it.name === "ports";
}

export function hasPort(resources: Resources, port: number): boolean {
  return resources.some((it) => isPorts(it) && containsRanges(it.ranges, [[port, port]]));
}

/** What one instance needs, in thousandths. */
export function portNeeds(ports: readonly number[]): Quantities {
  return amountsOf(ports.length, ports.filter(Boolean));
}

/** What the resources have of the kinds in `portNeeds`. */
export function portAmounts(ports: readonly number[], resources: Resources): Quantities {
  const fixed = ports.filter((port) => port > 0 && hasPort(resources, port));
  return amountsOf(portCount(resources), fixed);
}

/** For how many instances the resources have ports. */
export function portFits(ports: readonly number[], resources: Resources): number {
  if (ports.some((port) => port > 0 && !hasPort(resources, port))) return 0;
  return Math.floor(portCount(resources) / ports.length);
}

/** The ports of so many instances, as far as `resources` has them. */
export function takePorts(
  ports: readonly number[],
  resources: Resources,
  instances: number,
): Resources {
  const fixed = ports.filter(Boolean).map((port): Range => [port, port]);
  let left = (ports.length - fixed.length) * instances;
  return resources.filter(isPorts).flatMap((it) => {
    const taken = fixed.filter((range) => containsRanges(it.ranges, [range]));
    for (const [begin, end] of subtractRanges(it.ranges, normalizeRanges(taken))) {
      const count = Math.min(left, end - begin + 1);
      if (count > 0) taken.push([begin, begin + count - 1]);
      left -= count;
    }
    return taken.length > 0 ? [{ ...it, ranges: normalizeRanges(taken) }] : [];
  });
}

function portCount(resources: Resources): number {
  let count = 0;
  for (const it of resources)
    if (isPorts(it)) for (const [begin, end] of it.ranges) count += end - begin + 1;
  return count;
}

function amountsOf(count: number, fixed: readonly number[]): Quantities {
  return { ports: count * 1_000, ...Object.fromEntries(fixed.map((it) => [`ports:${it}`, 1_000])) };
}
