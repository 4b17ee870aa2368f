/** Which of the cluster's secrets a definition needs at each launch. */

import type { Pod } from "../../protocol/services/pod.ts";
import { secretUsesOf } from "../../protocol/services/secret-uses.ts";
import type { TaskFields } from "../../protocol/services/task-fields.ts";

/** Without their keys, and without those that are declared and never used. */
export function secretNamesOf(definition: TaskFields | Pod): readonly string[] {
  return [...new Set(secretUsesOf(definition).map(({ secret }) => secret))];
}

/** The lists' filter `secret`. No secret can be named `*`. */
export function refersToSecret(definition: TaskFields | Pod, secret: string): boolean {
  return secretNamesOf(definition).some((name) => secret === "*" || name === secret);
}
