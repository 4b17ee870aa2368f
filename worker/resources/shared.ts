/** Any number of tasks and offers may hold a shared volume; held sums have a copy per holder. */
import { contains, normalize, subtract } from "./algebra.ts";
import { compareEntries } from "./compare.ts";
import type { Resource, Resources } from "./resource.ts";

/** Whether `total` contains `held`, allowing any number of copies of a shared volume. */
export function covers(total: Resources, held: Resources): boolean {
  return contains(total, withoutCopies(held));
}

/** The part of `total` that can still be offered. Asserts `covers(total, held)`. */
export function leftOf(total: Resources, held: Resources): Resources {
  return held.some(isShared) ? subtract(total, notShared(held)) : subtract(total, held);
}

/** Keeps one copy of each shared volume. */
export function withoutCopies(resources: Resources): Resources {
  const isCopy = (entry: Resource, at: number): boolean => {
    const before = resources[at - 1];
    return isShared(entry) && before !== undefined && compareEntries(before, entry) === 0;
  };
  return resources.some(isShared) ? resources.filter((entry, at) => !isCopy(entry, at)) : resources;
}

export function notShared(resources: Resources): Resources {
  return resources.filter((resource) => !isShared(resource));
}

export function shared(resources: Resources): Resources {
  return resources.filter(isShared);
}

function isShared(resource: Resource): boolean {
  return resource.shared === true;
}

/** The sum of the parts, with one copy of each shared volume. */
export function pooled(parts: readonly Resources[]): Resources {
  return withoutCopies(normalize(parts.flat()));
}
