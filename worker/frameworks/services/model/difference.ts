/** What differs between two definitions, and whether running tasks have to restart for it. */

import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import { isObject } from "../../../protocol/wire/descriptor.ts";
import { isSameJson } from "../../../std/plain-json.ts";

export interface Difference {
  /** Like `cpus`, `env.MODE` or `healthChecks[0].path`. */
  readonly field: string;
  readonly before: unknown;
  readonly after: unknown;
  readonly restarts: boolean;
}

/** IN_PLACE and RESTART may change the number of instances as well. */
export type ChangeKind = "NONE" | "SCALE" | "IN_PLACE" | "RESTART";

const COUNTS = ["instances", "scaling.instances"];

/** Labels, counts, and what only the scheduler or a load balancer reads. `[]` is any item. */
const IN_PLACE: ReadonlySet<string> = new Set([
  ...COUNTS,
  "labels",
  "portDefinitions[].labels",
  "networks[].labels",
  "container.portMappings[].labels",
  "container.portMappings[].servicePort",
  "containers[].labels",
  "containers[].endpoints[].labels",
  "containers[].image.labels",
  "acceptedResourceRoles",
  "backoffFactor",
  "backoffSeconds",
  "constraints",
  "dependencies",
  "killSelection",
  "legacySharedCgroups",
  "maxLaunchDelaySeconds",
  "residency",
  "rimrock",
  "scheduling",
  "unreachableStrategy",
  "upgradeStrategy",
]);

export function differences(before: RunSpec, after: RunSpec): Difference[] {
  return [...split({ field: "", before, after, restarts: true })];
}

export function changeKind(before: RunSpec, after: RunSpec): ChangeKind {
  const all = differences(before, after);
  if (all.length === 0) return "NONE";
  if (all.some(({ restarts }) => restarts)) return "RESTART";
  return all.every(({ field }) => COUNTS.includes(field)) ? "SCALE" : "IN_PLACE";
}

function* split({ field, before, after, ...outer }: Difference): Iterable<Difference> {
  if (isSameJson(before, after)) return;
  const restarts = outer.restarts && !IN_PLACE.has(field.replace(/\[\d+\]/g, "[]"));
  if (isObject(before) && isObject(after)) {
    const [from, to] = [new Map(Object.entries(before)), new Map(Object.entries(after))];
    for (const key of new Set([...from.keys(), ...to.keys()])) {
      yield* split({
        field: field ? `${field}.${key}` : key,
        before: from.get(key),
        after: to.get(key),
        restarts,
      });
    }
  } else if (isObjects(before) && isObjects(after) && before.length === after.length) {
    for (const [index, item] of before.entries()) {
      yield* split({ field: `${field}[${index}]`, before: item, after: after[index], restarts });
    }
  } else {
    yield { field, before, after, restarts };
  }
}

function isObjects(value: unknown): value is readonly object[] {
  return Array.isArray(value) && value.every(isObject);
}
