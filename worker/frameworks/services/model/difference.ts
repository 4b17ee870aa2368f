/** What differs between two definitions, and whether running tasks have to restart for it. */

import type { RunSpec } from "../../../protocol/services/run-spec.ts";
import { type Change, serviceChanges } from "../../../sdk/definition-changes.ts";
import { isConfidential } from "./confidential.ts";

export interface Difference extends Change {
  readonly restarts: boolean;
}

/** IN_PLACE and RESTART may change the number of instances as well. */
export type ChangeKind = "NONE" | "SCALE" | "IN_PLACE" | "RESTART";

const COUNTS = ["instances", "scaling.instances"];

/** Labels, counts, and what only the scheduler or a load balancer reads. `[]` is any item. */
const IN_PLACE = [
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
];

/** A task gets these at its launch. */
const RESTARTING_OPTION = /^rimrock\.(?:checkHeaders|checkRules|restart|maxRestarts)\b/;

export function differences(before: RunSpec, after: RunSpec, diffs = 0): Difference[] {
  return serviceChanges(before, after, diffs).map((change) => {
    const path = change.field.replace(/\[\d+\]/g, "[]");
    const isInPlace = IN_PLACE.some(
      (field) => `${path}.`.startsWith(`${field}.`) || path.startsWith(`${field}[`),
    );
    if (path === "rimrock.step")
      return { ...change, restarts: !before.rimrock.step !== !after.rimrock.step };
    if (path === "rimrock.confidential")
      return { ...change, restarts: isConfidential(before) !== isConfidential(after) };
    return { ...change, restarts: !isInPlace || RESTARTING_OPTION.test(path) };
  });
}

export function changeKind(before: RunSpec, after: RunSpec): ChangeKind {
  const all = differences(before, after);
  if (all.length === 0) return "NONE";
  if (all.some(({ restarts }) => restarts)) return "RESTART";
  return all.every(({ field }) => COUNTS.includes(field)) ? "SCALE" : "IN_PLACE";
}
