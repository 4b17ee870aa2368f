/** Whether resources are worth an offer (allocator/rules.ts, `allocatable`). */

import { isEmpty } from "../../resources/algebra.ts";
import type { Resource, Resources } from "../../resources/resource.ts";
import { unreachable } from "../../std/assert.ts";
import type { FrameworkRow, OfferMinimum } from "../state/rows.ts";

/** Mesos' default `min_allocatable_resources`: 0.01 cpus or 32 MB; either suffices. */
export const LEAST_CPUS = 10;
export const LEAST_MEM = 32_000;
export const DEFAULT_MINIMUM: OfferMinimum["anyOf"] = [{ cpus: LEAST_CPUS }, { mem: LEAST_MEM }];

/** The default minimum for the engine: one bit for each amount that reaches it. */
export function minimumBits(cpus: number, mem: number): number {
  return (cpus >= LEAST_CPUS ? 1 : 0) | (mem >= LEAST_MEM ? 2 : 0);
}

/** An offer must contain one of these sets. If there are none, anything will do. */
export function minimumOf(framework: FrameworkRow, role: string): OfferMinimum["anyOf"] {
  const own = framework.offerMinimums?.find((minimum) => minimum.role === role);
  return own === undefined ? DEFAULT_MINIMUM : own.anyOf;
}

/** An empty offer is never made, whatever the framework's minimum. */
export function isAllocatable(
  framework: FrameworkRow,
  role: string,
  resources: Resources,
): boolean {
  if (isEmpty(resources)) return false;
  const anyOf = minimumOf(framework, role);
  return anyOf.length === 0 || anyOf.some((least) => hasAtLeast(resources, Object.entries(least)));
}

function hasAtLeast(resources: Resources, least: readonly [string, number][]): boolean {
  return least.every(([name, thousandths]) => amountIn(resources, name) >= thousandths);
}

/** In thousandths; each member of a range or set counts as 1. */
export function amountIn(resources: Resources, name: string): number {
  const amounts = resources.map((r) => (r.name === name ? amountOf(r) : 0));
  return amounts.reduce((sum, amount) => sum + amount, 0);
}

function amountOf(resource: Resource): number {
  switch (resource.kind) {
    case "SCALAR":
      return resource.thousandths;
    case "RANGES":
      return resource.ranges.reduce((sum, [begin, end]) => sum + end - begin + 1, 0) * 1_000;
    case "SET":
      return resource.items.length * 1_000;
    default:
      return unreachable(resource);
  }
}
